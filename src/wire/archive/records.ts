/**
 * The records of a state, type by type: how the rows of each are written, and what becomes of a record that is read. They
 * stand in the order in which Consul 1.8.7 writes them. What they make together is told in snapshot.ts.
 */
import { BOOTSTRAP_COUNTER, tokenOfLegacy, withHash } from '../../core/store/acl/acl.ts'
import { labelled } from '../../core/store/catalog/catalog.ts'
import { nodeOf } from '../../core/store/catalog/same.ts'
import { setCounter } from '../../core/store/engine/counters.ts'
import type { ReadTxn, TableName, Tables, WriteTxn } from '../../core/store/engine/rows.ts'
import { nodeKey, nodePrefix } from '../../core/store/engine/tables.ts'
import { putSession } from '../../core/store/kv/session.ts'
import { putConfigEntry } from '../../core/store/mesh/config-entry.ts'
import { catalogOf, writableCatalogOf } from '../../core/store/peering/imported.ts'
import type { Node, RegisterRequest } from '../../model/catalog.ts'
import type { NodeCoordinate } from '../../model/coordinate.ts'
import type { Reader, Writer } from '../msgpack/msgpack.ts'
import { type Codec, filled, int, list, type Shape, struct, text } from '../schema.ts'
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

/** What one reading of a state has to remember between its records. */
export interface Loading {
  readonly txn: WriteTxn
  /** Key of the node that was put last: it stands before each of its services and checks, and is put once. */
  node: string
  /** Counters that were read as this cluster's own, apart from those of its peers. */
  readonly ownCounters: Set<string>
}

/** Writes records of one sort. */
export interface Section {
  /** One between any two yields. */
  write(w: Writer, rows: ReadTxn): Iterable<void>
}

export interface RecordKind extends Section {
  /** The byte before it. A command of the log with the same byte mostly says the same. */
  readonly type: number
  /** Consul's name for it (agent/structs/structs.go). */
  readonly name: string
  readonly shape: Shape
  /** Reads one wholly before it puts anything. */
  read(from: Reader, to: Loading): void
}

/** @param only which rows are told in this way, where others are told otherwise or follow from others */
function table<T extends TableName>(
  type: number,
  name: string,
  of: T,
  codec: Codec<Tables[T]>,
  put: (txn: WriteTxn, row: Tables[T]) => void = (txn, row) => txn.put(of, row),
  only: (row: Tables[T]) => boolean = () => true,
): RecordKind {
  return recordKind(type, name, codec, (rows) => rows.prefix(of, ''), put, only)
}

function recordKind<T>(
  type: number,
  name: string,
  codec: Codec<T>,
  all: (rows: ReadTxn) => Iterable<T>,
  put: (txn: WriteTxn, value: T) => void,
  only: (value: T) => boolean = () => true,
): RecordKind {
  return {
    type,
    name,
    shape: codec.shape,
    *write(w, rows) {
      for (const value of all(rows)) {
        if (!only(value)) continue
        w.byte(type)
        yield codec.write(w, value)
      }
    },
    read: (from, { txn }) => put(txn, codec.read(from)),
  }
}

/** What only earlier versions of Consul wrote. */
function legacy<T>(type: number, name: string, codec: Codec<T>, put: (txn: WriteTxn, value: T) => void): RecordKind {
  return recordKind(type, name, codec, () => [], put)
}

const REGISTER = 0

/** A node, then each of its services and checks with the node around it. */
const registrations: RecordKind = {
  type: REGISTER,
  name: 'Register',
  shape: registerRequest.shape,
  *write(w, rows) {
    const write = (body: RegisterRequest) => {
      w.byte(REGISTER)
      registerRequest.write(w, body)
    }
    // Consul's order: first those of other clusters.
    for (const table of ['imported-nodes', 'nodes'] as const) {
      for (const node of rows.prefix(table, '')) {
        const prefix = nodePrefix(node.Node)
        const around = registration(node)
        const catalog = catalogOf(rows, node.PeerName)
        yield write(around)
        for (const { Service } of catalog.prefix('services', prefix)) yield write({ ...around, Service })
        for (const Check of catalog.prefix('checks', prefix)) yield write({ ...around, Check })
      }
    }
  },
  read(from, to) {
    const body = labelled(registerRequest.read(from))
    const { Node, Service, Check, Checks, CreateIndex = 0, ModifyIndex = 0, PeerName } = body
    const txn = writableCatalogOf(to.txn, PeerName)
    const key = nodePrefix(PeerName ?? '') + nodeKey(Node)
    if (key !== to.node) {
      to.node = key
      txn.put('nodes', { ...nodeOf(body, undefined), CreateIndex, ModifyIndex })
    }
    if (Service) txn.put('services', { Node, Service })
    if (Check) txn.put('checks', Check)
    for (const check of Checks ?? []) txn.put('checks', check)
  },
}

function registration({ Meta, ...node }: Node): RegisterRequest {
  return { ...node, NodeMeta: Meta }
}

const coordinates: Codec<NodeCoordinate[]> = filled(list<NodeCoordinate>(nodeCoordinate), () => [])
const indexEntry = struct<{ Key: string; Value: number }>({ Key: text, Value: int })

/**
 * Since 1.16, a counter without a peer's name may be that of all clusters together; then the one of this cluster has `~` for
 * a name.
 */
const counters: RecordKind = {
  ...recordKind(16, 'Index', indexEntry, ofAllClusters, () => {}),
  read(from, { txn, ownCounters }) {
    const { Key, Value } = indexEntry.read(from)
    const own = /^peer\.~:(.*)$/s.exec(Key)?.[1]
    if (own !== undefined) ownCounters.add(own)
    else if (ownCounters.has(Key)) return
    setCounter(txn, own ?? Key, Value)
  },
}

function* ofAllClusters(rows: ReadTxn): Generator<Tables['index']> {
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

/** The most frequent ones, with a reader of their own. */
const keys: RecordKind = {
  ...table(2, 'KVS', 'kvs', dirEntry),
  read: (from, { txn }) => txn.put('kvs', dirEntry.read(from)),
}

function* eachAlone<T>(rows: Iterable<T>): Generator<T[]> {
  for (const row of rows) yield [row]
}

/** Of types that only later versions know. @param leads those that stand before all nodes, or those after */
function unknown(leads: boolean): Section {
  return {
    *write(w, rows) {
      for (const { Type, Leads, Data } of rows.prefix('unknown-records', '')) {
        if (Leads !== leads) continue
        w.byte(Type)
        yield w.append(Data)
      }
    },
  }
}

/** What must be known before nodes and entries are read, for which addresses would otherwise be given out anew. */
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
    (rows) => eachAlone(rows.prefix('coordinates', '')),
    (txn, read) => {
      for (const row of read) txn.put('coordinates', row)
    },
  ),
  table(3, 'Session', 'sessions', session, putSession),
  table(17, 'ACLToken', 'acl-tokens', aclToken, (txn, token) => txn.put('acl-tokens', withHash(token))),
  legacy(4, 'ACL', legacyAcl, (txn, acl) => txn.put('acl-tokens', tokenOfLegacy(acl))),
  legacy(11, 'ACLBootstrap', legacyBootstrap, (txn, { ModifyIndex }) =>
    setCounter(txn, BOOTSTRAP_COUNTER, ModifyIndex),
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
  table(31, 'SystemMetadata', 'system-metadata', systemMetadata),
  counters,
  // What follows, 1.8.7 does not know.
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

/** A state, in the order in which it is written. */
export const SECTIONS: readonly Section[] = [...LEADING, unknown(true), ...FOLLOWING, unknown(false)]

export const RECORD_KINDS: readonly RecordKind[] = [...LEADING, ...FOLLOWING]

/** Whether records of this type may stand before all nodes. */
export function isLeading(type: number): boolean {
  return LEADING.some((kind) => kind.type === type)
}
