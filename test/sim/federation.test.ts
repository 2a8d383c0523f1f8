/** Whatever breaks a federation, `consul status` is not green, and `consul doctor` names the cause once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readStatus } from '../../src/tools/doctor/status/status.ts'
import { sampled } from '../support/gate.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { clientOf, runDoctor, type Send, withoutTimeouts } from './agents/doctor.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const TOKENS = { agent: ROOT, default: ROOT, replication: ROOT }
const ACL = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens: TOKENS }
const SERVICES = 'service_prefix "" { policy = "read" intentions = "read" }'
const FULL = `acl = "write" operator = "write" ${SERVICES}`
/** The longest backoff of replication, and some more. */
const RESUME_MS = 70_000

interface Token {
  AccessorID: string
  SecretID: string
}

/** The primary dc1, and the server `w1` of dc2. */
class Sites extends Datacenter {
  readonly remote: Machine
  #policies = 0

  constructor({ size = 1, shared = {}, remote = {} } = {}) {
    super(size, { shared: { primary_datacenter: 'dc1', connect: { enabled: false }, ...shared } })
    const wan = { datacenter: 'dc2', retry_join: [], retry_join_wan: ['192.0.2.1'], retry_interval_wan: '1s' }
    this.remote = this.add('w1', { server: true, bootstrap_expect: 1, acl: ACL, ...wan, ...remote })
  }

  /** The verdict and the causes of `consul status`, and then one line for each finding of `consul doctor`. */
  async diagnose(at: Machine, token: string): Promise<string> {
    const send: Send = async (method, path, body) => {
      const response = await at.request(path, { method, body, headers: { 'x-consul-token': token } })
      return { status: response.status, body: await bodyOf(response) }
    }
    const { Status, Federation } = await readStatus(withoutTimeouts(clientOf(send)), true, 0)
    const { Findings } = await runDoctor(send, { now: () => this.world.now, sleep: (ms) => this.sleep(ms) })
    // The agents are insecure on purpose.
    const findings = Findings.flatMap(({ Check, Summary }) => (Check === 'insecure' ? [] : `${Check}: ${Summary}`))
    return [[Status, ...(Federation?.Problems ?? []).map(({ Cause }) => Cause)].join('; '), ...findings].join('\n')
  }

  async expect(status: string, findings: string[], { at = this.remote, token = ROOT, afterMs = 5_000 } = {}) {
    await this.sleep(afterMs)
    assert.equal(await this.diagnose(at, token), [status, ...findings].join('\n'))
  }

  /** For a cause that both commands put in the same words. */
  expectCause(verdict: string, cause: string, options?: Parameters<Sites['expect']>[2]) {
    return this.expect(`${verdict}; ${cause}`, [`federation: ${cause.replace(/^the/, 'The')}.`], options)
  }

  expectToken(fault: string) {
    const finding = `replication-token: w1 cannot replicate from dc1, because its replication token ${fault}.`
    return this.expect(`critical; the replication token ${fault}`, [finding])
  }

  async createToken(Rules: string, fields = {}): Promise<Token> {
    const Name = `policy-${++this.#policies}`
    await this.json('PUT /v1/acl/policy', { Name, Rules })
    return this.json<Token>('PUT /v1/acl/token', { Policies: [{ Name }], ...fields })
  }

  async setToken(Token: string, kind = 'replication'): Promise<void> {
    assert.equal(await this.send(`PUT /v1/agent/token/${kind}`, { Token }, { at: this.remote }), '200')
  }

  async localToken(): Promise<string> {
    const request = { Local: true, Policies: [{ Name: 'global-management' }] }
    return (await this.json<Token>('PUT /v1/acl/token?dc=dc2', request)).SecretID
  }
}

const inSites = (options: ConstructorParameters<typeof Sites>[0], script: (sites: Sites) => Promise<void>) =>
  runIn(new Sites(options), async (sites) => {
    await sites.sleep(20_000)
    await script(sites)
  })

const LOST_PRIMARY = 'the primary datacenter dc1 does not respond'

const SCENARIOS = {
  'the primary is lost, before and after gossip notices, and returns': () =>
    inSites({}, async (sites) => {
      await sites.expect('passing', [])
      const { SecretID: token } = await sites.createToken('node_prefix "" { policy = "read" }')
      await sites.sleep(1_000)
      sites.servers[0]!.powerOff()
      await sites.expectCause('critical', LOST_PRIMARY, { afterMs: 0 })
      await sites.expectCause('critical', LOST_PRIMARY, { afterMs: 200_000 })
      await sites.expectCause('critical', LOST_PRIMARY, { token })
      await sites.servers[0]!.start()
      await sites.send('PUT /v1/agent/join/192.0.2.1?wan=1', '', { at: sites.remote })
      await sites.expect('passing', [], { afterMs: RESUME_MS })
    }),

  'the primary is lost, and no token can be checked without it': () =>
    inSites({ remote: { acl: { ...ACL, enable_token_replication: false } } }, async (sites) => {
      const weak = await sites.createToken(`acl = "read" operator = "read" ${SERVICES}`)
      await sites.setToken(weak.SecretID)
      await sites.expect('passing', [])
      const { SecretID: token } = await sites.createToken(FULL)
      sites.servers[0]!.crash()
      await sites.expectCause('critical', LOST_PRIMARY, { token })
    }),

  'the primary has no leader': () =>
    inSites({ size: 2 }, async (sites) => {
      sites.servers[1]!.crash()
      await sites.expectCause('critical', 'the primary datacenter dc1 has no leader', { afterMs: 20_000 })
    }),

  'a secondary is lost, and then retired': () =>
    inSites({}, async (sites) => {
      sites.remote.powerOff()
      const at = sites.client
      await sites.expectCause('warning', 'the datacenter dc2 does not respond', { at })
      await sites.sleep(200_000)
      await sites.send('PUT /v1/agent/force-leave/w1.dc2?wan', '', { at: sites.servers[0] })
      await sites.expect('passing', [], { at })
    }),

  'the RPC port is blocked while gossip works': () =>
    inSites({}, async (sites) => {
      sites.network.faults.add({ from: [sites.remote], to: sites.servers, port: 8300, loss: 1 })
      await sites.expectCause('critical', 'the primary datacenter dc1 responds to gossip, but not on its RPC port')
    }),

  'the replication token is at fault in each way': () =>
    inSites({}, async (sites) => {
      await sites.setToken('')
      await sites.expectToken('is not set')
      // From here on, no new token reaches the secondary.
      await sites.setToken((await sites.createToken(FULL.replace('write', 'read'))).SecretID)
      await sites.expectToken('lacks acl:write')
      const agent = await sites.createToken('node "w1" { policy = "write" }')
      await sites.setToken(agent.SecretID, 'agent')
      await sites.expectToken('lacks acl:write')
      await sites.setToken(ROOT, 'agent')
      assert.match(
        await sites.diagnose(sites.remote, agent.SecretID),
        /^warning; .* ACLs .*\nfederation: .*acl:write\.$/,
      )
      await sites.setToken((await sites.createToken(`acl = "write" ${SERVICES}`)).SecretID)
      await sites.expectToken('lacks operator:read')
      await sites.setToken(await sites.localToken())
      await sites.expectToken('is a local token, which is anonymous in the primary')
      const good = await sites.createToken(FULL)
      await sites.setToken(good.SecretID)
      await sites.expect('passing', [])
      await sites.json(`DELETE /v1/acl/token/${good.AccessorID}`)
      await sites.expectToken('was deleted, has expired or never existed')
      await sites.setToken((await sites.createToken(FULL, { ExpirationTTL: '1m' })).SecretID)
      await sites.sleep(RESUME_MS)
      await sites.expectToken('was deleted, has expired or never existed')
    }),

  'the replication token cannot read all config entries': () =>
    inSites({}, async (sites) => {
      await sites.setToken((await sites.createToken('acl = "write" operator = "write"')).SecretID)
      await sites.expect('passing', [])
      await sites.json('PUT /v1/config', { Kind: 'service-defaults', Name: 'web' })
      const error = 'the replication token cannot read all config entries'
      await sites.expectCause('warning', `the replication of config entries from dc1 fails: ${error}`)
    }),

  'a config entry cannot be applied in a secondary that was a primary': () =>
    inSites(
      { shared: { connect: { enabled: true }, acl: {} }, remote: { acl: {}, primary_datacenter: 'dc2' } },
      async (sites) => {
        const Services = [{ Name: 'web', Consumers: [{ Peer: 'partner' }] }]
        const exports = { Kind: 'exported-services', Name: 'default', Services }
        assert.equal(await sites.send('PUT /v1/config', exports, { at: sites.remote }), '200 true')
        await sites.remote.handOver({ primary_datacenter: 'dc1' })
        await sites.expect('passing', [], { afterMs: RESUME_MS })
        await sites.json('PUT /v1/config', { Kind: 'service-resolver', Name: 'web', Redirect: { Datacenter: 'dc1' } })
        const error = 'peer exported service "web" contains cross-datacenter resolver redirect'
        await sites.expectCause('warning', `the replication of config entries from dc1 fails: ${error}`)
        await sites.json('DELETE /v1/config/service-resolver/web')
        await sites.expect('passing', [], { afterMs: RESUME_MS })
      },
    ),

  'the primary does not sign the intermediate of the mesh CA': () =>
    inSites({ shared: { connect: { enabled: true } }, remote: { connect: { enabled: false } } }, async (sites) => {
      const { SecretID } = await sites.createToken(`acl = "write" operator = "read" ${SERVICES}`)
      const acl = { ...ACL, tokens: { ...TOKENS, replication: SecretID } }
      await sites.remote.handOver({ acl, connect: { enabled: true } })
      await sites.sleep(RESUME_MS)
      await sites.expectToken('lacks operator:write')
      await sites.setToken(ROOT)
      await sites.expect('passing', [])
    }),

  'two datacenters are each their own primary': () =>
    inSites({}, async (sites) => {
      await sites.remote.handOver({ primary_datacenter: 'dc2' })
      await sites.expectCause('warning', 'dc1 and dc2 are each their own primary', { afterMs: 20_000 })
      await sites.expectCause('warning', 'dc1 and dc2 are each their own primary', { at: sites.client })
    }),

  'without ACLs, that needs attention only if one of them names a primary': () => {
    const open = { acl: { enabled: false }, primary_datacenter: '' }
    return inSites({ shared: open, remote: open }, async (sites) => {
      await sites.expect('passing; dc1 and dc2 are each their own primary', [])
      await sites.servers[0]!.handOver({ primary_datacenter: 'dc1' })
      await sites.expectCause('warning', 'dc1 and dc2 are each their own primary', { afterMs: RESUME_MS })
    })
  },

  'primary_datacenter is unknown, or the servers have not joined it': () =>
    inSites({ shared: { acl: { enabled: false } }, remote: { acl: {}, retry_join_wan: [] } }, async (sites) => {
      await sites.expectCause('critical', 'the servers have not joined the primary datacenter dc1')
      await sites.remote.handOver({ primary_datacenter: 'dc9', retry_join_wan: ['192.0.2.1'] })
      const cause = 'primary_datacenter is dc9, but the servers know only dc1 and dc2'
      await sites.expectCause('critical', cause, { afterMs: 20_000 })
    }),

  'a client agent or a server names another primary': () =>
    inSites({ size: 3 }, async (sites) => {
      const differs = (name: string) =>
        `federation: The primary_datacenter of ${name} differs from that of the other servers, which is dc1.`
      const at = sites.client
      await at.handOver({ primary_datacenter: 'dc2' })
      await sites.expect('warning; client names the primary dc2, but its servers name dc1', [differs('client')], { at })
      await at.handOver({ primary_datacenter: 'dc1' })
      const leader = await sites.leader()
      const other = sites.servers.find((each) => each !== leader)!
      await other.handOver({ primary_datacenter: 'dc2' })
      const status = `critical; the leader names the primary dc1, but ${other.name} names dc2`
      await sites.expect(status, [differs(other.name)], { at: leader, afterMs: RESUME_MS })
    }),

  'a prepared query says that its local token cannot fail over, unless the anonymous one may read': () =>
    inSites({}, async (sites) => {
      await sites.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
      const local = await sites.localToken()
      const create = (Name: string, Service: string, Token = '') =>
        sites.json('POST /v1/query?dc=dc2', { Name, Token, Service: { Service, Failover: { Datacenters: ['dc1'] } } })
      await Promise.all([create('web', 'web'), create('stored', 'web', local), create('absent', 'absent')])
      async function execute(name: string, token: string): Promise<[number, boolean]> {
        const response = await sites.send(`GET /v1/query/${name}/execute`, '', { at: sites.remote, token })
        const { Nodes, ResultsFilteredByACLs } = JSON.parse(response.slice(4))
        return [Nodes.length, ResultsFilteredByACLs]
      }
      assert.deepEqual(await execute('web', ROOT), [1, false])
      assert.deepEqual(await execute('stored', ROOT), [1, false])
      assert.deepEqual(await execute('absent', ROOT), [0, false])
      await sites.expect('passing', [])
      assert.deepEqual(await execute('web', local), [0, true])
      assert.deepEqual(await execute('stored', 'anonymous'), [0, true])
      const finding = 'w1 finds no instances in other datacenters for a prepared query, because the token is local.'
      await sites.expect('passing', [`query-failover: ${finding}`])

      await sites.json('PUT /v1/acl/policy', { Name: 'services', Rules: SERVICES })
      await sites.json('PUT /v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies: [{ Name: 'services' }] })
      await sites.sleep(1_000)
      assert.deepEqual(await execute('web', local), [0, true])

      await sites.json('PUT /v1/acl/policy', { Name: 'all', Rules: `node_prefix "" { policy = "read" } ${SERVICES}` })
      await sites.json('PUT /v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies: [{ Name: 'all' }] })
      await sites.sleep(1_000)
      assert.deepEqual(await execute('web', local), [1, false])
      assert.deepEqual(await execute('absent', local), [0, false])
    }),
}

for (const [title, run] of sampled(SCENARIOS, [
  'the primary is lost, before and after gossip notices, and returns',
  'the replication token is at fault in each way',
  'two datacenters are each their own primary',
  'a prepared query says that its local token cannot fail over, unless the anonymous one may read',
]))
  test(title, run)
