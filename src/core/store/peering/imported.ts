/**
 * What other clusters share: their nodes, services and checks, which may have the names of this cluster's own. They stand in
 * tables of their own, and nothing that reads or writes the catalog knows of them: it is given a view in which the catalog
 * is that of one peer, and does there what it does at home. Sessions and coordinates are never a peer's; everything else is
 * common to both. Source: `PeerName` in Consul's agent/consul/state/catalog.go.
 */
import type { Indexes, IndexName, ReadTxn, TableName, Tables, WriteTxn } from '../engine/rows.ts'
import { fold } from '../engine/tables.ts'

type Catalog = 'nodes' | 'services' | 'checks'

const TABLE_OF: { readonly [T in TableName]?: TableName } = {
  nodes: 'imported-nodes',
  services: 'imported-services',
  checks: 'imported-checks',
} satisfies { [T in Catalog]: `imported-${T}` }

const INDEX_OF: { readonly [I in IndexName]?: IndexName } = {
  'nodes-by-id': 'imported-nodes-by-id',
  'services-by-name': 'imported-services-by-name',
  'services-by-destination': 'imported-services-by-destination',
  'checks-by-service': 'imported-checks-by-service',
  'checks-by-node-service': 'imported-checks-by-node-service',
  'checks-by-status': 'imported-checks-by-status',
}

const NEVER_IMPORTED: ReadonlySet<TableName | IndexName> = new Set([
  ...(['sessions', 'session-checks', 'coordinates', 'sessions-by-node', 'session-checks-by-session'] as const),
])
/** Stand before services of this cluster alone. For the rules of writes they stand before a peer's of that name too. */
const GATEWAYS: ReadonlySet<TableName | IndexName> = new Set([
  ...(['gateway-services', 'gateway-services-by-service'] as const),
])

const HIDDEN_FROM_READS = new Set([...NEVER_IMPORTED, ...GATEWAYS])

/** Counters that each peer has for itself; `peer.~:` stands before this cluster's own in what Consul 1.16 writes. */
const COUNTED_APART =
  /^(?:nodes|services|checks|node_last_extinction|service_last_extinction|(?:node|service(?:_kind)?)\..*)$/is

export function importedCounter(peer: string, name: string): string {
  return COUNTED_APART.test(name) ? `peer.${peer}:${name}` : name
}

class PeerRead<Txn extends ReadTxn> implements ReadTxn {
  protected readonly txn: Txn
  protected readonly peer: string
  /** Before all keys of that peer. */
  protected readonly under: string
  protected hidden: ReadonlySet<TableName | IndexName> = HIDDEN_FROM_READS

  constructor(txn: Txn, peer: string) {
    this.txn = txn
    this.peer = peer
    this.under = `${fold(peer)}\0`
  }

  get<T extends TableName>(table: T, key: string): Tables[T] | undefined {
    if (this.hidden.has(table)) return undefined
    return this.txn.get((TABLE_OF[table] ?? table) as T, this.keyOf(table, key))
  }

  prefix<T extends TableName>(table: T, prefix: string, behind?: string): Iterable<Tables[T]> {
    if (this.hidden.has(table)) return []
    const past = behind === undefined ? undefined : this.keyOf(table, behind)
    return this.txn.prefix((TABLE_OF[table] ?? table) as T, this.keyOf(table, prefix), past)
  }

  highestUnder(prefix: string, known: number): number | undefined {
    return this.txn.highestUnder(prefix, known)
  }

  by<I extends IndexName>(index: I, prefix: string): Iterable<Tables[Indexes[I]]> {
    if (this.hidden.has(index)) return []
    const own = INDEX_OF[index]
    return own === undefined ? this.txn.by(index, prefix) : this.txn.by(own as I, this.under + prefix)
  }

  counter(name: string): number {
    return this.txn.counter(importedCounter(this.peer, name))
  }

  protected keyOf(table: TableName, key: string): string {
    if (table === 'index') return fold(importedCounter(this.peer, key))
    return TABLE_OF[table] === undefined ? key : this.under + key
  }
}

class PeerWrite extends PeerRead<WriteTxn> implements WriteTxn {
  protected override hidden = NEVER_IMPORTED

  get home(): WriteTxn {
    return this.txn
  }

  /** Rows of the catalog say by themselves whose they are. */
  put<T extends TableName>(table: T, row: Tables[T]): void {
    if (table !== 'index') this.txn.put((TABLE_OF[table] ?? table) as T, row)
    else {
      const { Key, Value } = row as Tables['index']
      this.txn.put('index', { Key: importedCounter(this.peer, Key), Value })
    }
  }

  delete(table: TableName, key: string): void {
    this.txn.delete(TABLE_OF[table] ?? table, this.keyOf(table, key))
  }

  deleteUnder(table: TableName, prefix: string): void {
    this.txn.deleteUnder(TABLE_OF[table] ?? table, this.keyOf(table, prefix))
  }
}

/** The state with a peer's catalog in place of this cluster's. @param peer its name; none: the state as it is */
export function catalogOf(txn: ReadTxn, peer: string | undefined): ReadTxn {
  return peer ? new PeerRead(txn, peer) : txn
}

/** The same to write in. What is put there must carry the name of the peer. */
export function writableCatalogOf(txn: WriteTxn, peer: string | undefined): WriteTxn {
  return peer ? new PeerWrite(txn, peer) : txn
}

/** The state with this cluster's catalog, whichever it is seen with. */
export function homeOf(txn: WriteTxn): WriteTxn {
  return txn instanceof PeerWrite ? txn.home : txn
}
