/** Prints the benchmark's results, the worst first. */
import {
  excessesOf,
  GROWTH_TOLERANCE,
  geometricMean,
  growsTooFast,
  growthOf,
  isCommand,
  type Measured,
  ratiosOf,
  type SizeResult,
  SLOWER,
} from './summary.ts'

const figure = (value: number | null | undefined) =>
  value === null || value === undefined || Number.isNaN(value)
    ? '-'
    : value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0)
const line = (cells: string[], name: string) => `${cells.map((cell) => cell.padStart(10)).join('')}  ${name}`

export function sizeReport({ size, rows }: SizeResult): string {
  const [warm, first] = [ratiosOf(rows, 'warm'), ratiosOf(rows, 'first')]
  const [largest] = excessesOf(rows)
  const byName = new Map(rows.map((row) => [row.name, row]))
  const own = rows.filter((row) => row.warm?.[0] === null).sort((a, b) => b.warm![1] - a.warm![1])
  const failed = rows.filter(({ error }) => error !== undefined)
  return [
    `Size ${size}. Times are medians in ms. A ratio is Proconsul's time over Consul's.`,
    `  geometric mean of all ${warm.length} operations: ${figure(geometricMean(warm))}`,
    `  of the ${warm.filter(isCommand).length} commands: ${figure(geometricMean(warm.filter(isCommand)))}`,
    `  of the ${first.length} first uses: ${figure(geometricMean(first))}`,
    `  operations over ${SLOWER}: ${warm.filter(({ ratio }) => ratio > SLOWER).length}`,
    `  largest excess of a first use: ${largest === undefined ? '-' : `${figure(largest.ms)} ms, ${largest.name}`}`,
    ...failed.map(({ name, error }) => `  FAILED ${name}: ${error}`),
    '',
    line(['ratio', 'Consul', 'Proconsul', 'samples', '1st Consul', '1st ours', 'excess'], 'operation'),
    ...warm.map(({ name, ratio }) => rowLine(byName.get(name)!, ratio)),
    ...own.map((row) => rowLine(row)),
    '',
  ].join('\n')
}

function rowLine({ name, warm, first, samples }: Measured, ratio?: number): string {
  const firstUse = [first?.[0], first?.[1], first && first[1] - warm![1]]
  return line([...[ratio, ...warm!].map(figure), String(samples), ...firstUse.map(figure)], name)
}

export function growthReport(small: SizeResult, large: SizeResult): string {
  const rows = growthOf(small, large)
  return [
    `Growth from size ${small.size} to ${large.size}: the factors of the time, and of the reply or the scanned data.`,
    `  operations that grow over ${GROWTH_TOLERANCE} times as much as that (!): ${rows.filter(growsTooFast).length}`,
    '',
    line(['Proconsul', 'Consul', 'reply', ''], 'operation'),
    ...rows.map((row) =>
      line([...[row.proconsul, row.consul, row.allowed].map(figure), growsTooFast(row) ? '!' : ''], row.name),
    ),
    '',
  ].join('\n')
}
