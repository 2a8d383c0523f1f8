import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { drain } from '../../base/slices.ts'
import { ENTRY_POLICIES } from './entry-policies.ts'
import { type Removal, Results } from './results.ts'

class Entry {
  readonly policy = 'cache'
  readonly key: string
  inUse = false
  bytes = 0
  removals: Removal[] = []

  constructor(key: string) {
    this.key = key
  }

  sweep(now: number) {
    return this.bytes % 3 === now ? 'drop' : 'keep'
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
      const cache = { entriesMax: 12, bytesMax: 1_000, entryBytes: 10, whenFull }
      let full = 0
      const results = new Results({ policies: { ...ENTRY_POLICIES, cache }, onFull: () => full++ })
      const other = Object.assign(new Entry('0'), { policy: 'view' as const })
      results.put(other, 100)
      let refused = 0
      const added = new Set<Entry>()
      for (let step = 0; step < 300; step++) {
        const key = String(random.int(30))
        const entry = results.get<Entry>('cache', key) ?? new Entry(key)
        const action = random.int(20)
        if (action === 0) drain(results.sweep('cache', random.int(3)))
        else if (action === 1) results.drop(entry)
        else if (action === 2) for (const each of results.all<Entry>('cache')) each.inUse = each === entry
        else {
          const bytes = random.int(200)
          const fits = results.put(entry, bytes)
          assert.ok(fits || whenFull === 'refuse')
          if (fits) added.add(Object.assign(entry, { bytes }))
          else refused++
        }
        const open = [...added].filter(({ removals }) => removals.length === 0)
        assert.deepEqual(
          [results.size('cache'), results.bytes('cache')],
          [open.length, open.reduce((sum, { bytes }) => sum + 10 + bytes, 0)],
        )
        assert.ok(results.size('cache') <= 12 && results.bytes('cache') <= 1_000, `seed ${seed}`)
      }
      results.clear('cache')
      for (const { removals } of added) assert.equal(removals.length, 1)
      const evicted = [...added].filter(({ removals }) => removals[0] === 'evicted').length
      assert.equal(evicted > 0, whenFull === 'evict')
      assert.equal(full, evicted + refused)
      assert.equal(results.get('view', '0'), other, 'another policy has lost its entry')
    }
  })
}
