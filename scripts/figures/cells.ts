/** Computes the cells of the manual's tables of figures from the recording of the benchmarks. */
import type { Pairs, Recording, Setup } from '../../bench/figures/recording.ts'
import { median } from '../../bench/table/statistics.ts'
import { COMPONENT_FIGURES } from './components.ts'

const CONSUL = 0
const PROCONSUL = 1
type Product = typeof CONSUL | typeof PROCONSUL

const MEASURES = ['writes', 'dns', 'staleDns', 'staleWatch']
/** Outages recur if together they exceed the longest by this much. */
const RECURRING_SECONDS = 2
/** For an outage that lasted as long as the fault. */
const UNRESOLVED = '†'

/** The cells that follow a row's label, by the first word of its tag. */
export const CELLS: Record<string, (recording: Recording, name: string) => string[]> = {
  setup: ({ setup, earlier = {} }, name) => [
    {
      version: `${describeBuild(setup)}, on Node.js ${setup.node}`,
      machine: setup.machine,
      earlier: listEarlier(earlier),
    }[name]!,
  ],
  everyday: (recording, name) => comparison(runsOf(recording, 'everyday'), `everyday-${name}`),
  leader: (recording, name) => comparison(runsOf(recording, 'leader'), `leader-${name}`),
  mixed: (recording, name) => comparison(runsOf(recording, 'mixed'), `mixed-${name}`),
  extremes: (recording, name) => comparison(runsOf(recording, 'extremes'), `mixed-${name}`),
  datacenter: (recording, name) => comparison(runsOf(recording, 'datacenter'), name),
  failover: (recording, fault) =>
    MEASURES.map((measure) => both((product) => outage(runsOf(recording, 'failover'), `${fault} ${measure}`, product))),
  outage: (recording, fault) =>
    ([CONSUL, PROCONSUL] as const).map((product) => worstOutage(runsOf(recording, 'failover'), fault, product)),
  overload: (recording, kind) =>
    ['capacity', 'sent', 'served', 'p99', 'failures'].map((figure) =>
      both((product) => count(valuesOf(runsOf(recording, 'overload'), `${kind} ${figure}`, product)[0]!)),
    ),
  envoy: (recording, label) => printedRow(outputOf(recording, 'envoy'), label),
  connect: (recording, label) => printedRow(outputOf(recording, 'connect'), label),
  start: (recording, label) => printedRow(outputOf(recording, 'start'), label),
  component: componentCells,
}

const describeBuild = ({ version, build }: Setup) => `${version}, build ${build.slice(0, 8)}`

function listEarlier(earlier: Record<string, Setup>): string {
  const bySetup = Map.groupBy(
    Object.keys(earlier),
    (name) => `${describeBuild(earlier[name]!)}, on ${earlier[name]!.machine}`,
  )
  return [...bySetup].map(([setup, names]) => `${names.join(', ')} (${setup})`).join('; ') || 'none'
}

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

/** The medians of Consul, of Proconsul and of the runs' ratios; of several runs, also the range of the ratios. */
function comparison(runs: Pairs[], name: string): string[] {
  const [theirs, ours] = [valuesOf(runs, name, CONSUL), valuesOf(runs, name, PROCONSUL)]
  const ratios = runs.map((run, n) => run[name]![2] ?? ours[n]! / theirs[n]!)
  const cells = [digits(median(theirs), 3), digits(median(ours), 3), ratio(median(ratios))]
  return runs.length === 1 ? cells : [...cells, rangeOf(ratios, ratio)]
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
  return `${seconds(median(worst))} (${rangeOf(worst, seconds)})`
}

/** Consul's, Proconsul's and the ratio, from the line of a printed table that begins with the label. */
function printedRow(output: string, label: string): string[] {
  const rows = output.split('\n').map((line) => line.trim().split(/ {2,}/))
  const row = rows.find(([first]) => first === label)
  if (row === undefined) throw new Error(`the recorded output has no row "${label}"`)
  return [row[1]!, row[2]!, row[3]!].map((cell) => cell.replace(/(?<=\dk?)(?=MB|ms|s$)/, ' '))
}

function componentCells(recording: Recording, name: string): string[] {
  const source = COMPONENT_FIGURES[name]
  if (source === undefined) throw new Error(`no figure of a component is named "${name}"`)
  const [benchmark, pattern] = source
  const cells = pattern.exec(outputOf(recording, benchmark))?.slice(1)
  if (cells === undefined) throw new Error(`the recorded output of ${benchmark} lacks the figure "${name}"`)
  return cells.map((cell) => cell.replace(/\d+(?:\.\d+)?/g, (number) => digits(Number(number), 3)))
}

function rangeOf(values: number[], format: (value: number) => string): string {
  const [min, max] = [format(Math.min(...values)), format(Math.max(...values))]
  return min === max ? min : `${min}–${max}`
}

const digits = (value: number, count: number) => value.toLocaleString('en-US', { maximumSignificantDigits: count })
const count = (value: number) => digits(Math.round(value), 3)
const ratio = (value: number) => value.toFixed(value < 1.995 ? 2 : value < 9.95 ? 1 : 0)
const seconds = (value: number) => String(Number(value.toFixed(value < 9.95 ? 1 : 0)))
