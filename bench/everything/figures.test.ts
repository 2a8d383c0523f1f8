/** Checks the figures that follow from a run's times. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { figuresOf } from './figures.ts'
import { sizeReport } from './report.ts'
import type { SizeResult } from './summary.ts'

const medium: SizeResult = {
  size: 1,
  rows: [
    { name: 'fast', warm: [16, 1], first: [10, 20], bytes: 10 },
    { name: 'list', warm: [1, 1], first: [4, 32], bytes: 10 },
    { name: 'consul slow', warm: [1, 2], bytes: 0 },
    { name: 'own', warm: [null, 1], first: [null, 22], bytes: 10 },
    { name: 'own scan', warm: [null, 1], bytes: 10, scans: true },
  ],
}
const large: SizeResult = {
  size: 10,
  rows: [
    { name: 'fast', warm: [16, 1], bytes: 10 },
    { name: 'list', warm: [10, 15], bytes: 100 },
    { name: 'consul slow', warm: [1, 2], bytes: 0 },
    { name: 'own', warm: [null, 3], bytes: 10 },
    { name: 'own scan', warm: [null, 15], bytes: 10, scans: true },
  ],
}
const figures = figuresOf([medium, large])
const listed = (list: string) => Object.entries(figures).filter(([name]) => name.startsWith(`${list} `))

test('the means and the distribution leave out what Consul lacks', () => {
  const at = (name: string) => Number(figures[`${name} 1`]![1].toFixed(6))
  assert.deepEqual(['mean-all', 'mean-commands', 'mean-first'].map(at), [0.5, 2, 4])
  assert.deepEqual(
    [0.25, 0.5, 1.1, 2, Number.POSITIVE_INFINITY].map((bound) => at(`upto-${bound}`)),
    [1, 0, 1, 1, 0],
  )
})

test('every slower operation is named once', () => {
  assert.deepEqual(listed('slower'), [
    ['slower 1 consul slow', [1, 2]],
    ['slower 10 list', [10, 15]],
  ])
})

test('a first use is held against later ones, and growth against the reply or the scanned data', () => {
  assert.deepEqual(listed('first'), [
    ['first 1 list', [null, 31]],
    ['first 1 own', [null, 21]],
  ])
  assert.deepEqual(listed('growth'), [['growth 10 own', [null, 3]]])
})

test('the report has the worst ratio first, and a failed row is never recorded', () => {
  const failed = { size: 1, rows: [...medium.rows, { name: 'broken', error: 'status 500' }] }
  assert.match(sizeReport(failed), /FAILED broken: status 500\n.*operation\n.* consul slow\n.* list\n.* fast\n/s)
  assert.throws(() => figuresOf([failed]), /broken failed/)
})
