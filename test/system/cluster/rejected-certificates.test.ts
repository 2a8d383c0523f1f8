/**
 * A server whose certificate is rejected, or that rejects the leader's, has that as its problem, and SIGHUP cures it.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { AutopilotState } from '../../../src/api/endpoints/operator.ts'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../support/certificates.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const RECOVERY = '22222222-2222-2222-2222-222222222222'

test('certificates are named as the cause, also once the server is missing', { timeout: 240_000 }, async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const [ca, otherCa] = await Promise.all([makeTestCa(), makeTestCa('Other')])
  const issue = (options = {}) => ca.issue({ ...serverNames(), ...options })
  const valid = await issue()
  const expired = await issue({ fromDays: -9, untilDays: -1 })
  const write = (name: string, { cert, key }: Pair, trusted = ca.cert) =>
    writeAll(join(cluster.folder, name), { ca_file: trusted, cert_file: cert, key_file: key })
  const start = (name: string, files: object, lan: SecuredAgent[], after?: SecuredAgent) =>
    cluster.start({
      kind: 'ours',
      name,
      server: true,
      expect: lan.length === 0 ? 1 : 0,
      lan,
      after,
      acl: { tokens: { agent: MANAGEMENT, agent_recovery: RECOVERY } },
      settings: {
        performance: { rpc_hold_timeout: '1s' },
        tls: { defaults: { ...files, verify_incoming: true }, internal_rpc: { verify_server_hostname: true } },
      },
    })
  const s1 = await start('s1', write('s1', valid), [])
  await start('s2', write('s2', valid), [s1])
  let s3 = await start('s3', write('s3', valid), [s1])
  const state = () => s1.must<AutopilotState>('GET', '/v1/operator/autopilot/state')
  const healthy = () =>
    cluster.until('three healthy voters', () => state().then(({ Healthy, Voters }) => Healthy && Voters?.length === 3))
  const command = ({ ports }: SecuredAgent, token: string, ...args: string[]) =>
    runCommand(args, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`, CONSUL_HTTP_TOKEN: token } })
  async function restartWith(pair: Pair, trusted: string, detail: RegExp): Promise<void> {
    await s3.agent.kill('SIGKILL')
    s3 = await start('s3', write('s3', pair, trusted), [s1], s3)
    await cluster.until(`${detail}`, async () => {
      const { Problem } = Object.values((await state()).Servers).find(({ Name }) => Name === 's3')!
      assert.match(`${Problem?.Kind}: ${Problem?.Detail}`, detail)
      return true
    })
  }
  async function cure(reload: () => unknown): Promise<void> {
    write('s3', valid)
    await reload()
    await healthy()
  }
  const hangUp = () => s3.agent.child.kill('SIGHUP')
  await healthy()

  await restartWith(expired, ca.cert, /^certificate: the leader rejects its certificate: certificate expired at \S+Z$/)
  // It knows the tokens that it had applied before its restart.
  const later = await s1.must<{ SecretID: string }>('PUT', '/v1/acl/token', {
    Policies: [{ Name: 'global-management' }],
  })
  const { stderr } = await command(s3, later.SecretID, 'reload')
  assert.match(stderr, /500 \(No cluster leader: .*SIGHUP.*agent_recovery/)
  await cure(hangUp)
  await restartWith(await issue({ fromDays: 1 }), ca.cert, /^certificate: .* its certificate: .* not valid before/)
  await cure(async () => assert.equal((await command(s3, RECOVERY, 'reload')).code, 0))
  const cases: [Pair, string, RegExp][] = [
    [await otherCa.issue(serverNames()), ca.cert, /^certificate: .* its certificate: .* unknown authority/],
    [await issue(serverNames('dc2')), ca.cert, /^certificate: .* its certificate: .* not server.dc1.consul/],
    // Only the leader's side of the connections that s3 opens fails.
    [await issue({ uses: ['server'] }), ca.cert, /^certificate: .* its certificate: .* incompatible key usage/],
    [valid, otherCa.cert, /^certificate: it seems to reject the leader's certificate: check its ca_file/],
  ]
  for (const [pair, trusted, detail] of cases) {
    await restartWith(pair, trusted, detail)
    await cure(hangUp)
  }

  // The leader's open connections outlive its certificate, so only the restarted server suffers.
  write('s1', expired)
  await s1.must('PUT', '/v1/agent/reload')
  await restartWith(valid, ca.cert, /^certificate: it rejects the leader's certificate: certificate expired at/)
  write('s1', valid)
  await cure(() => s1.must('PUT', '/v1/agent/reload'))

  await restartWith(expired, ca.cert, /^certificate: the leader rejects/)
  await s3.agent.kill('SIGKILL')
  await s1.must('PUT', '/v1/operator/autopilot/configuration', { CleanupDeadServers: true })
  await cluster.until('the removal', async () => (await state()).Missing !== undefined)
  const { stdout } = await command(s1, MANAGEMENT, 'operator', 'autopilot', 'state')
  assert.match(stdout, /Missing Servers:\n.*\n +Name: +s3\n.*\n.*\n +Problem: +certificate: .* expired at .*; gossip/)
  const metrics = async () => (await s1.request('GET', '/v1/agent/metrics')).body
  await cluster.until('the metric', async () => /autopilot.missing_servers",\s*"Value":\s*1,/.test(await metrics()))
  const dismissed = await command(s1, MANAGEMENT, 'operator', 'autopilot', 'dismiss', 's3')
  assert.equal(dismissed.stdout, 'Dismissed missing server "s3"\n')
  assert.equal((await state()).Missing, undefined)

  const tls = { defaults: { ...write('client', expired), verify_outgoing: true } }
  const settings = { tls, performance: { rpc_hold_timeout: '1s' } }
  const client = await cluster.start({ kind: 'ours', name: 'client', lan: [s1], settings })
  await cluster.until('the advice of a client agent', async () =>
    /SIGHUP/.test((await client.request('PUT', '/v1/agent/reload')).body),
  )
  assert.doesNotMatch((await s1.request('PUT', '/v1/agent/reload', undefined, '')).body, /SIGHUP/)
})
