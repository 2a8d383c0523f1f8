/** Prints a run's tables with the machine and the method, and writes all its samples as JSON. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { dirname, join } from 'node:path'
import { CACHE } from '../load.ts'
import { EVERYDAY_METHOD } from './everyday/measure.ts'
import { SETTLE_SECONDS } from './memory.ts'
import { MIXED_METHOD } from './mixed/measure.ts'
import type { Plan, Result } from './plan.ts'
import { formatTable, mixedTable, summaryOf, type Table } from './report.ts'
import { CONNECTIONS } from './workload.ts'

export interface Run {
  plan: Plan
  results: Result[]
  tables: Table[]
  /** How to read these tables; the common method is added. */
  notes: string[]
}

export function printRun({ plan, results, tables, notes }: Run, options: { markdown: boolean; json?: string }): void {
  const machine = `${availableParallelism()} × ${cpus()[0]?.model}`
  const { rows, products, pairs, seconds, warmUpSeconds } = plan
  const method = [
    `${machine}, shared with the load. Medians of ${pairs} × ${seconds} s on ${CONNECTIONS} connections unless a row names their number, after ${warmUpSeconds} s of warm-up.`,
    'CPU time is per request, of all agent processes; "main thread" is that of the agent under load.',
    ...notes,
  ]
  if (rows.some(({ kind }) => kind === 'memory')) {
    method.push(
      `Memory is the sum of VmRSS of the agent and its child processes, ${SETTLE_SECONDS} s after the last request.`,
    )
  }
  if (rows.some(({ kind }) => kind === 'everyday')) method.push(...EVERYDAY_METHOD)
  if (rows.some(({ id }) => id.startsWith('mixed-'))) method.push(...MIXED_METHOD)
  const mixed = mixedTable(
    results,
    products.map(({ name }) => name),
  )
  for (const table of [...tables, mixed]) if (table.length > 1) console.log(`${formatTable(table, options.markdown)}\n`)
  console.log(method.map((line) => (options.markdown ? `- ${line}` : line)).join('\n'))

  const date = new Date().toISOString()
  const file = options.json ?? join(CACHE, 'results', `${date.replaceAll(':', '-')}.json`)
  const summary = results.map(summaryOf)
  const record = {
    date,
    machine,
    products,
    pairs,
    seconds,
    warmUpSeconds,
    connections: CONNECTIONS,
    notes,
    summary,
    results,
  }
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, `${JSON.stringify(record, undefined, 2)}\n`)
  console.error(`all samples: ${file}`)
}
