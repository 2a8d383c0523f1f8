/**
 * The RPCs that an agent's handlers authorize, on a server that `consul cluster init` has set up. Some have no HTTP
 * route, or one that checks first. src/core/methods/least-permissions.test.ts covers the methods of the state.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { run } from '../../../src/cli/canned.suite.ts'
import { connect } from '../../../src/client/index.ts'
import { METHOD_PERMISSIONS } from '../../../src/core/acl/required-permissions.ts'
import { methods } from '../../../src/core/methods/index.ts'
import { NODE_PROBE_DEFAULTS } from '../../../src/model/catalog/agentless.ts'
import type { Method } from '../../../src/model/rpc.ts'
import type { Agent } from '../../../src/testing.ts'
import { rule } from '../../support/authorizers.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { EnrolledCluster } from '../../support/enrolled.ts'
import { COORDINATE } from '../authorization/inputs.ts'

/** The start of an ID that stands for a templated policy. */
const TEMPLATE_LINK = 'templated-policy-'
const NODE = 'server-1'
const NAMED = ['agent', 'event', 'key', 'node', 'service', 'session']
const UNNAMED = ['acl', 'keyring', 'mesh', 'operator', 'peering']
const POLL = { Node: NODE, Instance: '', Settings: { ESMService: '', NodeProbes: NODE_PROBE_DEFAULTS }, Reports: [] }

/** The arguments of each case, and the permissions that it needs if those are not the method's in the table. */
const CASES: Partial<Record<Method, [args: object, ...permissions: string[]][]>> = {
  'KVS.Restore': [[{ Key: 'unchanged', At: 1 }]],
  'Callers.List': [
    [{ Of: 'accessor', Name: randomUUID() }, 'acl:read'],
    [{ Of: 'key', Name: 'a' }, 'key:write'],
    [{ Of: 'key', Name: 'a/' }, 'key:write'],
    [{ Of: 'service', Name: 'web' }, 'service:write'],
  ],
  'Callers.NotSeen': [[{ ForMs: 1000, Accessors: [] }]],
  'Callers.Report': [[{ Node: NODE, Uses: [] }]],
  'Agentless.Poll': [[POLL]],
  'Internal.EventFire': [[{ Name: 'deploy' }]],
  'Internal.KeyringOperation': [
    [{ Operation: 'list' }, 'keyring:read'],
    [{ Operation: 'remove' }, 'keyring:write'],
  ],
  'Coordinate.Update': [[{ Node: NODE, Coord: COORDINATE }]],
  'Operator.Top': [[{ Local: true }], [{ Node: 'unknown' }]],
  'Operator.JoinTokenCreate': [[{ Role: 'client' }], [{ Role: 'server' }, 'acl:write', 'operator:write']],
  'Operator.RemoveNode': [[{ Name: 'dc2/node' }], [{ Name: NODE }, 'acl:write', 'operator:write']],
  'Peering.GenerateToken': [[{ PeerName: '', Partition: '' }]],
  'Peering.Establish': [[{ PeerName: '', Partition: '' }]],
  // Their permissions follow from a stored row or a CSR, and the tests of their features have those.
  'Agentless.Renew': [],
  'Agentless.Extend': [],
  'Session.Renew': [],
  'ConnectCA.Sign': [],
  'AutoEncrypt.Sign': [],
}

const cluster = new EnrolledCluster('proconsul { agentless { leases = true } }')
const logged = new EventTarget()
let agent: Agent
let consul: ReturnType<typeof connect>

const call = (method: string, Token: string, args: object = {}) =>
  agent.call(method as Method, { ...args, Token } as never) as Promise<Record<string, unknown>>

async function manage(method: string, path: string, body?: object) {
  const headers = { 'X-Consul-Token': cluster.token }
  const response = await fetch(`${agent.http}/v1/${path}`, { method, headers, body: JSON.stringify(body) })
  assert.equal(response.status, 200, path)
  return response.json() as Promise<{ ID: string; SecretID: string }>
}

async function makeToken(Rules: string, fields = {}) {
  const policy = await manage('PUT', 'acl/policy', { Name: randomUUID(), Rules })
  const { SecretID } = await manage('PUT', 'acl/token', { Policies: [{ ID: policy.ID }], ...fields })
  const narrow = () => manage('PUT', `acl/policy/${policy.ID}`, { Name: randomUUID(), Rules: '' })
  return { secret: SecretID, policy: policy.ID, narrow }
}

/** It may write everything else, and in place of a missing write it may still read. */
function tokenLacking(permission: string) {
  const levelOf = (resource: string) =>
    ({ [`${resource}:write`]: 'read', [`${resource}:read`]: 'deny' })[permission] ?? 'write'
  const unnamed = UNNAMED.map((resource) => `${resource} = "${levelOf(resource)}"\n`)
  return makeToken([...unnamed, ...NAMED.map((resource) => rule(resource, '*', levelOf(resource)))].join(''))
}

before(async () => {
  const machine = await cluster.machine(NODE)
  const { code, err } = await run(['cluster', 'init', `-config-dir=${machine.configDir}`])
  assert.equal(code, 0, err)
  cluster.token = machine.read('cluster/management.token').trim()
  const log = ({ message }: { message: string }) => logged.dispatchEvent(new Event(message))
  const config = { connect: { enabled: true }, performance: { raft_multiplier: 1 } }
  agent = await startAgent({ dev: false, args: [`-config-dir=${machine.configDir}`], config, log })
  consul = connect({ address: agent.http, token: cluster.token, env: {}, keepAlive: false })
  await cluster.until('the first server to be enrolled', async () => (await consul.enrollment.nodes()).Nodes.length > 0)
})
after(async () => {
  await agent?.stop()
  await cluster.stop()
})

for (const [method, { kind }] of Object.entries(methods)) {
  const { refused } = METHOD_PERMISSIONS[method as Method]
  if (kind !== 'handler' || refused === undefined) continue
  for (const [args, ...own] of CASES[method as Method] ?? [[{}]]) {
    for (const permission of own.length > 0 ? own : refused) {
      test(`${method} is denied without ${permission}`, async () => {
        const { secret } = await tokenLacking(permission)
        const message = new RegExp(`lacks permission '${permission}'`)
        await assert.rejects(call(method, secret, args), { code: 'permission-denied', message })
      })
    }
  }
}

test('a token resolves only its own policies and roles', async () => {
  const [own, other] = await Promise.all([makeToken(''), makeToken('')])
  const role = await manage('PUT', 'acl/role', { Name: 'admins' })
  const { Policies } = await call('ACL.PolicyResolve', own.secret, { PolicyIDs: [own.policy] })
  assert.equal((Policies as unknown[]).length, 1)
  const denied = { code: 'permission-denied' }
  await assert.rejects(call('ACL.PolicyResolve', own.secret, { PolicyIDs: [other.policy] }), denied)
  await assert.rejects(call('ACL.PolicyResolve', own.secret, { PolicyIDs: [`${TEMPLATE_LINK}0`] }), denied)
  await assert.rejects(call('ACL.RoleResolve', own.secret, { RoleIDs: [role.ID] }), denied)
})

test('ACL.Authorize tells a token what it may do', async () => {
  const { secret } = await makeToken(rule('key', 'a', 'read'))
  const Requests = ['read', 'write'].map((Access) => ({ Resource: 'key', Segment: 'a', Access }))
  assert.deepEqual(await call('ACL.Authorize', secret, { Requests }), [
    { ...Requests[0], Allow: true },
    { ...Requests[1], Allow: false },
  ])
})

test('a restore of a prefix needs write access to each key that it changes', async () => {
  await manage('PUT', 'kv-retention/app/?versions=5')
  await consul.kv.put('app/a', 'old')
  const { Index: At } = await call('KVS.Get', cluster.token, { Key: 'app/a' })
  await consul.kv.put('app/a', 'new')
  for (const policy of ['read', 'deny']) {
    const { secret } = await makeToken(rule('key', '*', 'write') + rule('key', 'app/a', policy))
    for (const DryRun of [true, false]) {
      const restore = call('KVS.Restore', secret, { Key: 'app/', At, Recurse: true, DryRun })
      const message = policy === 'read' ? /'key:write' on "app\/a"/ : /'key:write' on "app\/"/
      await assert.rejects(restore, { code: 'permission-denied', message })
    }
  }
})

test('a snapshot is not restored if its token loses the permission during the upload', async () => {
  const { secret, narrow } = await makeToken('acl = "write"')
  const headers = { 'X-Consul-Token': secret }
  const archive = await (await fetch(`${agent.http}/v1/snapshot`, { headers })).bytes()
  const upload = httpRequest(`${agent.http}/v1/snapshot`, { method: 'PUT', headers, agent: false })
  upload.write(archive.subarray(0, 10))
  await once(logged, 'restoring a snapshot')
  await narrow()
  const [response] = await once(upload.end(archive.subarray(10)), 'response')
  assert.match(await text(response), /lacks permission 'acl:write'/)
})

test('the history shows a token only the events that it may read, and says that it is incomplete', async () => {
  await manage('PUT', 'catalog/register', { Node: 'n1', Address: '10.0.0.1', Service: { Service: 'web' } })
  async function historyFor(nodes: string, services: string) {
    const { secret } = await makeToken(rule('node', nodes, 'read') + rule('service', services, 'read'))
    const response = await fetch(`${agent.http}/v1/history?service=web`, { headers: { 'X-Consul-Token': secret } })
    const { Events, Complete } = (await response.json()) as { Events: unknown[]; Complete: boolean }
    assert.doesNotMatch(JSON.stringify(Events), /"(AccessorID|TokenDescription)":"[^"]/)
    return { isShown: Events.length > 0, Complete }
  }
  await cluster.until('the event to be recorded', async () => (await historyFor('*', '*')).isShown)
  assert.deepEqual(await historyFor('*', '*'), { isShown: true, Complete: true })
  assert.deepEqual(await historyFor('other', '*'), { isShown: false, Complete: false })
  assert.deepEqual(await historyFor('*', 'other'), { isShown: false, Complete: false })
})
