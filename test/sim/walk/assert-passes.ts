/** Runs a plan as a test. */
import assert from 'node:assert/strict'
import { formatPlan, type Plan } from './plan.ts'
import { simulate } from './simulated.ts'

/** @returns the trace of its steps */
export async function assertPasses(plan: Plan): Promise<string[]> {
  const lines: string[] = []
  const finding = await simulate(plan, { print: (line) => lines.push(line) })
  assert.equal(finding, undefined, [formatPlan(plan), ...lines, finding?.detail].join('\n'))
  return lines
}
