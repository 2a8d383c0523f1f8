/**
 * Changes that Consul's index table does not record must end a blocking query, and unrelated ones must not.
 * test/sim/watchers.test.ts searches for more of the first kind.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import {
  aCheck,
  anEntry,
  aRegistration,
  aService,
  makeCluster,
  type TestCluster,
} from '../../../test/support/cluster.ts'
import { ALL_KEYS, TEXT } from '../../../test/support/kv-history.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import {
  CONFIG_ENTRIES,
  GATEWAY_VIRTUAL_IPS,
  INTENTION_FORMAT,
  VIRTUAL_IPS,
} from '../../model/cluster/system-metadata.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import type { KVOp } from '../../model/kv/kv.ts'
import type { CaRequest } from '../../model/mesh/connect-ca.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Method } from '../../model/rpc.ts'
import { type Authorizer, allowAll } from '../acl/authorizer.ts'

function meshCluster() {
  const cluster = makeCluster()
  const features = { [VIRTUAL_IPS]: 'true', [GATEWAY_VIRTUAL_IPS]: 'true', [INTENTION_FORMAT]: CONFIG_ENTRIES }
  for (const [Key, Value] of Object.entries(features)) {
    const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
    cluster.apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
  }
  return cluster
}

/** Runs a read, and watches what it read. */
function watch(cluster: TestCluster, [method, args]: [Method, object], authorizer = allowAll) {
  const seen = { index: 0, result: {} as unknown, fired: false }
  cluster.traced = (watchSet) => {
    cluster.store.watch(watchSet, () => {
      seen.fired = true
    })
  }
  const { Index, ...result } = cluster.call(method, args as never, authorizer) as QueryMeta
  cluster.traced = undefined
  return Object.assign(seen, { index: Index, result })
}

/** Asserts that the change alters the read's result, fires its watch and raises its index. */
function assertFollows(
  cluster: TestCluster,
  read: [Method, object],
  change: () => void,
  authorizer?: Authorizer,
): void {
  const before = watch(cluster, read, authorizer)
  change()
  const after = watch(cluster, read, authorizer)
  assert.notDeepEqual(after.result, before.result)
  assert.deepEqual({ fired: before.fired, index: after.index }, { fired: true, index: cluster.store.applied })
}

const ONLY_N1: Authorizer = { all: false, allowed: (resource, _, name) => resource !== 'node' || name === 'n1' }

suite('a blocking query of the catalog follows', () => {
  const ID = '11111111-0000-4000-8000-000000000000'
  const RACK = { NodeMetaFilters: { rack: '1' } }

  function setup() {
    const cluster = meshCluster()
    const register = (fields: Partial<RegisterRequest>) => () =>
      cluster.call('Catalog.Register', aRegistration({ Node: 'n1', ID, NodeMeta: { rack: '1' }, ...fields }))
    const Check = aCheck({ CheckID: 'disk', Status: 'critical' })
    register({ Service: aService({ Service: 'Web' }), Check })()
    return { cluster, register }
  }

  test("node metadata in the services that a narrow token lists, and in a filter's", () => {
    const { cluster, register } = setup()
    assertFollows(cluster, ['Catalog.ListServices', RACK], register({ NodeMeta: { rack: '2' } }), ONLY_N1)
    assertFollows(cluster, ['Catalog.ListServices', { Filter: 'NodeMeta.rack == "1"' }], register({}))
  })

  test('node metadata in the checks of a state', () => {
    const { cluster, register } = setup()
    assertFollows(cluster, ['Health.ChecksInState', { State: 'any', ...RACK }], register({ NodeMeta: {} }))
  })

  test('the metadata of a node that has very many pairs, in one row of the read indexes', () => {
    const { cluster, register } = setup()
    const many = Object.fromEntries(Array.from({ length: 1000 }, (_, n) => [`k${n}`, 'v']))
    const rows = () => cluster.store.read((txn) => [...txn.prefix('read-indexes', '')].length)
    const before = rows()
    assertFollows(cluster, ['Health.ChecksInState', { State: 'any', ...RACK }], register({ NodeMeta: many }))
    assertFollows(cluster, ['Health.ChecksInState', { State: 'any', NodeMetaFilters: many }], register({}))
    assert.ok(rows() - before < 5)
  })

  test("a node's check that names a service on another node", () => {
    const { cluster, register } = setup()
    const Check = aCheck({ CheckID: 'stray', ServiceName: 'Web' })
    assertFollows(
      cluster,
      ['Health.ServiceChecks', { ServiceName: 'Web', ...RACK }],
      register({ Node: 'n2', ID: '', Check }),
    )
  })

  test('a new spelling of a node that hides its checks from the token', () => {
    const { cluster, register } = setup()
    assertFollows(
      cluster,
      ['Health.NodeChecks', { Node: 'n1' }],
      register({ Node: 'N1', Address: '10.0.0.2' }),
      ONLY_N1,
    )
  })

  test('a node ID that is given up, or a prefix that becomes ambiguous', () => {
    const { cluster, register } = setup()
    assertFollows(
      cluster,
      ['Catalog.NodeServices', { Node: '11' }],
      register({ Node: 'n2', ID: ID.replace(/0$/, '1') }),
    )
    assertFollows(cluster, ['Catalog.NodeServices', { Node: ID }], register({ ID: ID.replaceAll('1', '2') }))
  })

  test('the removal of a node with a name of one character', () => {
    const { cluster, register } = setup()
    register({ Node: 'x', ID: '' })()
    assertFollows(cluster, ['Catalog.NodeServices', { Node: 'x' }], () =>
      cluster.call('Catalog.Deregister', { Node: 'x' }),
    )
  })

  test('the number of nodes', () => {
    const { cluster, register } = setup()
    assertFollows(cluster, ['Operator.Usage', {}], register({ Node: 'n2', ID: '' }))
  })

  test('the spelling of an upstream, which further instances do not change', () => {
    const { cluster, register } = setup()
    const read: [Method, object] = ['Internal.IntentionUpstreams', { ServiceName: 'api' }]
    assertFollows(cluster, read, register({ Service: aService({ ID: 'x', Service: 'web' }) }))
    const { result } = watch(cluster, read)
    register({ Service: aService({ ID: 'y', Service: 'Web' }) })()
    assert.deepEqual(watch(cluster, read).result, result)
  })
})

suite('a blocking query of keys follows', () => {
  const write = (cluster: TestCluster, Op: KVOp, Key: string, value = '') =>
    cluster.call('KVS.Apply', { Op, DirEnt: anEntry({ Key, Value: TEXT(value) }) })

  for (const tree of ['app/', '']) {
    test(`the deletion of the tree "${tree}" around a prefix that has a tombstone`, () => {
      const cluster = makeCluster()
      for (const read of [
        ['KVS.List', { Key: 'app/web/' }],
        ['KVS.ListKeys', { Prefix: 'app/web/', Seperator: '/' }],
      ] as [Method, object][]) {
        for (const key of ['app/web/a', 'app/web/b']) write(cluster, 'set', key)
        write(cluster, 'delete', 'app/web/a')
        assertFollows(cluster, read, () => write(cluster, 'delete-tree', tree))
      }
    })
  }

  for (const method of ['KVS.History', 'KVS.Deleted'] as const) {
    test(`versions that other keys push out of the history, in ${method}`, () => {
      const cluster = makeCluster()
      cluster.call('KVS.RetentionApply', { Op: 'set', Rule: { ...ALL_KEYS, Bytes: 1 << 20 } })
      write(cluster, 'set', 'a', 'first')
      write(cluster, 'delete', 'a')
      write(cluster, 'set', 'b', 'x'.repeat(1 << 20))
      assertFollows(cluster, [method, { Key: 'a', Before: 0, Limit: 0 }], () => write(cluster, 'set', 'b'))
    })
  }
})

test('a blocking query of tokens or roles follows a linked policy, and no other', () => {
  const cluster = makeCluster()
  const setPolicy = (Name: string, ID = '') =>
    cluster.call('ACL.PolicySet', { Policy: { ID, Name, Description: '', Rules: '', Datacenters: null } as AclPolicy })
  const { ID } = setPolicy('first')
  const linked = { Description: '', Policies: [{ ID, Name: '' }], ServiceIdentities: null, NodeIdentities: null }
  const blank = {
    AccessorID: '',
    SecretID: '',
    Type: '',
    Rules: '',
    AuthMethod: '',
    Roles: null,
    ExpirationTime: null,
    ExpirationTTL: 0,
  }
  const token = cluster.call('ACL.TokenSet', { Create: true, ACLToken: { ...blank, ...linked } as AclToken })
  const role = cluster.call('ACL.RoleSet', { Role: { ID: '', Name: 'role', ...linked } as AclRole })
  const reads: [Method, object][] = [
    ['ACL.TokenRead', { TokenID: token.SecretID, TokenIDType: 'secret' }],
    ['ACL.TokenList', { IncludeGlobal: true }],
    ['ACL.TokenBatchRead', { AccessorIDs: [token.AccessorID] }],
    ['ACL.RoleRead', { RoleID: role.ID }],
    ['ACL.RoleList', {}],
    ['ACL.RoleBatchRead', { RoleIDs: [role.ID] }],
  ]
  for (const [at, read] of reads.entries()) {
    const unrelated = watch(cluster, read)
    setPolicy(`other-${at}`)
    assert.equal(unrelated.fired, false)
    assertFollows(cluster, read, () => setPolicy(`renamed-${at}`, ID))
  }
})

test('a blocking query of the CA roots follows the trust domain', () => {
  const cluster = makeCluster()
  const apply = (body: object) => cluster.apply({ type: 'ConnectCA', body: body as CaRequest })
  const configure = (ClusterID: string) => apply({ Op: 'set-config', Config: { ClusterID, ModifyIndex: 0 } })
  configure('one')
  apply({ Op: 'set-roots', Index: 0, Roots: [{ ID: 'root', Active: true }] })
  assertFollows(cluster, ['ConnectCA.Roots', {}], () => configure('two'))
})

test("another instance of a known service wakes neither a transparent proxy's query nor another service's", () => {
  const cluster = meshCluster()
  const register = (ID: string, Service: string, fields: object = {}) =>
    cluster.call(
      'Catalog.Register',
      aRegistration({ Node: 'n1', Service: aService({ ID, Service, Port: 1, ...fields }) }),
    )
  register('web', 'web', { Connect: { Native: true } })
  register('api-1', 'api')
  const watches = [
    watch(cluster, ['Internal.IntentionUpstreams', { ServiceName: 'web' }]),
    watch(cluster, ['Health.ServiceNodes', { ServiceName: 'web', Connect: true }]),
  ]
  register('api-2', 'api')
  assert.deepEqual(
    watches.map(({ fired }) => fired),
    [false, false],
  )
})

test("a config entry of one service does not wake the queries of another's proxy", () => {
  const cluster = meshCluster()
  const watches = [
    watch(cluster, ['DiscoveryChain.Get', { Name: 'web' }]),
    watch(cluster, ['ConfigEntry.Get', { Kind: 'mesh', Name: 'mesh' }]),
    watch(cluster, ['ConfigEntry.ResolveServiceConfig', { Name: 'web' }]),
    watch(cluster, [
      'Intention.Match',
      { Match: { Type: 'destination', Entries: [{ Namespace: 'default', Name: 'web' }] } },
    ]),
  ]
  const Entry = completeEntry({ Kind: 'service-defaults', Name: 'other', Protocol: 'http' })
  assert.notEqual(cluster.apply({ type: 'ConfigEntry', body: { Op: 'upsert', Entry } }).changes.length, 0)
  assert.deepEqual(
    watches.map(({ fired, result }) => [fired, result !== undefined]),
    watches.map(() => [false, true]),
  )
})
