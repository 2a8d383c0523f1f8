/**
 * The cursor and the ledger of one destination, in the system metadata. A server also remembers them, because a restore
 * takes the state back, but not what the receiver has heard.
 */
import type { Index, Millis } from '../../../base/text/units.ts'
import { exactKey } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Host } from '../../../host/host.ts'
import { NOTIFY_CURSOR_PREFIX, NOTIFY_LEDGER_PREFIX } from '../../../model/catalog/notify.ts'
import type { Command } from '../../../model/command.ts'

/** How long the backlog of a destination waits for a leader that has it. */
const PAUSE_MS_MAX: Millis = 24 * 3_600_000

export interface ProgressDeps {
  host: Pick<Host, 'date'>
  datacenter: string
  store: Pick<Store, 'read' | 'applied'>
  propose(command: Command): Promise<unknown>
  /** Whether all servers can apply system metadata. If not, the progress lives only in the leader's memory. */
  canStore(): boolean
}

/** A shard of the ledger; the mark that the ledger has begun; or since when the leaders have lacked the destination. */
type Part = number | 'begun' | 'paused'

/** A part's value is its version, a space and its content. */
const versionOf = (value = '') => Number.parseInt(value, 10) || 0
const contentOf = (value = '') => value.slice(value.indexOf(' ') + 1)

export class Progress {
  /** All events up to this index are done. Undefined for a new destination. */
  cursor: Index | undefined
  readonly #deps: ProgressDeps
  readonly #cursorKey: string
  readonly #prefix: string
  readonly #parts = new Map<string, string>()

  /** The destinations of which the state has anything. */
  static storedNames(store: ProgressDeps['store']): Set<string> {
    const rows = [NOTIFY_CURSOR_PREFIX, NOTIFY_LEDGER_PREFIX].flatMap((prefix) => rowsUnder(store, prefix))
    return new Set(rows.map(({ Key }) => Key.split(':')[1]!))
  }

  constructor(deps: ProgressDeps, name: string) {
    this.#deps = deps
    this.#cursorKey = NOTIFY_CURSOR_PREFIX + name
    this.#prefix = `${NOTIFY_LEDGER_PREFIX}${name}:`
  }

  /** Takes from the state whatever is newer there. */
  refresh(): void {
    const { store } = this.#deps
    const stored = this.#stored(this.#cursorKey)
    if (stored !== undefined) this.cursor = Math.min(Math.max(Number(stored) || 0, this.cursor ?? 0), store.applied)
    for (const { Key, Value } of rowsUnder(store, this.#prefix))
      if (versionOf(Value) >= versionOf(this.#parts.get(Key))) this.#parts.set(Key, Value)
  }

  /** Call on a leader that has the destination. A new one starts with the next event. @returns the cursor */
  resume(): Index {
    this.refresh()
    if (this.cursor === undefined || this.#hasExpired()) this.cursor = this.#deps.store.applied
    this.set('paused', '')
    return this.cursor
  }

  /** Call on a leader that lacks the destination. */
  pause(): Promise<void> {
    this.refresh()
    if (this.#hasExpired()) return this.remove()
    this.set('paused', this.get('paused') || String(this.#deps.host.date()))
    return this.save()
  }

  /** @returns "" if the part was never set */
  get(part: Part): string {
    return contentOf(this.#parts.get(this.#prefix + part))
  }

  /** It differs from `get` after a restore. */
  getStored(part: Part): string {
    return contentOf(this.#stored(this.#prefix + part))
  }

  set(part: Part, content: string): void {
    if (content === this.get(part)) return
    const key = this.#prefix + part
    // A time, since the indexes in the snapshot of another cluster say nothing about its age.
    const version = Math.max(Math.floor(this.#deps.host.date()), versionOf(this.#parts.get(key)) + 1)
    this.#parts.set(key, `${version} ${content}`)
  }

  /** Writes what the state lacks. The cursor goes last, since it relies on the ledger. */
  async save(): Promise<void> {
    const { cursor } = this
    await Promise.all([...this.#parts].map(([key, value]) => this.#write(key, value)))
    if (cursor !== undefined && this.cursor !== undefined) await this.#write(this.#cursorKey, String(cursor))
  }

  async remove(): Promise<void> {
    this.refresh()
    this.cursor = undefined
    await Promise.all([this.#cursorKey, ...this.#parts.keys()].map((key) => this.#write(key, undefined)))
  }

  #hasExpired(): boolean {
    const since = this.get('paused')
    return since !== '' && this.#deps.host.date() - Number(since) > PAUSE_MS_MAX
  }

  #stored(key: string): string | undefined {
    return this.#deps.store.read((txn) => systemMetadata(txn, key))
  }

  async #write(Key: string, value: string | undefined): Promise<void> {
    const { datacenter: Datacenter, propose, canStore } = this.#deps
    if ((value !== undefined && value === this.#stored(Key)) || !canStore()) return
    const Entry = { Key, Value: value ?? '', CreateIndex: 0, ModifyIndex: 0 }
    await propose({
      type: 'SystemMetadata',
      body: { Datacenter, Op: value === undefined ? 'delete' : 'upsert', Entry },
    })
  }
}

function rowsUnder(store: ProgressDeps['store'], prefix: string) {
  return store.read((txn) => [...txn.prefix('system-metadata', exactKey(prefix))])
}
