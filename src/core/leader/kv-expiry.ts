/**
 * Expires keys, as a pure core (docs/internals/kv-expiry.md). Every server follows the expiry clock and the deadlines,
 * so a new leader continues where its predecessor was. The leader deletes the keys that are due, and logs the clock now
 * and then, so that restarts do not start the deadlines over.
 *
 * No key expires early, because no server's clock gains on real time: it is the last reading in the log, plus the
 * monotonic time since that reading was applied, which is after it was taken.
 */
import type { Core, Tick } from '../../base/core.ts'
import type { Instant, Millis, WallMs } from '../../base/units.ts'
import type { Command } from '../../model/command.ts'
import { CLOCK_STOPPED, type ClockMs } from '../../model/kv/expiry.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import { kvKey } from '../store/engine/tables.ts'
import { expiryClock, expiryClockOf } from '../store/kv/expiry-clock.ts'
import type { Change, Store } from '../store/store.ts'
import { KeySchedule } from './kv-schedule.ts'

/** Keys per command, which then applies in about 2 ms, and commands in flight. */
const BATCH_KEYS_MAX = 256
const BATCHES_MAX = 4
const RETRY_MS: Millis = 250
/**
 * The leader logs the clock at once, and then at an interval that grows with its tenure. A restarted server loses the
 * time since the last reading.
 */
const CHECKPOINT_MS = { min: 1_000, max: 10_000 }
/** Bounds the clock's first reading, so that deadlines fit in 48 bits whatever the wall clock says. */
const CLOCK_START_MAX: ClockMs = 2 ** 47

export type KeyExpiryInput =
  /** The state was loaded or restored. `date` only gives a stopped clock its first reading. */
  | { kind: 'replaced'; date: WallMs }
  | { kind: 'commit'; changes: readonly Change[] }
  /** This server leads, and has applied the entries of all earlier terms. */
  | { kind: 'lead' }
  | { kind: 'follow' }
  /** A write that gives these keys an expiry was proposed; it was applied or has failed. */
  | { kind: 'writing' | 'written'; keys: readonly string[] }
  /** `conflict`: a key had changed, so the command deleted nothing. */
  | { kind: 'outcome'; id: number; outcome: 'applied' | 'conflict' | 'failed' }

export interface KeyExpiryProposal {
  kind: 'propose'
  id: number
  command: Command
}

export interface KeyExpiry extends Core<KeyExpiryInput, KeyExpiryProposal> {
  clock(now: Instant): ClockMs
  /** Whether a proposed write is about to give the key an expiry. */
  isWriting(key: string): boolean
  /** Number of keys with an expiry. */
  size(): number
  close(): void
}

/** Whether the core needs this change. Most commits have none that it needs. */
export function concernsExpiry(change: Change): boolean {
  if (change.table !== 'kvs') return expiryClockOf(change) !== undefined
  const { before, after, range } = change as Change & { before?: DirEntry; after?: DirEntry }
  return before?.Deadline !== undefined || after?.Deadline !== undefined || range !== undefined
}

export function makeKeyExpiry(state: Pick<Store, 'read' | 'snapshot'>, datacenter: string): KeyExpiry {
  const schedule = new KeySchedule(state)
  /** The number of pending writes with an expiry, by key. */
  const writing = new Map<string, number>()
  const proposed = new Map<number, readonly DirEntry[]>()
  let out: KeyExpiryProposal[] = []
  let lastId = 0
  /** The clock minus the monotonic time, by the last reading in the log. */
  let loggedOffset: Millis = 0
  /** A leader keeps the offset that it began with. By its own readings it would lose the latency of every commit. */
  let tenure: { since: Instant; offset: Millis } | undefined
  let checkpointAt: Instant | null = null
  let pausedUntil: Instant = 0
  let scanAt: Instant = 0

  const clock = (now: Instant): ClockMs => now + (tenure?.offset ?? loggedOffset)

  function propose(entries: readonly DirEntry[], ExpiryClock?: ClockMs): void {
    const batch = entries.map((entry) => ({ ...entry, Value: null }))
    const body = { Datacenter: datacenter, Token: '', Ops: batch.map(deletion), ExpiryClock }
    proposed.set(++lastId, batch)
    out.push({ kind: 'propose', id: lastId, command: { type: 'Txn', body } })
  }

  function planCheckpoint(now: Instant): void {
    if (tenure === undefined) return
    checkpointAt = now + Math.min(CHECKPOINT_MS.max, Math.max(CHECKPOINT_MS.min, now - tenure.since))
  }

  function checkpoint(now: Instant): void {
    checkpointAt = null
    if (state.read(expiryClock) === undefined) return
    const isIdle = schedule.size === 0 && !schedule.isScanning && writing.size === 0 && proposed.size === 0
    propose([], isIdle ? CLOCK_STOPPED : Math.floor(clock(now)))
    planCheckpoint(now)
  }

  function settle(now: Instant, id: number, outcome: 'applied' | 'conflict' | 'failed'): void {
    const batch = proposed.get(id) ?? []
    proposed.delete(id)
    if (outcome === 'applied') return
    const current = state.read((txn) => batch.map(({ Key }) => txn.get('kvs', kvKey(Key))))
    const due = current.filter((entry, at): entry is DirEntry => entry?.Deadline === batch[at]!.Deadline)
    if (outcome === 'conflict' && tenure !== undefined) {
      // Halving lets the other keys through, however often some are renewed at the last moment.
      const half = due.splice(0, due.length >> 1)
      for (const part of [half, due]) if (part.length > 0) propose(part)
      return
    }
    for (const entry of due) schedule.add(entry)
    pausedUntil = now + RETRY_MS
  }

  function count(keys: readonly string[], step: 1 | -1): void {
    for (const key of keys) {
      const pending = (writing.get(key) ?? 0) + step
      if (pending > 0) writing.set(key, pending)
      else writing.delete(key)
    }
  }

  function followCommit(now: Instant, changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table === 'kvs') schedule.update(change)
      const reading = expiryClockOf(change)
      if (reading === undefined) continue
      // Also if it is lower than ours: the new deadlines count from this reading.
      loggedOffset = reading - now
      planCheckpoint(now)
    }
  }

  /** When the next batch may be proposed. */
  function dueAt(): Instant | null {
    const deadline = schedule.next()
    if (tenure === undefined || deadline === undefined || proposed.size >= BATCHES_MAX) return null
    return Math.max(pausedUntil, deadline - tenure.offset)
  }

  /** Does one time slice of work. */
  function tick(now: Instant): void {
    if (schedule.isScanning && now >= scanAt) {
      schedule.scanSlice()
      scanAt = now + 1
    }
    if (checkpointAt !== null && now >= checkpointAt) checkpoint(now)
    if (now < (dueAt() ?? Infinity)) return
    // The maximum guards against rounding in the conversion between the two clocks.
    const due = schedule.takeDue(Math.max(clock(now), schedule.next()!), BATCH_KEYS_MAX)
    if (due.length > 0) propose(due)
  }

  return {
    step(now, input: KeyExpiryInput | Tick) {
      switch (input.kind) {
        case 'replaced':
          loggedOffset = (state.read(expiryClock) ?? Math.min(Math.max(input.date, 1), CLOCK_START_MAX)) - now
          tenure &&= { since: now, offset: loggedOffset }
          proposed.clear()
          out = []
          return schedule.reload()
        case 'commit':
          return followCommit(now, input.changes)
        case 'lead':
          tenure = { since: now, offset: loggedOffset }
          checkpointAt = now
          pausedUntil = now
          return
        case 'follow':
          tenure = undefined
          checkpointAt = null
          for (const { id } of out.splice(0)) settle(now, id, 'failed')
          return
        case 'writing':
        case 'written':
          return count(input.keys, input.kind === 'writing' ? 1 : -1)
        case 'outcome':
          return settle(now, input.id, input.outcome)
        case 'tick':
          return tick(now)
      }
    },

    take() {
      const taken = out
      out = []
      return taken
    },

    wakeAt() {
      const at = Math.min(dueAt() ?? Infinity, checkpointAt ?? Infinity, schedule.isScanning ? scanAt : Infinity)
      return at === Infinity ? null : at
    },

    clock,
    isWriting: (key) => writing.size > 0 && writing.has(key),
    size: () => schedule.size,
    close: () => schedule.close(),
  }
}

/** Any put that renews or clears the expiry raises the ModifyIndex, so the deletion then fails. */
function deletion({ Key, ModifyIndex }: DirEntry): TxnOp {
  const DirEnt = { LockIndex: 0, Key, Flags: 0n, Value: null, Session: '', CreateIndex: 0, ModifyIndex }
  return { ...NO_TXN_OP, KV: { Verb: 'delete-cas', DirEnt } }
}
