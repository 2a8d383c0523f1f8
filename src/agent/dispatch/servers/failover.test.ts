/** The order and timing of a prepared query's calls to its failover targets. The clock is simulated. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { ConsulError } from '../../../model/errors.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import { callTargets, PRECEDENCE_MS, STAGGER_MS } from './failover.ts'

/** A target's reply after a delay: instances, "" for none, or an error. */
type Target = [delayMs: number, reply: string | Error]
const FROZEN: Target = [40_000, new ConsulError('datacenter-unreachable')]

async function run(...targets: Target[]) {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  function wake(at: number, run: () => void) {
    const timer = { at, run }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const calledAt: number[] = []
  const call = (target: number, signal: CancelSignal) =>
    new Promise<string>((resolve, reject) => {
      const [delayMs, reply] = targets[target]!
      calledAt.push(now)
      signal.addEventListener(
        'abort',
        wake(now + delayMs, () => (reply instanceof Error ? reject(reply) : resolve(reply))),
      )
    })
  const result = callTargets({ now: () => now, wake }, { count: targets.length, call, isFinal: Boolean })
  for (await settle(); timers.size > 0; await settle()) {
    const timer = [...timers].sort((a, b) => a.at - b.at)[0]!
    timers.delete(timer)
    now = timer.at
    timer.run()
  }
  return { replies: await result, calledAt, endedAt: now }
}

test('targets that respond are called one after the other, until one has instances', async () => {
  assert.deepEqual(await run([10, ''], [10, FROZEN[1]], [10, 'c'], [10, 'd']), {
    replies: ['', undefined, 'c'],
    calledAt: [0, 10, 20],
    endedAt: 30,
  })
  assert.deepEqual(await run(), { replies: [], calledAt: [], endedAt: 0 })
})

test('a slow target keeps its precedence over a faster one', async () => {
  assert.deepEqual(await run([1_200, 'a'], [10, 'b'], [10, 'c']), {
    replies: ['a'],
    calledAt: [0, STAGGER_MS],
    endedAt: 1_200,
  })
})

test('frozen targets are passed over, and their calls are canceled', async () => {
  assert.deepEqual(await run(FROZEN, FROZEN, [10, 'c']), {
    replies: [undefined, undefined, 'c'],
    calledAt: [0, STAGGER_MS, 2 * STAGGER_MS],
    endedAt: PRECEDENCE_MS,
  })
})

test('a late result is awaited if no other target has instances', async () => {
  assert.deepEqual((await run([9_000, 'a'], [10, ''])).replies, ['a'])
})
