/** The collections behave like `Map` and `Set` across their copies, and what has left them dies young. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { seededRandom } from '../random.ts'
import { InFlightMap, InFlightSet } from './in-flight.ts'

test('the map has the entries of a Map, in the same order', () => {
  const random = seededRandom(1)
  const [map, model] = [new InFlightMap<number, number>(), new Map<number, number>()]
  for (let i = 0; i < 5000; i++) {
    const key = random.int(50)
    if (i % 1000 === 999) for (const each of [map, model]) each.clear()
    else if (random.int(2) === 0) assert.equal(map.delete(key), model.delete(key))
    else for (const each of [map, model]) each.set(key, i)
    assert.deepEqual([map.size, map.has(key), map.get(key)], [model.size, model.has(key), model.get(key)])
    if (i % 10 === 0) assert.deepEqual([[...map], [...map.values()]], [[...model], [...model.values()]])
  }
})

test('an iteration skips what is deleted after the entries were copied', () => {
  const set = new InFlightSet<string>()
  for (const member of 'abc') set.add(member)
  const seen: string[] = []
  for (const member of set) {
    seen.push(member)
    for (let i = 0; i < 200; i++) {
      set.add('passing')
      set.delete('passing')
    }
    set.delete('b')
  }
  assert.deepEqual(seen, ['a', 'c'])
})

test('members that were deleted are not promoted to the old generation', () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void
  const oldBytes = () => getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space')!.space_used_size
  const [inFlight, rounds, requestsPerRound, bytes] = [32, 20, 400, 1024]
  const set = new InFlightSet<object>()
  const queue: object[] = []
  // As after an idle time, the table starts in the old generation.
  collect()
  collect()
  const before = oldBytes()
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < requestsPerRound; i++) {
      queue.push(new Array(bytes / 8).fill(i))
      set.add(queue.at(-1)!)
      if (queue.length > inFlight) set.delete(queue.shift()!)
    }
    collect({ type: 'minor' })
  }
  const share = (oldBytes() - before) / (rounds * requestsPerRound * bytes)
  assert.ok(share < 0.2, `${share} of them were promoted`)
})
