/** Formats results as tables, in plain text or Markdown. */
import type { Result } from './measure.ts'
import type { Sample } from './sample.ts'
import { median } from './statistics.ts'

/** The heading, then the rows. */
export type Table = string[][]

/** Proconsul alone, with the CPU time of each process. */
export function aloneTable(results: Result[]): Table {
  const lines = results.map((result) => {
    if ('megabytes' in result) return [result.row.id, megabytes(result.megabytes[0]!)]
    const samples = result.samples[0]!
    const roles = Object.keys(samples[0]!.cpuUs)
    const byRole = roles.map((role) => `${role} ${round(median(samples.map(({ cpuUs }) => cpuUs[role]!)))}`)
    return [result.row.id, rate(samples), p99(samples), cpu(samples), mainThread(samples), byRole.join(', ')]
  })
  return [['', 'result', 'p99, ms', 'CPU, µs', 'main thread, µs', 'CPU by process, µs'], ...lines]
}

/** Rates and memory against Consul, with the targets. */
export function targetTable(results: Result[]): Table {
  const lines = results.map((result) => {
    const { title, target, kind } = result.row
    const ratio = median(ratiosOf(result))
    const met = kind === 'memory' ? ratio <= target : ratio >= target
    const verdict = [ratio.toFixed(2), `${kind === 'memory' ? '≤' : '≥'} ${target}${met ? '' : ', missed'}`]
    if ('megabytes' in result) return [title, ...result.megabytes.map(megabytes), ...verdict]
    return [title, ...result.samples.map(rate), ...verdict, ...formatEach([result.etcd], rate)]
  })
  return [['', 'Consul', 'Proconsul', 'ratio', 'target', 'etcd'], ...lines]
}

/** CPU time per request and latency against Consul. */
export function costTable(results: Result[]): Table {
  const lines = results
    .filter((result) => 'samples' in result)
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
    const ratio = withSpread(ratiosOf(result))
    if ('megabytes' in result) return [result.row.title, ...result.megabytes.map(megabytes), ratio]
    const { row, samples } = result
    const both = (format: (samples: Sample[]) => string) => samples.map(format).join(' → ')
    const cpuRatio = withSpread(pairRatios(samples.map((ofBuild) => ofBuild.map(totalCpuUs))))
    return [row.title, ...samples.map(rate), ratio, both(cpu), cpuRatio, both(mainThread), both(p99)]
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

/** The second product's figure divided by the first's, for each pair. */
function ratiosOf(result: Result): number[] {
  return pairRatios('megabytes' in result ? result.megabytes : result.samples.map((of) => of.map(({ rate }) => rate)))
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
const p99 = (samples: Sample[]) => round(median(samples.flatMap((sample) => sample.p99Ms ?? [])))
const megabytes = (values: number[]) => `${round(median(values))} MB`

/** Three significant digits, and at most one decimal. */
function round(value: number): string {
  return value.toLocaleString(
    'en-US',
    value < 100 ? { minimumFractionDigits: 1, maximumFractionDigits: 1 } : { maximumSignificantDigits: 3 },
  )
}
