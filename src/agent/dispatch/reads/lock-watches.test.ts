import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../host/sleep.ts'
import { ConsulError, ERRORS, type ErrorCode } from '../../../model/errors.ts'
import { SEMAPHORE_FLAGS } from '../../../model/kv/semaphore.ts'
import type { Caller, Method } from '../../../model/rpc.ts'
import { World } from '../../../sim/world.ts'
import { LockWatches } from './lock-watches.ts'

const FOREVER = 1e9
const FIRST = { Key: 'a', RequireConsistent: true }
const WATCH = { ...FIRST, MinQueryIndex: 7 }
const ACQUIRE = { Op: 'lock', DirEnt: { Key: 'a' } }
const TAKE_SLOT = { Op: 'cas', DirEnt: { Key: 'a/.lock', Flags: SEMAPHORE_FLAGS } }

/**
 * A request, or a pause. The servers take so long for it, ignoring cancellation, and then succeed or fail. The last
 * outcome repeats.
 */
type Step = number | [method: Method, args: object, takesMs: number, ...failures: (ErrorCode | undefined)[]]

/** @returns the status and the time of each response */
async function play(...steps: Step[]): Promise<string[]> {
  const world = new World()
  const host = { now: () => world.now, wake: (at: number, run: () => void) => world.at(at, run) }
  let serve = async () => true
  const watches = new LockWatches(host, { call: () => serve() } as unknown as Caller)
  const responses: string[] = []
  await world.run(60_000)
  async function client(): Promise<void> {
    for (const step of steps) {
      if (typeof step === 'number') {
        await sleep(host, step)
        continue
      }
      const [method, args, takesMs, ...failures] = step
      serve = () => {
        const failure = failures.length > 1 ? failures.shift() : failures[0]
        return sleep(host, takesMs).then(() => failure === undefined || Promise.reject(new ConsulError(failure)))
      }
      const status = await watches.call(method, args as never, {}).then(
        () => 200,
        ({ code }: ConsulError) => ERRORS[code].status,
      )
      responses.push(`${status} at ${(world.now - 60_000) / 1000}`)
    }
  }
  await Promise.all([client(), world.run(200_000)])
  return responses
}

test('retries share the time of the read that failed, and a late error is final', async () => {
  const retry = (takesMs: number): Step[] => [2000, ['KVS.Get', FIRST, takesMs, 'no-leader']]
  const failed: Step = ['KVS.Get', WATCH, 1000, 'no-leader']
  assert.deepEqual(await play(failed, ...retry(FOREVER)), ['500 at 1', '503 at 14.5'])
  assert.deepEqual(await play(failed, ...retry(1000), ...retry(7000)), ['500 at 1', '500 at 4', '503 at 13'])
})

test('the agent repeats a read whose error comes too late for the client, until an election must have ended', async () => {
  const late = (...failures: (ErrorCode | undefined)[]): Step[] => [
    ['KVS.Get', WATCH, 8500, 'no-leader'],
    2000,
    ['KVS.Get', FIRST, 250, ...failures],
  ]
  assert.deepEqual(await play(...late('no-leader')), ['500 at 8.5', '503 at 13.25'])
  const recovered = await play(...late('no-leader', 'no-leader', undefined), ['KVS.Get', WATCH, FOREVER])
  assert.deepEqual(recovered, ['500 at 8.5', '200 at 11.75', '503 at 26.25'])
})

test('once the time is over, a retry fails at once, unless the servers are back', async () => {
  const [lost, hangs, served]: Step[] = [
    ['KVS.Get', WATCH, FOREVER],
    ['KVS.Get', FIRST, FOREVER],
    ['KVS.Get', FIRST, 50],
  ]
  assert.deepEqual(await play(lost!, 2000, hangs!, served!, hangs!), [
    '503 at 14.5',
    '503 at 16.75',
    '200 at 16.8',
    '503 at 31.3',
  ])
})

test('the time that an acquisition or a successful read took counts for the next read', async () => {
  const pairs: [Step, Step][] = [
    [
      ['KVS.Apply', ACQUIRE, 9000],
      ['KVS.Get', FIRST, FOREVER],
    ],
    [
      ['KVS.Apply', TAKE_SLOT, 9000],
      ['KVS.List', { ...FIRST, Key: 'a/' }, FOREVER],
    ],
    [
      ['KVS.Get', FIRST, 9000],
      ['KVS.Get', WATCH, FOREVER],
    ],
  ]
  for (const pair of pairs) assert.deepEqual(await play(...pair), ['200 at 9', '503 at 14.5'])
})

test('other reads keep their time and their errors', async () => {
  assert.deepEqual(await play(['KVS.List', FIRST, 40_000]), ['200 at 40'])
  assert.deepEqual(await play(['KVS.Get', { Key: 'a', MinQueryIndex: 7 }, 40_000, 'no-leader']), ['500 at 40'])
  assert.deepEqual(await play(['KVS.Get', WATCH, 12_000, 'acl-not-found']), ['403 at 12'])
  const others: Step = ['KVS.Get', { ...FIRST, Token: 'other' }, 1000]
  assert.deepEqual(await play(['KVS.Get', WATCH, FOREVER], others), ['503 at 14.5', '200 at 15.5'])
})
