/** Computes the cells of the manual's tables of figures from the recording of the benchmarks. */
import type { Pairs, Recording, Setup } from '../../bench/figures/recording.ts'
import { median } from '../../bench/table/statistics.ts'

const CONSUL = 0
const PROCONSUL = 1
const PRODUCTS = [CONSUL, PROCONSUL] as const
type Product = (typeof PRODUCTS)[number]

const MEASURES = ['writes', 'dns', 'staleDns', 'staleWatch']
/** Outages recur if together they exceed the longest by this much. */
const RECURRING_SECONDS = 2
/** For an outage that lasted as long as the fault. */
const UNRESOLVED = '†'

const EVERYTHING_SIZES = [0.1, 1, 10]
const NOT_MEASURED = 'not measured'

const SIZING_SCENARIOS = ['join', 'subscribe', 'steady', 'leader', 'restart']
const SIZING_STORMS = ['subscribe', 'leader', 'restart']
const SIZING_SERVERS = 3

/** The cells that follow a row's label, by the first word of its tag. */
export const CELLS: Record<string, (recording: Recording, name: string) => string[]> = {
  setup: ({ setup }, name) => [{ version: describeBuild(setup), machine: setup.machine }[name]!],
  everything: (recording, name) => everythingCells(runsOf(recording, 'everything')[0]!, name),
  everyday: (recording, name) => comparison(runsOf(recording, 'everyday'), `everyday-${name}`),
  leader: (recording, name) => comparison(runsOf(recording, 'leader'), `leader-${name}`),
  mixed: (recording, name) => comparison(runsOf(recording, 'mixed'), `mixed-${name}`),
  datacenter: (recording, name) => comparison(runsOf(recording, 'datacenter'), name),
  failover: (recording, fault) =>
    MEASURES.map((measure) => both((product) => outage(runsOf(recording, 'failover'), `${fault} ${measure}`, product))),
  outage: (recording, fault) => PRODUCTS.map((product) => worstOutage(runsOf(recording, 'failover'), fault, product)),
  database: (recording, name) =>
    PRODUCTS.map((product) => medianAndRange(valuesOf(runsOf(recording, 'database'), name, product))),
  sizing: (recording, agents) => sizingCells(runsOf(recording, `sizing-${agents}`)),
  overload: (recording, kind) => overloadCells(runsOf(recording, 'overload'), kind),
  envoy: (recording, label) => printedRow(outputOf(recording, 'envoy'), label),
  connect: (recording, label) => printedRow(outputOf(recording, 'connect'), label),
  start: (recording, label) => printedRow(outputOf(recording, 'start'), label),
  sites: (recording, label) => printedCells(outputOf(recording, 'sites'), label),
}

const describeBuild = ({ version, build, node }: Setup) => `${version}, build ${build.slice(0, 8)}, on Node.js ${node}`

function outputOf({ results }: Recording, benchmark: string): string {
  const output = results[benchmark]
  if (typeof output !== 'string') throw new Error(`no output is recorded: run npm run bench -- figures ${benchmark}`)
  return output
}

function runsOf({ results }: Recording, benchmark: string): Pairs[] {
  const runs = results[benchmark]
  if (!Array.isArray(runs)) throw new Error(`no runs are recorded: run npm run bench -- figures ${benchmark}`)
  return runs
}

function valuesOf(runs: Pairs[], name: string, product: Product): number[] {
  return runs.map((run) => {
    const value = run[name]?.[product] ?? undefined
    if (value === undefined) throw new Error(`a run lacks the figure "${name}"`)
    return value
  })
}

/**
 * Consul's figure, Proconsul's and their ratio. Of several runs: the medians, their quotient, and the range of the runs'
 * quotients. A single run has the median ratio of its pairs, if it measured in pairs.
 */
function comparison(runs: Pairs[], name: string): string[] {
  const [theirs, ours] = [valuesOf(runs, name, CONSUL), valuesOf(runs, name, PROCONSUL)]
  const quotients = runs.map((_, n) => ours[n]! / theirs[n]!)
  const cells = [digits(median(theirs), 3), digits(median(ours), 3)]
  if (runs.length === 1) return [...cells, ratio(runs[0]![name]![2] ?? quotients[0]!)]
  return [...cells, ratio(median(ours) / median(theirs)), rangeOf(quotients, ratio)]
}

const both = (cellOf: (product: Product) => string) => `${cellOf(PROCONSUL)} / ${cellOf(CONSUL)}`

function outage(runs: Pairs[], name: string, product: Product): string {
  const [longest, total, unresolved] = ['', ' total', ' unresolved'].map((suffix) =>
    median(valuesOf(runs, name + suffix, product)),
  ) as [number, number, number]
  if (total > longest + RECURRING_SECONDS) return `${seconds(longest)} (${seconds(total)} in all)`
  return unresolved === 1 ? UNRESOLVED : seconds(longest)
}

/** The median and range of each run's longest outage of any kind. */
function worstOutage(runs: Pairs[], fault: string, product: Product): string {
  const lasts = (measure: string) => median(valuesOf(runs, `${fault} ${measure} unresolved`, product)) === 1
  if (MEASURES.some(lasts)) return UNRESOLVED
  const worst = runs.map((run) => Math.max(...MEASURES.flatMap((each) => valuesOf([run], `${fault} ${each}`, product))))
  return medianAndRange(worst)
}

/** Omits the range if all runs agree. */
function medianAndRange(values: number[]): string {
  const [middle, range] = [seconds(median(values)), rangeOf(values, seconds)]
  return range === middle ? middle : `${middle} (${range})`
}

/** The medians of the runs, and then all their failures, which a median could hide. */
function overloadCells(runs: Pairs[], kind: string): string[] {
  const cell = (figure: string, combine: (values: number[]) => number) =>
    both((product) => count(combine(valuesOf(runs, `${kind} ${figure}`, product))))
  const sum = (values: number[]) => values.reduce((total, value) => total + value, 0)
  return [...['capacity', 'sent', 'served', 'p99'].map((figure) => cell(figure, median)), cell('failures', sum)]
}

/** A server's peak memory, its idle CPU use and its CPU time for all subscriptions; its longest pause in a storm; then the times of recovery. */
function sizingCells(runs: Pairs[]): string[] {
  const figure = (name: string) => median(valuesOf(runs, name, PROCONSUL))
  const peakMb = Math.max(...SIZING_SCENARIOS.map((id) => figure(`${id} memory`)))
  const idlePercent = (100 * figure('steady cpu')) / figure('steady seconds') / SIZING_SERVERS
  return [
    `${digits(peakMb, 2)} MB`,
    `${count(idlePercent)}% of a core`,
    `${seconds(figure('subscribe cpu') / SIZING_SERVERS)} s`,
    `${count(Math.max(...SIZING_STORMS.map((id) => figure(`${id} pause`))))} ms`,
    `${seconds(figure('leader write'))} s`,
    `${seconds(figure('leader seconds'))} s`,
    `${seconds(figure('restart seconds'))} s`,
  ]
}

/**
 * A figure has a cell for each size of the data. A list has one cell, which names operations with their figures: the
 * ratios of those that are slower, the excesses of slow first uses, or the factors of growth.
 */
function everythingCells(run: Pairs, name: string): string[] {
  const [kind, size] = name.split(' ')
  const hasSize = (each: number | string) => `mean-all ${each}` in run
  if (size === undefined) {
    const format = name.startsWith('mean-') ? ratio : count
    return EVERYTHING_SIZES.map((each) =>
      hasSize(each) ? format(valuesOf([run], `${name} ${each}`, PROCONSUL)[0]!) : NOT_MEASURED,
    )
  }
  if (!hasSize(size)) return [NOT_MEASURED]
  const listed = Object.entries(run).flatMap(([key, [theirs, ours]]) => {
    if (!key.startsWith(`${name} `)) return []
    const figure = kind === 'slower' ? ratio(ours! / theirs!) : kind === 'first' ? count(ours!) : ratio(ours!)
    return [`\`${key.slice(name.length + 1)}\` ${figure}`]
  })
  return [listed.join('; ') || 'none']
}

/** The cells that follow the label in a printed table. */
function printedCells(output: string, label: string): string[] {
  const rows = output.split('\n').map((line) => line.trim().split(/ {2,}/))
  const row = rows.find(([first]) => first === label)
  if (row === undefined) throw new Error(`the recorded output has no row "${label}"`)
  return row.slice(1)
}

/** Consul's, Proconsul's and the ratio. */
const printedRow = (output: string, label: string) =>
  printedCells(output, label)
    .slice(0, 3)
    .map((cell) => cell.replace(/(?<=\dk?)(?=MB|ms|s$)/, ' '))

function rangeOf(values: number[], format: (value: number) => string): string {
  const [min, max] = [format(Math.min(...values)), format(Math.max(...values))]
  return min === max ? min : `${min}–${max}`
}

const digits = (value: number, count: number) => value.toLocaleString('en-US', { maximumSignificantDigits: count })
const count = (value: number) => digits(Math.round(value), 3)
const ratio = (value: number) => value.toFixed(value < 1.995 ? 2 : value < 9.95 ? 1 : 0)
const seconds = (value: number) => String(Number(value.toFixed(value < 9.95 ? 1 : 0)))
