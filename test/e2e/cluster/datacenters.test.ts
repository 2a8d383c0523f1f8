/** Three federated datacenters with default deny: local tokens, failover, and replication through outages. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { subscribeHealth } from '../../support/health-subscriber.ts'
import {
  MANAGEMENT,
  PATIENT_GOSSIP,
  type SecuredAgent,
  type SecuredAgentOptions,
  secured,
} from '../../support/secured.ts'

interface Token {
  AccessorID: string
  SecretID: string
}

const READ_CATALOG = 'node_prefix "" { policy = "read" } service "web" { policy = "read" }'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'
const MANAGER = { Policies: [{ Name: 'global-management' }] }

suite('federated datacenters', { timeout: 240_000 }, () => {
  const all = secured()
  let primary: SecuredAgent[]
  let first: SecuredAgent
  let second: SecuredAgent
  let third: SecuredAgent
  /** A management token that is local to the second datacenter. */
  let local: string

  const start = (name: string, datacenter: string, options: Partial<SecuredAgentOptions>) =>
    all.start({
      kind: 'ours',
      name,
      datacenter,
      server: true,
      settings: {
        primary_datacenter: 'dc1',
        retry_interval_wan: '200ms',
        gossip_wan: PATIENT_GOSSIP.gossip_wan,
        raft_snapshot_threshold: 40,
        raft_snapshot_interval: '100ms',
        rpc: { enable_streaming: true },
        performance: { rpc_hold_timeout: '2s' },
      },
      acl: { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } },
      ...options,
    })
  const responds = (at: SecuredAgent, status: number, path: string, token?: string) =>
    all.until(`${status} for ${path} at ${at.name}`, async () => {
      return (await at.request('GET', path, undefined, token)).status === status
    })
  const writeEntry = (Name: string) => first.must('PUT', '/v1/config', { Kind: 'service-defaults', Name })

  before(async () => {
    first = await start('a', 'dc1', { expect: 2 })
    primary = [first, await start('b', 'dc1', { expect: 2, lan: [first] })]
    second = await start('c', 'dc2', { wan: [first] })
    third = await start('d', 'dc3', { wan: [first, second] })
    await responds(first, 200, '/v1/acl/token/self')
    await first.must('PUT', '/v1/acl/policy', { Name: 'catalog', Rules: READ_CATALOG })
    await first.must('PUT', `/v1/acl/token/${ANONYMOUS}`, { Policies: [{ Name: 'catalog' }] })
    for (const at of [first, third]) {
      await all.until('web is registered', async () => {
        await at.must('PUT', '/v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service: 'web' } })
        return (await at.must<unknown[]>('GET', '/v1/health/service/web', undefined, '')).length === 1
      })
    }
    await responds(second, 200, '/v1/acl/policy/name/catalog')
    await responds(second, 200, '/v1/catalog/nodes?dc=dc3')
    local = (await second.must<Token>('PUT', '/v1/acl/token', { ...MANAGER, Local: true })).SecretID
  })
  after(() => all.stop())

  test('a request with a local token is anonymous in another datacenter', async () => {
    const found = await second.must<unknown[]>('GET', '/v1/health/service/web?dc=dc1', undefined, local)
    assert.equal(found.length, 1)
    for (const [method, path, body] of [
      ['PUT', '/v1/kv/k?dc=dc1', 'v'],
      ['PUT', '/v1/event/fire/e?dc=dc1', ''],
      ['PUT', '/v1/config', { Kind: 'service-defaults', Name: 'x' }],
      ['GET', '/v1/operator/keyring'],
      ['GET', '/v1/snapshot?dc=dc1'],
      ['GET', '/v1/peerings?dc=dc1&consistent'],
    ] as const) {
      const response = await second.request(method, path, body, local)
      assert.doesNotMatch(String(response.body), /ACL not found/, path)
      if (response.status !== 200) assert.match(String(response.body), /Permission denied/, path)
    }
  })

  test('a secondary passes the deletion of a global token to the primary only for a caller that may write ACLs', async () => {
    const path = '/v1/acl/token/5e0ff3d2-0000-4111-8222-333344445555'
    const { AccessorID, SecretID } = await second.must<Token>('PUT', '/v1/acl/token', { Local: true })
    const { body } = await second.request('DELETE', path, undefined, SecretID)
    // In the primary, the caller would be anonymous.
    assert.match(body, new RegExp(`'${AccessorID}' lacks permission 'acl:write'`))
  })

  test('a subscription with a local token is anonymous in another datacenter', async () => {
    const subscription = await subscribeHealth({ host: second.address, port: second.ports.server }, 'web', {
      Token: local,
    })
    await subscription.until('the instance', ({ view }) => view?.size === 1).finally(subscription.stop)
  })

  test('a local token is not looked up in another datacenter', async () => {
    const { status, body } = await second.request('GET', '/v1/acl/token/self?dc=dc1', undefined, local)
    assert.deepEqual([status, String(body)], [403, 'token does not exist: ACL not found'])
  })

  test('DNS and a prepared query with a local token reach another datacenter', async () => {
    const Service = { Service: 'web', Failover: { Datacenters: ['dc1'] } }
    await second.must('PUT', '/v1/agent/token/default', { Token: local })
    await second.must('POST', '/v1/query', { Name: 'own-token', Token: local, Service })
    for (const name of ['web.service.dc1.consul', 'own-token.query.consul']) {
      assert.equal((await queryDns(second.ports.dns, name)).answers?.length, 1, name)
    }
  })

  test('a prepared query fails over past a frozen datacenter', async () => {
    await second.must('POST', '/v1/query', {
      Name: 'far',
      Service: { Service: 'web', Failover: { Datacenters: ['dc3', 'dc1'] } },
    })
    third.agent.child.kill('SIGSTOP')
    try {
      // The connection to a frozen server lasts longer than this client waits.
      assert.equal((await queryDns(second.ports.dns, 'far.query.consul')).answers?.length, 1)
    } finally {
      third.agent.child.kill('SIGCONT')
    }
  })

  test('a restore in the primary is replicated', async () => {
    const headers = { 'X-Consul-Token': MANAGEMENT }
    const url = `http://127.0.0.1:${first.ports.http}/v1/snapshot`
    const body = await (await fetch(url, { headers })).arrayBuffer()
    const token = await first.must<Token>('PUT', '/v1/acl/token', MANAGER)
    await writeEntry('later')
    await responds(second, 200, '/v1/config/service-defaults/later', token.SecretID)
    assert.equal((await fetch(url, { method: 'PUT', headers, body })).status, 200)
    await responds(second, 404, '/v1/config/service-defaults/later')
    await responds(second, 403, '/v1/acl/token/self', token.SecretID)
  })

  test('a primary server that restarts from its snapshot rolls nothing back', async () => {
    const revoked = await first.must<Token>('PUT', '/v1/acl/token', MANAGER)
    const snapshots = () => first.agent.output().split('snapshot complete').length
    const earlier = snapshots()
    await all.until('a Raft snapshot', async () => {
      await first.must('PUT', '/v1/kv/filler', 'v')
      return snapshots() > earlier
    })
    await first.must('DELETE', `/v1/acl/token/${revoked.AccessorID}`)
    await writeEntry('newer')
    await responds(second, 200, '/v1/config/service-defaults/newer')
    await responds(second, 403, '/v1/acl/token/self', revoked.SecretID)

    await Promise.all(primary.map(({ agent }) => agent.kill('SIGKILL')))
    first = await start('a', 'dc1', { expect: 2, after: first, wan: [second] })
    await responds(second, 200, '/v1/catalog/nodes?dc=dc1&stale')
    // A new token restarts all replicators, so that none is in its backoff.
    const reached = () => second.agent.output().match(/replication.*No cluster leader/g)?.length ?? 0
    const before = reached()
    for (const Token of ['', MANAGEMENT]) await second.must('PUT', '/v1/agent/token/replication', { Token })
    const isKept = async () =>
      (await second.request('GET', '/v1/config/service-defaults/newer')).status === 200 &&
      (await second.request('PUT', '/v1/kv/k', 'v', revoked.SecretID)).status === 403
    await all.until('the replicators have tried', async () => reached() >= before + 6 || !(await isKept()))
    assert.ok(await isKept())
  })

  test('that server, still without a leader, sends no unknown token to another datacenter', async () => {
    const unknown = '5d0c3f0e-7b1a-4c59-9e0d-2f6a8b4c1d77'
    const withheld = /No cluster leader: this server cannot tell whether the token is local/
    for (const token of [MANAGEMENT, '']) await responds(first, 200, '/v1/catalog/nodes?dc=dc2', token)
    for (const path of ['/v1/catalog/nodes', '/v1/snapshot', '/v1/acl/token/self']) {
      const { status, body } = await first.request('GET', `${path}?dc=dc2`, undefined, unknown)
      assert.equal(status, 500, path)
      assert.match(String(body), withheld, path)
    }
  })
})
