/** One leadership's following of the failover targets: performs the effects of core/leader/failover-targets.ts. */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { CollectedGauges } from '../../../base/metrics/metrics.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import { orphanWrites, type RowWrite, stateWrites } from '../../../core/leader/failover-rows.ts'
import {
  FailoverTargets,
  HOLD_MS,
  type TargetsEffect,
  type TargetsInput,
} from '../../../core/leader/failover-targets.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import { declarations } from '../../../core/store/sites/declarations.ts'
import { declaredIn, hasFailovers, ownerOfRow, servedTargets } from '../../../core/store/sites/failover.ts'
import type { Store } from '../../../core/store/store.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import { type Driven, drive } from '../../../host/drive.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { FAILOVER_REFUSED, FAILOVER_TARGETS, FAILOVER_VOUCHED } from '../../../model/cluster/system-metadata.ts'
import type { Caller } from '../../../model/rpc.ts'
import { UNCONFIRMED_MS_MAX } from '../../../model/sites/failover.ts'
import { failoverGauges } from './gauges.ts'
import { Target } from './target.ts'
import { Writer, type WriterDeps } from './writer.ts'

/** The changes within this time cause one review, and a failed write is repeated after it. */
const REVIEW_MS: Millis = 200
/** How often the known datacenters and their distances are looked at. */
const SURVEY_MS: Millis = 5_000
/** Similar round-trip times must not move traffic back and forth, so a new order must last for this many surveys. */
const STABLE_SURVEYS = 6

export interface FollowingDeps extends WriterDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'soon' | 'afterStep' | 'scheduler'>
  store: Pick<Store, 'read' | 'snapshot' | 'onChange'>
  caller: Pick<Caller, 'call'>
  /** All known ones, nearest first. */
  datacenters(): readonly string[]
  /** Whether a server of this datacenter lacks the feature. As leader, it would never withdraw a target. */
  hasOlderServer(): boolean
  /** Whether another datacenter has only servers without it, which would log each call. */
  isOlder(datacenter: string): boolean
  log: Log
}

export class Following {
  readonly #deps: FollowingDeps
  readonly #term = { aborted: false }
  readonly #core: FailoverTargets
  readonly #driven: Driven<TargetsInput>
  readonly #targets = new Map<string, Target>()
  readonly #rows: Writer
  /** A target is skipped at once, however many rows of another are being written. */
  readonly #status: Writer
  /** They stay targets of `Nearest` for a while, since a server that has just started may not know them yet. */
  readonly #inherited: { datacenters: readonly string[]; until: Instant }
  readonly #reviewed = new Map<string, Index>()
  readonly #unsubscribe: Cancel
  #order: readonly string[] | undefined
  #reordered = { order: '', surveys: 0 }
  #isRedeclared = false
  #mayHaveOrphans = true
  #isReviewing = false
  #isReviewDue = false
  #cancelReview: Cancel | undefined
  #cancelSurvey: Cancel | undefined

  constructor(deps: FollowingDeps) {
    const { host, store } = deps
    this.#deps = deps
    this.#rows = new Writer(deps, this.#term)
    this.#status = new Writer(deps, this.#term)
    const vouchedAt = Number(store.read((txn) => systemMetadata(txn, FAILOVER_VOUCHED)) ?? 0)
    const datacenters = Math.abs(host.date() - vouchedAt) <= UNCONFIRMED_MS_MAX ? store.read(servedTargets) : []
    this.#inherited = { datacenters, until: host.now() + HOLD_MS }
    this.#core = new FailoverTargets(datacenters)
    this.#driven = drive(this.#core, host, (effect) => this.#perform(effect))
    this.#unsubscribe = store.onChange(['nodes', 'services', 'checks', 'system-metadata'], ({ changes }) => {
      const isRedeclared = changes.some(
        ({ table, key }) => table === 'system-metadata' && declaredIn(key) !== undefined,
      )
      if (isRedeclared && !this.#isRedeclared) host.soon(() => this.#onRedeclared())
      this.#isRedeclared ||= isRedeclared
      if (isRedeclared || this.#reviewed.size > 0) this.#reviewSoon()
    })
    this.#survey()
  }

  stop(): void {
    this.#term.aborted = true
    this.#unsubscribe()
    this.#driven.stop()
    this.#cancelReview?.()
    this.#cancelSurvey?.()
    for (const target of this.#targets.values()) target.hangUp()
  }

  gauges(): CollectedGauges[] {
    return this.#deps.store.read((txn) => failoverGauges(txn, this.#order ?? []))
  }

  #onRedeclared(): void {
    if (this.#term.aborted) return
    this.#isRedeclared = false
    this.#mayHaveOrphans = true
    this.#driven.send({ kind: 'redeclared' })
    this.#survey()
  }

  #survey(): void {
    const { host, store } = this.#deps
    const wanted = this.#wantedTargets()
    const known = this.#order
    const isSameSet = known?.length === wanted.length && wanted.every((each) => known.includes(each))
    const order = wanted.join()
    this.#reordered = { order, surveys: order === this.#reordered.order ? this.#reordered.surveys + 1 : 1 }
    if (!isSameSet || (order !== known.join() && this.#reordered.surveys >= STABLE_SURVEYS)) {
      // A new leader begins with the order of the last, since its own coordinate may be new.
      const kept = known === undefined ? this.#inherited.datacenters.filter((each) => wanted.includes(each)) : []
      this.#order = [...new Set([...kept, ...wanted])]
      this.#driven.send({ kind: 'targets', datacenters: this.#order })
    }
    this.#cancelSurvey?.()
    if (store.read(hasFailovers)) this.#cancelSurvey = host.wake(host.now() + SURVEY_MS, () => this.#survey())
  }

  #wantedTargets(): string[] {
    const { host, store, datacenter, datacenters, hasOlderServer, isOlder } = this.#deps
    const declared = hasOlderServer() ? [] : store.read((txn) => declarations(txn, 'failover'))
    const inherited = host.now() < this.#inherited.until ? this.#inherited.datacenters : []
    const nearest = declared.some(({ Nearest }) => Nearest) ? [...datacenters(), ...inherited] : []
    const named = declared.flatMap(({ Datacenters }) => Datacenters).sort()
    return [...new Set([...nearest, ...named])].filter((each) => each !== datacenter && !isOlder(each))
  }

  #perform(effect: TargetsEffect): void {
    const { host } = this.#deps
    switch (effect.kind) {
      case 'call':
        return void this.#targetAt(effect.datacenter).call(effect.waits)
      case 'hang-up':
        this.#targets.get(effect.datacenter)?.hangUp()
        return void this.#targets.delete(effect.datacenter)
      case 'vouch':
        return this.#writeStatus([FAILOVER_VOUCHED, String(Math.floor(host.date()))])
      case 'publish':
        this.#mayHaveOrphans = true
        this.#writeStatus()
        return this.#reviewSoon()
    }
  }

  #targetAt(datacenter: string): Target {
    const deps = { ...this.#deps, writer: this.#rows, report: this.#driven.send, onLacking: () => this.#reviewSoon() }
    const target = this.#targets.get(datacenter) ?? new Target(datacenter, deps)
    this.#targets.set(datacenter, target)
    return target
  }

  #writeStatus(...more: RowWrite[]): void {
    this.#status.write((txn) => this.#statusWrites(txn, more)).catch((error: unknown) => this.#onFailedWrite(error))
  }

  *#statusWrites(txn: ReadTxn, more: RowWrite[]): Slices<RowWrite[]> {
    const { log } = this.#deps
    const [before, served] = [servedTargets(txn), this.#core.served()]
    const writes = [...more]
    if (before.join() !== served.join())
      writes.push([FAILOVER_TARGETS, served.length > 0 ? JSON.stringify(served) : undefined])
    const lacking = [...this.#targets].flatMap(([name, { lacking }]) => lacking.map((each) => `${fold(each)} ${name}`))
    const refused = lacking.length > 0 ? JSON.stringify(lacking) : undefined
    if (refused !== systemMetadata(txn, FAILOVER_REFUSED)) writes.push([FAILOVER_REFUSED, refused])
    if (this.#order?.length === 0 && systemMetadata(txn, FAILOVER_VOUCHED) !== undefined)
      writes.push([FAILOVER_VOUCHED])
    for (const datacenter of served)
      if (!before.includes(datacenter)) log.info('following a failover target', { datacenter })
    for (const datacenter of before.filter((each) => !served.includes(each) && this.#order?.includes(each))) {
      const error = this.#targets.get(datacenter)?.lastError || 'it has not answered'
      log.warn('skipping a failover target', { datacenter, error })
    }
    return writes
  }

  #reviewSoon(): void {
    const { host } = this.#deps
    this.#isReviewDue = true
    if (this.#isReviewing || this.#term.aborted) return
    this.#isReviewing = true
    this.#cancelReview = host.wake(host.now() + REVIEW_MS, () => void this.#review())
  }

  async #review(): Promise<void> {
    this.#isReviewDue = false
    try {
      await this.#status.write((txn) => this.#statusWrites(txn, []))
      await this.#rows.write((txn) => stateWrites(txn, this.#reviewed))
      if (this.#mayHaveOrphans) await this.#rows.write((txn) => this.#orphanWrites(txn))
    } catch (error) {
      this.#onFailedWrite(error)
    }
    this.#isReviewing = false
    if (this.#isReviewDue) this.#reviewSoon()
  }

  *#orphanWrites(txn: ReadTxn): Slices<RowWrite[]> {
    this.#mayHaveOrphans = false
    const writes = yield* orphanWrites(txn, (datacenter) => this.#core.keepsRows(datacenter))
    for (const [key] of writes) {
      const [service, datacenter] = ownerOfRow(key)
      this.#targets.get(datacenter)?.forget(service)
    }
    return writes
  }

  #onFailedWrite(error: unknown): void {
    if (this.#term.aborted) return
    this.#deps.log.debug('failed to store the state of failovers', { error: messageOf(error) })
    this.#reviewed.clear()
    this.#mayHaveOrphans = true
    this.#reviewSoon()
  }
}
