import assert from 'node:assert/strict'
import { test } from 'node:test'
import { narrow } from './facets.ts'

const ROWS = [
  { name: 'web', status: 'critical', tags: ['prod', 'v1'] },
  { name: 'web-2', status: 'passing', tags: ['prod', 'v10'] },
  { name: 'web-3', status: 'warning', tags: ['preprod', 'v1'] },
  { name: 'db', status: 'passing', tags: ['prod', 'v1'] },
]
type Row = (typeof ROWS)[number]

function select(search: string, selection: { status?: string[]; tag?: string[] }) {
  const facets = {
    status: { valuesOf: (row: Row) => [row.status] },
    tag: { valuesOf: (row: Row) => row.tags, needsAll: true },
  }
  const { rows, counts } = narrow(
    ROWS,
    ({ name }) => name.includes(search),
    facets,
    (name) => selection[name] ?? [],
  )
  return [rows.map(({ name }) => name), Object.fromEntries(counts.status), Object.fromEntries(counts.tag)]
}

test('tags match exactly, and all of them must', () => {
  assert.deepEqual(select('', { tag: ['prod', 'v1'] }), [
    ['web', 'db'],
    { critical: 1, passing: 1, warning: 0 },
    { prod: 2, v1: 2 },
  ])
})

test("a filter's counts follow the search and the other filters, and not its own selection", () => {
  assert.deepEqual(select('web', { tag: ['prod'], status: ['passing'] }), [
    ['web-2'],
    { critical: 1, passing: 1, warning: 0 },
    { prod: 1, v10: 1 },
  ])
})
