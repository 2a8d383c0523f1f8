/** Runs a delivery for each configured destination while this server leads, and keeps their replicated cursors. */
import { deepEqual } from '../../base/data/deep-equal.ts'
import type { Log } from '../../base/logging/log.ts'
import type { Index } from '../../base/text/units.ts'
import { exactKey } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { DestinationStatus } from '../../model/catalog/history.ts'
import { type Destination, NOTIFY_CURSOR_PREFIX } from '../../model/catalog/notify.ts'
import type { Replica } from '../raft/replica.ts'
import type * as Deliveries from './delivery.ts'
import type { Journal } from './journal.ts'

export interface NotifierDeps {
  host: Host
  log: Log
  datacenter: string
  store: Pick<Store, 'read' | 'applied'>
  propose: Replica['propose']
  /** Absent if the history is off, and then there are no destinations. */
  journal: Journal | undefined
  /** Whether all servers can apply system metadata. If not, the cursors live only in the leader's memory. */
  canStore(): boolean
}

export class Notifier {
  readonly #deps: NotifierDeps
  #module: typeof Deliveries | undefined
  #destinations: readonly Destination[] = []
  /**
   * They stay when the leadership ends: a restored snapshot has older cursors, and must not cause old notifications.
   */
  readonly #deliveries = new Map<string, Deliveries.Delivery>()
  #isLeading = false

  constructor(deps: NotifierDeps) {
    this.#deps = deps
  }

  async configure(destinations: readonly Destination[]): Promise<void> {
    if (destinations.length > 0) this.#module ??= await import('./delivery.ts')
    this.#destinations = destinations
    for (const [name, delivery] of this.#deliveries) {
      if (destinations.some((each) => each.name === name)) continue
      delivery.stop()
      this.#deliveries.delete(name)
    }
    if (this.#isLeading) this.#deliver(false)
  }

  start(): void {
    this.#isLeading = true
    this.#deliver(true)
  }

  stop(): void {
    this.#isLeading = false
    for (const delivery of this.#deliveries.values()) delivery.stop()
  }

  statuses(): DestinationStatus[] {
    const idle = { Failures: 0, LastError: '', FailingSince: null, LastDelivery: null }
    return this.#destinations.map(({ name, format }) => {
      const delivery = this.#isLeading ? this.#deliveries.get(name) : undefined
      return delivery?.status() ?? { Name: name, Format: format, ...idle }
    })
  }

  /** @returns undefined if there is no such destination, and otherwise the error or "" */
  async test(name: string): Promise<string | undefined> {
    const destination = this.#destinations.find((each) => each.name === name)
    return destination && this.#module!.sendSample(this.#deps.host, this.#deps.datacenter, destination)
  }

  /** @param restarts whether those with unchanged settings start again too */
  #deliver(restarts: boolean): void {
    const { host, log, datacenter, store, journal } = this.#deps
    const cursors = this.#storedCursors()
    for (const destination of journal === undefined ? [] : this.#destinations) {
      const { name } = destination
      const [previous, stored] = [this.#deliveries.get(name), cursors.get(name)]
      cursors.delete(name)
      if (!restarts && deepEqual(previous?.destination, destination)) continue
      previous?.stop()
      // A new destination starts with the next event.
      const isNew = stored === undefined && (previous === undefined || (restarts && this.#deps.canStore()))
      const cursor = isNew ? store.applied : Math.min(Math.max(stored ?? 0, previous?.cursor ?? 0), store.applied)
      const saveCursor = (index: Index) => this.#write(name, 'upsert', String(index))
      const deps = { host, log, journal: journal!, datacenter, destination, cursor, saveCursor }
      this.#deliveries.set(name, new this.#module!.Delivery(deps, stored))
    }
    for (const name of cursors.keys()) {
      log.warn('notifications to a destination end, because the leader does not have it', { destination: name })
      // If it fails, the next leader repeats it.
      this.#write(name, 'delete', '').catch(() => {})
    }
  }

  #storedCursors(): Map<string, Index> {
    const rows = this.#deps.store.read((txn) => [...txn.prefix('system-metadata', exactKey(NOTIFY_CURSOR_PREFIX))])
    return new Map(rows.map(({ Key, Value }) => [Key.slice(NOTIFY_CURSOR_PREFIX.length), Number(Value) || 0]))
  }

  async #write(name: string, Op: 'upsert' | 'delete', Value: string): Promise<void> {
    const { datacenter: Datacenter, propose, canStore } = this.#deps
    const Entry = { Key: NOTIFY_CURSOR_PREFIX + name, Value, CreateIndex: 0, ModifyIndex: 0 }
    if (canStore()) await propose({ type: 'SystemMetadata', body: { Datacenter, Op, Entry } })
  }
}
