/**
 * Keeps the calls, promises and heap allocation of common operations within their budgets (counts/budgets.tsv).
 *
 * The budgets are the first three rows of numbers in that file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { excessOf, measure, readBudgets } from './counts/budgets.ts'

test('no operation exceeds its budgets', async () => {
  const budgets = readBudgets()
  const measured = await measure(process.env.PROCONSUL_SIM_SEED)
  assert.deepEqual(Object.keys(measured), Object.keys(budgets))
  const findings = Object.entries(measured).flatMap(([name, counts]) => {
    assert.ok(counts.calls > 0 && counts.heapBytes > 0, `${name} was not counted`)
    return excessOf(counts, budgets[name]!).map((line) => `${name}: ${line}`)
  })
  assert.ok(findings.length === 0, `${findings.join('\n')}\nIf this work is needed, run "npm run counts:accept".`)
})

test('an excess of over 3 % names the functions that grew', () => {
  const budget = { calls: 100, promises: 10, heapBytes: 1000, functions: { same: 60, grown: 40 } }
  assert.deepEqual(excessOf({ ...budget, calls: 103, heapBytes: 500 }, budget), [])
  assert.deepEqual(excessOf({ ...budget, calls: 104, functions: { same: 60, grown: 41, added: 3 } }, budget), [
    'calls: 104, with a budget of 100',
    '  +3 calls of added',
    '  +1 calls of grown',
  ])
})
