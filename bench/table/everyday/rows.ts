/** The rows of the everyday load: an ordinary node, whose agent is idle most of the time. One run yields them all. */

export type Request = 'dns' | 'get' | 'put'
/** A request's median time, or the client agent's CPU time, resident memory or private memory. */
export type Figure = Request | 'cpu' | 'memory' | 'private'

export interface EverydayRow {
  kind: 'everyday'
  id: string
  title: string
  figure: Figure
  unit: 'µs' | 'ms/s' | 'MB'
  /** The maximum for Proconsul's figure divided by Consul's. */
  target: number
}

// biome-ignore format: one row per line
export const EVERYDAY_ROWS: EverydayRow[] = [
  { kind: 'everyday', id: 'everyday-dns', title: 'everyday: median time of DNS', figure: 'dns', unit: 'µs', target: 0.5 },
  { kind: 'everyday', id: 'everyday-get', title: 'everyday: median time of a KV get', figure: 'get', unit: 'µs', target: 1 },
  { kind: 'everyday', id: 'everyday-put', title: 'everyday: median time of a KV put', figure: 'put', unit: 'µs', target: 1 },
  { kind: 'everyday', id: 'everyday-cpu', title: "everyday: the client agent's CPU time", figure: 'cpu', unit: 'ms/s', target: 1 },
  { kind: 'everyday', id: 'everyday-memory', title: "everyday: the client agent's resident memory", figure: 'memory', unit: 'MB', target: 1 },
  { kind: 'everyday', id: 'everyday-private', title: "everyday: the client agent's private memory", figure: 'private', unit: 'MB', target: 1.5 },
]
