/** `consul lock` in another datacenter than the agent's. test/sim/locks.test.ts cuts such a holder off. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { CONSUL, runCommand } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { startShellJob } from '../../support/shell-job.ts'

suite('consul lock -datacenter', { timeout: 240_000, skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  const all = secured()
  let first: SecuredAgent
  let second: SecuredAgent
  const envOf = (at: SecuredAgent, token = MANAGEMENT) => ({
    CONSUL_HTTP_ADDR: `127.0.0.1:${at.ports.http}`,
    CONSUL_HTTP_TOKEN: token,
    SHELL: '/bin/sh',
  })

  before(async () => {
    const settings = { primary_datacenter: 'dc1', retry_interval_wan: '200ms', gossip_wan: PATIENT_GOSSIP.gossip_wan }
    const acl = { tokens: { agent: MANAGEMENT, replication: MANAGEMENT } }
    first = await all.start({ kind: 'ours', name: 'a', server: true, settings })
    second = await all.start({ kind: 'ours', name: 'b', server: true, datacenter: 'dc2', settings, acl, wan: [first] })
    await all.until('the server of dc2 is listed', async () => {
      const { status, body } = await first.request('GET', '/v1/health/service/consul?dc=dc2&passing')
      return status === 200 && JSON.stringify(body).includes('serfHealth')
    })
  })
  after(() => all.stop())

  test('excludes a holder in that datacenter, and ends the command when the lock is lost', async (t) => {
    const args = [CONSUL, 'lock', '-datacenter=dc2', '-pass-stdin', 'job', 'echo started; read line']
    const job = startShellJob(args, { env: envOf(first) })
    t.after(() => job.signalGroup('SIGKILL'))
    await job.printed(/started|failed/)
    assert.equal(job.output(), 'started\n')
    const [session] = await second.must<Record<string, unknown>[]>('GET', '/v1/session/list')
    const { Node, NodeChecks, TTL, LockDelay, ID } = session!
    assert.deepEqual([Node, NodeChecks ?? [], TTL, LockDelay], ['b', [], '15s', 20e9])
    const rival = await runCommand(['lock', '-timeout=10ms', 'job', 'true'], { env: envOf(second) })
    assert.match(rival.stderr, /timeout during lock acquisition/)
    await second.must('PUT', `/v1/session/destroy/${ID}`)
    assert.equal(await job.closed, 1)
  })

  test('says what the token needs there', async () => {
    const Rules = 'key_prefix "" { policy = "write" } session "a" { policy = "write" }'
    await first.must('PUT', '/v1/acl/policy', { Name: 'own-node', Rules })
    const token = await first.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name: 'own-node' }] })
    const env = envOf(first, token.SecretID)
    const { code, stderr } = await runCommand(['lock', '-datacenter=dc2', 'other', 'true'], { env })
    assert.equal(code, 1)
    assert.match(stderr, /a session on one of its servers.* session:write/)
  })
})
