/** Profiles the process that runs this test. */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { readPprof } from '../../../test/support/pprof.ts'
import type { ProfileRequest } from '../host.ts'
import { openProfiler } from './profiler.ts'

const TRIES = 60
const profiler = openProfiler()
const never = new AbortController()
const take = async (request: Partial<ProfileRequest> & Pick<ProfileRequest, 'kind'>): Promise<Uint8Array> =>
  profiler.take({ ms: 0, signal: never.signal, ...request })
const read = async (request: Partial<ProfileRequest> & Pick<ProfileRequest, 'kind'>) =>
  readPprof(gunzipSync(await take(request)))

/** Burns CPU in a function whose name the test can find in the profile. */
function burnCpu(): number {
  let sum = 0
  for (let i = 0; i < 3e5; i++) sum += Math.sqrt(i)
  return sum
}

const retained: unknown[] = []
function retainMemory(): void {
  for (let i = 0; i < 200; i++) retained.push(new Array(5000).fill(i))
}
function allocateGarbage(): void {
  for (let i = 0; i < 200; i++) new Array(5000).fill(i).sort()
}

async function during<T>(work: () => unknown, profile: Promise<T>): Promise<T> {
  const timer = setInterval(work, 1)
  try {
    return await profile
  } finally {
    clearInterval(timer)
  }
}

suite('profiles of this process', () => {
  after(() => retained.splice(0))

  test('the CPU profile attributes time to functions and their callers', async () => {
    const isBurning = ({ stack }: { stack: string[] }) => stack[0]!.startsWith('burnCpu ')
    const capture = () => during(burnCpu, read({ kind: 'profile', ms: 500 }))
    let found = await capture()
    // On a busy machine the process may be descheduled whenever the profiler samples.
    for (let tries = 1; !found.samples.some(isBurning) && tries < TRIES; tries++) found = await capture()
    const { types, samples, period, durationNanos } = found
    assert.deepEqual(types, [
      ['samples', 'count'],
      ['cpu', 'nanoseconds'],
    ])
    assert.deepEqual(period, ['cpu', 'nanoseconds', 10_000_000])
    assert.ok(durationNanos >= 490_000_000n)
    const burning = samples.filter(isBurning)
    assert.ok(burning.length > 0)
    assert.ok(burning.every(({ stack }) => stack.length > 1 && /profiler\.test\.ts:\d+$/.test(stack[0]!)))
    assert.ok(burning.reduce((sum, { values }) => sum + values[1]!, 0) > 0)
    assert.ok(samples.every(({ stack }) => !stack.some((frame) => frame.startsWith('(idle)'))))
  })

  test('only one CPU profile runs at a time, and aborting ends it', async () => {
    const controller = new AbortController()
    const first = take({ kind: 'profile', ms: 3_600_000, signal: controller.signal })
    await assert.rejects(take({ kind: 'profile', ms: 1 }), /^Error: cpu profiling already in use$/)
    controller.abort()
    assert.ok(readPprof(gunzipSync(await first)).durationNanos > 0n)
    await take({ kind: 'profile', ms: 1 })
  })

  test('the heap profile shows live objects allocated since sampling began', async () => {
    const isRetainer = (stack: string[]) => stack.some((frame) => frame.startsWith('retainMemory '))
    const first = await during(retainMemory, read({ kind: 'heap', ms: 200 }))
    assert.deepEqual(first.types, [
      ['inuse_objects', 'count'],
      ['inuse_space', 'bytes'],
    ])
    const held = first.samples.filter(({ stack }) => isRetainer(stack)).reduce((sum, { values }) => sum + values[1]!, 0)
    assert.ok(held > 1e6, String(held))
    const text = Buffer.from(await take({ kind: 'heap', asText: true, collect: true })).toString()
    assert.match(text, /^heap profile: total \d+ inuse_objects\n/)
    assert.match(text, /#\tretainMemory\t\/.*profiler\.test\.ts:\d+\n/)
  })

  test('the allocs profile includes garbage', async () => {
    const { types, samples } = await during(allocateGarbage, read({ kind: 'allocs', ms: 200 }))
    assert.deepEqual(types, [
      ['alloc_objects', 'count'],
      ['alloc_space', 'bytes'],
    ])
    assert.ok(samples.some(({ stack }) => stack.some((frame) => frame.startsWith('allocateGarbage '))))
    // Heap sampling is running again.
    assert.match(Buffer.from(await take({ kind: 'heap', asText: true })).toString(), /^heap profile/)
  })

  test('the goroutine profile lists active resources', async () => {
    const timer = setTimeout(() => {}, 1e6)
    const { types, samples } = await read({ kind: 'goroutine' })
    clearTimeout(timer)
    assert.deepEqual(types, [['goroutine', 'count']])
    assert.ok(samples.some(({ stack, values }) => stack[0] === 'Timeout:0' && values[0]! > 0))
  })
})
