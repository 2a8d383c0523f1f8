/** Tests the log on a simulated disk: spare segments, a lack of space, failed writes and the tail marker. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { seededRandom } from '../../base/random.ts'
import { type Entry, NO_HARD_STATE } from '../../core/raft/messages.ts'
import { NO_DATA } from '../../core/raft/state.ts'
import { SimLogFiles } from '../../sim/log-files.ts'
import { World } from '../../sim/world.ts'
import { type Change, NO_CHANGE } from './body.ts'
import { openLog } from './log.ts'
import type { LogFiles } from './port.ts'
import { checkHeadroom, RESERVE } from './reserve.ts'
import { decodeTail, TAIL_MARKER } from './tail-marker.ts'

const SEGMENT_BYTES = 32 << 10

async function start(overrides: Partial<LogFiles> = {}, segmentBytes = SEGMENT_BYTES) {
  const world = new World()
  const disk = new SimLogFiles(world, seededRandom(1))
  const pass = (ms: number) => world.run(world.now + ms)
  /** Runs the simulation until the promise has settled, and no longer. */
  async function settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    assert.ok(await world.run(world.now + 500, () => isSettled), 'the log hangs')
    return promise
  }
  const open = () => settle(openLog({ files: { ...disk.open(), ...overrides }, log: silentLog, segmentBytes }))
  const log = await open()
  await pass(100)
  let last = 0
  const write = (change: Partial<Change>) => settle(log.write({ ...NO_CHANGE, ...change }))
  async function append(bytes: number): Promise<void> {
    const entry: Entry = { index: last + 1, term: 1, type: 'command', data: new Uint8Array(bytes), extensions: null }
    await write({ entries: [entry] })
    last++
  }
  const reload = () =>
    settle(log.close())
      .then(open)
      .then((again) => settle(again.load()))
  return { reload, disk, log, pass, settle, open, write, append, last: () => last }
}

suite('spare segments', () => {
  test('a write waits for the spare that is being allocated, so that no segment is wasted', async () => {
    const { disk, append, pass } = await start()
    for (let n = 0; n < 20; n++) await append(20 << 10)
    await pass(100)
    const numbers = disk.segments().map((name) => Number.parseInt(name, 10))
    assert.deepEqual(
      numbers,
      Array.from({ length: 21 }, (_, n) => n + 1),
    )
  })

  test('the spare survives a restart, and a segment that an oversized batch has overtaken is removed', async () => {
    const { disk, log, append, pass, settle, open } = await start()
    await append(2 * SEGMENT_BYTES)
    await pass(100)
    const expected = ['0000000003.log', '0000000004.log']
    assert.deepEqual(disk.segments(), expected)
    await settle(log.close())
    await open()
    await pass(100)
    assert.deepEqual(disk.segments(), expected)
  })

  test('spares grow with the batches, and shrink again', async () => {
    const { disk, append, pass } = await start({ freeBytes: async () => 2 ** 40 }, 512 << 10)
    const spareBytes = () => pass(100).then(() => disk.files.get(disk.segments().at(-1)!)!.stored.length)
    for (let n = 0; n < 24; n++) await append(170 << 10)
    assert.equal(await spareBytes(), 1024 << 10)
    for (let n = 0; n < 70; n++) await append(30 << 10)
    assert.equal(await spareBytes(), 512 << 10)
  })
})

suite('a full disk', () => {
  async function filled() {
    const started = await start()
    started.disk.full = true
    const lowFrom: number[] = []
    await assert.rejects(
      async () => {
        for (;;) {
          await started.append(100)
          if (started.log.lowSpace!() !== undefined) lowFrom.push(started.last())
        }
      },
      { kind: 'full' },
    )
    return { ...started, lowShare: lowFrom.length / started.last() }
  }

  test('is reported for the last half of the last segment, whose end is kept for votes', async () => {
    const { write, lowShare } = await filled()
    assert.ok(lowShare > 0.2 && lowShare < 0.27, `${lowShare} of two segments`)
    for (let term = 2; term < 8; term++) await write({ hardState: { ...NO_HARD_STATE, term } })
  })

  test('is no longer reported a second after there is space again', async () => {
    const { disk, log, append, pass } = await filled()
    disk.full = false
    await pass(1100)
    assert.equal(log.lowSpace!(), undefined)
    await append(100)
  })

  test('lends its reserve to a snapshot, allocates nothing meanwhile, and takes it back at once', async () => {
    const { disk, log, pass, settle } = await filled()
    const names = [...disk.files.keys()]
    const saved = Promise.withResolvers<void>()
    const using = log.withReserve!(() => saved.promise)
    await pass(10)
    disk.full = false
    await pass(3000)
    assert.deepEqual(
      [...disk.files.keys()],
      names.filter((name) => name !== RESERVE),
    )
    saved.resolve()
    await settle(using)
    await pass(20)
    assert.deepEqual([disk.files.get(RESERVE)?.stored.length, log.lowSpace!()], [SEGMENT_BYTES / 2, undefined])
  })
})

suite('the headroom for a snapshot', () => {
  test('is a quarter of the log, from five segments on, and at most 256 MiB', async () => {
    const MIB = 1 << 20
    const fits = (segments: number, free: number | undefined) =>
      checkHeadroom({ freeBytes: async () => free } as LogFiles, segments, MIB).then(
        () => true,
        () => false,
      )
    const enough = [fits(4, 0), fits(8, 3 * MIB), fits(10_000, 257 * MIB), fits(8, undefined)]
    const lacking = [fits(5, 0), fits(8, 3 * MIB - 1), fits(10_000, 257 * MIB - 1)]
    assert.deepEqual(await Promise.all([...enough, ...lacking]), [true, true, true, true, false, false, false])
  })

  test('stops appends, but not the compaction that frees space', async () => {
    const { append, write, last, pass } = await start({ freeBytes: async () => SEGMENT_BYTES })
    await assert.rejects(async () => {
      while (last() < 20) await append(20 << 10)
    }, /kept free for a snapshot/)
    assert.equal(last(), 5)
    for (let term = 2; term < 200; term++) await write({ hardState: { ...NO_HARD_STATE, term } })
    await write({ compactTo: last() })
    await pass(1100)
    await append(20 << 10)
  })
})

suite('the tail marker', () => {
  const tailOf = (disk: SimLogFiles) => decodeTail(disk.files.get(TAIL_MARKER)!.stored)!

  test('has a new term or segment before the write is acknowledged, and other batches within a second', async () => {
    const { disk, append, write, pass } = await start()
    for (const batch of [2, 3]) {
      await append(1)
      await pass(900)
      assert.equal(tailOf(disk).batch, batch - 1)
      await pass(200)
      assert.equal(tailOf(disk).batch, batch)
    }
    await write({ hardState: { ...NO_HARD_STATE, term: 7 } })
    assert.deepEqual(tailOf(disk), { segment: 1, batch: 4, term: 7 })
    await append(20 << 10)
    await append(20 << 10)
    assert.deepEqual(tailOf(disk), { segment: 2, batch: 6, term: 7 })
  })

  test('has the applied entry within a second, until a release without that record writes it', async () => {
    const { disk, log, append, pass } = await start()
    await append(1)
    const first = disk.files.get(TAIL_MARKER)!.stored.slice()
    const applied = { index: 1, term: 1 }
    log.noteApplied!(applied)
    await pass(1100)
    assert.deepEqual(tailOf(disk).applied, applied)
    disk.files.get(TAIL_MARKER)!.stored.set(first)
    assert.deepEqual(tailOf(disk), decodeTail(first))
  })

  test('is written again after a failure', async () => {
    const { disk, append, pass } = await start()
    await append(1)
    disk.failures = 1
    await pass(1100)
    assert.equal(disk.failures, 0)
    disk.flipBit(TAIL_MARKER, 20)
    await pass(1100)
    assert.equal(tailOf(disk).batch, 2)
  })

  test('is rejected if any of its bytes is damaged or missing', async () => {
    const { stored } = (await start()).disk.files.get(TAIL_MARKER)!
    for (let at = 0; at < stored.length; at++) {
      assert.equal(decodeTail(stored.with(at, stored[at]! ^ 1)), undefined)
      assert.equal(decodeTail(stored.slice(0, at)), undefined)
    }
  })
})

test('every range of entries is read back exactly', async () => {
  const { log, append, settle } = await start()
  for (let n = 0; n < 12; n++) await append(7 << 10)
  for (let from = 1; from <= 12; from++) {
    for (let to = from; to <= 12; to++) {
      const endOfSegment = 4 * Math.ceil(from / 4)
      const expected = Array.from({ length: Math.min(to, endOfSegment) - from + 1 }, (_, n) => from + n)
      const entries = await settle(log.read!(from, to))
      assert.deepEqual(
        Object.values(entries).map(({ index }) => index),
        expected,
      )
    }
  }
})

suite('a failed write', () => {
  const entryOf = (index: number, term: number): Entry => ({
    index,
    term,
    type: 'noop',
    data: NO_DATA,
    extensions: null,
  })

  test('is repeated with only the latest version of the entries in its page', async () => {
    const { disk, write, reload } = await start()
    await write({ entries: [1, 2, 3].map((index) => entryOf(index, 1)) })
    await write({ truncateFrom: 2, entries: [entryOf(2, 2)] })
    disk.failures = 1
    await write({ entries: [entryOf(3, 2)] })
    const { entries } = await reload()
    assert.deepEqual(
      entries.map(({ term }) => term),
      [1, 2, 2],
    )
  })

  test('prevents the start, unless the disk is full', async () => {
    for (const code of ['EIO', 'ENOSPC']) {
      const overrides: Partial<LogFiles> = {}
      const { disk, log, append, settle, open } = await start(overrides)
      await append(1)
      await settle(log.close())
      const files = disk.open()
      const write = () => Promise.reject(Object.assign(new Error(code), { code }))
      overrides.open = async (name) => ({ ...(await files.open(name)), write })
      if (code === 'EIO') await assert.rejects(open(), { kind: 'io' })
      else assert.equal((await settle((await open()).load())).last, 1)
    }
  })

  test('that is out of order does not affect the one queued before it', async () => {
    const { log, settle } = await start()
    const writes = [1, 2, 9].map((index) => log.write({ ...NO_CHANGE, entries: [entryOf(index, 1)] }))
    assert.deepEqual(
      (await settle(Promise.allSettled(writes))).map(({ status }) => status),
      ['fulfilled', 'fulfilled', 'rejected'],
    )
  })
})

test('a batch may exceed every reusable buffer', async () => {
  const { append, reload } = await start()
  await append(5 << 20)
  assert.equal((await reload()).entries[0]?.data.length, 5 << 20)
})
