/** The accepted counts of each operation, and their comparison with the present ones. */
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Counts, MEASURES, UNOPTIMIZED } from './meter.ts'

export type CountsByOperation = Record<string, Counts>

/** A column for each operation. The first rows are the budgets, and the others the calls of each function. */
const FILE = join(import.meta.dirname, 'budgets.tsv')
const TOLERANCE = 0.03
const FUNCTIONS_SHOWN = 15
/** Rarer functions are neither recorded nor shown. */
const CALLS_MIN = 0.5

/** Without background threads and full collections, and with a heap that does not follow the machine's memory. */
const REPEATABLE = [
  '--predictable',
  '--no-incremental-marking',
  '--no-allocation-site-pretenuring',
  '--min-semi-space-size=16',
  '--max-semi-space-size=16',
  '--initial-old-space-size=1024',
  '--max-old-space-size=2048',
]

const rounded = (count: number) => Number(count.toFixed(count < 1000 ? 1 : 0))

export async function measure(seed = '1'): Promise<CountsByOperation> {
  const flags = [...UNOPTIMIZED, ...REPEATABLE, '--conditions=proconsul-source']
  // The empty value keeps Node from passing its own on. A compile cache would make the first run differ.
  const env = { PROCONSUL_SIM_SEED: seed, NODE_V8_COVERAGE: '' }
  const program = join(import.meta.dirname, 'simulate.ts')
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, program], { env, maxBuffer: 64 << 20 })
  return JSON.parse(stdout)
}

export function readBudgets(): CountsByOperation {
  const lines = readFileSync(FILE, 'utf8').trim().split(/\r?\n/)
  const [heading, ...rows] = lines.map((line) => line.split('\t'))
  const budgets: CountsByOperation = {}
  for (const [column, operation] of heading!.slice(0, -1).entries()) {
    const cells: Record<string, number> = Object.fromEntries(rows.map((row) => [row.at(-1), Number(row[column])]))
    const { calls = 0, promises = 0, heapBytes = 0, ...functions } = cells
    budgets[operation] = { calls, promises, heapBytes, functions }
  }
  return budgets
}

export function writeBudgets(measured: CountsByOperation): void {
  const columns = Object.values(measured)
  const names = columns.flatMap(({ functions }) =>
    Object.keys(functions).filter((name) => functions[name]! >= CALLS_MIN),
  )
  const rows = [
    [...Object.keys(measured), 'count'],
    ...MEASURES.map((measure) => [...columns.map((counts) => rounded(counts[measure])), measure]),
    ...[...new Set(names)]
      .sort()
      .map((name) => [...columns.map(({ functions }) => rounded(functions[name] ?? 0)), name]),
  ]
  writeFileSync(FILE, rows.map((row) => `${row.join('\t')}\n`).join(''))
}

/** @returns the exceeded budgets and the functions that grew most, as lines; none if all budgets hold */
export function excessOf(counts: Counts, budget: Counts): string[] {
  const exceeded = MEASURES.filter((measure) => rounded(counts[measure]) > budget[measure] * (1 + TOLERANCE))
  if (exceeded.length === 0) return []
  const grown = Object.entries(counts.functions)
    .map(([name, calls]) => ({ name, growth: calls - (budget.functions[name] ?? 0) }))
    .filter(({ growth }) => growth >= CALLS_MIN)
    .sort((a, b) => b.growth - a.growth)
  return [
    ...exceeded.map((measure) => `${measure}: ${rounded(counts[measure])}, with a budget of ${budget[measure]}`),
    ...grown.slice(0, FUNCTIONS_SHOWN).map(({ name, growth }) => `  +${rounded(growth)} calls of ${name}`),
  ]
}

export function printTotals(measured: CountsByOperation): void {
  const totalsOf = (counts: Counts) => Object.fromEntries(MEASURES.map((each) => [each, rounded(counts[each])]))
  console.table(Object.fromEntries(Object.entries(measured).map(([name, counts]) => [name, totalsOf(counts)])))
}
