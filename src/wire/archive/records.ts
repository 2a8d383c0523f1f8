/**
 * The record types of a state snapshot, in the order in which Consul 1.8.7 writes them, and how each is written and
 * restored. snapshot.ts has the overall format.
 */

import { BOOTSTRAP_INDEX_KEY, tokenOfLegacy, withHash } from '../../core/store/acl/acl.ts'
import { withPeerName } from '../../core/store/catalog/catalog.ts'
import { nodeOf } from '../../core/store/catalog/same.ts'
import type { ReadTxn, TableName, Tables, WriteTxn } from '../../core/store/engine/rows.ts'
import { setTableIndex } from '../../core/store/engine/table-indexes.ts'
import { nodeKey, nodePrefix } from '../../core/store/engine/tables.ts'
import { hasOtherMetadata } from '../../core/store/identity.ts'
import { putSession } from '../../core/store/kv/session.ts'
import { putConfigEntry } from '../../core/store/mesh/config-entry.ts'
import { GATEWAY_INDEX_KEY } from '../../core/store/mesh/gateway-services.ts'
import { catalogOf, writableCatalogOf } from '../../core/store/peering/imported.ts'
import type { Node, RegisterRequest } from '../../model/catalog/catalog.ts'
import type { NodeCoordinate } from '../../model/catalog/coordinate.ts'
import { withDefaultPort } from '../../model/catalog/service-ports.ts'
import type { Reader, Writer } from '../msgpack/msgpack.ts'
import { bytes, type Codec, filled, int, list, type Shape, sparse, struct, text } from '../schema.ts'
import {
  aclAuthMethod,
  aclBindingRule,
  aclPolicy,
  aclRole,
  aclToken,
  legacyAcl,
  legacyBootstrap,
} from '../structs/acl.ts'
import { autopilotConfig } from '../structs/autopilot.ts'
import { registerRequest } from '../structs/catalog.ts'
import { configEntryRequest } from '../structs/config-entry.ts'
import { caConfiguration, caProviderState, caRoot } from '../structs/connect-ca.ts'
import { nodeCoordinate } from '../structs/coordinate.ts'
import { federationStateRequest } from '../structs/federation-state.ts'
import { intention } from '../structs/intention.ts'
import { dirEntry } from '../structs/kv.ts'
import { peeringRecord, peeringSecretsRecord, resourceRecord, trustBundleRecord } from '../structs/peering.ts'
import { preparedQuery } from '../structs/prepared-query.ts'
import { session } from '../structs/session.ts'
import { systemMetadata } from '../structs/system-metadata.ts'
import { freeVirtualIp, serviceVirtualIp } from '../structs/virtual-ip.ts'
import { loadMappingBlock, mappingBlocks } from './gateway-mappings.ts'
import { identityAsIndex, loadIdentityIndex } from './identity-index.ts'
import { historyBlocks, loadHistoryBlock } from './kv-history.ts'

/** State shared between the records of one restore. */
export interface LoadContext {
  readonly txn: WriteTxn
  /** Key of the last node stored. A node is repeated with each of its services and checks, but stored once. */
  node: string
  /** Names of the table indexes whose local-cluster value (key `peer.~:<name>`) has been read; see `tableIndexes`. */
  readonly localIndexKeys: Set<string>
  /** Whether stored gateway mappings replace the rebuilt ones. */
  loadsMappings: boolean
}

/** Writes one group of records. */
export interface Section {
  /** Yields after each record. */
  write(w: Writer, rows: ReadTxn, lastIndex: number, isExact: boolean): Iterable<void>
}

export interface RecordKind extends Section {
  /** The type byte, which usually equals that of the corresponding log command. */
  readonly type: number
  /** Consul's name for it (agent/structs/structs.go). */
  readonly name: string
  readonly shape: Shape
  /** Decodes one record without storing it. */
  decode(from: Reader): unknown
  /** Decodes one record completely before storing anything. */
  read(from: Reader, to: LoadContext): void
}

/** @param filter selects the rows to write; the others are derived or written elsewhere */
function table<T extends TableName>(
  type: number,
  name: string,
  of: T,
  codec: Codec<Tables[T]>,
  put: (txn: WriteTxn, row: Tables[T]) => void = (txn, row) => txn.put(of, row),
  filter: (row: Tables[T]) => boolean = () => true,
): RecordKind {
  return recordKind(type, name, codec, (rows) => rows.prefix(of, ''), put, filter)
}

function recordKind<T>(
  type: number,
  name: string,
  codec: Codec<T>,
  all: (rows: ReadTxn) => Iterable<T>,
  put: (txn: WriteTxn, value: T) => void,
  filter: (value: T) => boolean = () => true,
): RecordKind {
  return {
    type,
    name,
    shape: codec.shape,
    decode: (from) => codec.read(from),
    *write(w, rows) {
      for (const value of all(rows)) {
        if (!filter(value)) continue
        w.byte(type)
        yield codec.write(w, value)
      }
    },
    read: (from, { txn }) => put(txn, codec.read(from)),
  }
}

/** A record type that only older Consul versions write. */
function legacy<T>(type: number, name: string, codec: Codec<T>, put: (txn: WriteTxn, value: T) => void): RecordKind {
  return recordKind(type, name, codec, () => [], put)
}

const REGISTER = 0

/** Writes each node, followed by its services and checks, each wrapped in a registration of the node. */
const registrations: RecordKind = {
  type: REGISTER,
  name: 'Register',
  shape: registerRequest.shape,
  decode: (from) => registerRequest.read(from),
  *write(w, rows, _lastIndex, isExact) {
    const write = (body: RegisterRequest) => {
      w.byte(REGISTER)
      registerRequest.write(w, body)
    }
    // As in Consul, imported nodes come first.
    for (const table of ['imported-nodes', 'nodes'] as const) {
      for (const node of rows.prefix(table, '')) {
        const prefix = nodePrefix(node.Node)
        const nodeRequest = registration(node)
        const catalog = catalogOf(rows, node.PeerName)
        yield write(nodeRequest)
        // An instance may spell its node in another case.
        for (const { Node, Service } of catalog.prefix('services', prefix))
          yield write({ ...nodeRequest, Node: isExact ? Node : node.Node, Service })
        for (const Check of catalog.prefix('checks', prefix)) yield write({ ...nodeRequest, Check })
      }
    }
  },
  read(from, to) {
    const body = withPeerName(registerRequest.read(from))
    const { Node, Service, Check, Checks, CreateIndex = 0, ModifyIndex = 0, PeerName } = body
    const txn = writableCatalogOf(to.txn, PeerName)
    const key = nodePrefix(PeerName ?? '') + nodeKey(Node)
    if (key !== to.node) {
      to.node = key
      txn.put('nodes', { ...nodeOf(body, undefined), CreateIndex, ModifyIndex })
    }
    if (Service) txn.put('services', { Node, Service: withDefaultPort(Service) })
    if (Check) txn.put('checks', Check)
    for (const check of Checks ?? []) txn.put('checks', check)
  },
}

function registration({ Meta, ...node }: Node): RegisterRequest {
  return { ...node, NodeMeta: Meta }
}

const coordinates: Codec<NodeCoordinate[]> = filled(list<NodeCoordinate>(nodeCoordinate), () => [])
const indexEntry = struct<{
  Key: string
  Value: number
  KVHistory?: Uint8Array | null
  GatewayMappings?: Uint8Array | null
}>({
  Key: text,
  Value: int,
  KVHistory: sparse(bytes),
  GatewayMappings: sparse(bytes),
})

/**
 * Since Consul 1.16, a table index without a peer prefix may be the maximum over the local cluster and all peers. The
 * local cluster's own value is then stored under the key `peer.~:<name>`.
 */
const tableIndexes: RecordKind = {
  ...recordKind(16, 'Index', indexEntry, ofAllClusters, () => {}),
  read(from, { txn, localIndexKeys, loadsMappings }) {
    const { Key, Value, KVHistory, GatewayMappings } = indexEntry.read(from)
    if (GatewayMappings && loadsMappings) return loadMappingBlock(txn, GatewayMappings)
    if (KVHistory) return loadHistoryBlock(txn.history(), KVHistory)
    if (loadIdentityIndex(txn, Key, Value)) return
    const own = /^peer\.~:(.*)$/s.exec(Key)?.[1]
    if (own !== undefined) localIndexKeys.add(own)
    else if (localIndexKeys.has(Key)) return
    setTableIndex(txn, own ?? Key, Value)
  },
}

/**
 * Consul refuses unknown record types, so each block of the KV history is a field of a record that only repeats the KV
 * table's index. Consul and earlier releases drop the field, and so never keep a history that they do not maintain.
 */
const kvHistory: Section = {
  *write(w, rows, lastIndex) {
    for (const KVHistory of historyBlocks(rows.history(), lastIndex)) {
      w.byte(tableIndexes.type)
      yield indexEntry.write(w, { Key: 'kvs', Value: rows.tableIndex('kvs'), KVHistory })
    }
  },
}

/** Hidden from Consul like the KV history. They must follow the config entries. */
const gatewayMappings: Section = {
  *write(w, rows, _lastIndex, isExact) {
    const Value = rows.tableIndex(GATEWAY_INDEX_KEY)
    for (const GatewayMappings of isExact && Value > 0 ? mappingBlocks(rows) : []) {
      w.byte(tableIndexes.type)
      yield indexEntry.write(w, { Key: GATEWAY_INDEX_KEY, Value, GatewayMappings })
    }
  },
}

function* ofAllClusters(rows: ReadTxn): Generator<Tables['index']> {
  if (!hasOtherMetadata(rows)) yield* identityAsIndex(rows)
  const imported = new Map<string, number>()
  for (const { Key, Value } of rows.prefix('index', 'peer.')) {
    const name = /^peer\.[^:]*:((?:nodes|services|checks|service_kind\..*))$/.exec(Key)?.[1]
    if (name !== undefined) imported.set(name, Math.max(Value, imported.get(name) ?? 0))
  }
  for (const row of rows.prefix('index', '')) {
    const highest = imported.get(row.Key) ?? 0
    if (highest <= row.Value) yield row
    else {
      yield { Key: row.Key, Value: highest }
      yield { Key: `peer.~:${row.Key}`, Value: row.Value }
    }
  }
}

/** KV entries. They are the most frequent record type, so they have a specialized reader. */
const keys: RecordKind = {
  ...table(2, 'KVS', 'kvs', dirEntry),
  read: (from, { txn }) => txn.put('kvs', dirEntry.read(from)),
}

function* asSingletons<T>(rows: Iterable<T>): Generator<T[]> {
  for (const row of rows) yield [row]
}

/**
 * Writes the preserved records of unknown types.
 * @param beforeNodes selects those that came before the nodes, or those that came after
 */
function unknown(beforeNodes: boolean): Section {
  return {
    *write(w, rows) {
      for (const { Type, Leads, Data } of rows.prefix('unknown-records', '')) {
        if (Leads !== beforeNodes) continue
        w.byte(Type)
        yield w.append(Data)
      }
    },
  }
}

/** Virtual IPs must be restored before nodes and config entries, which would otherwise be assigned new ones. */
const LEADING: readonly RecordKind[] = [
  table(32, 'ServiceVirtualIP', 'service-virtual-ips', serviceVirtualIp),
  table(33, 'FreeVirtualIP', 'free-virtual-ips', freeVirtualIp),
]

const FOLLOWING: readonly RecordKind[] = [
  registrations,
  recordKind(
    6,
    'CoordinateBatchUpdate',
    coordinates,
    (rows) => asSingletons(rows.prefix('coordinates', '')),
    (txn, read) => {
      for (const row of read) txn.put('coordinates', row)
    },
  ),
  table(3, 'Session', 'sessions', session, putSession),
  table(17, 'ACLToken', 'acl-tokens', aclToken, (txn, token) => txn.put('acl-tokens', withHash(token))),
  legacy(4, 'ACL', legacyAcl, (txn, acl) => txn.put('acl-tokens', tokenOfLegacy(acl))),
  legacy(11, 'ACLBootstrap', legacyBootstrap, (txn, { ModifyIndex }) =>
    setTableIndex(txn, BOOTSTRAP_INDEX_KEY, ModifyIndex),
  ),
  table(19, 'ACLPolicy', 'acl-policies', aclPolicy),
  table(23, 'ACLRole', 'acl-roles', aclRole),
  table(25, 'ACLBindingRule', 'acl-binding-rules', aclBindingRule),
  table(27, 'ACLAuthMethod', 'acl-auth-methods', aclAuthMethod),
  keys,
  recordKind(
    5,
    'Tombstone',
    dirEntry,
    function* (rows) {
      for (const { Key, Index } of rows.prefix('tombstones', '')) yield { ...dirEntry.zero(), Key, ModifyIndex: Index }
    },
    (txn, { Key, ModifyIndex }) => txn.put('tombstones', { Key, Index: ModifyIndex }),
  ),
  table(7, 'PreparedQuery', 'prepared-queries', preparedQuery),
  table(9, 'Autopilot', 'autopilot', autopilotConfig),
  table(12, 'Intention', 'intentions', intention, undefined, ({ fromEntry }) => !fromEntry),
  table(13, 'ConnectCA', 'ca-roots', caRoot),
  table(14, 'ConnectCAProviderState', 'ca-provider-state', caProviderState),
  table(15, 'ConnectCAConfig', 'ca-config', caConfiguration),
  recordKind(
    22,
    'ConfigEntry',
    configEntryRequest,
    function* (rows) {
      for (const Entry of rows.prefix('config-entries', '')) yield { Op: '' as const, Entry }
    },
    (txn, { Entry }) => putConfigEntry(txn, Entry.ModifyIndex, Entry),
  ),
  recordKind(
    30,
    'FederationState',
    federationStateRequest,
    function* (rows) {
      for (const State of rows.prefix('federation-states', '')) yield { Op: 'upsert' as const, State }
    },
    (txn, { State }) => {
      if (State !== null) txn.put('federation-states', State)
    },
  ),
  recordKind(
    31,
    'SystemMetadata',
    systemMetadata,
    (rows) => (hasOtherMetadata(rows) ? rows.prefix('system-metadata', '') : []),
    (txn, row) => txn.put('system-metadata', row),
  ),
  tableIndexes,
  // The remaining types are unknown to Consul 1.8.7.
  recordKind(
    35,
    'Peering',
    peeringRecord,
    (rows) => rows.by('peerings-by-name', ''),
    (txn, row) => txn.put('peerings', row),
  ),
  table(38, 'PeeringTrustBundle', 'peering-trust-bundles', trustBundleRecord),
  table(40, 'PeeringSecret', 'peering-secrets', peeringSecretsRecord),
  table(42, 'Resource', 'resources', resourceRecord),
]

/** The sections of a state, in write order. */
export const SECTIONS: readonly Section[] = [
  ...LEADING,
  unknown(true),
  ...FOLLOWING,
  kvHistory,
  gatewayMappings,
  unknown(false),
]

export const RECORD_KINDS: readonly RecordKind[] = [...LEADING, ...FOLLOWING]

/** Whether a snapshot has records of this type before its node records. */
export function isLeading(type: number): boolean {
  return LEADING.some((kind) => kind.type === type)
}
