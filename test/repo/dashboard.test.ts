/** Checks the example dashboard without a Prometheus. test/interop/telemetry/dashboard.test.ts runs its queries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DASHBOARD } from '../support/dashboard.ts'
import { readPage } from '../support/pages.ts'

const COLUMNS = 24
/** Grafana's rows are 38 pixels high, so these fit below its toolbars on a screen of 1080. */
const ROWS = 20

test('the panels fill one screen, and do not overlap', () => {
  const cells = DASHBOARD.panels.flatMap(({ gridPos: { x, y, w, h } }) => {
    assert.ok(x + w <= COLUMNS && y + h <= ROWS)
    return Array.from({ length: w * h }, (_, n) => `${x + (n % w)},${y + Math.floor(n / w)}`)
  })
  assert.deepEqual([cells.length, new Set(cells).size], [COLUMNS * ROWS, COLUMNS * ROWS])
})

test('every query reads documented metrics, of the chosen cluster only', () => {
  const rows = (readPage('docs/reference/metrics.md') + readPage('docs/reference/process-metrics.md')).matchAll(
    /^\| `([^`]+)` \|/gm,
  )
  const documented = new Set(Array.from(rows, ([, name]) => name!.replaceAll(/[.-]/g, '_')))
  for (const { expr } of DASHBOARD.panels.flatMap(({ targets }) => targets))
    for (const [, name, selector] of expr.matchAll(/\b((?:consul|process)_\w+)(\{cluster="\$cluster")?/g)) {
      const base = name!.replace(/^consul_/, '')
      assert.ok(documented.has(base) || documented.has(base.replace(/_(sum|count)$/, '')), expr)
      assert.ok(selector, expr)
    }
})
