/** The rows of the mixed load, in which every request is for a random name while the catalog keeps changing. */

/** The client agents. Each is a new process, so that the views and peak memory of one do not count for the next. */
export const CLIENTS = {
  idle: {},
  reads: {},
  cold: {},
  cache: { dns_config: { use_cache: true } },
  ceiling: {},
  burst: {},
  watches: {},
  large: {},
  writes: {},
}
export type ClientName = keyof typeof CLIENTS

export type Request = 'dns' | 'health' | 'get' | 'put' | 'txn'

/**
 * What a row takes from its samples: the rate, the CPU time of all agents or of the leader, or a percentile of latency.
 */
export type Figure = 'rate' | 'cpu' | 'leader' | 'p99' | 'p999'

interface MixedRowBase {
  id: string
  title: string
  /** Proconsul's figure divided by Consul's: a minimum for rates, a maximum for times and memory. */
  target: number
  client: ClientName
}

export interface MixedLoadRow extends MixedRowBase {
  kind: 'mixed-load'
  /** The rows of one client agent and operation share their samples. */
  operation: Request | 'watch' | 'burst' | 'get-alone'
  /** By default the rate. */
  figure?: Figure
}

export interface MixedIdleRow extends MixedRowBase {
  kind: 'mixed-idle'
  of: 'client' | 'servers'
  unit: 'ms/s'
}

export interface MixedMemoryRow extends MixedRowBase {
  kind: 'mixed-memory'
}

export type MixedRow = MixedLoadRow | MixedIdleRow | MixedMemoryRow

/** What a client agent has served when its peak memory is read. */
export const MEMORY_LOADS: Request[] = ['dns', 'health', 'get']

// biome-ignore format: one row per line
export const MIXED_ROWS: MixedRow[] = [
  { kind: 'mixed-load', id: 'mixed-dns', title: 'mixed: DNS', client: 'reads', operation: 'dns', target: 6 },
  { kind: 'mixed-load', id: 'mixed-dns-cache', title: 'mixed: DNS with use_cache', client: 'cache', operation: 'dns', target: 4 },
  { kind: 'mixed-load', id: 'mixed-cold', title: 'mixed: DNS in the first 5 s of a client agent', client: 'cold', operation: 'dns', target: 2 },
  { kind: 'mixed-load', id: 'mixed-health', title: 'mixed: health of a service', client: 'reads', operation: 'health', target: 5 },
  { kind: 'mixed-load', id: 'mixed-get', title: 'mixed: KV get', client: 'reads', operation: 'get', target: 3 },
  { kind: 'mixed-load', id: 'mixed-put', title: 'mixed: KV put of 100 kB', client: 'writes', operation: 'put', target: 2 },
  { kind: 'mixed-load', id: 'mixed-txn', title: 'mixed: transaction of 50 keys', client: 'writes', operation: 'txn', target: 2 },
  { kind: 'mixed-load', id: 'mixed-watch', title: 'mixed: CPU time per change, each service watched', client: 'watches', operation: 'watch', figure: 'cpu', target: 0.5 },
  { kind: 'mixed-load', id: 'mixed-watch-p99', title: 'mixed: p99 from a write to its blocking query', client: 'watches', operation: 'watch', figure: 'p99', target: 0.7 },
  { kind: 'mixed-load', id: 'mixed-burst', title: 'mixed: p99.9 of paced gets after a burst of reads', client: 'burst', operation: 'burst', figure: 'p999', target: 1 },
  { kind: 'mixed-load', id: 'mixed-leader', title: "mixed: the leader's ceiling, CPU time per KV get", client: 'ceiling', operation: 'get-alone', figure: 'leader', target: 0.125 },
  { kind: 'mixed-idle', id: 'mixed-idle-client', title: 'mixed: idle CPU time after a bulk load, client agent', client: 'idle', of: 'client', unit: 'ms/s', target: 1 },
  { kind: 'mixed-idle', id: 'mixed-idle-servers', title: 'mixed: idle CPU time after a bulk load, servers', client: 'idle', of: 'servers', unit: 'ms/s', target: 1 },
  { kind: 'mixed-memory', id: 'mixed-memory', title: 'mixed: peak memory of the client agent', client: 'reads', target: 0.8 },
  { kind: 'mixed-memory', id: 'mixed-memory-cache', title: 'mixed: peak memory with use_cache', client: 'cache', target: 0.8 },
  { kind: 'mixed-memory', id: 'mixed-server-memory', title: 'mixed: peak memory of a server under puts of 100 kB', client: 'large', target: 0.44 },
]
