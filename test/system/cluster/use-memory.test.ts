/** A million distinct callers stay within the bytes that docs/reference/callers.md states for the record of use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Slices } from '../../../src/base/slices.ts'
import { allowAll } from '../../../src/core/acl/authorizer.ts'
import { memoryRows } from '../../../src/core/store/engine/memory.ts'
import { makeStore } from '../../../src/core/store/store.ts'
import { callersOf } from '../../../src/core/use/callers.ts'
import { PendingUses } from '../../../src/core/use/pending.ts'
import { addressOf, aRow, NOW } from '../../../src/core/use/record.testing.ts'
import { UseRecord } from '../../../src/core/use/record.ts'
import { PAGE_ROWS_MAX, type UseRow } from '../../../src/model/cluster/use.ts'
import { encodeWith, Reader } from '../../../src/wire/msgpack/msgpack.ts'
import { usePage } from '../../../src/wire/structs/use.ts'

const CALLERS = 1_000_000
const MIB = 1 << 20

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

function heapBytes(): number {
  collect()
  return process.memoryUsage().heapUsed
}

let longestStepMs = 0

function timed<T>(slices: Slices<T>): T {
  for (;;) {
    const start = performance.now()
    const step = slices.next()
    longestStepMs = Math.max(longestStepMs, performance.now() - start)
    if (step.done === true) return step.value
  }
}

const accessorOf = (n: number) => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`

const CROWDS: Record<string, (n: number) => Partial<UseRow>> = {
  addresses: (n) => ({ address: addressOf(n) }),
  tokens: (n) => ({ accessor: accessorOf(n), address: addressOf(n) }),
  'addresses with 1,000 tokens and long keys': (n) => ({
    accessor: accessorOf(n % 1000),
    address: addressOf(n),
    node: `node-${n % 10_000}`,
    kind: 'key',
    name: `${n}/`.padEnd(256, '键'),
    index: n,
    indexAt: NOW,
  }),
}

for (const [name, rowOf] of Object.entries(CROWDS)) {
  test(`a server's record of a million ${name} stays below 64 MiB`, (t) => {
    const before = heapBytes()
    const record = new UseRecord(() => '')
    let peak = 0
    let measuredAt = 0
    longestStepMs = 0
    for (let n = 0; n < CALLERS; n += PAGE_ROWS_MAX) {
      const Rows = Array.from({ length: PAGE_ROWS_MAX }, (_, i) => aRow({ ...rowOf(n + i), lastAt: NOW + n + i }))
      const Notes = Rows.slice(0, 50).flatMap((_, i) =>
        (['report', 'dropped', 'older-agent'] as const).map((kind) => ({
          kind,
          name: `node-${n + i}`,
          firstAt: NOW,
          lastAt: NOW,
        })),
      )
      // Decoded, so that the rows share no text.
      timed(record.merge(usePage.read(new Reader(encodeWith((w) => usePage.write(w, { Rows, Notes })))), true))
      if (record.bytes < 53 * MIB || n - measuredAt < 50_000) continue
      measuredAt = n
      peak = Math.max(peak, heapBytes() - before)
    }
    assert.ok(peak > 16 * MIB && peak < 64 * MIB, `${peak / MIB} MiB`)
    const view = { record, reader: allowAll, members: [], datacenter: 'dc1', now: NOW }
    const subject =
      rowOf(0).kind === 'key' ? ({ Of: 'key', Name: '' } as const) : ({ Of: 'service', Name: 'web' } as const)
    const start = performance.now()
    const { Callers, Omitted } = makeStore(memoryRows()).read((txn) => timed(callersOf({ ...view, txn }, subject)))
    assert.equal(Callers.length, 1000)
    const times = `answer ${Math.round(performance.now() - start)} ms, longest step ${Math.round(longestStepMs)} ms`
    t.diagnostic(`peak ${(peak / MIB).toFixed(1)} MiB, ${Callers.length + Omitted} rows, ${times}`)
  })
}

test("an agent's unreported uses stay below 24 MiB", (t) => {
  const before = heapBytes()
  const uses = new PendingUses(
    () => true,
    () => {},
  )
  for (let n = 0; n < CALLERS; n++)
    uses.add(n, 'http', addressOf(n), String(n).padEnd(128, 'x'), 'key', `${n}`.padEnd(400, '键'))
  const bytes = heapBytes() - before
  assert.ok(uses.size > 8000 && bytes < 24 * MIB, `${bytes / MIB} MiB`)
  t.diagnostic(`${(bytes / MIB).toFixed(1)} MiB`)
})
