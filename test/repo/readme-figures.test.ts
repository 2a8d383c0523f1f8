/** Checks that the README's figures are those of docs/reference/performance.md. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'

const ROOT = resolve(import.meta.dirname, '../..')

/** The first four cells of each row of a page's first table of rates: what, Consul, Proconsul and the ratio. */
function rates(page: string): string[][] {
  const text = readFileSync(resolve(ROOT, page), 'utf8')
  const [, rows = ''] = /^\| requests per second \| Consul.*\n.*\n((?:\|.*\n)+)/m.exec(text) ?? []
  return [...rows.matchAll(/^\| (.*) \|$/gm)].map(([, row]) => row!.split(' | ').slice(0, 4))
}

test('each figure in the README is a row of the performance page', () => {
  const measured = rates('docs/reference/performance.md')
  const shown = rates('README.md')
  assert.notEqual(shown.length, 0)
  assert.deepEqual(
    shown,
    shown.map(([what]) => measured.find(([name]) => name === what)),
  )
})

test('each ratio follows from its rates', () => {
  const number = (cell: string | undefined) => Number(cell?.replaceAll(',', ''))
  for (const [what, consul, proconsul, ratio] of rates('docs/reference/performance.md'))
    assert.equal(ratio, (number(proconsul) / number(consul)).toFixed(1), `the ratio of ${what}`)
})
