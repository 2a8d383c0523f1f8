/** The rows of the mixed load, in which every request is for a random name while the catalog keeps changing. */

/** The client agents. Each is a new process, so that the views and peak memory of one do not count for the next. */
export const CLIENTS = {
  reads: {},
  cache: { dns_config: { use_cache: true } },
  watches: {},
  writes: {},
}
export type ClientName = keyof typeof CLIENTS

export type Request = 'dns' | 'health' | 'get' | 'put'

interface MixedRowBase {
  id: string
  title: string
  /** Proconsul's figure divided by Consul's: a minimum for rates, a maximum for CPU time and memory. */
  target: number
  client: ClientName
}

export interface MixedLoadRow extends MixedRowBase {
  kind: 'mixed-load'
  operation: Request | 'watch'
}

export interface MixedMemoryRow extends MixedRowBase {
  kind: 'mixed-memory'
}

export type MixedRow = MixedLoadRow | MixedMemoryRow

/** What a client agent has served when its peak memory is read. */
export const MEMORY_LOADS: Request[] = ['dns', 'health', 'get']

// biome-ignore format: one row per line
export const MIXED_ROWS: MixedRow[] = [
  { kind: 'mixed-load', id: 'mixed-dns', title: 'mixed: DNS', client: 'reads', operation: 'dns', target: 6 },
  { kind: 'mixed-load', id: 'mixed-dns-cache', title: 'mixed: DNS with use_cache', client: 'cache', operation: 'dns', target: 4 },
  { kind: 'mixed-load', id: 'mixed-health', title: 'mixed: health of a service', client: 'reads', operation: 'health', target: 5 },
  { kind: 'mixed-load', id: 'mixed-get', title: 'mixed: KV get', client: 'reads', operation: 'get', target: 3 },
  { kind: 'mixed-load', id: 'mixed-put', title: 'mixed: KV put of 100 kB', client: 'writes', operation: 'put', target: 2 },
  { kind: 'mixed-load', id: 'mixed-watch', title: 'mixed: CPU time per change, each service watched', client: 'watches', operation: 'watch', target: 0.5 },
  { kind: 'mixed-memory', id: 'mixed-memory', title: 'mixed: peak memory of the client agent', client: 'reads', target: 0.8 },
  { kind: 'mixed-memory', id: 'mixed-memory-cache', title: 'mixed: peak memory with use_cache', client: 'cache', target: 0.8 },
]
