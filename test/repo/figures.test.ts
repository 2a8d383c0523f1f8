/** Checks that the manual's figures are those that the benchmarks recorded. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BENCHMARKS } from '../../bench/figures/benchmarks.ts'
import { type Pairs, type Recording, readRecording } from '../../bench/figures/recording.ts'
import { figureFiles, PAGES, withFigures } from '../../scripts/figures/pages.ts'
import { PROCONSUL_VERSION } from '../../src/agent/config/version.ts'
import { readPage } from '../support/pages.ts'

test('the pages and the chart show the recording (regenerate them with `npm run docs`)', () => {
  for (const [path, text] of figureFiles(readRecording()!)) assert.equal(readPage(path), text, path)
})

test('the recording is of this version', () => {
  assert.equal(readRecording()!.setup.version, PROCONSUL_VERSION)
})

test('the manual states the command of each benchmark', () => {
  const pages = PAGES.map(readPage).join()
  for (const { command } of Object.values(BENCHMARKS)) {
    // Faults and kinds of load are independent, and the tables list them.
    const stated = command
      .replace(/(?<=bench -- (?:failover|overload).*) --only \S+$/, '')
      // Each size is a row of its table.
      .replace(/--agents \d+(?= --product)/, '--agents N')
    assert.ok(pages.includes(`\`${stated}\``), command)
  }
})

const filled = (tag: string, results: Recording['results']) =>
  withFigures(`| label<!--${tag}--> | old |`, { ...readRecording()!, results }).replace(/.*--> /, '')

test('a ratio is the quotient of the medians beside it, and has the range of the runs', () => {
  const mixed = [100, 200, 400].map((theirs): Pairs => ({ 'mixed-get': [theirs, 1234] }))
  assert.equal(filled('mixed:get', { mixed }), '| 200 | 1,230 | 6.2 | 3.1–12 |')
  const uneven: Pairs[] = [{ 'mixed-get': [10, 40, 4] }, { 'mixed-get': [20, 30, 1.5] }, { 'mixed-get': [30, 90, 3] }]
  assert.equal(filled('mixed:get', { mixed: uneven }), '| 20 | 40 | 2.0 | 1.50–4.0 |')
  assert.equal(filled('mixed:get', { mixed: [{ 'mixed-get': [10, 20, 3] }] }), '| 10 | 20 | 3.0 |')
  assert.throws(() => filled('mixed:put', { mixed }), /lacks the figure "mixed-put"/)
  assert.throws(() => filled('mixed:get', {}), /npm run bench -- figures mixed/)
})

test('a list of operations names those of its size, and a size that did not run is not taken for one without any', () => {
  const everything: Pairs[] = [
    { 'mean-all 1': [null, 0.5], 'mean-all 10': [null, 0.75], 'slower 1 GET /a': [2, 9], 'slower 1 consul b': [4, 5] },
  ]
  assert.equal(filled('everything:mean-all', { everything }), '| not measured | 0.50 | 0.75 |')
  assert.equal(filled('everything:slower 1', { everything }), '| `GET /a` 4.5; `consul b` 1.25 |')
  assert.equal(filled('everything:slower 10', { everything }), '| none |')
  assert.equal(filled('everything:slower 0.1', { everything }), '| not measured |')
})

test('an outage that lasts as long as the fault has no length', () => {
  const failover = [3, 4, 8].map((seconds): Pairs => {
    const figures = ['writes', 'dns', 'staleDns', 'staleWatch'].flatMap((measure) => {
      const pair = measure === 'writes' ? [40, seconds] : [0, 1]
      const unresolved = [measure === 'writes' ? 1 : 0, 0]
      return Object.entries({ '': pair, ' total': pair, ' unresolved': unresolved }).map(([suffix, values]) => [
        `disk ${measure}${suffix}`,
        values,
      ])
    })
    return Object.fromEntries(figures)
  })
  assert.equal(filled('outage:disk', { failover }), '| † | 4 (3–8) |')
  assert.equal(filled('failover:disk', { failover }), '| 4 / † | 1 / 0 | 1 / 0 | 1 / 0 |')
})

test("a database's outage shows its range, which the median could hide", () => {
  const database = [0, 12.3, 0].map((theirs): Pairs => ({ writes: [theirs, 0] }))
  assert.equal(filled('database:writes', { database }), '| 0 (0–12) | 0 |')
})

test('the table of overload shows medians, but the failures of every run', () => {
  const overload = [10, 30, 20].map(
    (rate): Pairs => ({
      ...Object.fromEntries(['capacity', 'sent', 'served', 'p99'].map((figure) => [`get ${figure}`, [1, rate]])),
      'get failures': [1, rate === 30 ? 7 : 0],
    }),
  )
  assert.equal(filled('overload:get', { overload }), '| 20 / 1 | 20 / 1 | 20 / 1 | 20 / 1 | 7 / 3 |')
})

test('the table of sizes shows the CPU time of one server, and the highest memory use of any scenario', () => {
  const peaks = { join: 100, subscribe: 200, steady: 200, leader: 412, restart: 300 }
  const run: Pairs = {
    ...Object.fromEntries(Object.entries(peaks).map(([id, mb]) => [`${id} memory`, [null, mb]])),
    'steady cpu': [null, 18],
    'steady seconds': [null, 60],
    'subscribe cpu': [null, 7.5],
    'subscribe pause': [null, 40],
    'leader pause': [null, 96],
    'restart pause': [null, 70],
    'leader write': [null, 3.1],
    'leader seconds': [null, 3.62],
    'restart seconds': [null, 21.2],
  }
  assert.equal(
    filled('sizing:100', { 'sizing-100': [run] }),
    '| 410 MB | 10% of a core | 2.5 s | 96 ms | 3.1 s | 3.6 s | 21 s |',
  )
})
