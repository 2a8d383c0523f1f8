/** When the process trims its native heap, and that a trim releases memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeUntil } from '../../../test/support/until.ts'
import { loadFfi } from './ffi.ts'
import { loadMallocTrim, makeTrimmer } from './malloc-trim.ts'
import { residentBytes } from './process-stats.ts'

const MB = 1 << 20
const until = makeUntil(30_000)

/** @returns a function that lets one second pass, and tells whether the process was trimmed */
function trimmerInSeconds() {
  const state = { mb: 0, active: 0, idle: 0, trimmed: false }
  const poll = makeTrimmer({
    residentBytes: () => state.mb * MB,
    loopTimes: () => ({ active: state.active, idle: state.idle }),
    trim() {
      state.trimmed = true
    },
  })
  return (mb: number, activeMs: number, bufferMb = 0): boolean => {
    Object.assign(state, { mb, active: state.active + activeMs, idle: state.idle + 1000 - activeMs, trimmed: false })
    poll(bufferMb * MB)
    return state.trimmed
  }
}

test('trims once after growth, when the process has become idle', () => {
  const second = trimmerInSeconds()
  const seconds: [mb: number, activeMs: number, trims: boolean][] = [
    [80, 400, false],
    [82, 5, false],
    [0, 5, false],
    [82, 5, false],
    [140, 900, false],
    [140, 200, false],
    [140, 5, true],
    [140, 5, false],
    [120, 5, false],
    [121, 5, false],
    [123, 5, true],
  ]
  for (const [at, [mb, activeMs, trims]] of seconds.entries()) assert.equal(second(mb, activeMs), trims, `second ${at}`)
})

test('trims again when buffers are freed after the trim that followed their growth', () => {
  const second = trimmerInSeconds()
  const trims = [second(80, 5), second(500, 900, 400), second(500, 5, 400), second(500, 5, 400), second(500, 5, 10)]
  assert.deepEqual([...trims, second(110, 5, 10)], [false, false, true, false, true, false])
})

test('trims a busy process once it has not reused its freed buffers for 30 s', () => {
  const second = trimmerInSeconds()
  for (let n = 0; n < 100; n++) assert.equal(second(500, 900, n % 10 === 9 ? 400 : 100), false)
  const trims = Array.from({ length: 100 }, () => second(500, 900, 100))
  assert.deepEqual([trims.indexOf(true), trims.lastIndexOf(true)], [29, 29])
})

const trim = loadMallocTrim()

test('a trim releases blocks that were freed below a live one', { skip: !trim && 'needs glibc' }, async () => {
  const { functions: libc } = loadFfi()!.dlopen<{
    malloc(bytes: bigint): bigint
    memset(at: bigint, value: number, bytes: bigint): bigint
    free(at: bigint): void
  }>(null, {
    malloc: { arguments: ['u64'], return: 'pointer' },
    memset: { arguments: ['pointer', 'i32', 'u64'], return: 'pointer' },
    free: { arguments: ['pointer'], return: 'void' },
  })
  const blocks = Array.from({ length: 1024 }, () => libc.memset(libc.malloc(65_536n), 1, 65_536n))
  const live = blocks.pop()!
  for (const block of blocks) libc.free(block)
  const before = residentBytes()
  trim!()
  await until('half of the 64 MB are released', async () => residentBytes() < before - 32 * MB)
  libc.free(live)
})
