/** The requests of least-permissions.test.ts, by method and title. Names in capitals differ from the stored spelling. */
import { anEntry, aSession } from '../../../../test/support/cluster.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import {
  check,
  drain,
  entry,
  type Ids,
  intention,
  lease,
  NODE_ID,
  PEER,
  query,
  RETENTION,
  SHARED,
  service,
  sidecar,
} from './permission-fixture.ts'

/** `lacking` lists permissions that the token never has, for a check that only applies then. */
export type Request = { lacking?: string[] } & Record<string, unknown>
export type Requests = Record<string, Record<string, Request>>

const OVERRIDE = { Config: { envoy_public_listener_json: '{}' } }
const IN_RACK = { NodeMetaFilters: { rack: 'r1' } }
const IN_NO_RACK = { NodeMetaFilters: { rack: 'none' } }
const NO_NODE_WRITE = { lacking: ['node:write:alpha'] }
const IMPORTED = { PeerName: PEER, lacking: ['service:write-any'] }

function catalogWrites(ids: Ids): Requests {
  const alpha = { Node: 'alpha', SkipNodeUpdate: true }
  const shared = { Node: SHARED, ServiceID: '', CheckID: '', ReplaceChecks: false, Checks: [] }
  return {
    'Catalog.Register': {
      'a node': { Node: 'ALPHA', Address: '10.0.0.9' },
      'a renamed node': { Node: 'gamma', ID: NODE_ID, Address: '10.0.0.1' },
      "a service with another's ID": { ...alpha, Service: service('new', { ID: 'web' }) },
      'a service with a NUL in its ID': { ...alpha, Service: service('new', { ID: 'a\0b' }) },
      'a sidecar with an override': { ...alpha, Service: sidecar('new', OVERRIDE) },
      "a check with another's ID": { ...alpha, Check: check('disk', { ServiceID: 'web' }) },
      'a node check that names a service': { ...alpha, Check: check('new', { ServiceName: 'db' }) },
    },
    'Catalog.Deregister': {
      'a node': { Node: 'ALPHA' },
      'a service': { Node: 'alpha', ServiceID: 'web', ...NO_NODE_WRITE },
      'a check': { Node: 'alpha', CheckID: 'ping', ...NO_NODE_WRITE },
      'an imported node': { Node: 'far', PeerName: PEER },
    },
    'Catalog.UpdateCheck': {
      "of a service's check": {
        Node: 'ALPHA',
        NodeID: NODE_ID,
        CheckID: 'ping',
        ServiceID: 'web',
        Status: 'warning',
        Output: '',
      },
    },
    'Agentless.RegisterService': {
      "with others' IDs": { ...shared, Service: service('new', { ID: 'task' }), Checks: [lease('alive', 'task')] },
    },
    'Agentless.RegisterCheck': { "with another's ID": { ...shared, Check: lease('alive', 'task') } },
    'Agentless.Deregister': {
      'a service': { ...shared, ServiceID: 'job' },
      'a check': { ...shared, CheckID: 'alive' },
    },
    'Agentless.Maintenance': { "with another's check": { ...shared, ServiceID: 'task', Enable: true, Reason: '' } },
    'Drain.Start': {
      'a node': drain({ Node: 'ALPHA' }),
      'a node, as a dry run': drain({ Node: 'ALPHA', DryRun: true }),
      'a service': drain({ ServiceName: 'WEB', Force: true }),
      'a service, as a dry run': drain({ ServiceName: 'web', DryRun: true }),
      'an instance': drain({ Node: 'alpha', ServiceID: 'web', Force: true }),
    },
    'Drain.Stop': { 'of a node': { ID: ids.nodeDrain }, 'of a service': { ID: ids.serviceDrain } },
    'Failover.Set': {
      'a new one': { Service: 'db', Datacenters: [], Nearest: true, Tags: [] },
      'a changed one': { Service: 'WEB', Datacenters: ['dc1'], Nearest: false, Tags: [] },
    },
    'Failover.Delete': { one: { Service: 'WEB' } },
  }
}

function catalogReads(): Requests {
  const gateway = { Match: { Type: 'destination', Entries: [{ Namespace: 'default', Name: 'GATE' }] } }
  const ingress = { ServiceName: 'INGRESS', ServiceKind: 'ingress-gateway' }
  const ofWeb = { ServiceName: 'web' }
  const drains = { Node: '', ServiceName: '' }
  return {
    'Catalog.ListNodes': { all: {}, 'without a match': IN_NO_RACK, imported: IMPORTED },
    'Catalog.ListServices': { all: {}, 'by metadata': IN_RACK, 'by a filter': { Filter: 'Address == "10.0.0.1"' } },
    'Catalog.ServiceList': { all: {} },
    'Catalog.ServiceNodes': {
      all: ofWeb,
      proxies: { ...ofWeb, Connect: true },
      'without a match': { ...ofWeb, ...IN_NO_RACK },
    },
    'Catalog.NodeServices': { all: { Node: 'ALPHA' } },
    'Catalog.NodeServiceList': { all: { Node: 'ALPHA' } },
    'Catalog.GatewayServices': { all: { ServiceName: 'GATE' } },
    'Catalog.VirtualIPForService': { local: ofWeb },
    'Health.ChecksInState': { all: { State: 'any' }, 'without a match': { State: 'critical' } },
    'Health.NodeChecks': { all: { Node: 'ALPHA' } },
    'Health.ServiceChecks': { all: ofWeb, 'without a match': { ...ofWeb, ...IN_NO_RACK } },
    'Health.ServiceNodes': {
      all: ofWeb,
      proxies: { ...ofWeb, Connect: true },
      'without a match': { ...ofWeb, ...IN_NO_RACK },
      imported: { ServiceName: 'billing', ...IMPORTED },
      'imported, for a service': { ServiceName: 'billing', PeerName: PEER, lacking: ['node:read-all'] },
    },
    'Agentless.Instances': {
      all: { Node: SHARED, ServiceID: '', ServiceName: '' },
      'by name': { Node: SHARED, ServiceID: '', ServiceName: 'job' },
      'by ID': { Node: SHARED, ServiceID: 'job', ServiceName: '' },
    },
    'Drain.List': {
      all: { ...drains, lacking: ['acl:read'] },
      'for an agent': { ...drains, Node: 'beta', ForAgent: true, lacking: ['service:read:cache', 'operator:read'] },
    },
    'Sites.Declarations': { all: {} },
    'Failover.List': { all: {} },
    'Coordinate.ListNodes': { all: {} },
    'Coordinate.Node': { all: { Node: 'ALPHA' } },
    'Internal.NodeInfo': { all: { Node: 'alpha' } },
    'Internal.NodeDump': {
      all: { lacking: IMPORTED.lacking },
      summaries: { Summarize: true, lacking: IMPORTED.lacking },
    },
    'Internal.ServiceDump': { all: {}, summaries: { Summarize: 'full' }, imported: IMPORTED },
    'Internal.HealthHistory': { all: {}, 'of a service': ofWeb },
    'Internal.CatalogOverview': { all: {} },
    'Internal.GatewayIntentions': { all: { ...gateway, lacking: ['intention:read:client'] } },
    'Internal.GatewayServiceDump': { all: { ServiceName: 'GATE' } },
    'Internal.ServiceTopology': {
      all: ingress,
      'without the proxy': { ...ingress, lacking: ['service:read:web-proxy'] },
    },
    'Internal.ServiceGateways': { all: { ServiceName: 'external', ServiceKind: 'terminating-gateway' } },
    'FederationState.ListMeshGateways': { all: {} },
  }
}

function mesh(ids: Ids): Requests {
  const match = (Type: string, Name: string) => ({ Match: { Type, Entries: [{ Namespace: 'default', Name }] } })
  const pair = { SourceNS: '', SourceName: 'client', SourcePeer: '', DestinationNS: '', DestinationName: 'web' }
  const upsert = (...args: Parameters<typeof entry>) => ({ Op: 'upsert', Entry: entry(...args) })
  return {
    'ConfigEntry.Apply': {
      'a redirect': upsert('service-resolver', 'new', { Redirect: { Service: 'db' } }),
      defaults: upsert('service-defaults', 'WEB'),
      'an override': upsert('service-defaults', 'new', { UpstreamConfig: { Defaults: { EnvoyClusterJSON: '{}' } } }),
      intentions: upsert('service-intentions', 'WEB', { Sources: [{ Name: 'client', Action: 'deny' }] }),
      'a gateway': upsert('terminating-gateway', 'new'),
    },
    'ConfigEntry.Delete': { defaults: { Op: 'delete', Entry: entry('service-defaults', 'WEB') } },
    'ConfigEntry.Get': {
      defaults: { Kind: 'service-defaults', Name: 'WEB' },
      'a JWT provider': { Kind: 'jwt-provider', Name: 'issuer', lacking: ['service:write-any'] },
      'a JWT provider, for a proxy': { Kind: 'jwt-provider', Name: 'issuer', lacking: ['mesh:read'] },
    },
    'ConfigEntry.List': { defaults: { Kind: 'service-defaults' } },
    'ConfigEntry.ListAll': { all: { Kinds: ['service-intentions', 'exported-services'] } },
    'ConfigEntry.ResolveServiceConfig': { all: { Name: 'WEB' } },
    'ConfigEntry.ResolveExports': { all: {} },
    'DiscoveryChain.Get': { all: { Name: 'WEB' } },
    'Intention.Apply': {
      create: { Op: 'create', Intention: intention('client', 'new') },
      move: { Op: 'update', Intention: intention('client', 'new', ids.intention) },
      upsert: { Op: 'upsert', Intention: intention('other', 'WEB') },
      delete: { Op: 'delete', Intention: intention('', '', ids.intention) },
      'delete a missing one': { Op: 'delete', Intention: intention('client', 'new') },
      'without a destination': { Op: 'create', Intention: intention('client', '') },
    },
    'Intention.Get': { all: { Exact: pair, lacking: ['intention:read:client'] } },
    'Intention.List': { all: { lacking: ['intention:read:client'] } },
    'Intention.Match': {
      'by destination': match('destination', 'WEB'),
      'by source': { ...match('source', 'CLIENT'), lacking: ['intention:read:client'] },
    },
    'Intention.Check': { all: { Check: { ...pair, DestinationName: 'WEB', SourceType: 'consul' } } },
    'Internal.IntentionUpstreams': { all: { ServiceName: 'client' } },
    'Internal.IntentionUpstreamsDestination': { all: { ServiceName: 'client' } },
    'Internal.PeeredUpstreams': { all: {} },
    'Internal.ListImports': { all: {} },
    'Internal.ExportedPeeredServices': { all: {} },
    'Internal.ExportedServicesForPeer': {
      'for a reader': { PeerName: PEER, lacking: ['mesh:write'] },
      'for an operator': { PeerName: PEER, lacking: ['service:read:web'] },
    },
  }
}

function keysAndSessions(ids: Ids): Requests {
  const tree = { Key: 'app/', Prefix: 'app/', After: '', Separator: '', Seperator: '', Size: 9, Limit: 0 }
  const at = { ...tree, At: ids.applied, ByTime: false, KeysOnly: false }
  return {
    'KVS.Apply': {
      set: { Op: 'set', DirEnt: anEntry({ Key: 'app/new' }) },
      'delete a tree': { Op: 'delete-tree', DirEnt: anEntry({ Key: 'app/' }) },
    },
    'KVS.Get': { all: { Key: 'app/kept' } },
    'KVS.List': { all: tree },
    'KVS.ListKeys': { all: tree },
    'KVS.Page': { all: tree },
    'KVS.Count': { all: tree },
    'KVS.Deleted': { all: tree },
    'KVS.Changes': { all: { ...tree, After: 1, AfterKey: '', Now: true } },
    'KVS.GetAt': { 'a key': { ...at, Key: 'app/kept', Recurse: false }, 'a tree': { ...at, Recurse: true } },
    'KVS.History': { all: { Key: 'app/kept', Before: 0, Limit: 0 } },
    'KVS.Purge': { 'a key': { Key: 'app/gone', Recurse: false }, 'a tree': { Key: 'app/', Recurse: true } },
    'KVS.RetentionApply': { all: { Op: 'set', Rule: RETENTION } },
    'KVReplication.Apply': { set: { Op: 'set', Prefix: 'app/' }, delete: { Op: 'delete', Prefix: 'copied/' } },
    'Session.Apply': {
      create: { Op: 'create', Session: aSession({ Node: 'ALPHA', NodeChecks: [] }) },
      destroy: { Op: 'destroy', Session: aSession({ ID: ids.session }) },
    },
    'Session.Get': { all: { SessionID: ids.session } },
    'Session.List': { all: {} },
    'Session.NodeSessions': { all: { Node: 'ALPHA' } },
    'Operator.Backups': { all: {} },
  }
}

function transactions(ids: Ids): Requests {
  const txn = (...ops: object[]) => ({ Ops: ops.map((op) => ({ ...NO_TXN_OP, ...op })), Token: 'token' })
  const kv = (Verb: string, Key: string) => ({ KV: { Verb, DirEnt: anEntry({ Key }) } })
  const node = (Verb: string, Node: string, fields = {}) => ({
    Node: { Verb, Node: { Node, ID: '', Address: '10.0.0.9', TaggedAddresses: null, Meta: null, ...fields } },
  })
  const onNode = (Verb: string, Service: object, Node = 'alpha') => ({ Service: { Verb, Node, Service } })
  const ofCheck = (Verb: string, id: string, fields = {}) => ({
    Check: { Verb, Check: check(id, { Node: 'alpha', ...fields }) },
  })
  const gets = [node('get', 'alpha'), onNode('get', service('web')), kv('get', 'app/kept')]
  const checks = [ofCheck('get', 'disk'), ofCheck('get', 'ping')]
  const imported = { PeerName: PEER }
  return {
    'Txn.Apply': {
      keys: txn(kv('set', 'app/new'), kv('delete-tree', 'old/'), kv('get-tree', 'app/k')),
      reads: txn(kv('delete', 'old'), ...gets),
      'a renamed node': txn(node('set', 'gamma', { ID: NODE_ID })),
      'a deleted node': txn(node('delete', 'ALPHA')),
      'an imported node': txn(node('delete', 'far', imported)),
      "a sidecar with another's ID": txn(onNode('set', { ...sidecar('new', OVERRIDE), ID: 'web' })),
      'an imported service': txn(onNode('delete', service('billing', imported), 'far')),
      'a check of a service': txn(ofCheck('set', 'disk', { ServiceID: 'web', ServiceName: 'claimed' })),
      "a service's check, deleted as the node's": txn(ofCheck('delete', 'ping')),
      'an imported check': txn(ofCheck('delete', 'probe', { Node: 'far', ...imported })),
      'a session': txn({ Session: { Verb: 'delete', Session: aSession({ ID: ids.session }) } }),
      'an intention': txn({ Intention: { Op: 'update', Intention: intention('client', 'new', ids.intention) } }),
    },
    'Txn.Read': {
      rows: txn(...gets),
      checks: txn(...checks),
      'a missing key': txn(kv('get', 'missing'), kv('get', 'other')),
      'a missing node': txn(node('get', 'missing')),
      'a node in another spelling': { ...txn(node('get', 'MISSING')), lacking: ['node:read:MISSING'] },
      'a node in its own spelling': { ...txn(node('get', 'MISSING')), lacking: ['node:read:missing'] },
      'a tree': txn(kv('get-tree', 'app/')),
      'a comparison': txn(kv('check-not-exists', 'missing')),
    },
  }
}

function queriesAndTokens(ids: Ids): Requests {
  const user = { lacking: ['acl:write'] }
  return {
    'PreparedQuery.Apply': { rename: { Op: 'update', Query: query('new', { ID: ids.query }) } },
    'PreparedQuery.Get': {
      named: { QueryID: ids.query, ...user },
      'its token': { QueryID: ids.query },
      'the token of an unnamed one': { QueryID: ids.unnamedQuery },
    },
    'PreparedQuery.List': { named: user, all: {} },
    'PreparedQuery.Explain': { all: { QueryIDOrName: 'lookup', ...user } },
    'PreparedQuery.Execute': { all: { QueryIDOrName: ids.openQuery } },
    'ACL.TokenRead': { all: { TokenID: ids.token, TokenIDType: 'accessor', lacking: ['role:read-any'] } },
    'ACL.TokenBatchRead': { all: { AccessorIDs: [ids.token] } },
    'ACL.PolicyBatchRead': { all: { PolicyIDs: [ids.policy] } },
    'ACL.RoleBatchRead': { all: { RoleIDs: [ids.role] } },
    'ACL.TokenList': { all: { IncludeGlobal: true, IncludeLocal: true, lacking: ['role:read-any'] } },
  }
}

export function permissionRequests(ids: Ids): Requests {
  return {
    ...catalogWrites(ids),
    ...catalogReads(),
    ...mesh(ids),
    ...keysAndSessions(ids),
    ...transactions(ids),
    ...queriesAndTokens(ids),
  }
}
