/** Attempts to replace or delete rows without permission, against a default-deny agent. */
import assert from 'node:assert/strict'
import { after, before, beforeEach, suite, test } from 'node:test'
import { NO_QUERY } from '../../../src/model/catalog/prepared-query.ts'
import { NO_INTENTION } from '../../../src/model/mesh/intention.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { aCheck, aService } from '../../support/cluster.ts'
import { fixedUuid, NO_OP } from './inputs.ts'

const MANAGEMENT = fixedUuid(1)
const TOKEN = fixedUuid(2)
const OTHER_ID = fixedUuid(0xab000000)
const RULES = `
  node "mine" { policy = "write" }
  node "fresh" { policy = "write" }
  service "web" { policy = "write" intentions = "write" }
  query "web" { policy = "write" }
  key_prefix "app" { policy = "write" }
  key "app/secret" { policy = "read" }`
const DENIED = { code: 'permission-denied' }
const Address = '127.0.0.2'

suite('a token for node mine and service web', () => {
  let agent: Agent
  const call = <M extends Method>(Token: string, method: M, args: Args<M>) => agent.call(method, { ...args, Token })

  async function put(token: string, path: string, body?: unknown, to = agent): Promise<string> {
    const headers = { 'X-Consul-Token': token }
    const response = await fetch(to.http + path, { method: 'PUT', headers, body: JSON.stringify(body) })
    return `${response.status} ${await response.text()}`
  }
  const succeeds = async (token: string, path: string, body?: unknown) =>
    assert.match(await put(token, path, body), /^200 /)
  const isDenied = async (path: string, body?: unknown, token = TOKEN) =>
    assert.match(await put(token, path, body), /^40[39] .*Permission denied/s)

  before(async () => {
    const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } }
    agent = await startTestAgent({ config: { node_name: 'local', acl } })
    await succeeds(MANAGEMENT, '/v1/acl/policy', { Name: 'web', Rules: RULES })
    await succeeds(MANAGEMENT, '/v1/acl/token', { SecretID: TOKEN, Policies: [{ Name: 'web' }] })
    const db = { ID: 'db1', Name: 'db', Check: { CheckID: 'db-check', TTL: '1h' } }
    await succeeds(MANAGEMENT, '/v1/agent/service/register', db)
    await succeeds(TOKEN, '/v1/agent/service/register', { ID: 'web1', Name: 'web' })
  })
  after(() => agent.stop())

  beforeEach(async () => {
    for (const Node of ['mine', 'other']) {
      await call(MANAGEMENT, 'Catalog.Deregister', { Node })
      await call(MANAGEMENT, 'Catalog.Register', {
        Node,
        Address,
        ID: Node === 'other' ? OTHER_ID : '',
        Service: aService({ ID: 'db1', Service: 'db' }),
        Check: aCheck({ CheckID: 'db-check', ServiceID: 'db1' }),
      })
    }
  })

  const web = { ID: 'web1', Service: 'web' }

  test('a request without a token cannot change a service by naming it consul', async () => {
    for (const Verb of ['delete', 'set']) {
      for (const ID of ['db1', 'new']) {
        await isDenied('/v1/txn', [{ Service: { Verb, Node: 'other', Service: { ID, Service: 'consul' } } }], '')
      }
    }
  })

  test('cannot rename another node by its ID, nor create one named like that ID', async () => {
    const node = { Node: 'fresh', ID: OTHER_ID.toUpperCase(), Address }
    await isDenied('/v1/catalog/register', node)
    await isDenied('/v1/txn', [{ Node: { Verb: 'set', Node: node } }])
    await isDenied('/v1/catalog/register', { Node: 'ab00', SkipNodeUpdate: true, Service: web })
  })

  test('cannot replace a service or check in the catalog, in any letter case', async () => {
    const node = { Node: 'mine', SkipNodeUpdate: true }
    await isDenied('/v1/catalog/register', { ...node, Service: { ID: 'DB1', Service: 'web' } })
    for (const CheckID of ['db-check', 'DB-CHECK']) {
      await isDenied('/v1/catalog/register', { ...node, Service: web, Check: { CheckID, ServiceID: 'web1' } })
      await isDenied('/v1/catalog/register', { ...node, Check: { CheckID } })
    }
  })

  test('learns which ID conflicts with an unreadable row, but nothing about that row', async () => {
    const node = { Node: 'mine', SkipNodeUpdate: true }
    await succeeds(MANAGEMENT, '/v1/catalog/register', {
      Node: 'other',
      SkipNodeUpdate: true,
      Check: { CheckID: 'ping' },
    })
    const check = (CheckID: string) => ({ ...node, Node: 'other', Service: web, Check: { CheckID, ServiceID: 'web1' } })
    await succeeds(MANAGEMENT, '/v1/catalog/register', { Node: 'FRESH', Address })
    const conflicts: [requested: string, path: string, body: unknown][] = [
      ['service ID "DB1"', 'catalog/register', { ...node, Service: { ID: 'DB1', Service: 'web' } }],
      ['check ID "DB-check"', 'catalog/register', check('DB-check')],
      ['check ID "ping"', 'catalog/register', check('ping')],
      [`node ID "${OTHER_ID}"`, 'catalog/register', { Node: 'mine', ID: OTHER_ID, Address }],
      ['node name "fresh"', 'catalog/register', { Node: 'fresh', Address: '127.0.0.3' }],
      ['service ID "db1"', 'txn', [{ Service: { Verb: 'set', Node: 'other', Service: { ...web, ID: 'db1' } } }]],
    ]
    const { AccessorID } = (await (await fetch(`${agent.http}/v1/acl/token/self?token=${TOKEN}`)).json()) as {
      AccessorID: string
    }
    const messages: string[] = []
    for (const [, path, body] of conflicts) {
      const text = (await put(TOKEN, `/v1/${path}`, body)).replace(/^40[39] /, '')
      messages.push(path === 'txn' ? JSON.parse(text).Errors[0].What : text)
    }
    await call(MANAGEMENT, 'Catalog.Deregister', { Node: 'FRESH' })
    const rest = `conflicts with an existing entry that token with AccessorID '${AccessorID}' may not write`
    assert.deepEqual(
      messages,
      conflicts.map(([requested]) => `Permission denied: ${requested} ${rest}`),
    )
  })

  test('cannot add serfHealth to another node, which the leader would then reap', async () => {
    const Check = { CheckID: 'serfHealth', ServiceID: 'web1' }
    await isDenied('/v1/catalog/register', { Node: 'other', SkipNodeUpdate: true, Service: web, Check })
  })

  test('cannot change rows in a transaction by naming them web', async () => {
    for (const Verb of ['set', 'cas', 'delete', 'delete-cas']) {
      await isDenied('/v1/txn', [{ Service: { Verb, Node: 'other', Service: { ID: 'db1', Service: 'web' } } }])
      const Check = { Node: 'other', CheckID: 'db-check', ServiceID: 'web1', ServiceName: 'web' }
      await isDenied('/v1/txn', [{ Service: { Verb: 'set', Node: 'other', Service: web } }, { Check: { Verb, Check } }])
    }
    const Check = { Node: 'other', CheckID: 'new', ServiceID: 'db1', ServiceName: 'web' }
    await isDenied('/v1/txn', [{ Check: { Verb: 'set', Check } }])
  })

  test('creates a node, a service and its check in one transaction', async () => {
    await succeeds(TOKEN, '/v1/txn', [
      { Node: { Verb: 'set', Node: { Node: 'fresh', Address } } },
      { Service: { Verb: 'set', Node: 'fresh', Service: web } },
      { Check: { Verb: 'set', Check: { Node: 'fresh', CheckID: 'c', ServiceID: 'web1', ServiceName: 'web' } } },
    ])
  })

  test('registers an external node again, and updates its checks by check-and-set, as a monitor does', async () => {
    const Checks = [{ CheckID: 'ping' }, { CheckID: 'http', ServiceID: 'web1' }]
    const node = { Node: 'mine', Address, NodeMeta: { 'external-node': 'true' }, Service: web, Checks }
    for (let times = 0; times < 2; times++) await succeeds(TOKEN, '/v1/catalog/register', node)
    const { HealthChecks } = await call(TOKEN, 'Health.NodeChecks', { Node: 'mine' })
    const Ops = HealthChecks!.map((check) => ({
      ...NO_OP,
      Check: { Verb: 'cas' as const, Check: { ...check, Status: 'passing' } },
    }))
    const { Results } = await call(TOKEN, 'Txn.Apply', { Ops })
    assert.deepEqual(
      Results?.map(({ Check }) => Check?.Status),
      ['passing', 'passing'],
    )
  })

  test('renames its own node', async () => {
    for (const Node of ['mine', 'fresh'])
      await succeeds(TOKEN, '/v1/catalog/register', { Node, ID: fixedUuid(3), Address })
    assert.equal((await call(MANAGEMENT, 'Catalog.NodeServices', { Node: 'mine' })).NodeServices, null)
  })

  test('cannot delete a tree that holds a key it may not write', async () => {
    await isDenied('/v1/txn', [{ KV: { Verb: 'delete-tree', Key: 'app' } }])
    await succeeds(TOKEN, '/v1/txn', [{ KV: { Verb: 'delete-tree', Key: 'app/public' } }])
  })

  test('cannot write the rows of a peer', async () => {
    await assert.rejects(call(TOKEN, 'Catalog.Deregister', { Node: 'mine', PeerName: 'peer' }), DENIED)
    await isDenied('/v1/txn', [{ Node: { Verb: 'set', Node: { Node: 'mine', Address, PeerName: 'peer' } } }])
  })

  test('cannot pass an intention mutation through a transaction', async () => {
    const Mutation = { ID: '', Destination: { Name: 'db' }, Source: { Name: 'web' }, Value: null }
    const Intention = { Op: 'delete' as const, Intention: NO_INTENTION, Mutation }
    const { Errors } = await call(TOKEN, 'Txn.Apply', { Ops: [{ ...NO_OP, Intention }] })
    assert.match(Errors?.[0]?.What ?? '', /mutations are not allowed/)
  })

  test("cannot replace the agent's services and checks, nor use reserved IDs", async () => {
    for (const ID of ['DB1', 'consul']) await isDenied('/v1/agent/service/register', { ID, Name: 'web' })
    for (const ID of ['db-check', 'DB-CHECK', 'serfHealth', '_node_maintenance', '_service_maintenance:db1']) {
      await isDenied('/v1/agent/service/register', { ID: 'web1', Name: 'web', Check: { CheckID: ID, TTL: '1h' } })
      await isDenied('/v1/agent/check/register', { ID, Name: 'check', ServiceID: 'web1', TTL: '1h' })
    }
  })

  test('cannot replace a service that is registered while its proxy waits for central config', async (t) => {
    const get = async <T>(from: Agent, path: string) =>
      (await fetch(from.http + path, { headers: { 'X-Consul-Token': MANAGEMENT } })).json() as Promise<T>
    const { Member } = await get<{ Member: { Port: number } }>(agent, '/v1/agent/self')
    const acl = { enabled: true, default_policy: 'deny', tokens: { agent: MANAGEMENT } }
    const config = { node_name: 'client', server: false, retry_join: [`127.0.0.1:${Member.Port}`], acl }
    const client = await startTestAgent({ config })
    t.after(() => client.stop())
    const proxy = { Name: 'web', Kind: 'connect-proxy', Port: 1, Proxy: { DestinationServiceName: 'web' } }
    for (const ID of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']) {
      // In either order the service ends up as db: it replaces the proxy, or the proxy is denied.
      await Promise.all([
        put(TOKEN, '/v1/agent/service/register', { ID, ...proxy }, client),
        put(MANAGEMENT, '/v1/agent/service/register', { ID, Name: 'db' }, client),
      ])
      assert.equal((await get<{ Service: string }>(client, `/v1/agent/service/${ID}`)).Service, 'db')
    }
  })

  suite('is authorized against writes that are proposed but not yet applied', () => {
    const register = (token: string, fields: Partial<Args<'Catalog.Register'>>) =>
      call(token, 'Catalog.Register', { Node: 'mine', Address, SkipNodeUpdate: true, ...fields })

    /** Both calls begin in one tick, so the first is still pending when the second is authorized. */
    async function secondIsDenied(first: Promise<unknown>, second: Promise<unknown>): Promise<void> {
      await Promise.all([first, assert.rejects(second, DENIED)])
    }

    test('a new service', () =>
      secondIsDenied(
        register(MANAGEMENT, { Service: aService({ ID: 'new', Service: 'db' }) }),
        register(TOKEN, { Service: aService({ ID: 'NEW', Service: 'web' }) }),
      ))

    test('a new check', () =>
      secondIsDenied(
        register(MANAGEMENT, { Check: aCheck({ CheckID: 'new', ServiceID: 'db1' }) }),
        register(TOKEN, { Check: aCheck({ CheckID: 'new' }) }),
      ))

    test('a new node ID', () =>
      secondIsDenied(
        register(MANAGEMENT, { Node: 'other', ID: fixedUuid(4), SkipNodeUpdate: false }),
        register(TOKEN, { ID: fixedUuid(4), SkipNodeUpdate: false }),
      ))

    test('a deleted node, which the second write would create again', () =>
      secondIsDenied(
        call(MANAGEMENT, 'Catalog.Deregister', { Node: 'other' }),
        register(TOKEN, { Node: 'other', Service: aService(web) }),
      ))

    test('a service that changes its owner in a transaction', async () => {
      await register(TOKEN, { Node: 'other', Service: aService(web) })
      const Service = { Verb: 'set' as const, Node: 'other', Service: aService({ ...web, Service: 'db' }) }
      await secondIsDenied(
        call(MANAGEMENT, 'Txn.Apply', { Ops: [{ ...NO_OP, Service }] }),
        call(TOKEN, 'Catalog.Deregister', { Node: 'other', ServiceID: 'web1' }),
      )
    })

    test('a renamed prepared query', async () => {
      const Query = { ...NO_QUERY, Name: 'web', Service: { ...NO_QUERY.Service, Service: 'web' } }
      const ID = await call(TOKEN, 'PreparedQuery.Apply', { Op: 'create', Query })
      await secondIsDenied(
        call(MANAGEMENT, 'PreparedQuery.Apply', { Op: 'update', Query: { ...Query, ID, Name: 'db' } }),
        call(TOKEN, 'PreparedQuery.Apply', { Op: 'delete', Query: { ...Query, ID } }),
      )
    })

    test('concurrent writes of its own rows all succeed', async () => {
      const ports = Array.from({ length: 50 }, (_, n) => n + 1)
      await Promise.all(ports.map((Port) => register(TOKEN, { Service: aService({ ...web, Port }) })))
      const { NodeServices } = await call(MANAGEMENT, 'Catalog.NodeServices', { Node: 'mine' })
      assert.equal(NodeServices?.Services.web1?.Port, ports.at(-1))
    })
  })
})
