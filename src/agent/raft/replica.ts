/**
 * One server's share of the replicated state: its Raft core, its durable log and its store. It performs the core's effects
 * and applies what is committed; it judges nothing.
 */
import { unreachable } from '../../base/assert.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, ServerId, Term } from '../../base/units.ts'
import type {
  Configuration,
  Entry,
  RaftEffect,
  RaftInput,
  Server,
  ServerChange,
  SnapshotMeta,
} from '../../core/raft/messages.ts'
import type { Raft, RaftStatus } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import { DiskError } from '../../host/disk/error.ts'
import { drive } from '../../host/drive.ts'
import type { Host, LogDisk } from '../../host/host.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { CHUNK_BYTES, type ChunkAssembler, splitCommand } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { tooLarge } from '../rpc/too-large.ts'
import { replicaMeters } from '../telemetry/raft-meters.ts'
import { applyEntry, type Reading, UnreadableEntry } from './apply.ts'
import { Restores, type UserSnapshot } from './restores.ts'
import { makesRoom } from './room.ts'
import type { Transport } from './transport.ts'
import { diskFull, type Outcome, Waiters } from './waiters.ts'
import { writeErrorLogger } from './write-errors.ts'

/** Applying never holds the event loop longer than this before others get their turn. */
const APPLY_SLICE_MS = 4
/** Of a log that cannot be applied, so much is stored for the others. */
const IN_VAIN_BYTES_MAX = 512 << 20
/** Entries between two looks at the clock while applying. */
const APPLY_STRIDE = 32

export interface RoleChange {
  leading: boolean
  term: Term
  leader: Server | null
}

export interface Replica {
  /** Resolves once the command is durable on a quorum and applied here. Rejects with a `ConsulError`. */
  propose(command: Command): Promise<Outcome>
  /** Resolves once everything committed before it is applied here. */
  barrier(): Promise<void>
  /** Resolves once a quorum has confirmed that this server leads. */
  verify(): Promise<void>
  /** This server leads, and a quorum confirmed it so lately that nobody else can. */
  leaseHolds(): boolean
  /** What is applied here is as new as what was committed when this server first heard of a leader, or newer. */
  isCaughtUp(): boolean
  /** Adds, promotes, demotes or removes a server; resolves once that is committed. */
  change(change: ServerChange): Promise<void>
  /** Hands leadership over: to that server, or to whoever is most caught up. Rejects when it cannot be had. */
  transfer(to?: ServerId | null): Promise<void>
  /** Why the log takes no ordinary writes: its disk is nearly full, or the last write failed. */
  diskError(): string | undefined
  /** The log cannot grow until space is freed. */
  isDiskFull(): boolean
  status(): RaftStatus
  role(): RoleChange
  /**
   * Sets out with what is on disk. At the first start of a cluster there is nothing, and `first` becomes the first entry
   * of the log.
   */
  begin(first: Configuration | null): void
  /** The listener is told the role of this moment at once, and then each change. */
  onRole(listener: (change: RoleChange) => void): void
  /** How much of the log the newest snapshot does not cover. */
  sinceSnapshot(): { entries: number; bytes: number }
  /** What a snapshot of the state as it stands now must say of itself. */
  snapshotMeta(): SnapshotMeta
  /** The same, for those who only send it elsewhere. */
  stateMeta(): SnapshotMeta
  /**
   * Puts a user's snapshot in place of the state, on all servers. Resolves once a quorum has it. Whatever comes of it, the
   * snapshot is no longer the caller's.
   * @param index of its last entry, where it was taken
   */
  restore(index: Index, snapshot: UserSnapshot): Promise<void>
  /** Called whenever another state took the place of this one: a leader's snapshot, or a user's. */
  onReplaced(listener: () => void): void
  /** What the state cannot get past, if there is anything: it then stays as it is, while the log goes on for the others. */
  stalled(): UnreadableEntry | undefined
  /** Called at each change of that. */
  onStalled(listener: (entry: UnreadableEntry | undefined) => void): void
  /** After a snapshot was stored: lets the core shorten the log. */
  snapshotTaken(meta: SnapshotMeta, trailingLogs?: number): void
  /** The log stays open: whoever opened it closes it. */
  stop(): void
}

export interface ReplicaParts {
  host: Host
  raft: Raft
  disk: LogDisk
  store: Store
  chunks: ChunkAssembler
  /** Carries what the core and its peers say to one another. */
  transport: Transport
  /** Of the snapshot that the state was restored from. */
  restored: SnapshotMeta | null
  /** Where the log that was found has what the state may not get past (`unreadableAmong`). */
  unreadable: Index | undefined
  reading?: Reading
  log: Log
}

export function makeReplica(parts: ReplicaParts): Replica {
  const { host, raft, disk, store, chunks, transport, log } = parts
  const waiters = new Waiters()
  const listeners: ((change: RoleChange) => void)[] = []
  const replacedListeners: (() => void)[] = []
  let current: RoleChange = { leading: false, term: 0, leader: null }
  /** What the disk said last. */
  let trouble = ''
  /** Of the last write to the log, if that failed. */
  let writeError: unknown
  const logWriteError = writeErrorLogger(log, host.now)
  let stopped = false
  let stall: UnreadableEntry | undefined
  let bytesInVain = 0
  const stallListeners: ((entry: UnreadableEntry | undefined) => void)[] = []
  /** Until then this server may not lead: it would end there. */
  let { unreadable } = parts

  let applied = { index: parts.restored?.index ?? 0, term: parts.restored?.term ?? 0 }
  let snapshotIndex = applied.index
  let bytesApplied = 0
  let bytesAtSnapshot = 0

  const meters = replicaMeters(host, raft)
  const applyMeter = { now: host.now, applied: meters.applied }
  const queue: Entry[][] = []
  let applying = false
  const driven = drive<RaftInput, RaftEffect>(raft, host, perform)
  const restores = new Restores({ host, flush: driven.flush, replace: replaceAll, log })
  transport.start({ tell: driven.tell, tellNow: driven.tellNow, installed })

  function perform(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist': {
        const began = host.now()
        disk.write(effect).then(
          () => {
            writeError = undefined
            const write = {
              leading: current.leading,
              entries: effect.entries.length,
              shortened: effect.compactTo !== null,
            }
            meters.stored(write, host.now() - began)
            driven.tellNow({ kind: 'persisted', write: effect.write })
          },
          (error: unknown) => {
            const why = messageOf(error)
            trouble = why
            writeError = error
            logWriteError('failed to write the raft log', error)
            driven.tell({ kind: 'persist-failed', write: effect.write, why })
          },
        )
        return
      }
      case 'commit':
        meters.committedAtOnce(effect.entries.length)
        // What comes behind an entry that cannot be read is of no use.
        if (stall !== undefined) return storedInVain(effect.entries)
        queue.push(effect.entries)
        if (!applying) applySlice()
        return
      case 'accepted':
        waiters.accepted(effect.ticket, effect.index, effect.term)
        return
      case 'refused':
        restores.refused(effect.ticket)
        waiters.refused(effect.ticket, effect.why, effect.message, trouble)
        return
      case 'resolved':
        waiters.resolved(effect.ticket)
        return
      case 'role':
        meters.role(effect.role)
        current = { leading: effect.role === 'leader', term: effect.term, leader: effect.leader }
        for (const listener of listeners) listener(current)
        return
      case 'log':
        // The core reports each failed write too.
        if (writeError !== undefined && effect.fields?.error === trouble) logWriteError(effect.message, writeError)
        else log[effect.level](effect.message, effect.fields)
        return
      case 'send':
        transport.send(effect)
        return
      case 'answer':
        transport.answer(effect.id, effect.body)
        return
      case 'restore':
        transport.restore(effect)
        return
      case 'replace':
        void replaceState(effect.ticket, effect.meta)
        return
      default:
        unreachable(effect)
    }
  }

  /** A snapshot of a leader's takes the place of the state, and of all that was still to be applied to it. */
  function installed(id: number, meta: SnapshotMeta, commit: () => void): void {
    if (stopped) return
    replaceAll(meta, commit)
    driven.tellNow({ kind: 'restored', id, ok: true })
  }

  /** A user's snapshot does the same, once it is durable, if this server still leads then. */
  async function replaceState(ticket: number, meta: SnapshotMeta): Promise<void> {
    const began = host.now()
    const { ok, trouble: why } = await restores.store(ticket, meta)
    if (ok) meters.restored(host.now() - began)
    if (why !== undefined) trouble = why
    if (!stopped) driven.tellNow({ kind: 'replaced', ticket, ok })
  }

  function replaceAll(meta: SnapshotMeta, commit: () => void): void {
    commit()
    // Whatever comes after it is committed anew.
    queue.length = 0
    applied = { index: meta.index, term: meta.term }
    snapshotIndex = meta.index
    bytesAtSnapshot = bytesApplied
    waiters.replaced(meta.index)
    for (const listener of replacedListeners) listener()
    setStall(undefined)
  }

  /** The log that no snapshot can shorten stays in memory: a server that stands aside for long ends in it. */
  function storedInVain(entries: readonly Entry[]): void {
    for (const { data } of entries) bytesInVain += data.length
    if (bytesInVain < IN_VAIN_BYTES_MAX) return
    bytesInVain = Number.NEGATIVE_INFINITY
    log.error('this server has stood aside for too long: it no longer stores the log, nor votes')
    transport.stop()
  }

  function setStall(entry: UnreadableEntry | undefined): void {
    if (stall === entry) return
    stall = entry
    // Nobody may ask this state as if it were the cluster's.
    driven.tell({ kind: 'abstain', on: entry !== undefined })
    for (const listener of stallListeners) listener(entry)
  }

  /** @returns false when the state cannot go past it */
  function applyOrStall(entry: Entry): boolean {
    try {
      apply(entry)
      return true
    } catch (error) {
      if (!(error instanceof UnreadableEntry)) throw error
      setStall(error)
      return false
    }
  }

  function stateMeta(): SnapshotMeta {
    const { committedConfiguration, committedConfigurationIndex } = raft.status(host.now())
    return { ...applied, configuration: committedConfiguration, configurationIndex: committedConfigurationIndex }
  }

  function applySlice(): void {
    applying = true
    // One batch for all that is at hand, so that readers are woken once.
    applying = store.batch(applyUntilLate)
    if (applying) host.soon(applySlice)
  }

  /** @returns true when the time was up before the queue was empty */
  function applyUntilLate(): boolean {
    const until = host.now() + APPLY_SLICE_MS
    let sinceLook = 0
    for (let batch = queue[0]; batch !== undefined; batch = queue[0]) {
      let at = 0
      for (; at < batch.length; at++) {
        if (++sinceLook > APPLY_STRIDE) {
          if (host.now() > until) break
          sinceLook = 0
        }
        if (!applyOrStall(batch[at]!)) break
      }
      const last = batch[at - 1]
      if (last !== undefined) {
        applied = { index: last.index, term: last.term }
        driven.tell({ kind: 'applied', index: last.index })
      }
      if (stall !== undefined) {
        queue.length = 0
        return false
      }
      // Something else took its place.
      if (unreadable !== undefined && applied.index >= unreadable) {
        unreadable = undefined
        driven.tell({ kind: 'abstain', on: false })
      }
      if (at < batch.length) {
        queue[0] = batch.slice(at)
        return true
      }
      queue.shift()
    }
    return false
  }

  function apply(entry: Entry): void {
    bytesApplied += entry.data.length
    waiters.applied(entry, applyEntry(store, chunks, entry, applyMeter, parts.reading))
  }

  /** Resolves once the core has seen to it; a proposal, once it is applied. */
  function submit(make: (ticket: number) => RaftInput): Promise<Outcome> {
    if (stopped) return Promise.reject(new ConsulError('shutting-down'))
    return new Promise((resolve, reject) => driven.tell(make(waiters.add({ resolve, reject }))))
  }

  const done = (outcome: Promise<Outcome>): Promise<void> => outcome.then(() => {})

  function proposeWhole(data: Uint8Array): Promise<Outcome> {
    const began = host.now()
    return submit((ticket) => ({ kind: 'propose', ticket, data })).then((outcome) => {
      meters.committed.add(host.now() - began)
      return outcome
    })
  }

  /** As Consul does it for large values. */
  async function proposeInPieces(data: Uint8Array): Promise<Outcome> {
    const operation = new DataView(host.random.bytes(8).slice().buffer).getBigUint64(0)
    const pieces = splitCommand(data, operation).map((chunk) =>
      submit((ticket) => ({ kind: 'propose', ticket, data: chunk.data, extensions: chunk.extensions })),
    )
    return (await Promise.all(pieces)).at(-1)!
  }

  return {
    propose(command) {
      const scarce = disk.scarce?.()
      if (scarce !== undefined && !makesRoom(command)) return Promise.reject(diskFull(scarce))
      let data: Uint8Array
      try {
        data = encodeCommand(command)
      } catch (error) {
        return Promise.reject(tooLarge(error))
      }
      meters.proposed.add(1)
      return command.type !== 'KVS' || data.length <= CHUNK_BYTES ? proposeWhole(data) : proposeInPieces(data)
    },
    barrier: () => done(submit((ticket) => ({ kind: 'barrier', ticket }))),
    verify: () => done(submit((ticket) => ({ kind: 'verify', ticket }))),
    change: (change) => done(submit((ticket) => ({ kind: 'change-servers', ticket, change }))),
    transfer: (to = null) => done(submit((ticket) => ({ kind: 'transfer-leadership', ticket, to }))),
    diskError: () => disk.scarce?.() ?? (writeError === undefined ? undefined : messageOf(writeError)),
    isDiskFull: () => disk.scarce?.() !== undefined || (writeError instanceof DiskError && writeError.fault === 'full'),
    leaseHolds: () => raft.leaseHolds(host.now()),
    isCaughtUp: () => raft.isCaughtUp(),
    status: () => raft.status(host.now()),
    role: () => current,
    begin(first) {
      if (unreadable !== undefined) driven.tell({ kind: 'abstain', on: true })
      if (first === null) driven.flush()
      else driven.tellNow({ kind: 'bootstrap', configuration: first })
    },
    onRole(listener) {
      listeners.push(listener)
      listener(current)
    },
    sinceSnapshot: () => ({ entries: applied.index - snapshotIndex, bytes: bytesApplied - bytesAtSnapshot }),
    snapshotMeta() {
      bytesAtSnapshot = bytesApplied
      return stateMeta()
    },
    stateMeta,
    async restore(index, snapshot) {
      if (stopped) {
        await restores.discard(snapshot)
        throw new ConsulError('shutting-down')
      }
      await submit((ticket) => {
        restores.add(ticket, snapshot)
        return { kind: 'restore-snapshot', ticket, index }
      })
    },
    onReplaced: (listener) => void replacedListeners.push(listener),
    stalled: () => stall,
    onStalled: (listener) => void stallListeners.push(listener),
    snapshotTaken(meta, trailingLogs) {
      snapshotIndex = meta.index
      driven.tell({ kind: 'snapshot-taken', meta, ...(trailingLogs !== undefined && { trailingLogs }) })
    },
    stop() {
      stopped = true
      driven.tellNow({ kind: 'shutdown' })
      driven.stop()
      meters.stop()
      transport.stop()
      restores.stop()
      waiters.stop()
    },
  }
}
