/** Random arguments for every read method, and the tokens that make the reads. */
import { type Authorizer, allowAll } from '../../../src/core/acl/authorizer.ts'
import { makeCompiler } from '../../../src/core/acl/compile.ts'
import type { AclPolicy } from '../../../src/model/acl/acl.ts'
import { CONFIG_KINDS } from '../../../src/model/config-entries/config-entry.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'
import * as names from '../../interop/log/fixture.ts'
import { KEYS, MESH_SERVICES, PREFIXES } from './commands.ts'

type Gen = names.CommandGenerator

function authorizerOf(Rules: string): Authorizer {
  return makeCompiler('deny')([{ ID: '', Name: '', Rules } as AclPolicy], 'accessor')
}

export const TOKENS: Record<string, Authorizer> = {
  management: allowAll,
  narrow: authorizerOf(`
    node "n1" { policy = "read" }
    session "n1" { policy = "read" }
    service_prefix "web" { policy = "write" }
    service "gw" { policy = "read" }
    service "edge" { policy = "read" }
    key_prefix "a/b" { policy = "read" }
    query "q" { policy = "read" }
    acl = "read"
    operator = "read"`),
  'all services': authorizerOf('service_prefix "" { policy = "read" }\nnode "n2" { policy = "read" }'),
  anonymous: makeCompiler('deny')([], 'anonymous'),
}

export function randomToken(gen: Gen): string {
  return gen.one(['management', 'management', 'management', 'narrow', 'narrow', 'narrow', 'all services', 'anonymous'])
}

export const service = (gen: Gen) => gen.mostly(gen.one(MESH_SERVICES), ['db', 'gw', 'edge', 'web-sidecar-proxy'])
const node = (gen: Gen) => gen.mostly('n1', [...names.NODES, names.NODE_IDS[0]!, '11', 'x'], 0.4)
const peer = (gen: Gen) => ({ PeerName: gen.mostly('', ['west']) })
const meta = (gen: Gen) => ({ NodeMetaFilters: gen.maybe(() => ({ rack: 'a' }), 0.4) })
const filter = (gen: Gen, ...filters: string[]) => ({ Filter: gen.mostly('', filters, 0.6) })
const checkFilter = (gen: Gen) => filter(gen, 'Status == passing', '"a" in ServiceTags')
const instanceFilter = (gen: Gen) => filter(gen, 'Node.Meta.rack == a', 'Checks.Status != critical')
const catalogFilter = (gen: Gen) => filter(gen, 'NodeMeta.rack == a', 'ServicePort == 1')
const gateway = (gen: Gen) => ({ ServiceName: gen.one(names.GATEWAYS) })
const entry = (Name: string) => [{ Namespace: 'default', Name }]
const kind = (gen: Gen) => gen.mostly(gen.one(['service-defaults', 'service-intentions']), CONFIG_KINDS, 0.6)
const range = (gen: Gen) => ({
  Prefix: gen.one(PREFIXES),
  After: gen.mostly('', KEYS),
  Separator: gen.one(['', '/']),
})
const none = () => ({})

function instances(gen: Gen) {
  return {
    ServiceName: service(gen),
    Connect: gen.chance(0.4),
    Ingress: gen.chance(0.3),
    TagFilter: gen.chance(0.2),
    ServiceTags: ['a'],
    MergeCentralConfig: gen.chance(0.3),
    ...meta(gen),
    ...peer(gen),
  }
}

function nodeServices(gen: Gen) {
  return { Node: node(gen), MergeCentralConfig: gen.chance(0.5), ...filter(gen, 'Port == 1'), ...peer(gen) }
}

/** The reads whose reply has no index, and which therefore never block. */
export const WITHOUT_INDEX: readonly Method[] = [
  'Catalog.VirtualIPForService',
  'ConnectCA.ConfigurationGet',
  'Intention.Check',
  'Internal.CatalogOverview',
]

/** The methods with so many options that each run makes several queries. */
export const WITH_MANY_OPTIONS: readonly Method[] = [
  'Catalog.ListServices',
  'Catalog.ServiceNodes',
  'Health.ServiceNodes',
  'KVS.List',
  'PreparedQuery.Get',
]

export const QUERIES: { [M in Method]?: (gen: Gen) => Partial<Args<M>> } = {
  'ACL.TokenRead': (gen) =>
    gen.chance(0.5)
      ? { TokenID: gen.one(names.ACCESSORS), TokenIDType: 'accessor', Expanded: gen.chance(0.5) }
      : { TokenID: gen.one(names.SECRETS), TokenIDType: 'secret', Expanded: gen.chance(0.5) },
  'ACL.TokenList': (gen) => ({
    IncludeLocal: true,
    IncludeGlobal: gen.chance(0.8),
    ...gen.mostly<object>({}, [{ Policy: names.POLICIES[0]! }, { Role: names.ROLES[0]! }, { AuthMethod: 'jwt' }], 0.5),
  }),
  'ACL.TokenBatchRead': (gen) => ({ AccessorIDs: gen.some(names.ACCESSORS, 0.7) }),
  'ACL.PolicyRead': (gen) => gen.one([{ PolicyID: gen.one(names.POLICIES) }, { PolicyName: 'ops' }]),
  'ACL.PolicyList': none,
  'ACL.PolicyBatchRead': (gen) => ({ PolicyIDs: gen.some(names.POLICIES, 0.7) }),
  'ACL.RoleRead': (gen) => gen.one([{ RoleID: gen.one(names.ROLES) }, { RoleName: 'r' }]),
  'ACL.RoleList': (gen) => ({ Policy: gen.mostly('', names.POLICIES) }),
  'ACL.RoleBatchRead': (gen) => ({ RoleIDs: gen.some(names.ROLES, 0.7) }),
  'ACL.BindingRuleRead': (gen) => ({ BindingRuleID: gen.one(names.RULES) }),
  'ACL.BindingRuleList': (gen) => ({ AuthMethod: gen.mostly('', names.METHODS) }),
  'ACL.AuthMethodRead': (gen) => ({ AuthMethodName: gen.one(names.METHODS) }),
  'ACL.AuthMethodList': none,

  'KVS.Get': (gen) => ({ Key: gen.one(KEYS) }),
  'KVS.List': (gen) => ({ Key: gen.one(PREFIXES) }),
  'KVS.ListKeys': (gen) => ({ Prefix: gen.one(PREFIXES), Seperator: gen.one(['', '/']) }),
  'KVS.Page': (gen) => ({ ...range(gen), Size: gen.int(3), KeysOnly: gen.chance(0.5) }),
  'KVS.Count': range,
  'KVS.History': (gen) => ({ Key: gen.one(KEYS), Before: gen.one([0, 30]), Limit: gen.int(3) }),
  'KVS.Deleted': (gen) => ({ Key: gen.one(PREFIXES), Limit: gen.int(3) }),
  'KVS.GetAt': (gen) => ({
    Key: gen.one(KEYS),
    At: gen.int(30),
    ByTime: false,
    Recurse: gen.chance(0.5),
    KeysOnly: gen.chance(0.3),
    Separator: '/',
  }),
  'KVS.Changes': (gen) => ({ Key: gen.one(PREFIXES), After: 0, AfterKey: '', Now: true, Limit: 0 }),
  'KVS.RetentionList': none,

  'Catalog.ListNodes': (gen) => ({ ...meta(gen), ...filter(gen, 'Meta.rack == b'), ...peer(gen) }),
  'Catalog.ListServices': (gen) => ({ ...meta(gen), ...catalogFilter(gen) }),
  'Catalog.ServiceList': peer,
  'Catalog.ServiceNodes': (gen) => ({ ...instances(gen), ...catalogFilter(gen) }),
  'Catalog.NodeServices': nodeServices,
  'Catalog.NodeServiceList': nodeServices,
  'Catalog.GatewayServices': gateway,
  'Health.ChecksInState': (gen) => ({
    State: gen.one(['any', 'passing', 'critical']),
    ...meta(gen),
    ...checkFilter(gen),
    ...peer(gen),
  }),
  'Health.NodeChecks': (gen) => ({ Node: node(gen), ...checkFilter(gen), ...peer(gen) }),
  'Health.ServiceChecks': (gen) => ({ ServiceName: service(gen), ...meta(gen), ...checkFilter(gen), ...peer(gen) }),
  'Health.ServiceNodes': (gen) =>
    gen.chance(0.3)
      ? { ServiceName: 'web', Failover: gen.one([1, 2]), TagFilter: gen.chance(0.3), ServiceTags: ['a'] }
      : { ...instances(gen), ...instanceFilter(gen) },
  'Failover.List': none,
  'Failover.Updates': () => ({ Services: [{ Service: 'web', Secret: 'secret', Version: '', Index: 0 }] }),
  'Agentless.Instances': (gen) => ({
    Node: 'n1',
    ServiceID: gen.mostly('', ['a', 'b'], 0.5),
    ServiceName: gen.mostly('', MESH_SERVICES, 0.5),
    WithChecks: gen.chance(0.5),
  }),
  'Drain.List': (gen) => ({ Node: gen.one(['', 'n1']), ServiceName: gen.one(['', 'web']) }),
  'Coordinate.ListNodes': none,
  'Coordinate.Node': (gen) => ({ Node: node(gen) }),
  'Session.Get': (gen) => ({ SessionID: gen.one(names.SESSIONS) }),
  'Session.List': none,
  'Session.NodeSessions': (gen) => ({ Node: node(gen) }),
  'PreparedQuery.Get': (gen) => ({ QueryID: gen.one(names.QUERIES) }),
  'PreparedQuery.List': none,

  'ConfigEntry.Get': (gen) => ({ Kind: kind(gen), Name: service(gen) }),
  'ConfigEntry.List': (gen) =>
    gen.chance(0.2) ? { Kind: 'service-defaults', Filter: 'Protocol == http' } : { Kind: kind(gen) },
  'ConfigEntry.ListAll': (gen) => ({ Kinds: gen.maybe(() => [...CONFIG_KINDS]) }),
  'ConfigEntry.ResolveServiceConfig': (gen) => ({
    Name: service(gen),
    Mode: gen.one(['', 'transparent']),
    Upstreams: gen.some(names.SERVICES),
  }),
  'ConfigEntry.ResolveExports': none,
  'Internal.ListImports': none,
  'DiscoveryChain.Get': (gen) => ({ Name: service(gen) }),
  'Intention.Get': (gen) => {
    const ends = { SourceName: gen.one(MESH_SERVICES), DestinationName: gen.one(['web', '*']) }
    if (gen.chance(0.3)) return { IntentionID: names.INTENTIONS[0]! }
    return { Exact: { SourceNS: 'default', DestinationNS: 'default', SourcePeer: '', ...ends } }
  },
  'Intention.List': (gen) => ({ Legacy: gen.chance(0.3), ...filter(gen, 'Action == allow') }),
  'Intention.Match': (gen) => ({
    Match: { Type: gen.one(['source', 'destination'] as const), Entries: entry(service(gen)) },
  }),
  'ConnectCA.Roots': none,
  'FederationState.Get': (gen) => ({ Datacenter: gen.one(['dc1', 'dc2']) }),
  'FederationState.List': none,
  'FederationState.ListMeshGateways': none,
  'Operator.Backups': none,
  'Operator.FeatureGates': none,
  'Sites.Declarations': none,
  'Internal.EnabledGates': none,
  'Operator.Usage': none,
  'Peering.List': none,
  'Peering.Read': (gen) => ({ Name: gen.one(names.PEERS) }),
  'Peering.TrustBundleRead': (gen) => ({ Name: gen.one(names.PEERS) }),
  'Peering.TrustBundleListByService': (gen) => ({ ServiceName: service(gen), Kind: gen.one(['', 'mesh-gateway']) }),

  'Internal.NodeInfo': (gen) => ({ Node: node(gen), ...peer(gen) }),
  'Internal.NodeDump': (gen) => ({ ...filter(gen, 'Meta.rack == a'), Summarize: gen.chance(0.5) }),
  'Internal.ServiceDump': (gen) => ({
    ...(gen.chance(0.5) && { Summarize: 'full' as const }),
    UseServiceKind: gen.chance(0.6),
    ServiceKind: gen.one(['', 'mesh-gateway', 'connect-proxy'] as const),
    ...instanceFilter(gen),
    ...peer(gen),
  }),
  'Internal.HealthHistory': (gen) => ({ ...gen.one([{}, { Node: 'n1' }, { ServiceName: 'web' }]), ...peer(gen) }),
  'Internal.GatewayIntentions': (gen) => ({ Match: { Type: 'destination', Entries: entry(gen.one(names.GATEWAYS)) } }),
  'Internal.GatewayServiceDump': gateway,
  'Internal.ServiceTopology': (gen) =>
    gen.chance(0.8)
      ? { ServiceName: service(gen), ServiceKind: '' }
      : { ...gateway(gen), ServiceKind: gen.one(['ingress-gateway', 'api-gateway'] as const) },
  'Internal.ServiceGateways': (gen) => ({
    ServiceName: service(gen),
    ServiceKind: gen.one(['terminating-gateway', 'ingress-gateway'] as const),
  }),
  'Internal.IntentionUpstreams': (gen) => ({ ServiceName: service(gen) }),
  'Internal.IntentionUpstreamsDestination': (gen) => ({ ServiceName: service(gen) }),
  'Internal.PeeredUpstreams': none,
  'Internal.ExportedPeeredServices': none,
  'Internal.ExportedServicesForPeer': () => ({ PeerName: 'west' }),
}
