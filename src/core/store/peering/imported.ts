/**
 * Nodes, services and checks imported from peers, whose names may collide with local ones. They are stored in separate
 * tables. Catalog code is unaware of them: it gets a transaction view that maps the catalog tables to one peer's.
 * Sessions and coordinates are never imported; all other tables are shared. Source: `PeerName` in Consul's
 * agent/consul/state/catalog.go.
 */
import type { SliceCounter } from '../../../base/slices.ts'
import type { EntriesView, Indexes, IndexName, ReadTxn, TableName, Tables, WriteTxn } from '../engine/rows.ts'
import { fold } from '../engine/tables.ts'

type Catalog = 'nodes' | 'services' | 'checks'

const TABLE_OF: { readonly [T in TableName]?: TableName } = {
  nodes: 'imported-nodes',
  services: 'imported-services',
  checks: 'imported-checks',
} satisfies { [T in Catalog]: `imported-${T}` }

const INDEX_OF: { readonly [I in IndexName]?: IndexName } = {
  'nodes-by-id': 'imported-nodes-by-id',
  'nodes-by-address': 'imported-nodes-by-address',
  'nodes-by-domain': 'imported-nodes-by-domain',
  'services-by-name': 'imported-services-by-name',
  'services-by-destination': 'imported-services-by-destination',
  'gateways-by-kind': 'imported-gateways-by-kind',
  'checks-by-service': 'imported-checks-by-service',
  'checks-of-sessions': 'imported-checks-of-sessions',
  'checks-by-node-service': 'imported-checks-by-node-service',
  'checks-by-status': 'imported-checks-by-status',
}

const NEVER_IMPORTED: ReadonlySet<TableName | IndexName> = new Set([
  ...(['sessions', 'session-checks', 'coordinates', 'sessions-by-node', 'session-checks-by-session'] as const),
])
/**
 * Gateways front only local services, so a peer's read view hides these tables. Its write view does not, so a write for
 * a peer's service sees the mappings of the local service with the same name.
 */
const GATEWAYS: ReadonlySet<TableName | IndexName> = new Set([
  ...(['gateway-services', 'gateway-services-by-service'] as const),
])

const HIDDEN_FROM_READS = new Set([...NEVER_IMPORTED, ...GATEWAYS])

/** Table indexes that exist once per peer. Consul 1.16 writes the local ones with the prefix `peer.~:`. */
const PER_PEER_INDEXES =
  /^(?:nodes|services|checks|node_last_extinction|service_last_extinction|(?:node|service(?:_kind)?)\..*)$/is

export function importedIndexKey(peer: string, name: string): string {
  return PER_PEER_INDEXES.test(name) ? `peer.${peer}:${name}` : name
}

class PeerRead<Txn extends ReadTxn> implements ReadTxn {
  protected readonly txn: Txn
  protected readonly peer: string
  /** Key prefix of the peer's rows. */
  protected readonly keyPrefix: string
  protected hidden: ReadonlySet<TableName | IndexName> = HIDDEN_FROM_READS

  constructor(txn: Txn, peer: string) {
    this.txn = txn
    this.peer = peer
    this.keyPrefix = `${fold(peer)}\0`
  }

  get<T extends TableName>(table: T, key: string): Tables[T] | undefined {
    if (this.hidden.has(table)) return undefined
    return this.txn.get((TABLE_OF[table] ?? table) as T, this.keyOf(table, key))
  }

  prefix<T extends TableName>(table: T, prefix: string, after?: string): Iterable<Tables[T]> {
    if (this.hidden.has(table)) return []
    const mappedAfter = after === undefined ? undefined : this.keyOf(table, after)
    return this.txn.prefix((TABLE_OF[table] ?? table) as T, this.keyOf(table, prefix), mappedAfter)
  }

  highestUnder(prefix: string, known: number, table?: 'kvs' | 'tombstones'): number | undefined {
    return this.txn.highestUnder(prefix, known, table)
  }

  counts(): ReturnType<ReadTxn['counts']> {
    return this.txn.counts()
  }

  entries(): EntriesView {
    return this.txn.entries()
  }

  by<I extends IndexName>(index: I, prefix: string, after?: string): Iterable<Tables[Indexes[I]]> {
    if (this.hidden.has(index)) return []
    const own = INDEX_OF[index]
    if (own === undefined) return this.txn.by(index, prefix, after)
    return this.txn.by(own as I, this.keyPrefix + prefix, after === undefined ? undefined : this.keyPrefix + after)
  }

  tableIndex(name: string): number {
    return this.txn.tableIndex(importedIndexKey(this.peer, name))
  }

  history(): ReturnType<Txn['history']> {
    return this.txn.history() as ReturnType<Txn['history']>
  }

  protected keyOf(table: TableName, key: string): string {
    if (table === 'index') return fold(importedIndexKey(this.peer, key))
    return TABLE_OF[table] === undefined ? key : this.keyPrefix + key
  }
}

class PeerWrite extends PeerRead<WriteTxn> implements WriteTxn {
  protected override hidden = NEVER_IMPORTED

  get slice(): SliceCounter {
    return this.txn.slice
  }

  /** Catalog rows carry their peer name, so their keys need no translation. */
  put<T extends TableName>(table: T, row: Tables[T]): void {
    if (table !== 'index') this.txn.put((TABLE_OF[table] ?? table) as T, row)
    else {
      const { Key, Value } = row as Tables['index']
      this.txn.put('index', { Key: importedIndexKey(this.peer, Key), Value })
    }
  }

  delete(table: TableName, key: string): void {
    this.txn.delete(TABLE_OF[table] ?? table, this.keyOf(table, key))
  }

  deleteUnder(table: TableName, prefix: string): void {
    this.txn.deleteUnder(TABLE_OF[table] ?? table, this.keyOf(table, prefix))
  }
}

/** Returns a view in which the catalog is a peer's. @param peer the peer's name; empty for the local catalog */
export function catalogOf(txn: ReadTxn, peer: string | undefined): ReadTxn {
  return peer ? new PeerRead(txn, peer) : txn
}

/** Writable version of `catalogOf`. Rows written through it must carry the peer name. */
export function writableCatalogOf(txn: WriteTxn, peer: string | undefined): WriteTxn {
  return peer ? new PeerWrite(txn, peer) : txn
}
