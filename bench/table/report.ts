/** Formats results as tables, in plain text or Markdown. */
import type { Figure } from './mixed/rows.ts'
import type { LoadResult, Result } from './plan.ts'
import type { Sample } from './sample.ts'
import { median } from './statistics.ts'

/** The heading, then the rows. */
export type Table = string[][]

/** Proconsul alone, with the CPU time of each process. */
export function aloneTable(results: Result[]): Table {
  const lines = results.map((result) => {
    if ('figures' in result) return [result.row.id, ...formatFigures(result)]
    const samples = result.samples[0]!
    const roles = Object.keys(samples[0]!.cpuUs)
    const byRole = roles.map((role) => `${role} ${round(median(samples.map(({ cpuUs }) => cpuUs[role]!)))}`)
    return [result.row.id, ...formatFigures(result), p99(samples), cpu(samples), mainThread(samples), byRole.join(', ')]
  })
  return [['', 'result', 'p99, ms', 'CPU, µs', 'main thread, µs', 'CPU by process, µs'], ...lines]
}

/** One row's result, as a chart needs it. */
export interface Summary {
  id: string
  title: string
  unit: '/s' | 'µs' | 'ms/s' | 'ms' | 'MB'
  /** The median of each product. */
  values: number[]
  /** The second product divided by the first. */
  ratio?: number
  /** For the ratio to Consul. */
  target: number
  better: 'higher' | 'lower'
  /** Of etcd and Proconsul, if they have alternated. */
  etcd?: Comparison
  /** Of Consul and the floor. */
  floor?: Comparison
}

/** Two medians, and the median of the second figure divided by the first. */
type Comparison = [first: number, second: number, ratio: number]

function compare(first: number[] | undefined, second: number[] | undefined): Comparison | undefined {
  return first && second && [median(first), median(second), median(pairRatios([first, second]))]
}

export function summaryOf(result: Result): Summary {
  const { id, title, target } = result.row
  const unit = unitOf(result)
  const figures = figuresOf(result)
  const ratio = figures.length > 1 ? median(pairRatios(figures)) : undefined
  const isPairedWithEtcd = 'samples' in result && 'etcdTarget' in result.row
  const etcd = compare(isPairedWithEtcd ? result.etcd?.map(FIGURES.rate.of) : undefined, figures[1])
  const floor = compare(figures[0], 'samples' in result ? result.floor?.map(figureOf(result).of) : result.floor)
  const better = unit === '/s' ? 'higher' : 'lower'
  return { id, title, unit, values: figures.map(median), ratio, target, better, etcd, floor }
}

/** Each row's figure against Consul, with the targets. */
export function targetTable(results: Result[]): Table {
  const lines = results.map((result) => {
    const { title, target, better, ratio = Number.NaN } = summaryOf(result)
    return [
      title,
      ...formatFigures(result),
      ...verdict(ratio, target, better),
      ...etcdCells(result),
      ...floorCells(result),
    ]
  })
  return [
    ['', 'Consul', 'Proconsul', 'ratio', 'target', 'etcd', 'ratio', 'target', 'floor', 'floor to Consul'],
    ...lines,
  ]
}

function verdict(ratio: number, target: number, better: Summary['better']): string[] {
  const met = better === 'lower' ? ratio <= target : ratio >= target
  return [ratio.toFixed(2), `${better === 'lower' ? '≤' : '≥'} ${target}${met ? '' : ', missed'}`]
}

function etcdCells(result: Result): string[] {
  if (!('samples' in result) || result.etcd === undefined) return ['', '', '']
  const { row, etcd } = result
  if (row.kind !== 'load' || row.etcdTarget === undefined) return [rate(etcd), '', '']
  const [, , ratio] = summaryOf(result).etcd!
  return [rate(etcd), ...verdict(ratio, row.etcdTarget, 'higher')]
}

function floorCells(result: Result): string[] {
  const { floor, unit } = summaryOf(result)
  return floor === undefined ? [] : [`${round(floor[1])} ${unit}`, floor[2].toFixed(2)]
}

/** For the mixed load: where the CPU time goes, and the requests that failed or got a wrong response. */
export function mixedTable(results: Result[], products: string[]): Table {
  const lines = results.flatMap((result) => {
    if (result.row.kind !== 'mixed-load' || !('samples' in result) || isRepeated(result, results)) return []
    return result.samples.map((samples, i) => {
      const total = (count: (sample: Sample) => number | undefined) =>
        samples.reduce((sum, sample) => sum + (count(sample) ?? 0), 0).toLocaleString('en-US')
      return [
        `${result.row.id}: ${products[i]}`,
        round(median(samples.map(({ cpuUs }) => cpuUs.client!))),
        round(median(samples.map((sample) => totalCpuUs(sample) - sample.cpuUs.client!))),
        total(({ requests }) => requests),
        total(({ failed }) => failed),
        total(({ verified }) => verified),
        total(({ wrong }) => wrong?.length),
      ]
    })
  })
  return [['', 'CPU, µs: client agent', 'servers', 'succeeded', 'failed', 'verified', 'wrong'], ...lines]
}

/** CPU time per request and latency against Consul. */
export function costTable(results: Result[]): Table {
  const lines = results
    .filter((result) => 'samples' in result)
    .filter((result) => !isRepeated(result, results))
    .map(({ row, samples, etcd }) => [
      row.title,
      ...samples.map(cpu),
      mainThread(samples[1]!),
      ...formatEach([etcd], cpu),
      ...formatEach([...samples, etcd], p99),
    ])
  const cpuHeadings = ['CPU, µs: Consul', 'Proconsul', 'its main thread', 'etcd']
  return [['', ...cpuHeadings, 'p99, ms: Consul', 'Proconsul', 'etcd'], ...lines]
}

/** Two builds of Proconsul. */
export function comparisonTable(results: Result[], first: string, second: string): Table {
  const lines = results.map((result) => {
    const ratio = withSpread(pairRatios(figuresOf(result)))
    if ('figures' in result) return [result.row.title, ...formatFigures(result), ratio]
    const { row, samples } = result
    const both = (format: (samples: Sample[]) => string) => samples.map(format).join(' → ')
    const cpuRatio = withSpread(pairRatios(samples.map((ofBuild) => ofBuild.map(totalCpuUs))))
    return [row.title, ...formatFigures(result), ratio, both(cpu), cpuRatio, both(mainThread), both(p99)]
  })
  return [['', first, second, 'ratio', 'CPU, µs', 'ratio of CPU', 'main thread, µs', 'p99, ms'], ...lines]
}

/** Aligns the first column left, and the others right. Omits columns without any value. */
export function formatTable(sparse: Table, markdown: boolean): string {
  const columns = [...sparse[0]!.keys()].filter((i) => sparse.slice(1).some((cells) => cells[i]))
  const table = sparse.map((cells) => columns.map((i) => cells[i] ?? ''))
  const [heading, ...lines] = table as [string[], ...string[][]]
  if (markdown) {
    const rule = `|${heading.map((_, i) => (i === 0 ? '---' : '---:')).join('|')}|`
    const line = (cells: string[]) => `| ${cells.join(' | ')} |`
    return [line(heading), rule, ...lines.map(line)].join('\n')
  }
  const widths = heading.map((_, i) => Math.max(...table.map((cells) => cells[i]!.length)))
  const pad = (cell: string, i: number) => (i === 0 ? cell.padEnd(widths[i]!) : cell.padStart(widths[i]!))
  return table.map((cells) => cells.map(pad).join('  ').trimEnd()).join('\n')
}

/** Whether an earlier row has the same samples. */
function isRepeated(result: LoadResult, results: Result[]): boolean {
  return results.find((each) => 'samples' in each && each.samples === result.samples) !== result
}

const FIGURES: Record<Figure, { unit: Summary['unit']; of(sample: Sample): number }> = {
  rate: { unit: '/s', of: ({ rate }) => rate },
  cpu: { unit: 'µs', of: (sample) => totalCpuUs(sample) },
  leader: { unit: 'µs', of: ({ leaderUs }) => leaderUs! },
  p99: { unit: 'ms', of: ({ p99Ms }) => p99Ms! },
  p999: { unit: 'ms', of: ({ p999Ms }) => p999Ms! },
}

const figureOf = ({ row }: LoadResult) => FIGURES[('figure' in row && row.figure) || 'rate']

function unitOf(result: Result): Summary['unit'] {
  if ('samples' in result) return figureOf(result).unit
  return 'unit' in result.row ? result.row.unit : 'MB'
}

/** For each product, the row's figure in each pair. */
function figuresOf(result: Result): number[][] {
  if ('figures' in result) return result.figures
  return result.samples.map((samples) => samples.map(figureOf(result).of))
}

function formatFigures(result: Result): string[] {
  return figuresOf(result).map((figures) => `${round(median(figures))} ${unitOf(result)}`)
}

function pairRatios([baseline, measured]: number[][]): number[] {
  return measured!.map((value, pair) => value / baseline![pair]!)
}

function withSpread(ratios: number[]): string {
  return `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`
}

function formatEach(series: (Sample[] | undefined)[], format: (samples: Sample[]) => string): string[] {
  return series.map((samples) => (samples === undefined ? '' : format(samples)))
}

const totalCpuUs = ({ cpuUs }: Sample) => Object.values(cpuUs).reduce((sum, us) => sum + us, 0)
const rate = (samples: Sample[]) => `${round(median(samples.map((sample) => sample.rate)))} /s`
const cpu = (samples: Sample[]) => round(median(samples.map(totalCpuUs)))
const mainThread = (samples: Sample[]) => round(median(samples.map((sample) => sample.mainThreadUs)))

function p99(samples: Sample[]): string {
  const measured = samples.flatMap((sample) => sample.p99Ms ?? [])
  return measured.length === 0 ? '' : round(median(measured))
}

/** Three significant digits, and at most one decimal. */
function round(value: number): string {
  return value.toLocaleString(
    'en-US',
    value < 100 ? { minimumFractionDigits: 1, maximumFractionDigits: 1 } : { maximumSignificantDigits: 3 },
  )
}
