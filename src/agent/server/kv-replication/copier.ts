/**
 * A secondary's side of one replicated prefix: its leader pulls from the primary, and commits each state that it gets
 * as one command (docs/internals/kv-replication.md).
 */
import { COPY_BYTES_MAX } from '../../../base/limits/table.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import { continues, hasOwnWrites, NO_POSITION, newRecord } from '../../../core/kv-replication/lineage.ts'
import { CopyPlan, findHeldKeys, type OwnKeys, releaseCommands } from '../../../core/kv-replication/plan.ts'
import { markCommand } from '../../../core/kv-replication/secrets.ts'
import { coversPrefix, Digester, differingSpans } from '../../../core/kv-replication/spans.ts'
import { lagOf, type Progress, recentSetAside } from '../../../core/kv-replication/status.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { kvKey } from '../../../core/store/engine/tables.ts'
import {
  type CopyRecord,
  copyRecord,
  declaredAt,
  lastRecord,
  recordCommand,
  recordedPrefixes,
  type StoredRecord,
} from '../../../core/store/sites/copies.ts'
import type { Cancel } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { RestoreOp } from '../../../model/kv/history.ts'
import type { StoredDeclarations } from '../../../model/sites/declarations.ts'
import {
  type KVPullReply,
  type KVPullRequest,
  type KVSetAside,
  overlap,
  type SourcePosition,
} from '../../../model/sites/kv-replication.ts'
import { RestoreEncoder } from '../../../wire/raft/restore.ts'
import type { ReplicationDeps } from './deps.ts'
import { newHash } from './source.ts'

/** The connections notice a silent server much sooner. This must let a span pass a slow link. */
const CALL_MS_MAX: Millis = 45_000
const RETRY_MS: Millis = 1000
const PAUSE_MS_MAX: Millis = 60_000
/** Work that came to nothing is followed by a pause of so many times its length. */
const PAUSE_FACTOR = 10
/** As many as the newest files that are kept. */
const SET_ASIDE_LISTED = 5

const TOO_LARGE = `more than ${COPY_BYTES_MAX >> 20} MiB differ from the primary datacenter: replicate longer prefixes instead`
const CHANGED = 'the keys here have changed during the comparison'

/** The next attempt may well succeed, so it need not wait for long. */
class TransientError extends Error {}

/** The writes that take the copy to one state of the source. */
class Writes {
  readonly encoder = new RestoreEncoder()
  readonly written = new Digester(newHash)

  readonly add = (op: RestoreOp): void => {
    this.encoder.add(op)
    if (op.Verb === 'cas') this.written.add(op.DirEnt)
    if (this.encoder.bytes > COPY_BYTES_MAX) throw refused(TOO_LARGE)
  }
}

export class Copier {
  readonly declaredAt: Index
  readonly progress: Progress
  readonly #deps: ReplicationDeps
  readonly #prefix: string
  readonly #secret: string
  readonly #stopped = new Cancellation()
  readonly #cleanUps: Cancel[] = []
  readonly #ended: Promise<void>
  /** The state that the copy has, or that it conflicts with. The record's may be ahead, so a new leader compares. */
  #position = NO_POSITION
  /** No key of the prefix has changed here after this index. */
  #changedAt: Index
  #comparedAt: Index = 0
  #workBeganAt: Instant = 0
  #notBefore: Instant = 0

  /** @param predecessors resolves when no earlier copier can propose any more */
  constructor(
    deps: ReplicationDeps,
    { Prefix: prefix, Secret }: StoredDeclarations['prefix'],
    declaredAt: Index,
    predecessors: Promise<unknown>,
  ) {
    const { host, raft } = deps
    this.declaredAt = declaredAt
    this.progress = { freshAt: host.now(), isConfirmed: false, error: '', conflicts: undefined, isComparing: false }
    this.#deps = deps
    this.#prefix = prefix
    this.#secret = Secret
    this.#changedAt = raft.store.applied
    const start = kvKey(prefix)
    this.#cleanUps.push(
      raft.store.onChange(['kvs'], ({ index, changes }) => {
        if (
          changes.some(
            ({ table, key, range }) => table === 'kvs' && (range ? overlap(key, start) : key.startsWith(start)),
          )
        )
          this.#changedAt = index
      }),
    )
    this.#gauge('kvs.replication.lag', () => lagOf(this.progress, host.now()))
    this.#gauge('kvs.replication.conflicts', () => this.progress.conflicts?.count ?? 0)
    this.#ended = predecessors.then(() => this.#run())
  }

  /** @returns a promise that resolves when its last proposal has ended */
  stop(): Promise<void> {
    this.#stopped.abort()
    for (const cleanUp of this.#cleanUps) cleanUp()
    return this.#ended
  }

  #gauge(name: string, read: () => number): void {
    const { metrics } = this.#deps.host
    const labels = { prefix: this.#prefix }
    metrics.gauge(name, read, labels)
    this.#cleanUps.push(() => metrics.removeGauge?.(name, labels))
  }

  async #run(): Promise<void> {
    const { host, log } = this.#deps
    const { progress } = this
    const prefix = this.#prefix
    let isPrepared = false
    while (!this.#stopped.aborted) {
      try {
        this.#workBeganAt = host.now()
        if (!isPrepared) await this.#prepare()
        isPrepared = true
        await this.#follow()
        if (progress.error !== '') log.info('replication of keys has resumed', { prefix })
        progress.error = ''
      } catch (error) {
        if (this.#stopped.aborted) return
        const message = messageOf(error)
        const logAt = message === progress.error ? log.debug : log.warn
        logAt('replication of keys failed (will retry if still leader)', { prefix, error: message })
        host.metrics.counter('kvs.replication.errors', { prefix }).add(1)
        progress.error = message
        await sleep(host, error instanceof TransientError ? RETRY_MS : this.#pauseMs(), this.#stopped)
      }
    }
  }

  #pauseMs(): Millis {
    return Math.min(PAUSE_MS_MAX, Math.max(RETRY_MS, PAUSE_FACTOR * (this.#deps.host.now() - this.#workBeganAt)))
  }

  /** What needs no primary. */
  async #prepare(): Promise<void> {
    const record = this.#record()
    // Without a record, the datacenter in which the prefix was declared would count as a source after a promotion.
    if (record === undefined) {
      const { SetAside = [] } = this.#deps.raft.store.read((txn) => lastRecord(txn, this.#prefix)) ?? {}
      return this.#store({ ...newRecord(this.declaredAt), SetAside })
    }
    if (record.Stage === 'waiting') return
    const { datacenter } = this.#deps.config
    const commands = await this.#onSnapshot((rows) => this.#inSlices(releaseCommands(rows, this.#prefix, datacenter)))
    for (const command of commands) await this.#propose(command)
  }

  async #follow(): Promise<void> {
    const { host } = this.#deps
    const { progress } = this
    const reply = await this.#pull('changes', this.#position)
    const receivedAt = host.now()
    this.#workBeganAt = receivedAt
    const isNews = reply.MustCompare || reply.Contents.length > 0
    if (progress.conflicts !== undefined) {
      if (!isNews && this.#changedAt <= this.#comparedAt) return
      await sleep(host, Math.max(0, this.#notBefore - host.now()), this.#stopped)
      return this.#compare()
    }
    if (reply.MustCompare) return this.#compare()
    this.#requireReply(reply.Epoch === this.#position.Epoch && reply.Index >= this.#position.Index)
    if (isNews) {
      const writes = new Writes()
      await this.#onSnapshot((rows) => this.#inSlices(new CopyPlan(rows, this.#prefix, writes.add).add(reply.Contents)))
      await this.#commit(positionOf(reply), writes)
    }
    progress.freshAt = receivedAt
  }

  async #compare(): Promise<void> {
    const { host, raft, log } = this.#deps
    const { progress } = this
    const startedAt = host.now()
    this.#workBeganAt = startedAt
    progress.isComparing = true
    try {
      const source = await this.#pull('digests', NO_POSITION)
      this.#requireReply(source.Epoch !== '' && coversPrefix(this.#prefix, source.Digests))
      const record = this.#record()!
      const isFirst = record.Stage === 'waiting'
      const writes = new Writes()
      const comparedAt = raft.store.applied
      const replaced = await this.#onSnapshot((rows) => this.#fetchDifferences(rows, source, isFirst, writes))
      const position = positionOf(source)
      this.#comparedAt = comparedAt
      if (isFirst && replaced.count > 0) {
        if (progress.conflicts?.count !== replaced.count) {
          const fields = { prefix: this.#prefix, keys: replaced.count, first: replaced.listed[0]?.Key }
          log.warn('not copying a replicated prefix, because of other keys here: see "consul kv replicate"', fields)
        }
        progress.conflicts = replaced
        this.#position = position
        this.#notBefore = host.now() + this.#pauseMs()
        return
      }
      progress.conflicts = undefined
      // Only a copy may follow changes.
      this.#position = NO_POSITION
      const isLoss = replaced.count > 0 && (!continues(source, record) || (await this.#hasOwnWrites(record)))
      await this.#commit(position, writes, isLoss ? replaced : undefined)
      progress.freshAt = startedAt
      progress.isConfirmed = true
    } finally {
      progress.isComparing = false
    }
  }

  /** @returns the keys that the writes replace. For a first copy, also those that are locked or expire */
  async #fetchDifferences(rows: ReadTxn, source: KVPullReply, isFirst: boolean, writes: Writes) {
    const plan = new CopyPlan(rows, this.#prefix, writes.add)
    const differences = await this.#inSlices(differingSpans(rows, this.#prefix, source.Digests, newHash))
    if (differences.reduce((sum, { missingBytes }) => sum + missingBytes, 0) > COPY_BYTES_MAX) throw refused(TOO_LARGE)
    if (isFirst) await this.#inSlices(findHeldKeys(rows, this.#prefix, plan.replaced))
    for (const { at, hasOwnKeys } of differences) {
      // Nothing will be written, and the span cannot add a conflict.
      if (isFirst && plan.replaced.count > 0 && !hasOwnKeys) continue
      const { Contents, Epoch, Index } = await this.#pull('span', source, at)
      const { From, To } = source.Digests[at]!
      const isSpan = Contents.length === 1 && Contents[0]!.From === From && Contents[0]!.To === To
      this.#requireReply(isSpan && Epoch === source.Epoch && Index === source.Index)
      await this.#inSlices(plan.add(Contents))
    }
    return plan.replaced
  }

  #hasOwnWrites(record: StoredRecord): Promise<boolean> {
    return this.#onSnapshot((rows) => this.#inSlices(hasOwnWrites(rows, this.#prefix, record, newHash)))
  }

  /** @param lost the keys that it replaces, if the source may never have had their values, or has lost them */
  async #commit(position: SourcePosition, { encoder, written }: Writes, lost?: OwnKeys): Promise<void> {
    const { host, raft, log } = this.#deps
    const [before, writes, Written] = [this.#record()!, encoder.finish(this.#prefix), written.digest()]
    const isComplete = before.Stage === 'complete' || before.Stage === 'source'
    const setAside = lost && (await this.#setAside(lost))
    const SetAside = [...(setAside ? [setAside] : []), ...recentSetAside(before, host.date())].slice(
      0,
      SET_ASIDE_LISTED,
    )
    const record: CopyRecord = { ...before, Stage: 'complete', Position: position, Written, Ancestors: [], SetAside }
    // The removal of the declaration must not admit a write that these commands then overwrite.
    await raft.copyGuard!.holding(this.#prefix, async () => {
      if (before.Stage === 'waiting') await this.#drainWrites()
      // A new leader that finds nothing new writes nothing.
      if (before.Stage === 'complete' && writes.Count === 0 && isSamePosition(before.Position, position)) return
      await this.#store(isComplete ? record : { ...record, Stage: 'claimed' })
      const stamp = { time: Math.floor(host.date()), accessor: '' }
      if (writes.Count > 0) await this.#propose({ type: 'KVRestore', body: writes, stamp })
      if (!isComplete) await this.#store(record)
    })
    this.#position = position
    if (!isComplete) log.info('copied a replicated prefix', { prefix: this.#prefix, written: writes.Count })
  }

  /** Waits for the writes that were accepted before the prefix was held. @throws if one has changed it */
  async #drainWrites(): Promise<void> {
    const { replica, copyGuard } = this.#deps.raft
    await copyGuard!.restoresEnded()
    await replica.barrier()
    if (this.#changedAt > this.#comparedAt) throw new TransientError(CHANGED)
  }

  async #setAside({ count, listed }: OwnKeys): Promise<KVSetAside> {
    const { config, host, raft, log } = this.#deps
    const prefix = this.#prefix
    const records = raft.store.read((txn) => recordedPrefixes(txn).map((each) => lastRecord(txn, each)))
    const files = records.flatMap((record) => recentSetAside(record, host.date())).map(({ File }) => File)
    const File = await raft.copies.beforeKeyReplication(this.#changedAt, files).catch((error: unknown) => {
      throw refused(`cannot set aside the keys that the primary datacenter no longer has: ${messageOf(error)}`)
    })
    const fields = { prefix, keys: count, first: listed[0]?.Key, file: File }
    log.warn('setting aside keys of a copy that the primary datacenter has lost or never had', fields)
    host.metrics.counter('kvs.replication.set_aside', { prefix }).add(count)
    const Time = new Date(host.date()).toISOString()
    return { Time, Count: count, Keys: listed.map(({ Key }) => Key), Server: File && config.nodeName, File }
  }

  #record(): StoredRecord | undefined {
    this.#requireRunning()
    return this.#deps.raft.store.read((txn) => copyRecord(txn, this.#prefix))
  }

  #store(record: CopyRecord): Promise<void> {
    return this.#propose(recordCommand(this.#deps.config.datacenter, this.#prefix, record))
  }

  async #propose(command: Command): Promise<void> {
    const { replica, copyGuard } = this.#deps.raft
    this.#requireRunning()
    const { result } = await replica.propose(copyGuard!.permit(command))
    if (result.kind === 'failed') throw refused(result.message)
    const isApplied = result.kind === 'txn' ? result.response.Errors === null : result.kind === 'bool' && result.value
    if (!isApplied) throw new TransientError(CHANGED)
  }

  /** The marks of secret keys are stored before any key that comes with them. */
  async #pull(step: KVPullRequest['Step'], position: SourcePosition, span = 0): Promise<KVPullReply> {
    const { config, raft } = this.#deps
    const reply = await this.#call(step, position, span)
    const command = raft.store.read((txn) => markCommand(txn, config.datacenter, this.#prefix, reply.Secrets, newHash))
    if (command !== undefined) await this.#propose(command)
    return reply
  }

  async #call(Step: KVPullRequest['Step'], { Epoch, Index }: SourcePosition, Span: number): Promise<KVPullReply> {
    const { config, host, caller } = this.#deps
    const { datacenter: For, primaryDatacenter: Datacenter } = config
    const signal = new Cancellation()
    const unfollow = signal.follow(this.#stopped)
    const cancelDeadline = host.wake(host.now() + CALL_MS_MAX, () => signal.abort())
    try {
      const args = { Datacenter, Step, Prefix: this.#prefix, Secret: this.#secret, For, Epoch, Index, Span }
      return await caller.call('KVReplication.Pull', args, { signal })
    } catch (error) {
      throw new TransientError(`cannot copy from ${Datacenter}: ${signal.aborted ? 'timeout' : messageOf(error)}`)
    } finally {
      cancelDeadline()
      unfollow()
    }
  }

  #requireReply(isValid: boolean): void {
    if (!isValid) throw new TransientError(`cannot copy from ${this.#deps.config.primaryDatacenter}: incomplete reply`)
  }

  /** The declaration's removal stops this copier only after the current tick. */
  #requireRunning(): void {
    const isDeclared = this.#deps.raft.store.read((txn) => declaredAt(txn, this.#prefix)) === this.declaredAt
    if (!isDeclared) this.#stopped.abort()
    if (this.#stopped.aborted) throw new ConsulError('shutting-down')
  }

  async #onSnapshot<T>(read: (rows: ReadTxn) => Promise<T>): Promise<T> {
    this.#requireRunning()
    const { rows } = this.#deps.raft.store.snapshot()
    try {
      return await read(rows)
    } finally {
      rows.release()
    }
  }

  #inSlices<T>(work: Slices<T>): Promise<T> {
    return this.#deps.host.scheduler.run(work, this.#stopped)
  }
}

const positionOf = ({ Epoch, Index }: SourcePosition): SourcePosition => ({ Epoch, Index })
const isSamePosition = (a: SourcePosition, b: SourcePosition) => a.Epoch === b.Epoch && a.Index === b.Index
