/**
 * The table schemas: primary keys, secondary indexes, and the functions that build those keys.
 *
 * As in Consul's schema (the `TableSchema` functions in agent/consul/state), names and IDs of nodes, services, checks,
 * sessions and table indexes are case-insensitive, and KV keys are case-sensitive. Composite keys join their parts with
 * \0, which also terminates a name in a prefix: `nodePrefix('a')` does not match rows of node "ab".
 */
import { byteKey, fold } from '../../../base/text/text.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { ResourceId } from '../../../model/cluster/resource.ts'
import { DRAIN_PREFIX, type SystemMetadata } from '../../../model/cluster/system-metadata.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import type { Indexes, IndexName, TableName, Tables } from './rows.ts'

export interface IndexSpec<T extends TableName> {
  name: IndexName
  /** Unique within the index, because it ends in the primary key; undefined when the row is not in the index. */
  key(row: Tables[T]): string | undefined
}

export interface TableSpec<T extends TableName> {
  key(row: Tables[T]): string
  indexes: readonly IndexSpec<T>[]
  /** An index in which a row has any number of keys. They end in its primary key too. */
  listIndex?: { name: IndexName; keys(row: Tables[T]): string[] }
}

export { fold }

export const kvKey = byteKey
export const nodeKey = fold
export const tableIndexKey = fold
export const sessionKey = fold

export function serviceKey(node: string, serviceId: string): string {
  return `${fold(node)}\0${fold(serviceId)}`
}

export function checkKey(node: string, checkId: string): string {
  return `${fold(node)}\0${fold(checkId)}`
}

export function sessionCheckKey(node: string, checkId: string, session: string): string {
  return `${fold(node)}\0${fold(checkId)}\0${fold(session)}`
}

export function coordinateKey(node: string, segment: string): string {
  return `${fold(node)}\0${fold(segment)}`
}

/** Key for case-sensitive names. */
export const exactKey = byteKey

export function configKey(kind: string, name: string): string {
  return `${fold(kind)}\0${fold(name)}`
}

/** Prefix of all entries of a kind. */
export function configPrefix(kind: string): string {
  return `${fold(kind)}\0`
}

const PORT_DIGITS = 10

export function gatewayServiceKey(gateway: string, service: string, port: number): string {
  return `${fold(gateway)}\0${fold(service)}\0${String(port).padStart(PORT_DIGITS, '0')}`
}

type IntentionEnds = Pick<Intention, 'SourceNS' | 'SourceName' | 'DestinationNS' | 'DestinationName'>

/**
 * Prefix in `intentions-by-ends` for a source and destination. Matches the local intention and those whose source is a
 * peer.
 */
export function intentionEndsPrefix({ SourceNS, SourceName, DestinationNS, DestinationName }: IntentionEnds): string {
  return `${[DestinationNS, DestinationName, SourceNS, SourceName].map(fold).join('\0')}\0`
}

/** Prefix of the intentions to a service in `intentions-by-ends`, and of those from it in `intentions-by-source`. */
export function intentionEndPrefix(namespace: string, name: string): string {
  return `${fold(namespace)}\0${fold(name)}\0`
}

export function virtualIpKey(peer: string, service: string): string {
  return `${fold(peer)}\0${fold(service)}`
}

export function resourceKey({ Type, Tenancy, Name }: ResourceId): string {
  const tenancy = [Tenancy?.Partition, Tenancy?.PeerName, Tenancy?.Namespace]
  return [Type?.Group, Type?.Kind, ...tenancy, Name].map((part = '') => byteKey(part)).join('\0')
}

/**
 * Keys an intention by its ID or, if it has none, by \0 (which no ID contains), destination and source. The exact
 * source name comes last because a config entry may list sources that differ only in case.
 */
function intentionKey(row: Intention): string {
  if (row.ID !== '') return fold(row.ID)
  return `\0${intentionEndsPrefix(row)}${fold(row.SourcePeer)}\0${byteKey(row.SourceName)}`
}

/** Prefix of the rows with this name or accessor ID in the ACL tables' secondary indexes. */
export function aclNamePrefix(name: string): string {
  return `${fold(name)}\0`
}

/** The start of an ID is random enough, and takes less memory than all of it. */
const LINK_ID_CHARS = 8

/** Prefix in `acl-tokens-by-link`. It may match tokens that link only to other policies or roles. */
export function linkedTokensPrefix(id: string): string {
  return `${fold(id).slice(0, LINK_ID_CHARS)}\0`
}

/** Prefix in `acl-tokens-by-auth-method`. */
export function authMethodTokensPrefix(name: string): string {
  return `${fold(name)}\0`
}

/** The positions of unknown snapshot records are zero-padded so that their keys sort numerically. */
const POSITION_DIGITS = 10

/** The one row of table `ca-config`. */
export const CA_CONFIG_KEY = 'config'

/** The one row of table `autopilot`. */
export const AUTOPILOT_KEY = 'config'

/** Prefix of all rows of a node in `services`, `checks`, `session-checks`, `coordinates`, `sessions-by-node`. */
export function nodePrefix(node: string): string {
  return `${fold(node)}\0`
}

/** Prefix of one check's rows in `session-checks`. */
export function checkPrefix(node: string, checkId: string): string {
  return `${fold(node)}\0${fold(checkId)}\0`
}

/** Prefix of a name's rows in `services-by-name`, `checks-by-service` and `config-references`. */
export function serviceNamePrefix(name: string): string {
  return `${fold(name)}\0`
}

/** A name that contains \0 has its rows under the prefix of what precedes that. */
export function nameStem(name: string): string {
  const end = name.indexOf('\0')
  return end < 0 ? name : name.slice(0, end)
}

/** Prefix in `checks-by-node-service`; service id "" for the checks of the node itself. */
export function nodeServicePrefix(node: string, serviceId: string): string {
  return `${fold(node)}\0${fold(serviceId)}\0`
}

/** Prefix in `checks-by-status`. */
export function statusPrefix(status: string): string {
  return `${fold(status)}\0`
}

export const queryKey = fold

/** Prefix of the rows with this name in `queries-by-name` and `queries-by-template`. */
export function queryNamePrefix(name: string): string {
  return `${fold(name)}\0`
}

/** Prefix of a session's rows in `kvs-by-session`, `session-checks-by-session` and `queries-by-session`. */
export function sessionPrefix(session: string): string {
  return `${fold(session)}\0`
}

/** Prefix in `nodes-by-domain` of the nodes whose names end with a dot and this name. */
export function nodeDomainPrefix(name: string): string {
  return `${reversedLabels(name)}.`
}

const reversedLabels = (name: string): string => fold(name).split('.').reverse().join('.')

/** Prefix in `nodes-by-address` of the nodes whose address is spelled like this. */
export function nodeAddressPrefix(address: string): string {
  return `${exactKey(address)}\0`
}

/** Prefix of the one node with this id in `nodes-by-id`. */
export function nodeIdPrefix(id: string): string {
  return `${fold(id)}\0`
}

/** Prefix of a drain's row in `drains-by-id`, where its primary key follows. */
export function drainIdPrefix(id: string): string {
  return `${fold(id)}\0`
}

/** The key of a drain ends with its ID in quotes (catalog/drain-records.ts). */
function drainIndexKey({ Key }: SystemMetadata): string | undefined {
  return Key.startsWith(DRAIN_PREFIX) ? drainIdPrefix(Key.split('"').at(-2) ?? '') + exactKey(Key) : undefined
}

/** Returns the service for which an instance accepts mesh connections, if any. */
export function destinationOf(row: NodeService): string | undefined {
  if (row.Kind === 'connect-proxy') return row.Proxy.DestinationServiceName
  return row.Connect.Native ? row.Service : undefined
}

const GATEWAY_KINDS = new Set(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])

/** Whether `gateways-by-kind` lists the instances of a kind. */
export const isGatewayKind = (kind: string): boolean => GATEWAY_KINDS.has(kind)

const CATALOG: { [T in 'nodes' | 'services' | 'checks']: TableSpec<T> } = {
  nodes: {
    key: (row) => fold(row.Node),
    indexes: [
      { name: 'nodes-by-id', key: (row) => (row.ID === '' ? undefined : `${fold(row.ID)}\0${fold(row.Node)}`) },
      { name: 'nodes-by-address', key: (row) => nodeAddressPrefix(row.Address) + fold(row.Node) },
      { name: 'nodes-by-domain', key: (row) => (row.Node.includes('.') ? reversedLabels(row.Node) : undefined) },
    ],
  },
  services: {
    key: (row) => serviceKey(row.Node, row.Service.ID),
    indexes: [
      {
        name: 'services-by-name',
        key: (row) => `${fold(row.Service.Service)}\0${fold(row.Node)}\0${fold(row.Service.ID)}`,
      },
      {
        name: 'gateways-by-kind',
        key: ({ Node, Service: { Kind, ID } }) =>
          isGatewayKind(Kind) ? `${Kind}\0${serviceKey(Node, ID)}` : undefined,
      },
      {
        name: 'services-by-destination',
        key: (row) => {
          const name = destinationOf(row.Service)
          return name === undefined ? undefined : `${fold(name)}\0${fold(row.Node)}\0${fold(row.Service.ID)}`
        },
      },
    ],
  },
  checks: {
    key: (row) => checkKey(row.Node, row.CheckID),
    indexes: [
      {
        name: 'checks-by-service',
        key: (row) =>
          row.ServiceName === '' ? undefined : `${fold(row.ServiceName)}\0${fold(row.Node)}\0${fold(row.CheckID)}`,
      },
      {
        name: 'checks-of-sessions',
        key: (row) => (row.Definition.SessionName ? checkKey(row.Node, row.CheckID) : undefined),
      },
      {
        name: 'checks-by-node-service',
        key: (row) => `${fold(row.Node)}\0${fold(row.ServiceID)}\0${fold(row.CheckID)}`,
      },
      {
        name: 'checks-by-status',
        key: (row) => `${fold(row.Status)}\0${fold(row.Node)}\0${fold(row.CheckID)}`,
      },
    ],
  },
}

/** Derives the schema of an imported table from the local one by prefixing every key with the peer name. */
function imported<T extends 'nodes' | 'services' | 'checks'>(
  { key, indexes }: TableSpec<T>,
  peerOf: (row: Tables[T]) => string | undefined,
): TableSpec<`imported-${T}`> {
  type Row = Tables[`imported-${T}`] & Tables[T]
  const peerPrefix = (row: Row) => `${fold(peerOf(row) ?? '')}\0`
  return {
    key: (row) => peerPrefix(row as Row) + key(row as Row),
    indexes: indexes.map((index) => ({
      name: `imported-${index.name}` as IndexName,
      key(row) {
        const own = index.key(row as Row)
        return own === undefined ? undefined : peerPrefix(row as Row) + own
      },
    })),
  }
}

export const TABLES: { [T in TableName]: TableSpec<T> } = {
  kvs: {
    key: (row) => byteKey(row.Key),
    indexes: [
      {
        name: 'kvs-by-session',
        key: (row) => (row.Session === '' ? undefined : `${fold(row.Session)}\0${byteKey(row.Key)}`),
      },
    ],
  },
  tombstones: { key: (row) => byteKey(row.Key), indexes: [] },
  ...CATALOG,
  'imported-nodes': imported(CATALOG.nodes, (row) => row.PeerName),
  'imported-services': imported(CATALOG.services, (row) => row.Service.PeerName),
  'imported-checks': imported(CATALOG.checks, (row) => row.PeerName),
  sessions: {
    key: (row) => fold(row.ID),
    indexes: [{ name: 'sessions-by-node', key: (row) => `${fold(row.Node)}\0${fold(row.ID)}` }],
  },
  'session-checks': {
    key: (row) => sessionCheckKey(row.Node, row.CheckID, row.Session),
    indexes: [
      {
        name: 'session-checks-by-session',
        key: (row) => `${fold(row.Session)}\0${fold(row.Node)}\0${fold(row.CheckID)}`,
      },
    ],
  },
  coordinates: { key: (row) => coordinateKey(row.Node, row.Segment), indexes: [] },
  'prepared-queries': {
    key: (row) => fold(row.ID),
    indexes: [
      {
        name: 'queries-by-name',
        key: (row) => (row.Name === '' ? undefined : `${fold(row.Name)}\0${fold(row.ID)}`),
      },
      {
        name: 'queries-by-template',
        key: (row) => (row.Template.Type === '' ? undefined : `${fold(row.Name)}\0${fold(row.ID)}`),
      },
      {
        name: 'queries-by-session',
        key: (row) => (row.Session === '' ? undefined : `${fold(row.Session)}\0${fold(row.ID)}`),
      },
    ],
  },
  autopilot: { key: () => AUTOPILOT_KEY, indexes: [] },
  'federation-states': { key: (row) => fold(row.Datacenter), indexes: [] },
  'config-entries': { key: (row) => configKey(row.Kind, row.Name), indexes: [] },
  'config-references': { key: (row) => serviceNamePrefix(row.Service) + configKey(row.Kind, row.Name), indexes: [] },
  'chain-problems': { key: (row) => fold(row.Name), indexes: [] },
  'gateway-services': {
    key: (row) => gatewayServiceKey(row.Gateway.Name, row.Service.Name, row.Port),
    indexes: [
      {
        name: 'gateway-services-by-service',
        key: (row) => `${fold(row.Service.Name)}\0${gatewayServiceKey(row.Gateway.Name, row.Service.Name, row.Port)}`,
      },
    ],
  },
  intentions: {
    key: intentionKey,
    indexes: [
      { name: 'intentions-by-ends', key: (row) => intentionEndsPrefix(row) + intentionKey(row) },
      {
        name: 'intentions-by-source',
        key: (row) =>
          row.SourcePeer === '' ? intentionEndPrefix(row.SourceNS, row.SourceName) + intentionKey(row) : undefined,
      },
    ],
  },
  'system-metadata': { key: (row) => exactKey(row.Key), indexes: [{ name: 'drains-by-id', key: drainIndexKey }] },
  'service-virtual-ips': { key: ({ Service }) => virtualIpKey(Service.Peer, Service.ServiceName.Name), indexes: [] },
  'free-virtual-ips': { key: ({ IsCounter }) => (IsCounter ? 'counter' : 'freed'), indexes: [] },
  peerings: {
    key: (row) => fold(row.ID),
    indexes: [{ name: 'peerings-by-name', key: (row) => `${fold(row.Name)}\0${fold(row.ID)}` }],
  },
  'peering-trust-bundles': { key: (row) => fold(row.PeerName), indexes: [] },
  'peering-secrets': { key: (row) => fold(row.PeerID), indexes: [] },
  resources: { key: ({ ID }) => (ID === null ? '' : resourceKey(ID)), indexes: [] },
  'ca-roots': { key: (row) => exactKey(row.ID), indexes: [] },
  'ca-provider-state': { key: (row) => exactKey(row.ID), indexes: [] },
  'ca-config': { key: () => CA_CONFIG_KEY, indexes: [] },
  'acl-tokens': {
    key: (row) => exactKey(row.SecretID),
    indexes: [
      {
        name: 'acl-tokens-by-accessor',
        key: (row) => (row.AccessorID === '' ? undefined : `${aclNamePrefix(row.AccessorID)}${exactKey(row.SecretID)}`),
      },
      {
        name: 'acl-tokens-by-auth-method',
        key: (row) =>
          row.AuthMethod === '' ? undefined : `${authMethodTokensPrefix(row.AuthMethod)}${exactKey(row.SecretID)}`,
      },
    ],
    listIndex: {
      name: 'acl-tokens-by-link',
      keys: ({ Policies, Roles, SecretID }) =>
        [...(Policies ?? []), ...(Roles ?? [])].map(({ ID }) => linkedTokensPrefix(ID) + exactKey(SecretID)),
    },
  },
  'acl-policies': {
    key: (row) => fold(row.ID),
    indexes: [{ name: 'acl-policies-by-name', key: (row) => `${aclNamePrefix(row.Name)}${fold(row.ID)}` }],
  },
  'acl-roles': {
    key: (row) => fold(row.ID),
    indexes: [{ name: 'acl-roles-by-name', key: (row) => `${aclNamePrefix(row.Name)}${fold(row.ID)}` }],
  },
  'acl-binding-rules': { key: (row) => fold(row.ID), indexes: [] },
  'acl-auth-methods': { key: (row) => fold(row.Name), indexes: [] },
  'unknown-records': { key: ({ Place }) => String(Place).padStart(POSITION_DIGITS, '0'), indexes: [] },
  'read-indexes': { key: (row) => row.Key, indexes: [] },
  index: { key: (row) => fold(row.Key), indexes: [] },
}

export const TABLE_NAMES = Object.keys(TABLES) as TableName[]

/** The table of each index. */
export const INDEX_TABLES: { [I in IndexName]: Indexes[I] } = {
  'nodes-by-id': 'nodes',
  'nodes-by-address': 'nodes',
  'nodes-by-domain': 'nodes',
  'services-by-name': 'services',
  'checks-by-service': 'checks',
  'checks-of-sessions': 'checks',
  'checks-by-node-service': 'checks',
  'checks-by-status': 'checks',
  'imported-nodes-by-id': 'imported-nodes',
  'imported-nodes-by-address': 'imported-nodes',
  'imported-nodes-by-domain': 'imported-nodes',
  'imported-services-by-name': 'imported-services',
  'imported-services-by-destination': 'imported-services',
  'imported-checks-by-service': 'imported-checks',
  'imported-checks-of-sessions': 'imported-checks',
  'imported-checks-by-node-service': 'imported-checks',
  'imported-checks-by-status': 'imported-checks',
  'sessions-by-node': 'sessions',
  'services-by-destination': 'services',
  'gateways-by-kind': 'services',
  'imported-gateways-by-kind': 'imported-services',
  'gateway-services-by-service': 'gateway-services',
  'intentions-by-ends': 'intentions',
  'intentions-by-source': 'intentions',
  'drains-by-id': 'system-metadata',
  'peerings-by-name': 'peerings',
  'acl-tokens-by-accessor': 'acl-tokens',
  'acl-tokens-by-auth-method': 'acl-tokens',
  'acl-tokens-by-link': 'acl-tokens',
  'acl-policies-by-name': 'acl-policies',
  'acl-roles-by-name': 'acl-roles',
  'kvs-by-session': 'kvs',
  'session-checks-by-session': 'session-checks',
  'queries-by-name': 'prepared-queries',
  'queries-by-template': 'prepared-queries',
  'queries-by-session': 'prepared-queries',
}
export const INDEX_NAMES = Object.keys(INDEX_TABLES) as IndexName[]
