/** A plain `Map` or `Set` that each request passes through promotes those requests (base/data/in-flight.ts). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'

const ROUNDS = 90
/** The scheduler's lanes refer to no request once their tasks have run. */
const ALLOWED = /^(sim\/|host\/scheduler\.ts)/

/** @returns a function that stops, and gives the files that have deleted from one collection in every round */
function watchDeletions(): () => string[] {
  const deletions = new WeakMap<object, number>()
  const files: string[] = []
  const restorers = [Map.prototype, Set.prototype].map((prototype) => {
    const original = prototype.delete
    prototype.delete = function (key) {
      if (!original.call(this, key)) return false
      deletions.set(this, (deletions.get(this) ?? 0) + 1)
      if (deletions.get(this) !== ROUNDS) return true
      const file = /.*\/src\/([^:]+)/.exec(new Error().stack!.split('\n')[2]!)?.[1]
      if (file !== undefined && !ALLOWED.test(file)) files.push(file)
      return true
    }
    return () => Object.assign(prototype, { delete: original })
  })
  return () => {
    for (const restore of restorers) restore()
    return files
  }
}

test('reads and writes pass through no lasting Map or Set', async () => {
  const dc = new Datacenter(3)
  await runIn(dc, async () => {
    const stop = watchDeletions()
    for (let round = 0; round < ROUNDS; round++) {
      await dc.json('PUT /v1/kv/key', { round })
      await dc.json('GET /v1/kv/key')
      await dc.json('PUT /v1/txn', [{ KV: { Verb: 'set', Key: 'other', Flags: round } }])
    }
    assert.deepEqual(stop(), [])
  })
})
