import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { drain } from '../../base/slices.ts'
import { type Removal, Results } from './results.ts'

class Entry {
  readonly key: string
  inUse = false
  bytes = 0
  removals: Removal[] = []

  constructor(key: string) {
    this.key = key
  }

  isIdle(now: number): boolean {
    return this.bytes % 3 === now
  }

  close(removal: Removal): void {
    assert.ok(removal === 'dropped' || !this.inUse, `an entry in use was removed as ${removal}`)
    this.removals.push(removal)
  }
}

for (const whenFull of ['evict', 'refuse'] as const) {
  test(`results that ${whenFull} stay within their limits, and close each entry once`, () => {
    for (let seed = 1; seed <= 50; seed++) {
      const random = seededRandom(seed)
      const results = new Results<Entry>({ entriesMax: 12, bytesMax: 1_000, entryBytes: 10, whenFull })
      const added = new Set<Entry>()
      for (let step = 0; step < 300; step++) {
        const key = String(random.int(30))
        const entry = results.get(key) ?? new Entry(key)
        const action = random.int(20)
        if (action === 0) drain(results.sweep(random.int(3)))
        else if (action === 1) results.drop(entry)
        else if (action === 2) for (const each of results.all()) each.inUse = each === entry
        else {
          const bytes = random.int(200)
          const fits = results.set(entry, bytes)
          assert.ok(fits || whenFull === 'refuse')
          if (fits) added.add(Object.assign(entry, { bytes }))
        }
        const open = [...added].filter(({ removals }) => removals.length === 0)
        assert.deepEqual(
          [results.size, results.bytes],
          [open.length, open.reduce((sum, { bytes }) => sum + 10 + bytes, 0)],
        )
        assert.ok(results.size <= 12 && results.bytes <= 1_000, `seed ${seed}`)
      }
      results.clear()
      for (const { removals } of added) assert.equal(removals.length, 1)
      assert.equal(
        [...added].some(({ removals }) => removals[0] === 'evicted'),
        whenFull === 'evict',
      )
    }
  })
}
