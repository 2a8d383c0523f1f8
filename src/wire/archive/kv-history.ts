/**
 * Encodes the KV history as blocks, for snapshots and for the copies of worker threads. The first block has the
 * settings, and each later one a run of records. A record is an array, to which later versions may append.
 */
import { byteKey, textFromByteKey } from '../../base/text/text.ts'
import type { History, HistoryView } from '../../core/store/kv-history/history.ts'
import { type HistoryRecord, NONE, type Origin } from '../../core/store/kv-history/packed-records.ts'
import type { Gap, Horizon } from '../../core/store/kv-history/retention.ts'
import { RETENTION_RULES_MAX, type RetentionRule } from '../../model/kv/history.ts'
import { MsgpackError, Reader, Writer } from '../msgpack/msgpack.ts'
import { filled, int, list, struct, text, u64 } from '../schema.ts'
import { retentionRule } from '../structs/kv-history.ts'

const SETTINGS = 1
const RECORDS = 2
const BLOCK_BYTES = 16 * 1024
/** Ends a block after this many dropped records too, so that skipping them does not block the event loop. */
const SKIPPED_MAX = 8192

const TIMED = 1
const PREVIOUS_TIMED = 2
const PRESENT = 4
const PURGE = 8
const ABSENT_FIELDS = 8
const PRESENT_FIELDS = 13
/** The identities of the change and of the previous one follow, if there is any. */
const IDENTITY_FIELDS = 2

interface Settings {
  SavedAt: number
  RulesIndex: number
  Time: number
  Rules: { Limits: RetentionRule; Horizon: Horizon }[]
  Former: { Prefix: string; Horizon: Horizon }[]
  Gaps: Gap[]
}

const horizon = struct<Horizon>({ index: int, time: int })
const settings = struct<Settings>({
  SavedAt: int,
  RulesIndex: int,
  Time: int,
  Rules: filled(list(struct<Settings['Rules'][0]>({ Limits: retentionRule, Horizon: horizon })), () => []),
  Former: filled(list(struct<Settings['Former'][0]>({ Prefix: text, Horizon: horizon })), () => []),
  Gaps: filled(list(struct<Gap>({ afterIndex: int, beforeIndex: int, fromTime: int, untilTime: int })), () => []),
})

/**
 * Yields nothing if retention was never set. The bytes depend only on the history, except that a block may end early.
 * @param savedAt the index of the snapshot or copy
 */
export function* historyBlocks({ retention, versions }: HistoryView, savedAt: number): Generator<Uint8Array> {
  if (retention === undefined) return
  const w = new Writer(2 * BLOCK_BYTES)
  w.int(SETTINGS)
  settings.write(w, {
    SavedAt: savedAt,
    RulesIndex: retention.rulesIndex,
    Time: retention.time,
    Gaps: [...retention.gaps],
    Rules: retention.rules.map(({ limits, horizon }) => ({ Limits: limits, Horizon: horizon })),
    Former: retention.former.map(({ prefix, horizon }) => ({ Prefix: textFromByteKey(prefix), Horizon: horizon })),
  })
  yield w.take()
  for (const { list, records } of retention.rules) {
    let skipped = 0
    const cursor = versions.fromFirst(list)
    for (let left = records; left > 0 && cursor.at !== NONE;) {
      if (w.at === 0) w.int(RECORDS)
      const at = cursor.take()
      if (at !== NONE) {
        writeRecord(w, versions.read(at))
        left -= 1
      } else skipped += 1
      if (w.at < BLOCK_BYTES && skipped < SKIPPED_MAX) continue
      skipped = 0
      yield w.take()
    }
  }
  if (w.at > 0) yield w.take()
}

/**
 * Blocks of unknown kinds are ignored.
 * @throws MsgpackError, but never with the reason `truncated`, which would ask the snapshot's reader to wait for more
 */
export function loadHistoryBlock(history: History, block: Uint8Array): void {
  const r = new Reader(block, 0, block.length, true)
  try {
    const kind = r.int()
    if (kind === SETTINGS) loadSettings(history, settings.read(r))
    else if (kind === RECORDS) while (r.at < block.length) history.load(readRecord(r))
  } catch (error) {
    if (!(error instanceof MsgpackError)) throw error
    throw new MsgpackError('malformed', `malformed KV history (${error.message})`, 0)
  }
}

function loadSettings(history: History, { SavedAt, RulesIndex, Time, Rules, Former, Gaps }: Settings): void {
  if (Rules.length > RETENTION_RULES_MAX) throw new MsgpackError('too-large', 'too many retention rules', 0)
  const rules = Rules.map(({ Limits, Horizon }, list) => ({
    limits: Limits,
    prefix: byteKey(Limits.Prefix),
    list,
    horizon: Horizon,
    records: 0,
    bytes: 0,
  }))
  const former = Former.map(({ Prefix, Horizon }) => ({ prefix: byteKey(Prefix), horizon: Horizon }))
  history.loadRetention({ rules, rulesIndex: RulesIndex, time: Time, former, gaps: Gaps }, SavedAt)
}

function writeRecord(w: Writer, { key, change, previous, before, purge }: HistoryRecord): void {
  const isNamed = change.identity !== undefined || previous.identity !== undefined
  w.arrayHeader((before === undefined ? ABSENT_FIELDS : PRESENT_FIELDS) + (isNamed ? IDENTITY_FIELDS : 0))
  w.text(textFromByteKey(key))
  w.int(
    (change.timed ? TIMED : 0) |
      (previous.timed ? PREVIOUS_TIMED : 0) |
      (before === undefined ? 0 : PRESENT) |
      (purge ? PURGE : 0),
  )
  for (const { index, time, accessor } of [change, previous]) {
    w.int(index)
    w.int(time)
    w.text(accessor)
  }
  if (before !== undefined) {
    w.int(before.CreateIndex)
    w.int(before.LockIndex)
    w.bigint(before.Flags)
    w.text(before.Session)
    w.bytes(before.Value)
  }
  if (isNamed) for (const { identity = '' } of [change, previous]) w.text(identity)
}

function readRecord(r: Reader): HistoryRecord {
  const fields = r.arrayHeader()
  const key = byteKey(r.text())
  const bits = r.int()
  const origin = (timed: number): Origin => ({
    index: r.int(),
    time: r.int(),
    timed: (bits & timed) !== 0,
    accessor: r.text(),
  })
  const change = origin(TIMED)
  const previous = origin(PREVIOUS_TIMED)
  const before =
    bits & PRESENT
      ? { CreateIndex: r.int(), LockIndex: r.int(), Flags: u64.read(r), Session: r.text(), Value: r.bytes() }
      : undefined
  let read = before === undefined ? ABSENT_FIELDS : PRESENT_FIELDS
  if (fields >= read + IDENTITY_FIELDS) {
    for (const each of [change, previous]) {
      const identity = r.text()
      if (identity !== '') each.identity = identity
    }
    read += IDENTITY_FIELDS
  }
  for (; read < fields; read++) r.skip()
  return { key, change, previous, before, purge: (bits & PURGE) !== 0 }
}
