import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { type Entry, type HardState, UNKNOWN_INDEX } from '../../core/raft/messages.ts'
import type { LogDisk } from '../host.ts'
import type { Change } from './body.ts'
import { openLogFiles } from './files.ts'
import { decodeSegmentHeader, type RecordCipher } from './format.ts'
import { type LogOptions, openLog } from './log.ts'
import type { LogFiles } from './port.ts'
import { TAIL_MARKER } from './tail-marker.ts'

const NO_STATE: HardState = { term: 0, votedTerm: 0, votedFor: '', floor: null }
const STATE: HardState = { term: 3, votedTerm: 2, votedFor: '10.0.0.1:8300', floor: { index: 7, term: 2 } }
/** Small, so that tests span many segments. */
const SEGMENT_BYTES = 16 << 10

let folder: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'proconsul-log-'))
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

const open = (options: Partial<LogOptions> = {}) =>
  openLog({ files: openLogFiles(folder), log: silentLog, segmentBytes: SEGMENT_BYTES, ...options })

function entry(index: number, size = 20, term = 1): Entry {
  return { index, term, type: 'command', data: new Uint8Array(size).fill(index), extensions: null }
}

function entries(from: number, to: number, size?: number, term?: number): Entry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i, size, term))
}

const change = (part: Partial<Change>): Change => ({
  truncateFrom: null,
  entries: [],
  hardState: null,
  compactTo: null,
  ...part,
})

/** Closes and reopens the log, and returns its content. */
async function reload(
  log: LogDisk,
  options?: Partial<LogOptions>,
): Promise<{ hardState: HardState; entries: Entry[] }> {
  await log.close()
  const again = await open({ mustExist: true, ...options })
  const found = await again.load()
  await again.close()
  assert.equal(found.lost, undefined)
  return { hardState: found.hardState, entries: found.entries.map(plain) }
}

/** Converts Buffers to plain Uint8Arrays for strict comparison. */
function plain(each: Entry): Entry {
  return { ...each, data: new Uint8Array(each.data), extensions: each.extensions && new Uint8Array(each.extensions) }
}

const indexes = (found: { entries: Entry[] }) => found.entries.map((each) => each.index)
const segments = () =>
  readdirSync(folder)
    .filter((name) => name.endsWith('.log'))
    .sort()

suite('the segmented raft log', () => {
  test('is empty when new', async () => {
    assert.deepEqual(await reload(await open()), { hardState: NO_STATE, entries: [] })
  })

  test('holds what was written', async () => {
    const log = await open()
    const odd: Entry = { index: 3, term: 2, type: 'noop', data: new Uint8Array(), extensions: Uint8Array.of(8, 1) }
    await log.write(change({ entries: [entry(1), entry(2, 3_000_000), odd], hardState: STATE }))
    assert.deepEqual(await reload(log), { hardState: STATE, entries: [entry(1), entry(2, 3_000_000), odd] })
  })

  test('reads the latest version of each entry back, a segment at a time', async () => {
    const log = await open()
    for (const each of entries(1, 20, 1000)) await log.write(change({ entries: [each] }))
    await log.write(change({ truncateFrom: 19, entries: entries(19, 22, 500, 2), compactTo: 2 }))
    const first = await log.read!(3, 21)
    const all = [...first, ...(await log.read!(3 + first.length, 21))]
    assert.deepEqual(all.map(plain), [...entries(3, 18, 1000), ...entries(19, 21, 500, 2)])
    assert.deepEqual(await log.read!(2, 21), [])

    const path = join(folder, segments()[0]!)
    writeFileSync(path, readFileSync(path).fill(0xff, 5000, 5008))
    await assert.rejects(log.read!(3, 21), /checksum mismatch/)
    await log.close()
  })

  test('loads from a given index and still reports the last index', async () => {
    const log = await open()
    assert.equal((await log.load()).last, 0)
    await log.write(change({ entries: entries(1, 9), hardState: STATE }))
    await log.write(change({ compactTo: 3 }))
    for (const [from, first] of [
      [1, 4],
      [4, 4],
      [8, 8],
    ] as const) {
      const found = await log.load(from)
      assert.deepEqual([found.entries[0]?.index, found.entries.at(-1)?.index, found.last], [first, 9, 9])
    }
    assert.deepEqual([(await log.load(10)).entries, (await log.load(99)).last], [[], 9])
    await log.close()
  })

  test('completes concurrent writes in order', async () => {
    const log = await open()
    const done: number[] = []
    const writes = entries(1, 50).map((each) =>
      log.write(change({ entries: [each] })).then(() => done.push(each.index)),
    )
    await Promise.all(writes)
    assert.deepEqual(
      done,
      Array.from({ length: 50 }, (_, i) => i + 1),
    )
    assert.equal((await reload(log)).entries.length, 50)
  })

  test('truncates its tail, even across older segments', async () => {
    const log = await open()
    for (const each of entries(1, 40, 2000)) await log.write(change({ entries: [each], hardState: STATE }))
    assert.ok(segments().length > 5)
    await log.write(change({ truncateFrom: 6, entries: entries(6, 7, 20, 2) }))
    assert.deepEqual(await reload(log), {
      hardState: STATE,
      entries: [...entries(1, 5, 2000), ...entries(6, 7, 20, 2)],
    })
    // The first segment, the active one and the spare.
    assert.equal(segments().length, 3)
  })

  test('removes compacted segments, and can continue after a snapshot far ahead', async () => {
    const log = await open()
    for (const each of entries(1, 40, 2000)) await log.write(change({ entries: [each] }))
    await log.write(change({ compactTo: 38 }))
    assert.deepEqual(indexes(await reload(log)), [39, 40])
    assert.ok(segments().length <= 3)
    const again = await open()
    await again.write(change({ truncateFrom: 39, compactTo: 500 }))
    await again.write(change({ entries: entries(501, 502) }))
    assert.deepEqual(indexes(await reload(again)), [501, 502])
  })

  test('makes one write for an append, and starts it before returning', async () => {
    const files = openLogFiles(folder)
    let writes = 0
    const openCounting: LogFiles['open'] = async (name) => {
      const file = await files.open(name)
      return {
        ...file,
        write(at, bytes) {
          if (name !== TAIL_MARKER) writes++
          return file.write(at, bytes)
        },
      }
    }
    const log = await open({ files: { ...files, open: openCounting } })
    writes = 0
    const written = log.write(change({ entries: entries(1, 2) }))
    const started = writes
    await written
    await log.close()
    assert.deepEqual([started, writes], [1, 1])
  })

  test('rejects entries that leave a gap, and all changes queued after them', async () => {
    const log = await open()
    await log.write(change({ entries: entries(1, 3) }))
    const gap = log.write(change({ entries: [entry(5)] }))
    const later = log.write(change({ hardState: STATE }))
    await assert.rejects(gap, { kind: 'out-of-order', message: /entry 5 does not follow 3/ })
    await assert.rejects(later, { kind: 'out-of-order' })
    await assert.rejects(log.write(change({ entries: [entry(4), entry(6)] })), { kind: 'out-of-order' })
    await assert.rejects(log.write(change({ entries: [entry(3)] })), { kind: 'out-of-order' })
    await log.write(change({ entries: [entry(4)] }))
    assert.deepEqual(await reload(log), { hardState: NO_STATE, entries: entries(1, 4) })
  })

  test('finishes pending writes on close and rejects later ones', async () => {
    const log = await open()
    const write = log.write(change({ entries: entries(1, 3) }))
    await log.close()
    await write
    await assert.rejects(log.write(change({ entries: [entry(4)] })), { kind: 'closed' })
    await log.close()
    assert.deepEqual(indexes(await reload(await open())), [1, 2, 3])
  })

  test('is readable only by its owner', async () => {
    await (await open()).close()
    for (const name of segments()) assert.equal(statSync(join(folder, name)).mode & 0o777, 0o600)
  })

  test('is encrypted from the next segment on, and fails to open without the key', async () => {
    const log = await open()
    await log.write(change({ entries: entries(1, 3) }))
    await log.close()
    const seal = xorSeal(77)
    const sealed = await open({ seal })
    const data = Buffer.from('nobody may read this')
    await sealed.write(change({ entries: [{ ...entry(4), data }], hardState: STATE }))
    assert.deepEqual((await sealed.read!(4, 4)).map(plain), [plain({ ...entry(4), data })])
    assert.deepEqual(indexes(await reload(sealed, { seal })), [1, 2, 3, 4])
    for (const name of segments()) assert.ok(!readFileSync(join(folder, name)).includes(data))
    await assert.rejects(open(), { kind: 'permission', message: /it is encrypted, and no key is configured/ })
    await assert.rejects(open({ seal: xorSeal(78) }), { kind: 'permission', message: /another key/ })
  })
})

/** A toy cipher with the relevant properties of a real one: overhead and associated data. */
function xorSeal(key: number): RecordCipher {
  const mask = (bytes: Uint8Array, location: Uint8Array) =>
    bytes.map((byte, n) => byte ^ key ^ location[n % location.length]!)
  return {
    overhead: 1,
    seal: (plain, location) => Uint8Array.of(key, ...mask(plain, location)),
    open(sealed, location) {
      if (sealed[0] !== key) throw new Error('encrypted with another key')
      return mask(sealed.subarray(1), location)
    },
  }
}

suite('a raft log without file descriptors', () => {
  const emfile = () => Promise.reject(Object.assign(new Error('EMFILE'), { code: 'EMFILE' }))

  test('rejects writes that need a new segment, leaks no segments, and recovers', async () => {
    const real = openLogFiles(folder)
    let exhausted = false
    const log = await open({ files: { ...real, open: (name) => (exhausted ? emfile() : real.open(name)) } })
    await log.write(change({ entries: [entry(1, 10_000)] }))
    exhausted = true
    for (let n = 0; n < 5; n++) {
      await assert.rejects(log.write(change({ entries: [entry(2, 10_000)] })), { message: /too many open files/ })
    }
    assert.equal(segments().length, 2)
    exhausted = false
    await log.write(change({ entries: [entry(2, 10_000)] }))
    assert.deepEqual(indexes(await reload(log)), [1, 2])
  })

  test('does not treat a segment that it cannot open as lost', async () => {
    const log = await open()
    for (const each of entries(1, 3, 10_000)) await log.write(change({ entries: [each] }))
    await log.close()
    const real = openLogFiles(folder)
    const files: LogFiles = { ...real, read: (name) => (name === segments()[0] ? emfile() : real.read(name)) }
    const again = await open({ files })
    await assert.rejects(again.load(), { kind: 'exhausted' })
    assert.deepEqual(indexes(await reload(again)), [1, 2, 3])
  })
})

suite('a damaged raft log', () => {
  /** Only the term bounds what was lost. */
  const UNKNOWN_END = { end: { index: UNKNOWN_INDEX, term: STATE.term }, term: STATE.term }

  async function load(): ReturnType<LogDisk['load']> {
    const log = await open({ mustExist: true })
    return log.load().finally(() => log.close())
  }

  /**
   * Writes several segments of single-entry batches.
   * @returns a function that locates an entry's data
   */
  async function writeLog(): Promise<(index: number) => { path: string; at: number }> {
    const log = await open()
    const data = (index: number) => Buffer.alloc(500, `this is entry ${index}!`)
    for (const each of entries(1, 80)) {
      await log.write(change({ entries: [{ ...each, data: data(each.index) }], hardState: STATE }))
    }
    await log.close()
    return (index) => {
      for (const name of segments()) {
        const path = join(folder, name)
        const at = readFileSync(path).indexOf(data(index))
        if (at >= 0) return { path, at }
      }
      return assert.fail()
    }
  }

  function flip({ path, at }: { path: string; at: number }): void {
    const file = readFileSync(path)
    file[at]! ^= 1
    writeFileSync(path, file)
  }

  for (const [what, index] of [
    ['an old segment', 5],
    ['the newest', 79],
    ['its last batch', 80],
  ] as const) {
    test(`with a changed byte in ${what} reports the file and where the log ended`, async () => {
      const location = (await writeLog())(index)
      flip(location)
      const log = await open({ mustExist: true })
      const { entries, lost } = await log.load()
      assert.deepEqual(
        indexes({ entries }),
        Array.from({ length: index - 1 }, (_, i) => i + 1),
      )
      assert.ok(lost!.reason.includes(`${location.path}", at byte `), lost!.reason)
      assert.match(lost!.reason, /checksum mismatch/)
      assert.deepEqual(lost!.known?.end, { index: 80, term: 1 })
      // The log can continue from the loss and is then intact.
      await log.write(change({ truncateFrom: index, entries: entries.length > 0 ? [entry(index, 20, 9)] : [] }))
      const found = await reload(log)
      assert.deepEqual([found.entries.length, found.entries.at(-1)!.term], [index, 9])
    })
  }

  test('ignores damage before the requested index', async () => {
    flip((await writeLog())(5))
    const log = await open({ mustExist: true })
    const { entries, lost } = await log.load(60)
    assert.deepEqual([entries.length, lost], [21, undefined])
    await log.close()
  })

  test('reports which segment is missing', async () => {
    const { path } = (await writeLog())(30)
    rmSync(path)
    const log = await open({ mustExist: true })
    const { lost } = await log.load()
    assert.ok(lost!.reason.includes(path) && /cannot be read/.test(lost!.reason), lost!.reason)
    await log.close()
  })

  for (const [what, doomed] of Object.entries<(newest: string) => string[]>({
    'its newest written segment': (newest) => [newest],
    'that segment and the spare': (newest) => segments().filter((name) => name >= newest),
    'any segment': () => segments(),
  })) {
    test(`without ${what} reports the loss until the log is rewritten`, async () => {
      const { path } = (await writeLog())(80)
      for (const name of doomed(basename(path))) rmSync(join(folder, name))
      for (let start = 0; start < 2; start++) {
        assert.deepEqual((await load()).lost, {
          reason: `raft log "${path}": the segment is missing`,
          known: UNKNOWN_END,
        })
      }
      const log = await open({ mustExist: true })
      const next = (await log.load()).entries.length + 1
      await log.write(change({ truncateFrom: next, entries: [entry(next, 20, 9)] }))
      assert.equal((await reload(log)).entries.length, next)
    })
  }

  test('whose newest segment was replaced by an older copy reports the loss', async () => {
    const { path } = (await writeLog())(80)
    const older = readFileSync(path)
    const log = await open({ mustExist: true })
    await log.write(change({ entries: [entry(81)] }))
    await log.close()
    writeFileSync(path, older)
    const reason = `raft log "${path}": its newest records are missing`
    assert.deepEqual((await load()).lost, { reason, known: UNKNOWN_END })
  })

  test('has lost nothing when only unwritten space is cut off, as a short write leaves it', async () => {
    await writeLog()
    for (const name of segments().slice(-2)) truncateSync(join(folder, name), SEGMENT_BYTES - 4096)
    rmSync(join(folder, TAIL_MARKER))
    const log = await open({ mustExist: true })
    assert.equal((await log.load()).lost, undefined)
    for (const each of entries(81, 140, 500)) await log.write(change({ entries: [each] }))
    assert.equal((await reload(log)).entries.length, 140)
  })

  test('replaces a missing or corrupt tail marker', async () => {
    const { path } = (await writeLog())(80)
    const marker = join(folder, TAIL_MARKER)
    const intact = readFileSync(marker)
    for (const damage of [() => rmSync(marker), () => flip({ path: marker, at: 23 }), () => truncateSync(marker, 0)]) {
      damage()
      assert.equal((await load()).lost, undefined)
      assert.deepEqual(readFileSync(marker), intact)
    }
    rmSync(path)
    assert.notEqual((await load()).lost, undefined)
  })

  test('does not mistake a lost sector for a torn write when later batches follow it', async () => {
    const { path, at } = (await writeLog())(77)
    const file = readFileSync(path)
    const sector = at - (at % 512)
    writeFileSync(path, file.fill(decodeSegmentHeader(file)!.pattern, sector, sector + 1024))
    // The segment alone must show it: after a crash the marker may lag.
    rmSync(join(folder, TAIL_MARKER))
    assert.deepEqual((await load()).lost?.known?.end, { index: 80, term: 1 })
  })

  test('does not mistake the last readable record for the end when the rest is gone', async () => {
    const { path, at } = (await writeLog())(78)
    const original = readFileSync(path)
    rmSync(join(folder, TAIL_MARKER))
    for (const damaged of [original.subarray(0, at + 100), Buffer.from(original).fill(0, at + 100)]) {
      writeFileSync(path, damaged)
      const { lost } = await load()
      assert.deepEqual([lost?.reason.includes(path), lost?.known], [true, undefined])
    }
  })

  test('is detected when truncated or overwritten with zeros', async () => {
    const { path, at } = (await writeLog())(80)
    const original = readFileSync(path)
    for (const damage of [
      () => truncateSync(path, at + 100),
      () => truncateSync(path, at - 1000),
      () => writeFileSync(path, Buffer.from(original).fill(0, at - 600, at + 600)),
    ]) {
      writeFileSync(path, original)
      damage()
      const log = await open({ mustExist: true })
      const { lost } = await log.load()
      assert.ok(lost!.reason.includes(path), lost!.reason)
      await log.close()
    }
  })

  test('is not mistaken for a new log when missing, empty or garbage', async () => {
    await writeLog()
    rmSync(join(folder, TAIL_MARKER))
    for (const name of segments()) writeFileSync(join(folder, name), 'not a log '.repeat(2000))
    await assert.rejects(open(), { kind: 'corrupt', message: /invalid segment header/ })
    for (const name of segments()) truncateSync(join(folder, name), 0)
    await assert.rejects(open(), { kind: 'corrupt' })
    for (const name of segments()) rmSync(join(folder, name))
    await assert.rejects(open({ mustExist: true }), { kind: 'corrupt', message: /missing or empty/ })
  })
})
