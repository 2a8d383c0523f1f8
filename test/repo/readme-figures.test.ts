/** Checks that the README's figures and chart are those of docs/reference/performance.md. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CHART_FILE, chartOf, comparisonsOf, numberOf } from '../../scripts/performance-chart.ts'
import { readPage } from '../support/pages.ts'

const shown = comparisonsOf(readPage('README.md'))
const measured = comparisonsOf(readPage('docs/reference/performance.md')).flatMap(({ rows }) => rows)

test('each figure in the README is a row of the performance page', () => {
  const rows = shown.flatMap(({ rows }) => rows)
  assert.notEqual(rows.length, 0)
  const figures = measured.map((row) => row.slice(1).join())
  for (const [what, ...cells] of rows) assert.ok(figures.includes(cells.join()), what)
})

test('each ratio follows from its figures', () => {
  for (const [what, consul, proconsul, ratio] of measured) {
    const exact = numberOf(proconsul) / numberOf(consul)
    assert.equal(ratio, exact.toFixed(exact < 1 ? 2 : 1), `the ratio of ${what}`)
  }
})

test('the chart shows the figures of the README (regenerate it with `npm run docs`)', () => {
  assert.equal(readPage(CHART_FILE), chartOf(shown))
})
