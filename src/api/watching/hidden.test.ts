/** How many probes it takes to tell hidden names from deleted ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findKept, type Verdict } from './hidden.ts'

const NAMES = Array.from({ length: 1000 }, (_, at) => String(at))

async function run(isFiltered: boolean, verdictOf: (name: string) => Verdict, kept = new Map(), missing = NAMES) {
  let probes = 0
  const found = await findKept(missing, kept, isFiltered, async (name) => {
    probes += 1
    return verdictOf(name)
  })
  return { found, counts: [found.size, probes] }
}

test('neither a typo nor a deleted tree costs a request for each name', async () => {
  assert.deepEqual((await run(true, () => 'denied')).counts, [1000, 8])
  assert.deepEqual((await run(false, () => 'gone')).counts, [0, 8])
})

test('a hidden name among deleted ones is found in a filtered list', async () => {
  const { found } = await run(true, (name) => (name === '999' ? 'denied' : 'gone'))
  assert.deepEqual([...found.keys()], ['999'])
})

test('a name that is deleted while many are hidden goes at once', async () => {
  const { found: kept } = await run(true, () => 'denied')
  const { found, counts } = await run(true, (name) => (name === 'new' ? 'gone' : 'denied'), kept, [...NAMES, 'new'])
  assert.deepEqual([found.has('new'), ...counts], [false, 1000, 9])
})
