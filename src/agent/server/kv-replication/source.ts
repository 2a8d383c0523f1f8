/** The primary's side of one replicated prefix, for one epoch: it serves changes, digests and spans to the copiers. */
import { createHash } from 'node:crypto'
import { quoteGo } from '../../../base/go/quote.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index, Millis } from '../../../base/text/units.ts'
import { Journal } from '../../../core/kv-replication/journal.ts'
import { beginEpoch, isSource, NO_POSITION, newRecord } from '../../../core/kv-replication/lineage.ts'
import { secretsWithin } from '../../../core/kv-replication/secrets.ts'
import { digestPrefix, type NewHash, readSpans } from '../../../core/kv-replication/spans.ts'
import { HEARTBEAT_MS } from '../../../core/kv-replication/status.ts'
import type { RowsSnapshot } from '../../../core/store/engine/rows.ts'
import { kvKey } from '../../../core/store/engine/tables.ts'
import { kvTableIndex } from '../../../core/store/kv/kv.ts'
import { type CopyRecord, copyRecord, recordCommand } from '../../../core/store/sites/copies.ts'
import type { Cancel } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import { INVENTORY_PREFIX } from '../../../model/kv/inventory.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { StoredDeclarations } from '../../../model/sites/declarations.ts'
import { type KVPullReply, type KVPullRequest, overlap, type SpanDigest } from '../../../model/sites/kv-replication.ts'
import type { ReplicationDeps, Tenure } from './deps.ts'

export const newHash: NewHash = () => createHash('sha256')

/** Larger changes are found by a comparison, and sent span by span. The writes during one must seldom cause the next. */
const CHANGES_BYTES_MAX = 8 << 20
/** A comparison retains the rows that were replaced since it began. Each secondary has at most one. */
const COMPARISONS_MAX = 64
const COMPARISON_IDLE_MS: Millis = 60_000
const INVENTORIES = kvKey(INVENTORY_PREFIX)

const NOTHING: KVPullReply = {
  ...NO_POSITION,
  MustCompare: false,
  Contents: [],
  Digests: [],
  Ancestors: [],
  Secrets: [],
}

interface Comparison {
  rows: RowsSnapshot
  index: Index
  digests: SpanDigest[]
  /** Aborted before `rows` is released. */
  ended: Cancellation
  cancelExpiry?: Cancel
}

export class Source {
  readonly declaredAt: Index
  /** Why this datacenter is no source; "" if it is one. */
  readonly problem: string = ''
  readonly #deps: ReplicationDeps
  readonly #prefix: string
  readonly #record: CopyRecord
  readonly #journal: Journal
  readonly #unsubscribe: Cancel
  readonly #waiting = new Set<Cancellation>()
  /** By the secondary's name. */
  readonly #comparisons = new Map<string, Comparison>()
  #recorded: Promise<unknown> | undefined
  /** Undefined after a change of the inventories. */
  #secrets: string[] | undefined
  #isStopped = false

  constructor(deps: ReplicationDeps, declaration: StoredDeclarations['prefix'], declaredAt: Index, tenure: Tenure) {
    const { config, host, raft, log } = deps
    const { store } = raft
    const prefix = declaration.Prefix
    this.declaredAt = declaredAt
    this.#deps = deps
    this.#prefix = prefix
    const record = store.read((txn) => copyRecord(txn, prefix))
    const { kvIndex } = record && tenure.restore && record.ModifyIndex <= tenure.restore.at ? tenure.restore : tenure
    const Epoch = Buffer.from(host.random.bytes(12)).toString('hex')
    this.#record = beginEpoch(record ?? newRecord(declaredAt), { Epoch, Index: kvIndex })
    this.#journal = new Journal(prefix, store.read(kvTableIndex))
    this.#unsubscribe = store.onChange(['kvs'], ({ index, changes }) => {
      const mayMark = changes.some(({ table, key }) => table === 'kvs' && overlap(key, INVENTORIES))
      if (mayMark) this.#secrets = undefined
      // A mark is sent at once, since the same run of `consul apply` may go on to remove the declaration.
      if (this.#journal.record(index, changes) || mayMark) this.#wake()
    })
    if (isSource(config.datacenter, declaration, record)) {
      this.#recordEpoch().catch(ignoreError('the next call tries again, and reports the error'))
      return
    }
    const remedy = 'import the keys from a datacenter that has them, then remove the declaration and declare it again'
    this.problem = `datacenter ${config.datacenter} became the primary without a complete copy of ${quoteGo(prefix)}: ${remedy}`
    log.error('not serving a replicated prefix', { prefix, error: this.problem })
  }

  async pull(args: KVPullRequest, signal: CancelSignal | undefined): Promise<KVPullReply> {
    if (this.problem !== '') throw refused(this.problem)
    await this.#recordEpoch()
    this.#requireRunning()
    const reply = await this.#step(args, signal)
    // Read last, since a set records its marks before it writes their keys.
    this.#secrets ??= this.#deps.raft.store.read((txn) => secretsWithin(txn, this.#prefix))
    return { ...reply, Secrets: this.#secrets }
  }

  stop(): void {
    this.#isStopped = true
    this.#unsubscribe()
    this.#wake()
    for (const secondary of this.#comparisons.keys()) this.#endComparison(secondary)
  }

  /** No copy may learn of an epoch that the next leader does not know. */
  #recordEpoch(): Promise<unknown> {
    const { config, raft } = this.#deps
    this.#recorded ??= raft.replica
      .propose(recordCommand(config.datacenter, this.#prefix, this.#record))
      .catch((error: unknown) => {
        this.#recorded = undefined
        throw error
      })
    return this.#recorded
  }

  #step(args: KVPullRequest, signal: CancelSignal | undefined): Promise<KVPullReply> {
    if (args.Step === 'changes') return this.#changes(args, signal)
    if (args.Step === 'digests') return this.#digests(args, signal)
    if (args.Step === 'span') return this.#span(args)
    throw refused(`Invalid replication step ${quoteGo(String(args.Step))}`)
  }

  async #changes({ Epoch, Index, For }: KVPullRequest, signal: CancelSignal | undefined): Promise<KVPullReply> {
    const { host, raft } = this.#deps
    this.#endComparison(For)
    if (Epoch !== this.#record.Position.Epoch) return { ...NOTHING, MustCompare: true }
    if (this.#journal.isUnchangedSince(Index)) {
      const woken = new Cancellation()
      const unfollow = woken.follow(signal)
      this.#waiting.add(woken)
      await sleep(host, HEARTBEAT_MS, woken)
      this.#waiting.delete(woken)
      unfollow()
      this.#requireRunning()
      if (this.#journal.isUnchangedSince(Index)) return { ...NOTHING, Epoch, Index }
    }
    const spans = this.#journal.changedSince(Index)
    if (spans === undefined) return { ...NOTHING, MustCompare: true }
    const { rows } = raft.store.snapshot()
    try {
      const Contents = await host.scheduler.run(readSpans(rows, this.#prefix, spans, CHANGES_BYTES_MAX), signal)
      return Contents ? { ...NOTHING, Epoch, Index: kvTableIndex(rows), Contents } : { ...NOTHING, MustCompare: true }
    } finally {
      rows.release()
    }
  }

  async #digests({ For }: KVPullRequest, signal: CancelSignal | undefined): Promise<KVPullReply> {
    this.#endComparison(For)
    if (this.#comparisons.size >= COMPARISONS_MAX) throw refused('too many datacenters are comparing this prefix')
    const { rows } = this.#deps.raft.store.snapshot()
    const comparison: Comparison = { rows, index: kvTableIndex(rows), digests: [], ended: new Cancellation() }
    this.#comparisons.set(For, comparison)
    const Digests = await this.#read(For, comparison, digestPrefix(rows, this.#prefix, newHash), signal)
    comparison.digests = Digests
    const { Position, Ancestors } = this.#record
    return { ...NOTHING, Epoch: Position.Epoch, Index: comparison.index, Digests, Ancestors }
  }

  async #span({ Epoch, Index, For, Span }: KVPullRequest): Promise<KVPullReply> {
    const comparison = this.#comparisons.get(For)
    const span = comparison?.digests[Span]
    if (span === undefined || Epoch !== this.#record.Position.Epoch || Index !== comparison?.index)
      throw refused('the comparison has ended, by an election, a restore or a timeout')
    const Contents = await this.#read(For, comparison, readSpans(comparison.rows, this.#prefix, [span]))
    return { ...NOTHING, Epoch, Index, Contents: Contents! }
  }

  /** Reads from a comparison, which then lasts for another while. */
  #read<T>(secondary: string, comparison: Comparison, work: Slices<T>, signal?: CancelSignal): Promise<T> {
    const { host } = this.#deps
    comparison.cancelExpiry?.()
    comparison.cancelExpiry = host.wake(host.now() + COMPARISON_IDLE_MS, () => this.#endComparison(secondary))
    return host.scheduler.run(work, {
      get aborted() {
        return comparison.ended.aborted || signal?.aborted === true
      },
    })
  }

  #endComparison(secondary: string): void {
    const comparison = this.#comparisons.get(secondary)
    if (comparison === undefined) return
    this.#comparisons.delete(secondary)
    comparison.cancelExpiry?.()
    comparison.ended.abort()
    comparison.rows.release()
  }

  #wake(): void {
    for (const waiting of this.#waiting) waiting.abort()
  }

  #requireRunning(): void {
    if (this.#isStopped) throw new ConsulError('no-leader')
  }
}
