/**
 * Every method asks for the rights that the table (core/acl/needs.ts) says, and for no others; and whoever lacks them is
 * refused, or sees nothing of what is there. What a server does outside of the state is asked of a running agent, in
 * test/e2e/acl/endpoint-permissions.test.ts.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aCheck, aRegistration, aService, aSession, makeCluster } from '../../../test/support/cluster.ts'
import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../model/acl.ts'
import { type ConfigEntry, completeEntry } from '../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../model/errors.ts'
import { type Intention, NO_INTENTION } from '../../model/intention.ts'
import type { DirEntry } from '../../model/kv.ts'
import { NO_QUERY, type PreparedQuery } from '../../model/prepared-query.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { ZERO_TIME } from '../../model/time.ts'
import type { TxnOp } from '../../model/txn.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { METHOD_NEEDS, type Needs, type Right } from '../acl/needs.ts'
import { methods } from './index.ts'

const SECRET = 'hidden'
const GATE = 'gate'
/** A gateway into the mesh. */
const DOOR = 'door'
const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }
const UUID = '5e0ff3d2-0000-4111-8222-333344445555'

function entryOf(Key: string): DirEntry {
  const Value = new TextEncoder().encode(SECRET)
  return { Key, Value, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
}

const query = (more: Partial<PreparedQuery> = {}): PreparedQuery => ({
  ...NO_QUERY,
  Name: SECRET,
  Service: { ...NO_QUERY.Service, Service: SECRET },
  ...more,
})
const intention = (more: Partial<Intention> = {}): Intention => ({
  ...NO_INTENTION,
  ...{ SourceName: SECRET, DestinationName: SECRET, Action: 'allow', ...more },
})
const ENTRIES: readonly ConfigEntry[] = [
  completeEntry({ Kind: 'service-defaults', Name: SECRET, Protocol: 'http' }),
  completeEntry({ Kind: 'exported-services', Name: 'default', Services: [] }),
  completeEntry({ Kind: 'terminating-gateway', Name: GATE, Services: [{ Name: SECRET }] }),
]

/** One of each that can be seen, all of one name. */
function withData() {
  const cluster = makeCluster({ applied: 9 })
  for (const Kind of ['', 'terminating-gateway'] as const) {
    cluster.call('Catalog.Register', {
      ...aRegistration({ Node: SECRET, Address: '10.0.0.1' }),
      Service: aService({ ID: Kind || SECRET, Service: Kind ? GATE : SECRET, Kind, Port: 1 }),
      Check: aCheck({ CheckID: Kind || SECRET, Name: SECRET, ServiceID: Kind || SECRET, Status: 'passing' }),
    })
  }
  const { Nodes: MeshGateways } = cluster.call('Health.ServiceNodes', { ServiceName: SECRET })
  const State = { Datacenter: 'dc1', MeshGateways, UpdatedAt: ZERO_TIME, PrimaryModifyIndex: 0 }
  const indexes = { CreateIndex: 0, ModifyIndex: 0 }
  cluster.call('FederationState.Apply', { Op: 'upsert', State: { ...State, ...indexes } })
  cluster.call('KVS.Apply', { Op: 'set', DirEnt: entryOf(SECRET) })
  for (const Entry of ENTRIES) cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry })
  const provider = completeEntry({ Kind: 'jwt-provider', Name: SECRET })
  const Listeners = [{ Port: 1, Protocol: 'http', Services: [{ Name: SECRET }] }]
  const door = completeEntry({ Kind: 'ingress-gateway', Name: DOOR, Listeners })
  for (const Entry of [provider, door]) cluster.apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
  cluster.call('PreparedQuery.Apply', { Op: 'create', Query: query({ Name: 'without a token' }) })
  cluster.call('Intention.Apply', { Op: 'upsert', Intention: intention() })
  cluster.apply({
    type: 'CoordinateBatchUpdate',
    body: [{ Node: SECRET, Segment: '', Coord: { Vec: [0], Error: 1, Adjustment: 0, Height: 0 } }],
  })
  const session = cluster.call('Session.Apply', { Op: 'create', Session: aSession({ Node: SECRET, Name: SECRET }) })
  const { AccessorID } = cluster.call('ACL.TokenSet', { ACLToken: { ...TOKEN, Description: SECRET } })
  return {
    cluster,
    ids: {
      session,
      token: AccessorID,
      query: cluster.call('PreparedQuery.Apply', { Op: 'create', Query: query({ Token: UUID }) }),
    },
  }
}

type Ids = ReturnType<typeof withData>['ids']
type Samples = { [M in Method]?: (ids: Ids) => Args<M>[] }

const LINKS = { Policies: null, Roles: null, ServiceIdentities: null, NodeIdentities: null }
const TOKEN: AclToken = {
  ...{ AccessorID: '', SecretID: '', Description: '', Local: false, Type: '', Rules: '', AuthMethod: '', Hash: null },
  ...{ ExpirationTime: null, ExpirationTTL: 0, CreateTime: ZERO_TIME, CreateIndex: 0, ModifyIndex: 0, ...LINKS },
}
const Match = { Type: 'destination' as const, Entries: [{ Namespace: 'default', Name: GATE }] }
const IntentionEnds = { SourceNS: '', SourceName: SECRET, SourcePeer: '', DestinationNS: '', DestinationName: SECRET }
const Check = {
  SourceNS: '',
  SourceName: SECRET,
  DestinationNS: '',
  DestinationName: SECRET,
  SourceType: 'consul' as const,
}
const kv = (Verb: 'get' | 'set' | 'check-index'): TxnOp => ({ ...NO_OP, KV: { Verb, DirEnt: entryOf(SECRET) } })
const READS: TxnOp[] = [
  kv('get'),
  { ...NO_OP, Node: { Verb: 'get', Node: { ...aRegistrationNode(), Node: SECRET } } },
  { ...NO_OP, Service: { Verb: 'get', Node: SECRET, Service: aService({ ID: SECRET, Service: SECRET }) } },
]

function aRegistrationNode() {
  return { ID: '', Address: '', Datacenter: '', TaggedAddresses: null, Meta: null, CreateIndex: 0, ModifyIndex: 0 }
}

/** Together they ask for all that the method may ask for. Without one, a method is asked with `ANY`. */
const SAMPLES: Samples = {
  'ACL.TokenRead': ({ token: TokenID }) => [{ TokenID, TokenIDType: 'accessor' }],
  'ACL.TokenBatchRead': ({ token: id }) => [{ AccessorIDs: [id] }],
  'ACL.TokenSet': () => [{ ACLToken: TOKEN }],
  'ACL.TokenClone': () => [{ ACLToken: TOKEN }],
  'ACL.TokenList': () => [{ IncludeGlobal: true, IncludeLocal: true }],
  'ACL.PolicySet': () => [{ Policy: { Name: SECRET } as AclPolicy }],
  'ACL.RoleSet': () => [{ Role: { Name: SECRET } as AclRole }],
  'ACL.BindingRuleSet': () => [{ BindingRule: {} as AclBindingRule }],
  'ACL.AuthMethodSet': () => [{ AuthMethod: { Name: SECRET } as AclAuthMethod }],
  'KVS.Apply': () => [
    { Op: 'set', DirEnt: entryOf(SECRET) },
    { Op: 'delete-tree', DirEnt: entryOf('') },
  ],
  'Catalog.Register': () => [
    { ...aRegistration({ Node: SECRET, Address: '10.0.0.2' }), Service: aService({ Service: SECRET }) },
  ],
  'Catalog.Deregister': () => [{ Node: SECRET, ServiceID: SECRET }],
  'Catalog.GatewayServices': () => [{ ServiceName: GATE }],
  'Session.Apply': ({ session }) => [
    { Op: 'create', Session: aSession({ Node: SECRET }) },
    { Op: 'destroy', Session: aSession({ ID: session }) },
  ],
  'Session.Get': ({ session }) => [{ SessionID: session }],
  'ConfigEntry.Apply': () => [
    ...ENTRIES.map((Entry) => ({ Op: 'upsert' as const, Entry })),
    {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'service-intentions', Name: SECRET, Sources: [{ Name: GATE, Action: 'deny' }] }),
    },
    { Op: 'upsert', Entry: completeEntry({ Kind: 'service-resolver', Name: 'other', Redirect: { Service: SECRET } }) },
  ],
  'ConfigEntry.Delete': () => [
    ...ENTRIES.map((Entry) => ({ Op: 'delete' as const, Entry })),
    { Op: 'delete', Entry: completeEntry({ Kind: 'service-intentions', Name: SECRET }) },
    { Op: 'delete', Entry: completeEntry({ Kind: 'service-resolver', Name: 'other', Redirect: { Service: SECRET } }) },
  ],
  'ConfigEntry.Get': () => [
    ...ENTRIES.map(({ Kind, Name }) => ({ Kind, Name })),
    { Kind: 'service-intentions', Name: SECRET },
    { Kind: 'jwt-provider', Name: SECRET },
  ],
  'Intention.Apply': () => [{ Op: 'upsert', Intention: intention({ Action: 'deny' }) }],
  'Intention.Get': () => [{ Exact: IntentionEnds }],
  'Intention.Match': () => [{ Match }],
  'Intention.Check': () => [{ Check }],
  'Txn.Apply': ({ session }) => [
    { Ops: [{ ...NO_OP, Intention: { Op: 'create', Intention: intention() } }] },
    { Ops: [{ ...NO_OP, Session: { Verb: 'delete', Session: aSession({ ID: session }) } }] },
    { Ops: [kv('set'), ...READS] },
    { Ops: [{ ...NO_OP, Node: { Verb: 'set', Node: { ...aRegistrationNode(), Node: SECRET } } }] },
    { Ops: [{ ...NO_OP, Service: { Verb: 'set', Node: SECRET, Service: aService({ Service: SECRET, Port: 1 }) } }] },
  ],
  'Txn.Read': () => [{ Ops: READS }, { Ops: [kv('check-index')] }],
  'PreparedQuery.Apply': ({ query: ID }) => [
    { Op: 'create', Query: query({ Name: 'another' }) },
    { Op: 'delete', Query: { ...NO_QUERY, ID } },
  ],
  'PreparedQuery.Get': ({ query: QueryID }) => [{ QueryID }],
  'PreparedQuery.Explain': () => [{ QueryIDOrName: SECRET }],
  'PreparedQuery.Execute': () => [{ QueryIDOrName: 'without a token' }],
  'PreparedQuery.ExecuteRemote': () => [{ Query: query() }],
  'Internal.GatewayIntentions': () => [{ Match }],
  'Internal.GatewayServiceDump': () => [{ ServiceName: GATE }],
  'Internal.ServiceTopology': () => [{ ServiceName: DOOR, ServiceKind: 'ingress-gateway' }],
}
const ANY = { Node: SECRET, Key: SECRET, Prefix: SECRET, ServiceName: SECRET, State: 'any', Name: SECRET, Kind: '' }

/** Lets everything be seen and done but for one right, or nothing, and tells what it was asked for. */
class Judge implements Authorizer {
  readonly all = false
  readonly asked = new Set<string>()
  readonly #denied: Right | 'everything' | undefined

  constructor(denied?: Right | 'everything') {
    this.#denied = denied
  }

  allowed(resource: string, access: string): boolean {
    const right = `${resource}:${access.replace(/-.*/, '')}`
    this.asked.add(right)
    return this.#denied !== 'everything' && this.#denied !== right
  }
}

const textOf = (reply: unknown) =>
  JSON.stringify(reply ?? null, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value))

function samplesOf<M extends Method>(method: M, ids: Ids): Args<M>[] {
  return SAMPLES[method]?.(ids) ?? [ANY as unknown as Args<M>]
}

/** Arguments that are sound only as far as the question for rights do: what else is wrong with them comes later. */
function outcomeOf(run: () => unknown): { reply?: unknown; error?: unknown } {
  try {
    return { reply: run() }
  } catch (error) {
    return { error }
  }
}

suite('the rights that methods ask for', () => {
  const ofState = (Object.keys(methods) as Method[]).filter((method) => methods[method].kind !== 'act')
  const all = ({ refused = [], filtered = [], secrets = [] }: Needs) => [
    ...new Set([...refused, ...filtered, ...secrets]),
  ]

  for (const method of ofState) {
    test(`${method}: ${all(METHOD_NEEDS[method]).join(', ') || 'none'}`, () => {
      const rights = all(METHOD_NEEDS[method])
      // What is asked where another right is missing shows when it is.
      const judges = [new Judge(), ...rights.map((right) => new Judge(right))]
      const count = samplesOf(method, withData().ids).length
      for (const judge of judges) {
        for (let i = 0; i < count; i++) {
          const { cluster, ids } = withData()
          outcomeOf(() => cluster.call(method, samplesOf(method, ids)[i]!, judge))
        }
      }
      const asked = new Set(judges.flatMap((judge) => [...judge.asked]))
      assert.deepEqual([...asked].sort(), rights.sort())
    })

    test(`${method} hides what it may not show, and does nothing`, () => {
      const { cluster, ids } = withData()
      const before = cluster.store.applied
      for (const args of samplesOf(method, ids)) {
        const { reply, error } = outcomeOf(() => cluster.call(method, args, new Judge('everything')))
        const { refused } = METHOD_NEEDS[method]
        if (refused !== undefined && !method.startsWith('Txn.')) {
          assert.equal(error instanceof ConsulError && error.code, 'permission-denied')
        }
        // For which service a query looks, it says itself.
        const shown = textOf(reply).replace(/^(.*"KnownLeader":true,)"Service":"hidden"/, '$1')
        assert.ok(!shown.includes(`"${SECRET}"`), shown)
      }
      assert.equal(cluster.store.applied, before, 'nothing was written')
    })
  }

  test('whoever has all rights sees what is hidden from others', () => {
    const lists = ofState.filter((method) => METHOD_NEEDS[method].filtered !== undefined && !method.startsWith('ACL.'))
    assert.ok(lists.length > 20)
    for (const method of lists) {
      const { cluster, ids } = withData()
      const shown = samplesOf(method, ids).map((args) => textOf(cluster.call(method, args, new Judge())))
      assert.ok(
        shown.some((text) => text.includes(`"${SECRET}"`)),
        `${method}: ${shown}`,
      )
    }
  })

  test('those that ask for none do not look at the token', () => {
    const open = ofState.filter((method) => all(METHOD_NEEDS[method]).length === 0)
    assert.deepEqual(open, ['ConnectCA.Roots'])
    for (const method of open) assert.equal('anyToken' in methods[method], true)
  })
})
