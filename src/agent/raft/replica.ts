/**
 * Drives a server's Raft core: submits requests to it (propose.ts), and performs its effects against the log on disk
 * (log-writer.ts), the transport and the state store (applier.ts).
 */
import { unreachable } from '../../base/assert.ts'
import type { Index, Instant, ServerId, Term, WallMs } from '../../base/text/units.ts'
import type {
  Configuration,
  LogEnd,
  RaftEffect,
  RaftInput,
  Server,
  ServerChange,
  SnapshotMeta,
} from '../../core/raft/messages.ts'
import type { Raft, RaftStatus } from '../../core/raft/raft.ts'
import { type Driven, driveVital } from '../../host/drive.ts'
import type { LogDisk } from '../../host/host.ts'
import { flushingTimers } from '../../host/scheduler.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import { replicaMeters } from '../telemetry/raft-meters.ts'
import { Applier, type ApplierDeps, type ReplicaObserver } from './applier.ts'
import type { ApplyError } from './apply.ts'
import { LogReader } from './log-reader.ts'
import { LogWriter } from './log-writer.ts'
import { propose, type Submitter } from './propose.ts'
import { Restores, type UserSnapshot } from './restores.ts'
import { lacksOnlyData } from './unapplied.ts'
import { type Outcome, Waiters } from './waiters.ts'

export interface RoleChange {
  leading: boolean
  term: Term
  leader: Server | null
}

export interface ProposingCall extends Pick<CallContext, 'writeId' | 'signal'> {
  /** Its reply, if that cannot be derived from the command and its result. */
  reply?: unknown
}

export interface Replica {
  /**
   * Resolves once the command is durable on a quorum and applied here. Rejects with a `ConsulError`.
   * @param accessor of the token that asked for it, for the KV history (stamps.ts)
   * @param call the RPC that the command performs, so that it is performed once (exactly-once.ts)
   */
  propose(command: Command, accessor?: string, call?: ProposingCall): Promise<Outcome>
  /** Resolves once everything committed before it is applied here. */
  barrier(): Promise<void>
  /** Calls the listener whenever the state is exactly that at a barrier entry, on followers too. */
  onBarrier(listener: (index: Index) => void): void
  /** Resolves once a quorum has confirmed that this server leads. */
  verify(): Promise<void>
  /** Whether this server holds the leader lease. */
  leaseHolds(): boolean
  /** When the lease ends unless it is renewed or given up. */
  leaseEnd(): Instant
  /** The state has every write that was acknowledged before this time, which may be in the future; null if unknown. */
  freshUntil(): Instant | null
  /** The last time at which a leader is known to have had a quorum. */
  quorumAt(): Instant | null
  /** Sets the only observer, or removes it. */
  observe(observer: ReplicaObserver | undefined): void
  /** Whether this server has applied everything that was committed when it first heard from a leader. */
  isCaughtUp(): boolean
  /**
   * Whether the state has all that this server has served, also before a restart. A snapshot alone may be days older.
   * @returns undefined if this server does not know what that was, and false while it replays its log up to there
   */
  hasServedState(): boolean | undefined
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
  /** Starts a new cluster from a stored snapshot. The log must be empty. @param commit replaces the state */
  startFrom(meta: SnapshotMeta, commit: () => void): void
  /** Calls the listener immediately with the current role, and then on each change. */
  onRole(listener: (change: RoleChange) => void): void
  /** How much of the log the newest snapshot does not cover. */
  sinceSnapshot(): { entries: number; bytes: number }
  /** The size of all commands that this process has applied, without their KV values. */
  commandBytes(): number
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
  stalled(): ApplyError | undefined
  /**
   * Stalls the state machine on purpose, so that `fastForward` can replace the state.
   * @returns a function that resumes it, unless the state has been replaced
   */
  pause(): () => void
  /** Calls the listener whenever `stalled` changes. */
  onStalled(listener: (entry: ApplyError | undefined) => void): void
  /** Whether it is stalled without a leader, and no later entry of its log changes ACLs or the mesh's settings. */
  lacksOnlyData(): boolean
  /** Commits up to an entry that another server has reached. @returns false if this server's log lacks it */
  commitTo(entry: LogEnd): boolean
  /** Resumes without an entry that is marked as skipped (entry-marks.ts). */
  skip(entry: LogEnd): void
  /** Resumes a stalled server from a stored snapshot, which ends at a committed entry of its log. */
  fastForward(meta: SnapshotMeta, commit: () => void): void
  /** Call after storing a snapshot, so that the core compacts the log. */
  snapshotTaken(meta: SnapshotMeta, trailingLogs?: number): void
  /** Drops the entries that the newest snapshot covers, except for the last `trailingLogs` of the log. */
  compact(trailingLogs: number): void
  /** Bounds the compacted entries that stay on disk for followers (core/raft/retention.ts). */
  limitRetention(bytesMax: number): void
  exceededLogBytes: Raft['exceededLogBytes']
  awaitCommitsOf: Raft['awaitCommitsOf']
  /** Does not close the log, which belongs to the caller. */
  stop(): void
}

export interface ReplicaDeps extends ApplierDeps {
  raft: Raft
  disk: LogDisk
  /** When the snapshot `restored` was taken. */
  snapshotTakenAt?: WallMs | undefined
}

/** The members need no `this`, so that callers can wrap or pass on single ones. */
export function makeReplica(deps: ReplicaDeps): Replica {
  const { host, raft, disk } = deps
  const driver = new RaftDriver(deps)
  const { applier, writer, meters } = driver
  const submit: Submitter['submit'] = (make) => driver.submit(make)
  const request: (make: (ticket: number) => RaftInput) => Promise<void> = (make) => submit(make).then(() => {})
  const submitter = { host, disk, meters, submit, term: () => driver.role.term }
  const stateMeta = (): SnapshotMeta => {
    const { committedConfiguration, committedConfigurationIndex } = raft.status(host.now())
    return {
      ...applier.applied,
      configuration: committedConfiguration,
      configurationIndex: committedConfigurationIndex,
    }
  }
  return {
    propose: (command) => propose(submitter, command),
    barrier: () => request((ticket) => ({ kind: 'barrier', ticket })),
    verify: () => request((ticket) => ({ kind: 'verify', ticket })),
    change: (change) => request((ticket) => ({ kind: 'change-servers', ticket, change })),
    transfer: (to = null) => request((ticket) => ({ kind: 'transfer-leadership', ticket, to })),
    restore: (index, snapshot) => driver.restore(index, snapshot),
    diskError: () => disk.lowSpace?.() ?? writer.errorMessage(),
    isDiskFull: () => disk.lowSpace?.() !== undefined || writer.isDiskFull(),
    leaseHolds: () => raft.leaseHolds(host.now()),
    leaseEnd: () => raft.leaseEnd(host.now()),
    freshUntil: () => raft.freshUntil(),
    quorumAt: () => raft.quorumAt(host.now()),
    observe(next) {
      applier.observer = next
    },
    isCaughtUp: () => raft.isCaughtUp(),
    hasServedState: () => driver.hasServedState(),
    status: () => raft.status(host.now()),
    role: () => driver.role,
    onRole(listener) {
      driver.roleListeners.push(listener)
      listener(driver.role)
    },
    sinceSnapshot: () => applier.sinceSnapshot(),
    commandBytes: () => applier.commandBytes(),
    snapshotMeta() {
      applier.resetSnapshotBytes()
      return stateMeta()
    },
    stateMeta,
    snapshotTaken(meta, trailingLogs) {
      applier.snapshotIndex = meta.index
      driver.driven.send({ kind: 'snapshot-taken', meta, ...(trailingLogs !== undefined && { trailingLogs }) })
    },
    compact: (trailingLogs) => driver.driven.send({ kind: 'compact', trailingLogs }),
    limitRetention: (bytesMax) => driver.driven.send({ kind: 'limit-retention', bytesMax }),
    exceededLogBytes: raft.exceededLogBytes,
    awaitCommitsOf: raft.awaitCommitsOf,
    onReplaced: (listener) => void applier.replacedListeners.push(listener),
    onBarrier: (listener) => void applier.barrierListeners.push(listener),
    pause: () => applier.pause(),
    stalled: () => applier.stall,
    onStalled: (listener) => void applier.stallListeners.push(listener),
    lacksOnlyData: lacksOnlyData(host, raft, () => applier.stall),
    commitTo(entry) {
      driver.driven.sendNow({ kind: 'committed', entry })
      return raft.hasEntry(entry)
    },
    skip: (entry) => applier.skip(entry),
    fastForward: (meta, commit) => applier.fastForward(meta, commit),
    start: (first) => driver.start(first),
    startFrom: (meta, commit) => driver.startFrom(meta, commit),
    stop: () => driver.stop(),
  }
}

class RaftDriver {
  role: RoleChange = { leading: false, term: 0, leader: null }
  readonly roleListeners: ((change: RoleChange) => void)[] = []
  readonly meters: Submitter['meters']
  readonly driven: Driven<RaftInput>
  readonly applier: Applier
  readonly writer: LogWriter
  readonly #deps: ReplicaDeps
  readonly #waiters = new Waiters()
  readonly #reader: LogReader
  readonly #restores: Restores
  /** The last entry that was applied while this server was caught up, in this process or an earlier one. */
  #served: LogEnd | undefined
  #stopped = false

  constructor(deps: ReplicaDeps) {
    const { host, raft, disk, transport, log, snapshotTakenAt } = deps
    this.#deps = deps
    this.#served = deps.appliedBefore
    this.meters = replicaMeters(host, { raft, snapshotTakenAt, applyingMs: () => this.applier.busyMs() })
    const driven = driveVital<RaftInput, RaftEffect>(
      { ...raft, take: () => this.#take() },
      flushingTimers(host),
      this.#perform.bind(this),
    )
    const applier = new Applier(deps, driven, this.#waiters, { now: host.now, applied: this.meters.applied })
    this.driven = driven
    this.applier = applier
    this.writer = new LogWriter({ host, disk, driven, log, onStored: this.#onStored.bind(this) })
    this.#reader = new LogReader(deps)
    this.#restores = new Restores({ host, flush: driven.flush, replace: applier.replace.bind(applier), log })
    transport.start({ step: driven.send, stepNow: driven.sendNow, installed: applier.install.bind(applier) })
  }

  start(first: Configuration | null): void {
    this.applier.start()
    if (first === null) this.driven.flush()
    else this.driven.sendNow({ kind: 'bootstrap', configuration: first })
  }

  startFrom(meta: SnapshotMeta, commit: () => void): void {
    if (this.#stopped) return
    this.applier.replace(meta, commit)
    this.driven.sendNow({ kind: 'bootstrap-from', meta })
  }

  stop(): void {
    this.#stopped = true
    this.applier.stop()
    this.driven.sendNow({ kind: 'shutdown' })
    this.driven.stop()
    this.meters.stop()
    this.#deps.transport.stop()
    this.#restores.stop()
    this.#waiters.stop()
  }

  submit(make: (ticket: number) => RaftInput): Promise<Outcome> {
    if (this.#stopped) return Promise.reject(new ConsulError('shutting-down'))
    return new Promise((resolve, reject) => this.driven.send(make(this.#waiters.add({ resolve, reject }))))
  }

  async restore(index: Index, snapshot: UserSnapshot): Promise<void> {
    if (this.#stopped) await this.#restores.discard(snapshot)
    await this.submit((ticket) => {
      this.#restores.add(ticket, snapshot)
      return { kind: 'restore-snapshot', ticket, index }
    })
  }

  hasServedState(): boolean | undefined {
    const { applied, stall } = this.applier
    if (this.#served !== undefined) return applied.index >= this.#served.index
    // No server gets past an entry that fails.
    return stall !== undefined && !stall.isUnknown && !stall.isPause && applied.index > 0 ? true : undefined
  }

  /** The observer goes first: no thread may still rely on a lease when a vote or TimeoutNow is sent. */
  #take(): RaftEffect[] {
    const { raft, disk } = this.#deps
    const effects = raft.take()
    const { applied } = this.applier
    if (applied !== this.#served && raft.isCaughtUp()) {
      this.#served = applied
      disk.noteApplied?.(applied)
    }
    this.applier.observer?.statusChanged()
    return effects
  }

  #perform(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist':
        return this.writer.write(effect)
      case 'read':
        return void this.#read(effect)
      case 'commit':
        this.meters.committedBatch(effect.entries.length)
        return this.applier.commit(effect.entries)
      case 'accepted':
        return this.#waiters.accepted(effect.ticket, effect.index, effect.term)
      case 'refused':
        this.#restores.refused(effect.ticket)
        if (effect.why === 'disk' && this.#deps.raft.status(this.#deps.host.now()).role !== 'leader')
          return this.#waiters.deposedByDisk(effect.ticket, this.writer.lastMessage)
        return this.#waiters.refused(effect.ticket, effect.why, effect.message, this.writer.lastMessage)
      case 'resolved':
        return this.#waiters.resolved(effect.ticket)
      case 'campaign':
        return this.meters.campaigned(effect.isTransfer)
      case 'role':
        this.meters.role(effect.role, effect.leader !== null)
        this.role = { leading: effect.role === 'leader', term: effect.term, leader: effect.leader }
        for (const listener of this.roleListeners) listener(this.role)
        return
      case 'log':
        return this.writer.log(effect)
      case 'send':
        return this.#deps.transport.send(effect)
      case 'respond':
        return this.#deps.transport.respond(effect.id, effect.body)
      case 'restore':
        return this.#deps.transport.restore(effect)
      case 'replace':
        return void this.#replaceState(effect.ticket, effect.meta)
      default:
        unreachable(effect)
    }
  }

  async #read({ id, from, to }: RaftEffect & { kind: 'read' }): Promise<void> {
    const entries = await this.#reader.read(from, to)
    if (!this.#stopped) this.driven.send({ kind: 'entries-read', id, entries })
  }

  #onStored({ entries, compactTo }: RaftEffect & { kind: 'persist' }, durationMs: number): void {
    this.meters.stored(
      { leading: this.role.leading, entries: entries.length, shortened: compactTo !== null },
      durationMs,
    )
  }

  /** Stores a user-supplied snapshot and, if this server is still leader, replaces the state with it. */
  async #replaceState(ticket: number, meta: SnapshotMeta): Promise<void> {
    const startedAt = this.#deps.host.now()
    const { ok, diskError } = await this.#restores.store(ticket, meta)
    if (ok) this.meters.restored(this.#deps.host.now() - startedAt)
    if (diskError !== undefined) this.writer.lastMessage = diskError
    if (!this.#stopped) this.driven.sendNow({ kind: 'replaced', ticket, ok })
  }
}
