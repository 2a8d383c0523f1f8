/** The calls to one target, and the storing of their replies. core/leader/failover-targets.ts decides when. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { isTargetOf, type RowWrite, updateWrites } from '../../../core/leader/failover-rows.ts'
import { SILENCE_MS, type TargetsInput, WAIT_MS } from '../../../core/leader/failover-targets.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import { declarations, findDeclaration } from '../../../core/store/sites/declarations.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { StoredDeclarations } from '../../../model/sites/declarations.ts'
import type { FailoverUpdates, ServiceUpdate } from '../../../model/sites/failover.ts'
import type { Writer } from './writer.ts'

/** A target without a leader still answers, so that its elections go unnoticed. But its catalog has stopped. */
const LEADERLESS_MS_MAX: Millis = 30_000

export interface TargetDeps {
  host: Pick<Host, 'now'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  writer: Writer
  report(input: TargetsInput): void
  /** Called when `lacking` has changed. */
  onLacking(): void
  log: Log
}

export class Target {
  /** Why the last call has failed; "" if it has not. */
  lastError = ''
  /** The services that it has refused for too long. */
  lacking: readonly string[] = []
  readonly #datacenter: string
  readonly #deps: TargetDeps
  /** What is stored of each service, by its folded name. */
  readonly #stored = new Map<string, Pick<ServiceUpdate, 'Version' | 'Index'>>()
  #refusedSince = new Map<string, Instant>()
  #index: Index = 0
  #signal: Cancellation | undefined

  constructor(datacenter: string, deps: TargetDeps) {
    this.#datacenter = datacenter
    this.#deps = deps
  }

  async call(waits: boolean): Promise<void> {
    const { report, log } = this.#deps
    const datacenter = this.#datacenter
    this.hangUp()
    const signal = new Cancellation()
    this.#signal = signal
    try {
      const reply = await this.#ask(waits, signal)
      if (signal.aborted) return
      if (reply.LastContact > LEADERLESS_MS_MAX * NANOS_PER_MS) throw new Error('it has no leader')
      report({ kind: 'answered', datacenter })
      const isComplete = await this.#store(reply)
      this.lastError = ''
      if (!signal.aborted) report({ kind: 'stored', datacenter, isComplete })
    } catch (error) {
      if (signal.aborted) return
      this.lastError = messageOf(error)
      log.debug('failed to follow a failover target', { datacenter, error: this.lastError })
      report({ kind: 'failed', datacenter })
    }
  }

  hangUp(): void {
    this.#signal?.abort()
  }

  /** Call it when rows of the service are deleted. */
  forget(service: string): void {
    this.#stored.delete(fold(service))
  }

  #declared(): StoredDeclarations['failover'][] {
    const all = this.#deps.store.read((txn) => declarations(txn, 'failover'))
    return all.filter((each) => isTargetOf(each, this.#datacenter))
  }

  #ask(waits: boolean, signal: Cancellation): Promise<FailoverUpdates> {
    const { caller } = this.#deps
    const declared = this.#declared()
    const names = new Set(declared.map(({ Service }) => fold(Service)))
    for (const name of this.#stored.keys()) if (!names.has(name)) this.#stored.delete(name)
    const Services = declared.map(({ Service, Secret }) => ({
      Service,
      Secret,
      Version: '',
      Index: 0,
      ...this.#stored.get(fold(Service)),
    }))
    // The versions decide what is new. The index only lets the call wait, so a restore in the target delays one reply.
    const blocking = waits ? { MinQueryIndex: this.#index, MaxQueryTime: WAIT_MS * NANOS_PER_MS } : {}
    return caller.call(
      'Failover.Updates',
      { Datacenter: this.#datacenter, AllowStale: true, ...blocking, Services },
      { signal },
    )
  }

  /** @returns whether the rows of all services are current now */
  async #store({ Index, Updates, Refused, HasMore }: FailoverUpdates): Promise<boolean> {
    this.#index = Index
    const updates = [...Updates, ...this.#abandon(Refused)]
    try {
      if (updates.length > 0) await this.#deps.writer.write((txn) => this.#plan(txn, updates))
    } catch (error) {
      for (const { Service } of updates) this.forget(Service)
      throw error
    }
    // A service may have been declared during the call, or have lost its rows.
    const isKnown = (name: string) => this.#stored.has(fold(name)) || this.#refusedSince.has(name)
    return !HasMore && this.#declared().every(({ Service }) => isKnown(Service))
  }

  *#plan(txn: ReadTxn, updates: readonly ServiceUpdate[]): Slices<RowWrite[]> {
    const planned: RowWrite[][] = []
    for (const update of updates) {
      const { Service, Version, Index } = update
      if (!isTargetOf(findDeclaration(txn, 'failover', Service), this.#datacenter)) continue
      const writes = yield* updateWrites(txn, this.#datacenter, update)
      // The next call then asks for all its instances.
      if (writes === undefined) this.forget(Service)
      else {
        this.#stored.set(fold(Service), { Version, Index })
        planned.push(writes)
      }
      yield
    }
    return planned.flat()
  }

  /**
   * A target refuses a service until the declaration has reached it, also after a restore. That is treated like silence.
   * @returns the updates that empty the services which it has refused for too long
   */
  #abandon(refused: readonly string[]): ServiceUpdate[] {
    const now = this.#deps.host.now()
    this.#refusedSince = new Map(refused.map((name) => [name, this.#refusedSince.get(name) ?? now]))
    const before = this.lacking
    this.lacking = refused.filter((name) => now - this.#refusedSince.get(name)! >= SILENCE_MS - WAIT_MS)
    if (before.join(' ') !== this.lacking.join(' ')) this.#deps.onLacking()
    const unemptied = this.lacking.filter((name) => this.#stored.get(fold(name))?.Version !== '')
    return unemptied.map((Service) => {
      const advice = 'check the replication token of the secondary datacenter'
      this.#deps.log.warn(`skipping a failover target that lacks the declaration; ${advice}`, {
        service: Service,
        datacenter: this.#datacenter,
      })
      return { Service, Version: '', Index: 0, Hashes: [], Instances: [] }
    })
  }
}
