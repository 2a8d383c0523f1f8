/**
 * Drives a server's Raft core: performs its effects against the log on disk and the transport, and applies committed
 * entries to the state store.
 */
import { unreachable } from '../../base/assert.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, Instant, ServerId, Term } from '../../base/units.ts'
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
import type { Slices } from '../../core/store/engine/slices.ts'
import type { Store } from '../../core/store/store.ts'
import { DiskError } from '../../host/disk/error.ts'
import { driveVital } from '../../host/drive.ts'
import type { Host, LogDisk } from '../../host/host.ts'
import type { Command, Result } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { CHUNK_BYTES, type ChunkAssembler, chunksOf, splitCommand } from '../../wire/raft/chunking.ts'
import { encodeCommand } from '../../wire/raft/command.ts'
import { encodeRestore } from '../../wire/raft/restore.ts'
import { tooLarge } from '../rpc/too-large.ts'
import { replicaMeters } from '../telemetry/raft-meters.ts'
import { type CommandDecoder, startEntry, UnreadableEntry } from './apply.ts'
import { freesSpace } from './frees-space.ts'
import { Restores, type UserSnapshot } from './restores.ts'
import type { Transport } from './transport.ts'
import { awaitedDecoder, diskFull, type Outcome, Waiters } from './waiters.ts'
import { writeErrorLogger } from './write-errors.ts'

/** Time slice for applying entries before yielding to the event loop. */
const APPLY_SLICE_MS = 4
/**
 * Maximum bytes of committed log that a stalled server (one that cannot apply an entry) keeps accepting, so that it
 * still counts towards the quorum.
 */
const STALLED_BYTES_MAX = 512 << 20
/** Number of entries applied between clock checks. */
const APPLY_STRIDE = 32
/** The observer copies entries once per thread, so it gets them in batches that end at this size, between clock checks. */
const OBSERVED_BYTES_MAX = 256 << 10

export interface RoleChange {
  leading: boolean
  term: Term
  leader: Server | null
}

/** Mirrors the replica in other threads. Both functions are called before anything else can observe the change. */
export interface ReplicaObserver {
  /** The entries were applied to the store. */
  applied(entries: readonly Entry[]): void
  /** The role, the lease, `isCaughtUp` or `lastContact` may have changed. */
  statusChanged(): void
}

export interface Replica {
  /**
   * Resolves once the command is durable on a quorum and applied here. Rejects with a `ConsulError`.
   * @param accessor of the token that asked for it, for the KV history (stamps.ts)
   */
  propose(command: Command, accessor?: string): Promise<Outcome>
  /** Resolves once everything committed before it is applied here. */
  barrier(): Promise<void>
  /** Resolves once a quorum has confirmed that this server leads. */
  verify(): Promise<void>
  /** Whether this server holds the leader lease. */
  leaseHolds(): boolean
  /** When the lease ends unless it is renewed or given up. */
  leaseEnd(): Instant
  /** When this server last heard from the leader; null if it never has. */
  lastContact(): Instant | null
  /** Sets the only observer, or removes it. */
  observe(observer: ReplicaObserver | undefined): void
  /** Whether this server has applied everything that was committed when it first heard from a leader. */
  isCaughtUp(): boolean
  /** Adds, promotes, demotes or removes a server; resolves once that is committed. */
  change(change: ServerChange): Promise<void>
  /** Transfers leadership to `to`, or to the most up-to-date voter. Rejects if the transfer fails. */
  transfer(to?: ServerId | null): Promise<void>
  /** Why ordinary writes are being rejected: the disk is nearly full, or the last write failed. */
  diskError(): string | undefined
  /** The log cannot grow until space is freed. */
  isDiskFull(): boolean
  status(): RaftStatus
  role(): RoleChange
  /** Starts from the state on disk. For a new cluster, `first` becomes the first log entry. */
  start(first: Configuration | null): void
  /** Calls the listener immediately with the current role, and then on each change. */
  onRole(listener: (change: RoleChange) => void): void
  /** How much of the log the newest snapshot does not cover. */
  sinceSnapshot(): { entries: number; bytes: number }
  /** Returns the metadata for a snapshot of the current state, and resets the byte count of `sinceSnapshot`. */
  snapshotMeta(): SnapshotMeta
  /** Like `snapshotMeta` without the reset, for a snapshot that is only exported. */
  stateMeta(): SnapshotMeta
  /**
   * Replaces the state on all servers with a user-supplied snapshot, and resolves once a quorum has it. Takes ownership
   * of `snapshot` whatever the outcome.
   * @param index the snapshot's last index in the cluster where it was taken
   */
  restore(index: Index, snapshot: UserSnapshot): Promise<void>
  /** Calls the listener whenever a leader's or a user-supplied snapshot replaces the state. */
  onReplaced(listener: () => void): void
  /** The entry that has stalled the state machine, if any. A stalled server keeps replicating the log. */
  stalled(): UnreadableEntry | undefined
  /** Calls the listener whenever `stalled` changes. */
  onStalled(listener: (entry: UnreadableEntry | undefined) => void): void
  /** Call after storing a snapshot, so that the core compacts the log. */
  snapshotTaken(meta: SnapshotMeta, trailingLogs?: number): void
  /** Does not close the log, which belongs to the caller. */
  stop(): void
}

export interface ReplicaDeps {
  host: Host
  raft: Raft
  disk: LogDisk
  store: Store
  chunks: ChunkAssembler
  transport: Transport
  /** Metadata of the snapshot that the state was loaded from. */
  restored: SnapshotMeta | null
  /** Index of the first loaded entry that this version cannot apply (`findUnreadableEntry`). */
  unreadable: Index | undefined
  reading?: CommandDecoder
  log: Log
}

export function makeReplica(deps: ReplicaDeps): Replica {
  const { host, raft, disk, store, chunks, transport, log } = deps
  const waiters = new Waiters()
  const awaited = awaitedDecoder(deps.reading)
  const listeners: ((change: RoleChange) => void)[] = []
  const replacedListeners: (() => void)[] = []
  let current: RoleChange = { leading: false, term: 0, leader: null }
  /** Message of the most recent disk error. */
  let lastDiskError = ''
  /** The error of the last log write, if it failed. */
  let writeError: unknown
  const logWriteError = writeErrorLogger(log, host.now)
  let stopped = false
  let stall: UnreadableEntry | undefined
  let bytesWhileStalled = 0
  const stallListeners: ((entry: UnreadableEntry | undefined) => void)[] = []
  /**
   * Index of an entry that this version cannot apply. This server must not become leader while its log has that entry,
   * since it would stall there.
   */
  let { unreadable } = deps

  let applied = { index: deps.restored?.index ?? 0, term: deps.restored?.term ?? 0 }
  let snapshotIndex = applied.index
  let bytesApplied = 0
  let bytesAtSnapshot = 0

  const meters = replicaMeters(host, raft)
  const applyMeter = { now: host.now, applied: meters.applied }
  const queue: Entry[][] = []
  let applying = false
  /** The rest of the first entry in the queue, if it is applied over several ticks. */
  let unfinished: Slices<Result> | undefined
  let observer: ReplicaObserver | undefined
  const driven = driveVital<RaftInput, RaftEffect>({ ...raft, take }, host, perform)
  const restores = new Restores({ host, flush: driven.flush, replace: replaceAll, log })
  transport.start({ step: driven.send, stepNow: driven.sendNow, installed })

  /** The observer goes first: no thread may still rely on a lease when a vote or TimeoutNow is sent. */
  function take(): RaftEffect[] {
    const effects = raft.take()
    observer?.statusChanged()
    return effects
  }

  function perform(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist': {
        const startedAt = host.now()
        disk.write(effect).then(
          () => {
            writeError = undefined
            const write = {
              leading: current.leading,
              entries: effect.entries.length,
              shortened: effect.compactTo !== null,
            }
            meters.stored(write, host.now() - startedAt)
            driven.sendNow({ kind: 'persisted', write: effect.write })
          },
          (error: unknown) => {
            const message = messageOf(error)
            lastDiskError = message
            writeError = error
            logWriteError('failed to write the raft log', error)
            driven.send({ kind: 'persist-failed', write: effect.write, why: message })
          },
        )
        return
      }
      case 'commit':
        meters.committedBatch(effect.entries.length)
        // Entries after an unreadable one cannot be applied.
        if (stall !== undefined) return countStalledBytes(effect.entries)
        queue.push(effect.entries)
        if (!applying) applySlice()
        return
      case 'accepted':
        waiters.accepted(effect.ticket, effect.index, effect.term)
        return
      case 'refused':
        restores.refused(effect.ticket)
        waiters.refused(effect.ticket, effect.why, effect.message, lastDiskError)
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
        // The Raft core also logs each failed write, so rate-limit that message in the same way.
        if (writeError !== undefined && effect.fields?.error === lastDiskError)
          logWriteError(effect.message, writeError)
        else log[effect.level](effect.message, effect.fields)
        return
      case 'send':
        transport.send(effect)
        return
      case 'respond':
        transport.respond(effect.id, effect.body)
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

  /** Replaces the state with a leader's snapshot and discards the entries waiting to be applied. */
  function installed(id: number, meta: SnapshotMeta, commit: () => void): void {
    if (stopped) return
    replaceAll(meta, commit)
    driven.sendNow({ kind: 'restored', id, ok: true })
  }

  /** Stores a user-supplied snapshot and, if this server is still leader, replaces the state with it. */
  async function replaceState(ticket: number, meta: SnapshotMeta): Promise<void> {
    const startedAt = host.now()
    const { ok, diskError: message } = await restores.store(ticket, meta)
    if (ok) meters.restored(host.now() - startedAt)
    if (message !== undefined) lastDiskError = message
    if (!stopped) driven.sendNow({ kind: 'replaced', ticket, ok })
  }

  function replaceAll(meta: SnapshotMeta, commit: () => void): void {
    unfinished?.return(undefined as never)
    unfinished = undefined
    commit()
    // Drop the unapplied entries: the Raft core emits those after the snapshot again.
    queue.length = 0
    applied = { index: meta.index, term: meta.term }
    snapshotIndex = meta.index
    bytesAtSnapshot = bytesApplied
    waiters.replaced(meta.index)
    for (const listener of replacedListeners) listener()
    setStall(undefined)
  }

  /**
   * A stalled server cannot compact its in-memory log, so it eventually stops replicating to avoid running out of
   * memory.
   */
  function countStalledBytes(entries: readonly Entry[]): void {
    for (const { data } of entries) bytesWhileStalled += data.length
    if (bytesWhileStalled < STALLED_BYTES_MAX) return
    bytesWhileStalled = Number.NEGATIVE_INFINITY
    log.error('the state machine has been stalled for too long: this server stops replicating and voting')
    transport.stop()
  }

  function setStall(entry: UnreadableEntry | undefined): void {
    if (stall === entry) return
    stall = entry
    // Abstain from leadership while stalled, so that the outdated state is not served as current.
    driven.send({ kind: 'abstain', on: entry !== undefined })
    for (const listener of stallListeners) listener(entry)
  }

  /** @returns false if the entry is unfinished, or stalls the state machine */
  function applyOrStall(entry: Entry): boolean {
    try {
      return apply(entry)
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
    if (stopped && unfinished !== undefined) return
    applying = true
    // Apply in one store batch, so that watchers are woken only once.
    applying = store.batch(applyUntilDeadline)
    if (applying) host.soon(applySlice)
  }

  /** @returns true if the time slice ended before the queue was empty */
  function applyUntilDeadline(): boolean {
    const deadline = host.now() + APPLY_SLICE_MS
    let sinceClockCheck = 0
    for (let batch = queue[0]; batch !== undefined; batch = queue[0]) {
      let at = 0
      const bytesEnd = observer === undefined ? Number.POSITIVE_INFINITY : bytesApplied + OBSERVED_BYTES_MAX
      for (; at < batch.length && bytesApplied < bytesEnd; at++) {
        if (++sinceClockCheck > APPLY_STRIDE) {
          if (host.now() > deadline) break
          sinceClockCheck = 0
        }
        if (!applyOrStall(batch[at]!)) break
      }
      const last = batch[at - 1]
      if (last !== undefined) {
        applied = { index: last.index, term: last.term }
        observer?.applied(at === batch.length ? batch : batch.slice(0, at))
        driven.send({ kind: 'applied', index: last.index })
      }
      if (stall !== undefined) {
        queue.length = 0
        return false
      }
      // The unreadable entry was overwritten by another leader.
      if (unreadable !== undefined && applied.index >= unreadable) {
        unreadable = undefined
        driven.send({ kind: 'abstain', on: false })
      }
      if (at < batch.length) queue[0] = batch.slice(at)
      else queue.shift()
      if (unfinished !== undefined || (queue.length > 0 && host.now() > deadline)) return true
    }
    return false
  }

  /** @returns false if the entry needs another tick */
  function apply(entry: Entry): boolean {
    const decoder = waiters.awaits(entry) ? awaited : deps.reading
    let outcome = unfinished ?? startEntry(store, chunks, entry, applyMeter, decoder)
    if (outcome !== undefined && !('kind' in outcome)) {
      const step = outcome.next()
      unfinished = step.done === true ? undefined : outcome
      if (step.done !== true) return false
      outcome = step.value
    }
    bytesApplied += entry.data.length
    waiters.applied(entry, outcome)
    return true
  }

  /**
   * Submits a request to the Raft core under a new ticket (request ID). Resolves when the core resolves the ticket or,
   * for a proposal, when it is applied.
   */
  function submit(make: (ticket: number) => RaftInput): Promise<Outcome> {
    if (stopped) return Promise.reject(new ConsulError('shutting-down'))
    return new Promise((resolve, reject) => driven.send(make(waiters.add({ resolve, reject }))))
  }

  const done = (outcome: Promise<Outcome>): Promise<void> => outcome.then(() => {})

  function proposeUnchunked(data: Uint8Array): Promise<Outcome> {
    const startedAt = host.now()
    return submit((ticket) => ({ kind: 'propose', ticket, data })).then((outcome) => {
      meters.committed.add(host.now() - startedAt)
      return outcome
    })
  }

  const newOperation = () => new DataView(host.random.bytes(8).slice().buffer).getBigUint64(0)

  /** Proposes one chunk at a time, so that other writes and heartbeats get through in between. */
  async function proposePieces(pieces: Uint8Array[]): Promise<Outcome> {
    const { term } = current
    let outcome: Outcome | undefined
    for (const chunk of chunksOf(pieces, newOperation())) {
      if (current.term !== term) throw new ConsulError('no-leader')
      outcome = await submit((ticket) => ({ kind: 'propose', ticket, ...chunk }))
    }
    return outcome!
  }

  /** Splits a large value into chunks, as Consul does. */
  async function proposeChunked(data: Uint8Array): Promise<Outcome> {
    const proposals = splitCommand(data, newOperation()).map((chunk) =>
      submit((ticket) => ({ kind: 'propose', ticket, data: chunk.data, extensions: chunk.extensions })),
    )
    return (await Promise.all(proposals)).at(-1)!
  }

  return {
    propose(command) {
      const lowSpace = disk.lowSpace?.()
      if (lowSpace !== undefined && !freesSpace(command)) return Promise.reject(diskFull(lowSpace))
      if (command.type === 'KVRestore' && command.body.Runs.length > 1) return proposePieces(encodeRestore(command))
      let data: Uint8Array
      try {
        data = encodeCommand(command)
      } catch (error) {
        return Promise.reject(tooLarge(error))
      }
      meters.proposed.add(1)
      return command.type !== 'KVS' || data.length <= CHUNK_BYTES ? proposeUnchunked(data) : proposeChunked(data)
    },
    barrier: () => done(submit((ticket) => ({ kind: 'barrier', ticket }))),
    verify: () => done(submit((ticket) => ({ kind: 'verify', ticket }))),
    change: (change) => done(submit((ticket) => ({ kind: 'change-servers', ticket, change }))),
    transfer: (to = null) => done(submit((ticket) => ({ kind: 'transfer-leadership', ticket, to }))),
    diskError: () => disk.lowSpace?.() ?? (writeError === undefined ? undefined : messageOf(writeError)),
    isDiskFull: () =>
      disk.lowSpace?.() !== undefined || (writeError instanceof DiskError && writeError.kind === 'full'),
    leaseHolds: () => raft.leaseHolds(host.now()),
    leaseEnd: () => raft.leaseEnd(host.now()),
    lastContact: () => raft.lastContact(host.now()),
    observe(next) {
      observer = next
    },
    isCaughtUp: () => raft.isCaughtUp(),
    status: () => raft.status(host.now()),
    role: () => current,
    start(first) {
      if (unreadable !== undefined) driven.send({ kind: 'abstain', on: true })
      if (first === null) driven.flush()
      else driven.sendNow({ kind: 'bootstrap', configuration: first })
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
      driven.send({ kind: 'snapshot-taken', meta, ...(trailingLogs !== undefined && { trailingLogs }) })
    },
    stop() {
      stopped = true
      driven.sendNow({ kind: 'shutdown' })
      driven.stop()
      meters.stop()
      transport.stop()
      restores.stop()
      waiters.stop()
    },
  }
}
