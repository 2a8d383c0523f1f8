/**
 * Replays transcripts recorded from Consul 1.16.4 against the catalog, sessions and KV store. Outcomes and rows must
 * match, and every index must advance on the same operation.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Replay } from '../../../test/support/catalog-replay.ts'
import { READS, type Step, script, type View } from '../../../test/support/catalog-transcript.ts'
import fc from '../../../test/support/fast-check.ts'

const TRANSCRIPTS = process.env.CATALOG_TRANSCRIPTS ?? join(import.meta.dirname, 'testdata')

/** Consul's views, except that a change which has not raised Consul's index raises ours. */
class FollowedViews {
  readonly #views: Record<string, View>
  readonly #missedAt = new Map<string, number>()

  constructor(initial: Record<string, View>) {
    this.#views = JSON.parse(JSON.stringify(initial))
  }

  after(at: number, { views }: Step): Record<string, View> {
    for (const [read, { index, rows }] of Object.entries(views)) {
      const before = this.#views[read]!
      if (index <= before.index && !isDeepStrictEqual(rows, before.rows)) this.#missedAt.set(read, at)
      this.#views[read] = { index: Math.max(index, this.#missedAt.get(read) ?? index), rows }
    }
    return this.#views
  }
}

for (const file of readdirSync(TRANSCRIPTS).filter((name) => /^catalog-.*\.json$/.test(name))) {
  test(`${file}: matches Consul`, () => {
    const steps = JSON.parse(readFileSync(join(TRANSCRIPTS, file), 'utf8')) as Step[]
    const replay = new Replay()
    const expected = new FollowedViews(replay.views())
    for (const [at, step] of steps.entries()) {
      const outcome = replay.perform(at, step.operation)
      const where = `step ${at}, ${JSON.stringify(step.operation)}`
      assert.equal(outcomeKind(outcome), outcomeKind(step.outcome), where)
      assert.deepEqual(JSON.parse(JSON.stringify(replay.views())), expected.after(at, step), where)
    }
  })
}

/**
 * Reduces an outcome to success, `false` or an error. Error texts come from several layers and are compared in other
 * tests.
 */
function outcomeKind(outcome: string): string {
  return outcome === '' || outcome === 'false' ? outcome : 'refused'
}

/**
 * Whether a blocking query must be woken. A missing key has the index of the whole store, which rises with unrelated
 * keys.
 */
function mustWake(read: string, before: View, after: View): boolean {
  if (after.index <= before.index) return false
  return !/^(key|list) /.test(read) || JSON.stringify(before.rows) !== JSON.stringify(after.rows)
}

test('a blocking query is woken whenever its index rises', async () => {
  await fc.assert(
    fc.property(fc.nat(), (seed) => {
      const replay = new Replay()
      const { store } = replay.cluster
      for (const [at, operation] of script(seed, 40).entries()) {
        const waiting = READS.map((read) => {
          const wait = { woken: false }
          let unwatch = () => {}
          replay.cluster.traced = (watchSet) => {
            unwatch = store.watch(watchSet, () => {
              wait.woken = true
            })
          }
          const before = replay.view(read)
          return { read, before, wait, unwatch }
        })
        replay.cluster.traced = undefined
        replay.perform(at, operation)
        for (const { read, before, wait, unwatch } of waiting) {
          const expected = mustWake(read, before, replay.view(read))
          assert.ok(wait.woken || !expected, `${read} after ${JSON.stringify(operation)}`)
          unwatch()
        }
      }
    }),
    { numRuns: 20 },
  )
})
