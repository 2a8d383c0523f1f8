/**
 * Tests that every method checks exactly the permissions listed in core/acl/required-permissions.ts, and denies or
 * filters without them. Handlers are tested against a running agent, in test/e2e/acl/endpoint-permissions.test.ts.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aCheck, aRegistration, aService, aSession, makeCluster } from '../../../test/support/cluster.ts'
import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import { NO_DRAIN_ORDER } from '../../model/catalog/drain.ts'
import { NO_DEFINITION } from '../../model/catalog/health.ts'
import { NO_QUERY, type PreparedQuery } from '../../model/catalog/prepared-query.ts'
import { SHARED_NODE_DEFAULT } from '../../model/catalog/shared-node.ts'
import { type ConfigEntry, completeEntry } from '../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../model/errors.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { type Intention, NO_INTENTION } from '../../model/mesh/intention.ts'
import type { Args, Method } from '../../model/rpc.ts'
import { ZERO_TIME } from '../../model/time.ts'
import type { TxnOp } from '../../model/txn.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { METHOD_PERMISSIONS, type Permission, type RequiredPermissions } from '../acl/required-permissions.ts'
import { declareCommand } from '../store/sites/declarations.ts'
import { samplePeeringRows } from '../store/testing/peering-samples.ts'
import { methods } from './index.ts'

const SECRET = 'hidden'
const GATEWAY = 'gate'
/** Name of the ingress gateway. */
const INGRESS = 'ingress'
/** Name of a destination outside the mesh. */
const EXTERNAL = 'external'
const RETENTION = { Prefix: '', Versions: 10, AgeMs: 0, Bytes: 0 }
const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }
const UUID = '5e0ff3d2-0000-4111-8222-333344445555'

function entryOf(Key: string): DirEntry {
  const Value = new TextEncoder().encode(SECRET)
  return { Key, Value, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
}

const query = (overrides: Partial<PreparedQuery> = {}): PreparedQuery => ({
  ...NO_QUERY,
  Name: SECRET,
  Service: { ...NO_QUERY.Service, Service: SECRET },
  ...overrides,
})
const intention = (overrides: Partial<Intention> = {}): Intention => ({
  ...NO_INTENTION,
  SourceName: SECRET,
  DestinationName: SECRET,
  Action: 'allow',
  ...overrides,
})
const ENTRIES: readonly ConfigEntry[] = [
  completeEntry({ Kind: 'service-defaults', Name: SECRET, Protocol: 'http' }),
  completeEntry({ Kind: 'exported-services', Name: 'default', Services: [] }),
  completeEntry({ Kind: 'terminating-gateway', Name: GATEWAY, Services: [{ Name: SECRET }] }),
]

const SHARED = { Node: SHARED_NODE_DEFAULT, ServiceID: SECRET }
const NODE_ID = '00000000-0000-4000-8000-000000000001'
const LEASE = aCheck({ CheckID: SECRET, ServiceID: SECRET, Definition: { ...NO_DEFINITION, TTL: 1e10 } })
const SHARED_SERVICE = {
  ...SHARED,
  Service: aService({ ID: SECRET, Service: SECRET, Address: '10.0.0.3' }),
  Checks: [LEASE],
  ReplaceChecks: false,
}

const DRAIN = { ...NO_DRAIN_ORDER, Node: SECRET, Reason: SECRET, Force: true }
const FAILOVER = { Service: SECRET, Datacenters: [], Nearest: true, Tags: [] }
const DRAINS = [DRAIN, { ...DRAIN, ServiceName: SECRET }]

/** A cluster with one object of each readable kind, all with the same name. */
function withData() {
  const cluster = makeCluster({ applied: 9 })
  for (const Kind of ['', 'terminating-gateway'] as const) {
    cluster.call('Catalog.Register', {
      ...aRegistration({ Node: SECRET, ID: NODE_ID, Address: '10.0.0.1' }),
      Service: aService({ ID: Kind || SECRET, Service: Kind ? GATEWAY : SECRET, Kind, Port: 1 }),
      Check: aCheck({ CheckID: Kind || SECRET, Name: SECRET, ServiceID: Kind || SECRET, Status: 'warning' }),
    })
  }
  cluster.call('Agentless.RegisterService', SHARED_SERVICE)
  const { Nodes: MeshGateways } = cluster.call('Health.ServiceNodes', { ServiceName: SECRET })
  const State = { Datacenter: 'dc1', MeshGateways, UpdatedAt: ZERO_TIME, PrimaryModifyIndex: 0 }
  const indexes = { CreateIndex: 0, ModifyIndex: 0 }
  cluster.call('FederationState.Apply', { Op: 'upsert', State: { ...State, ...indexes } })
  cluster.call('KVS.RetentionApply', { Op: 'set', Rule: RETENTION })
  cluster.call('KVS.Apply', { Op: 'set', DirEnt: entryOf(SECRET) })
  for (const Op of ['set', 'delete'] as const) cluster.call('KVS.Apply', { Op, DirEnt: entryOf(EXTERNAL) })
  for (const Entry of ENTRIES) cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry })
  const provider = completeEntry({ Kind: 'jwt-provider', Name: SECRET })
  const Listeners = [{ Port: 1, Protocol: 'http', Services: [{ Name: SECRET }] }]
  const ingress = completeEntry({ Kind: 'ingress-gateway', Name: INGRESS, Listeners })
  const Services = [{ Name: SECRET, Consumers: [{ Peer: 'West' }] }]
  const exported = completeEntry({ Kind: 'exported-services', Name: 'default', Services })
  const Destination = { Addresses: ['example.com'], Port: 443 }
  const external = completeEntry({ Kind: 'service-defaults', Name: EXTERNAL, Destination })
  for (const Entry of [provider, ingress, exported, external])
    cluster.apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } })
  const Peering = { ...samplePeeringRows().peerings[0]!, DeletedAt: null, State: 0 }
  cluster.apply({ type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  cluster.call('PreparedQuery.Apply', { Op: 'create', Query: query({ Name: 'without a token' }) })
  cluster.call('Intention.Apply', { Op: 'upsert', Intention: intention() })
  cluster.apply({
    type: 'CoordinateBatchUpdate',
    body: [{ Node: SECRET, Segment: '', Coord: { Vec: [0], Error: 1, Adjustment: 0, Height: 0 } }],
  })
  const session = cluster.call('Session.Apply', { Op: 'create', Session: aSession({ Node: SECRET, Name: SECRET }) })
  // Their targets are absent, so that other reads still find healthy instances.
  const absent = [
    { ...DRAIN, Node: 'absent' },
    { ...DRAIN, ServiceName: SECRET, ServiceID: 'absent' },
  ]
  const drains = absent.map((order) => cluster.call('Drain.Start', order).Drains[0]!.ID)
  const { AccessorID } = cluster.call('ACL.TokenSet', { ACLToken: { ...TOKEN, Description: SECRET } })
  cluster.apply(declareCommand('dc1', 'prefix', 'copied/', { Prefix: 'copied/', ID: 'declared', Secret: SECRET }))
  cluster.call('Failover.Set', FAILOVER)
  return {
    cluster,
    ids: {
      session,
      drains,
      applied: cluster.store.applied,
      token: AccessorID,
      query: cluster.call('PreparedQuery.Apply', { Op: 'create', Query: query({ Token: UUID }) }),
    },
  }
}

type Ids = ReturnType<typeof withData>['ids']
type Samples = { [M in Method]?: (ids: Ids) => Args<M>[] }

const LINKS = { Policies: null, Roles: null, ServiceIdentities: null, NodeIdentities: null }
const TOKEN: AclToken = {
  AccessorID: '',
  SecretID: '',
  Description: '',
  Local: false,
  Type: '',
  Rules: '',
  AuthMethod: '',
  Hash: null,
  ExpirationTime: null,
  ExpirationTTL: 0,
  CreateTime: ZERO_TIME,
  CreateIndex: 0,
  ModifyIndex: 0,
  ...LINKS,
}
const Match = { Type: 'destination' as const, Entries: [{ Namespace: 'default', Name: GATEWAY }] }
const intentionKey = { SourceNS: '', SourceName: SECRET, SourcePeer: '', DestinationNS: '', DestinationName: SECRET }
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

/** Requests that together trigger every permission check of a method. Methods without samples are called with `ANY`. */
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
  'ACL.CheckAndSet': () => [
    { Method: 'ACL.PolicySet', Index: 0, Policy: { ID: '', Name: 'new' } as AclPolicy },
    { Method: 'ACL.TokenSet', Index: 0, ACLToken: TOKEN },
  ],
  'KVS.Apply': () => [
    { Op: 'set', DirEnt: entryOf(SECRET) },
    { Op: 'delete-tree', DirEnt: entryOf('') },
  ],
  'KVS.Page': () => [true, false].map((KeysOnly) => ({ Prefix: '', After: '', Separator: '', Size: 1, KeysOnly })),
  'KVS.History': () => [{ Key: SECRET, Before: 0, Limit: 0 }],
  'KVS.Deleted': () => [{ Key: '', Limit: 0 }],
  'KVS.GetAt': ({ applied: At }) => [
    { Key: SECRET, At, ByTime: false, Recurse: false, KeysOnly: false, Separator: '' },
  ],
  'KVS.Changes': () => [{ Key: '', After: 0, AfterKey: '', Now: false, Limit: 0 }],
  'KVS.Purge': () => [true, false].map((Recurse) => ({ Key: SECRET, Recurse })),
  'KVS.RetentionApply': () => [{ Op: 'set', Rule: RETENTION }],
  'KVReplication.Apply': () => [{ Op: 'set', Prefix: 'shared/' }],
  'KVS.Count': () => [{ Prefix: '', After: '', Separator: '' }],
  'Catalog.Register': () => [
    { ...aRegistration({ Node: SECRET, Address: '10.0.0.2' }), Service: aService({ Service: SECRET }) },
  ],
  'Catalog.Deregister': () => [{ Node: SECRET, ServiceID: SECRET }],
  'Catalog.UpdateCheck': () => [
    { Node: SECRET, NodeID: NODE_ID, CheckID: SECRET, ServiceID: SECRET, Status: 'passing', Output: '' },
  ],
  'Catalog.GatewayServices': () => [{ ServiceName: GATEWAY }],
  'Agentless.RegisterService': () => [SHARED_SERVICE],
  'Agentless.RegisterCheck': () => [{ ...SHARED, Check: { ...LEASE, CheckID: 'another' } }],
  'Agentless.Deregister': () => [SECRET, ''].map((ServiceID) => ({ ...SHARED, ServiceID, CheckID: SECRET })),
  'Agentless.Maintenance': () => [true, false].map((Enable) => ({ ...SHARED, Enable, Reason: '' })),
  'Agentless.Instances': () =>
    [SECRET, ''].map((ServiceID) => ({ ...SHARED, ServiceID, ServiceName: SECRET, WithChecks: true })),
  'Drain.Start': () => DRAINS,
  'Drain.Stop': ({ drains }) => drains.map((ID) => ({ ID })),
  'Drain.List': () => [{ Node: '', ServiceName: '' }],
  'Failover.Set': () => [{ ...FAILOVER, Tags: ['new'] }],
  'Failover.Delete': () => [FAILOVER],
  'Failover.Updates': () => [{ Services: [] }],
  'Session.Apply': ({ session }) => [
    { Op: 'create', Session: aSession({ Node: SECRET }) },
    { Op: 'destroy', Session: aSession({ ID: session }) },
  ],
  'Session.Get': ({ session }) => [{ SessionID: session }],
  'ConfigEntry.Apply': () => [
    ...ENTRIES.map((Entry) => ({ Op: 'upsert' as const, Entry })),
    {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'service-intentions', Name: SECRET, Sources: [{ Name: GATEWAY, Action: 'deny' }] }),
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
  'Intention.Get': () => [{ Exact: intentionKey }],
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
  'Internal.IntentionUpstreams': () => [{ ServiceName: GATEWAY }],
  'Internal.IntentionUpstreamsDestination': () => [{ ServiceName: GATEWAY }],
  'Internal.ServiceGateways': () => [{ ServiceName: SECRET, ServiceKind: 'terminating-gateway' }],
  'Internal.ExportedServicesForPeer': () => [{ PeerName: 'West' }],
  'Internal.GatewayServiceDump': () => [{ ServiceName: GATEWAY }],
  'Internal.ServiceTopology': () => [{ ServiceName: INGRESS, ServiceKind: 'ingress-gateway' }],
}
const ANY = { Node: SECRET, Key: SECRET, Prefix: SECRET, ServiceName: SECRET, State: 'any', Name: SECRET, Kind: '' }

/** Allows everything except one permission (or denies everything), and records the permissions checked. */
class RecordingAuthorizer implements Authorizer {
  readonly all = false
  readonly checked = new Set<string>()
  readonly #denied: Permission | 'everything' | undefined

  constructor(denied?: Permission | 'everything') {
    this.#denied = denied
  }

  allowed(resource: string, access: string): boolean {
    const permission = `${resource}:${access.replace(/-.*/, '')}`
    this.checked.add(permission)
    return this.#denied !== 'everything' && this.#denied !== permission
  }
}

const textOf = (reply: unknown) =>
  JSON.stringify(reply ?? null, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value))

function samplesOf<M extends Method>(method: M, ids: Ids): Args<M>[] {
  return SAMPLES[method]?.(ids) ?? [ANY as unknown as Args<M>]
}

/** Captures errors, because the samples only need to be valid enough to reach the permission checks. */
function outcomeOf(run: () => unknown): { reply?: unknown; error?: unknown } {
  try {
    return { reply: run() }
  } catch (error) {
    return { error }
  }
}

suite('method permissions', () => {
  const stateMethods = (Object.keys(methods) as Method[]).filter((method) => methods[method].kind !== 'handler')
  const all = ({ refused = [], filtered = [], secrets = [] }: RequiredPermissions) => [
    ...new Set([...refused, ...filtered, ...secrets]),
  ]

  for (const method of stateMethods) {
    test(`${method}: ${all(METHOD_PERMISSIONS[method]).join(', ') || 'none'}`, () => {
      const permissions = all(METHOD_PERMISSIONS[method])
      // Some permissions are checked only after another one is denied.
      const recorders = [
        new RecordingAuthorizer(),
        ...permissions.map((permission) => new RecordingAuthorizer(permission)),
      ]
      const count = samplesOf(method, withData().ids).length
      for (const recorder of recorders) {
        for (let i = 0; i < count; i++) {
          const { cluster, ids } = withData()
          outcomeOf(() => cluster.call(method, samplesOf(method, ids)[i]!, recorder))
        }
      }
      const checked = new Set(recorders.flatMap((recorder) => [...recorder.checked]))
      assert.deepEqual([...checked].sort(), permissions.sort())
    })

    test(`${method} reveals and writes nothing without permissions`, () => {
      const { cluster, ids } = withData()
      const before = cluster.store.applied
      for (const args of samplesOf(method, ids)) {
        const { reply, error } = outcomeOf(() => cluster.call(method, args, new RecordingAuthorizer('everything')))
        const { refused } = METHOD_PERMISSIONS[method]
        if (refused !== undefined && !method.startsWith('Txn.')) {
          assert.equal(error instanceof ConsulError && error.code, 'permission-denied')
        }
        // A prepared query's response always names its service.
        const shown = textOf(reply).replace(/^(.*"KnownLeader":true,)"Service":"hidden"/, '$1')
        assert.ok(!shown.includes(`"${SECRET}"`) && !shown.includes(`"${EXTERNAL}"`), shown)
        assert.ok(method !== 'KVS.Count' || shown.includes('"Count":0'), shown)
      }
      assert.equal(cluster.store.applied, before, 'nothing was written')
    })
  }

  test('a token with all permissions sees the filtered data', () => {
    const lists = stateMethods.filter(
      (method) => METHOD_PERMISSIONS[method].filtered !== undefined && !method.startsWith('ACL.'),
    )
    assert.ok(lists.length > 20)
    for (const method of lists) {
      const { cluster, ids } = withData()
      const shown = samplesOf(method, ids).map((args) => textOf(cluster.call(method, args, new RecordingAuthorizer())))
      assert.ok(
        shown.some(
          (text) => text.includes(`"${SECRET}"`) || text.includes(`"${EXTERNAL}"`) || text.includes('"Count":1'),
        ),
        `${method}: ${shown}`,
      )
    }
  })

  test('methods without permissions skip token resolution', () => {
    const open = stateMethods.filter((method) => all(METHOD_PERMISSIONS[method]).length === 0)
    // The exchange is a write, which is authorized by its secret. So is each service of the updates.
    assert.deepEqual(open, [
      'ACL.OIDCAuthMethods',
      'Failover.Updates',
      'ConnectCA.Roots',
      'Internal.EnabledGates',
      'Peering.ExchangeSecret',
    ])
    assert.equal('skipToken' in methods['ConnectCA.Roots'], true)
  })
})
