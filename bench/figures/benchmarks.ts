/** The benchmarks whose results the manual shows, and how their output becomes a recording. */
import type { Row as DatabaseRow } from '../database/run.ts'
import type { Run as DatacenterRun } from '../datacenter/report.ts'
import { figuresOf } from '../everything/figures.ts'
import type { SizeResult } from '../everything/summary.ts'
import type { Row as FailoverRow } from '../failover/report.ts'
import type { Options as OverloadOptions, Result as OverloadResult } from '../overload/measure.ts'
import type { Summary } from '../table/report.ts'
import type { Pairs } from './recording.ts'

export interface Benchmark {
  /** The manual states it beside the figures. */
  command: string
  /** How often it is run, each time with new processes. */
  times?: number
  /** Reads the runs from its `--json` file. Without this, the text that it prints is recorded. */
  read?(json: never): Pairs[]
}

const FAULTS = [
  ...['sigterm', 'sigkill', 'power', 'starved', 'disk', 'slow-disk', 'large-packets'].map((id) => `leader-${id}`),
  ...['follower-power', 'follower-disk', 'follower-cut', 'client-silent'],
]

const EXTREMES = 'mixed-cold,mixed-burst,mixed-server-memory'

const sizing = (agents: number): Benchmark => ({
  command: `npm run bench -- datacenter --agents ${agents} --product proconsul --preload --steady 30 --only steady,leader,restart`,
  read: readSizing,
})

export const BENCHMARKS: Record<string, Benchmark> = {
  everything: { command: 'npm run bench -- everything --sizes 1,10,0.1 --seed 2', read: readEverything },
  everyday: { command: 'npm run bench -- --rows everyday --pairs 3 --floor', times: 3, read: readTable },
  leader: { command: 'npm run bench -- --rows leader --pairs 3 --warm-up 6 --floor', read: readTable },
  mixed: {
    command: `npm run bench -- --rows mixed --skip ${EXTREMES} --pairs 2 --warm-up 6`,
    times: 3,
    read: readTable,
  },
  failover: { command: `npm run bench -- failover --runs 3 --parallel 6 --only ${FAULTS.join()}`, read: readFailover },
  database: { command: 'npm run bench -- database --runs 3', read: readDatabase },
  datacenter: {
    command:
      'npm run bench -- datacenter --agents 500 --steady 20 --timeout 120 --only steady,removal,deployment,leader',
    read: readDatacenter,
  },
  'sizing-100': sizing(100),
  'sizing-500': sizing(500),
  overload: {
    command: 'npm run bench -- overload --loads 10 --only get,list,txn,register,renew',
    read: readOverload,
  },
  envoy: { command: 'npm run bench -- envoy --pairs 1' },
  connect: { command: 'npm run bench -- connect --pairs 3 --seconds 1' },
  start: { command: 'npm run bench -- start --pairs 5' },
  sites: { command: 'npm run bench -- sites' },
}

type Entry = [name: string, value: number | undefined]

/** Four digits are more than any figure has of precision. */
const rounded = (value: number | undefined) => (value === undefined ? null : Number(value.toPrecision(4)))

function pairsOf(consul: Entry[], proconsul: Entry[]): Pairs {
  const theirs = new Map(consul)
  return Object.fromEntries(proconsul.map(([name, value]) => [name, [rounded(theirs.get(name)), rounded(value)]]))
}

/** @returns Consul's item, then Proconsul's */
function byProduct<T extends { product: string }>(items: T[]): [T[], T[]] {
  const named = (name: string) => items.filter(({ product }) => product === name)
  return [named('Consul'), named('Proconsul')]
}

function readEverything({ results }: { results: SizeResult[] }): Pairs[] {
  const entries = Object.entries(figuresOf(results))
  return [
    Object.fromEntries(entries.map(([name, [theirs, ours]]) => [name, [rounded(theirs ?? undefined), rounded(ours)]])),
  ]
}

function readTable({ summary }: { summary: Summary[] }): Pairs[] {
  const run: Pairs = {}
  for (const { id, values, ratio, etcd, floor } of summary) {
    run[id] = [rounded(values[0]), rounded(values[1]), rounded(ratio)]
    for (const [peer, figures] of Object.entries({ etcd, floor })) {
      if (figures !== undefined) run[`${id}-${peer}`] = [rounded(figures[0]), rounded(figures[1]), rounded(figures[2])]
    }
  }
  return [run]
}

/** For each fault and measure: the longest outage, all outages together, and 1 if they lasted as long as the fault. */
function readFailover({ rows }: { rows: FailoverRow[] }): Pairs[] {
  const entries = (ofProduct: FailoverRow[], run: number) =>
    ofProduct.flatMap(({ fault, results }) =>
      Object.entries(results[run]?.figures ?? {}).flatMap(([measure, figure]): Entry[] => [
        [`${fault} ${measure}`, figure.seconds],
        [`${fault} ${measure} total`, figure.totalSeconds],
        [`${fault} ${measure} unresolved`, Number(figure.unresolved)],
      ]),
    )
  const [consul, proconsul] = byProduct(rows)
  const runs = Math.max(...rows.map(({ results }) => results.length))
  return Array.from({ length: runs }, (_, run) => pairsOf(entries(consul, run), entries(proconsul, run)))
}

function readDatabase({ rows }: { rows: DatabaseRow[] }): Pairs[] {
  const entries = ({ product, byName, demotions, electionSeconds }: DatabaseRow): Entry[] => {
    if (byName.unresolved) throw new Error(`the database's writes did not resume with ${product}`)
    return Object.entries({ writes: byName.totalSeconds, demotions, election: electionSeconds })
  }
  const [consul, proconsul] = byProduct(rows)
  return proconsul.map((row, run) => pairsOf(entries(consul[run]!), entries(row)))
}

function readDatacenter({ runs }: { runs: DatacenterRun[] }): Pairs[] {
  const entries = ([run]: DatacenterRun[]): Entry[] => [
    ...run!.rows.map(({ id, figures }): Entry => [id, figures?.cpuSeconds]),
    ['memory', Math.max(...run!.rows.map(({ figures }) => figures?.peakMb ?? 0))],
  ]
  const [consul, proconsul] = byProduct(runs)
  return [pairsOf(entries(consul), entries(proconsul))]
}

/** For each scenario: its duration, the CPU time of all servers, and the highest memory use of any. */
function readSizing({ runs }: { runs: DatacenterRun[] }): Pairs[] {
  const entries = runs[0]!.rows.flatMap(({ id, figures, latency }): Entry[] => [
    [`${id} seconds`, figures?.seconds],
    [`${id} cpu`, figures?.cpuSeconds],
    [`${id} memory`, figures?.peakMb],
    [`${id} pause`, figures?.pause?.cpuMs],
    [`${id} write`, latency && latency.ms / 1000],
  ])
  return [pairsOf([], entries)]
}

type OverloadRow = OverloadResult & { kind: string; product: string }

function readOverload({ rows, options }: { rows: OverloadRow[]; options: OverloadOptions }): Pairs[] {
  const entries = (ofProduct: OverloadRow[]) =>
    ofProduct.flatMap(({ kind, capacity, loads: [load] }): Entry[] => [
      [`${kind} capacity`, capacity],
      [`${kind} sent`, (1000 * load!.sent) / options.ms],
      [`${kind} served`, load!.perSecond],
      [`${kind} p99`, load!.modest.p99Ms],
      [`${kind} failures`, load!.modest.failures],
    ])
  const [consul, proconsul] = byProduct(rows)
  return [pairsOf(entries(consul), entries(proconsul))]
}
