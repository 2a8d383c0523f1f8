/**
 * The uses that an agent has served since its last report. Nothing is evicted. As the table fills, the callers with the
 * most rows lose detail, first their names and then their addresses, so that room remains for the others.
 */
import { detached } from '../../base/cache/heap-size.ts'
import type { Index, WallMs } from '../../base/text/units.ts'
import type { UseKind, UseVia } from '../../model/cluster/use.ts'
import { coarser, NAME_CHARS_MAX } from './names.ts'

/** With the limits on text, the table takes less than 24 MiB. */
export const PENDING_ROWS_MAX = 8192
/** The named rows of one token at one address. Its further keys are merged by their first folder. */
export const CALLER_ROWS_MAX = 512
/** Those of a caller once the table is half full. */
const CROWDED_CALLER_ROWS_MAX = 32
/** The further rows of a caller for such folders. */
const FOLDER_ROWS_MAX = 16
/** Once the table is half full, the further addresses of a token with this many rows are merged. */
const TOKEN_ROWS_MAX = 1024
/** A name is cut at the servers, which need what follows the cut to recognize a secret across it. */
export const SECRET_CHARS_MAX = 128

export interface PendingUse {
  kind: UseKind
  name: string
  secret: string
  /** Empty for several. */
  address: string
  via: UseVia
  firstAt: WallMs
  lastAt: WallMs
  /** Of the last read that has had one. */
  index: Index
  found: boolean
}

export class PendingUses {
  #hasDropped = false
  readonly #rows = new Map<string, PendingUse>()
  /** The numbers of rows, by secret, and by address and secret. */
  readonly #ofTokens = new Map<string, number>()
  readonly #ofCallers = new Map<string, number>()
  /** A busy caller's requests come in runs, which then build no key. */
  #lastRequest: PendingUse | undefined
  readonly #isValid: (secret: string) => boolean
  readonly #onCrowded: () => void

  /**
   * @param isValid whether a secret is known to be that of a token
   * @param onCrowded called when the table becomes half full
   */
  constructor(isValid: (secret: string) => boolean, onCrowded: () => void) {
    this.#isValid = isValid
    this.#onCrowded = onCrowded
  }

  get size(): number {
    return this.#rows.size
  }

  /** @returns the row that stands for the use, for the caller to note the outcome of a read; undefined if it is merged */
  add(now: WallMs, via: UseVia, address: string, secret: string, kind: UseKind, name: string): PendingUse | undefined {
    if (secret.length > SECRET_CHARS_MAX) return undefined
    const last = this.#lastRequest
    if (last?.kind === kind && last.secret === secret && last.address === address && last.via === via) {
      if (now > last.lastAt) last.lastAt = now
      return last
    }
    const start = name.length > NAME_CHARS_MAX ? name.slice(0, NAME_CHARS_MAX + SECRET_CHARS_MAX) : name
    const key = `${via}\0${kind}\0${address}\0${secret}\0${start}`
    const row = this.#rows.get(key)
    if (row === undefined)
      return this.#open(key, {
        kind,
        name: start,
        secret,
        address,
        via,
        firstAt: now,
        lastAt: now,
        index: 0,
        found: false,
      })
    if (now > row.lastAt) row.lastAt = now
    if (kind === 'request') this.#lastRequest = row
    return row
  }

  /** Adds the uses of another thread, or those that could not be reported. */
  merge({ rows, hasDropped }: TakenUses): void {
    this.#hasDropped ||= hasDropped
    for (const { kind, name, secret, address, via, firstAt, lastAt, index, found } of rows) {
      const row = this.add(lastAt, via, address, secret, kind, name)
      if (row === undefined) continue
      row.firstAt = Math.min(row.firstAt, firstAt)
      if (row.index === 0 || (index > 0 && row.lastAt === lastAt)) Object.assign(row, { index, found })
    }
  }

  /** Empties the table. */
  take(): TakenUses {
    const taken = { rows: [...this.#rows.values()], hasDropped: this.#hasDropped }
    for (const table of [this.#rows, this.#ofTokens, this.#ofCallers]) table.clear()
    this.#hasDropped = false
    this.#lastRequest = undefined
    return taken
  }

  #open(key: string, use: PendingUse): PendingUse | undefined {
    const { kind, name, secret, address, via, lastAt } = use
    const isCrowded = this.#rows.size >= PENDING_ROWS_MAX / 2
    const caller = `${address}\0${secret}`
    const ofCaller = this.#ofCallers.get(caller) ?? 0
    const ofToken = this.#ofTokens.get(secret) ?? 0
    if (isCrowded && ofToken >= TOKEN_ROWS_MAX && address !== '') return this.add(lastAt, via, '', secret, kind, name)
    const namedMax = isCrowded && address !== '' ? CROWDED_CALLER_ROWS_MAX : CALLER_ROWS_MAX
    const isMerged = kind === 'some-keys' || kind === 'some-services'
    const merged = ofCaller >= namedMax + (isMerged ? FOLDER_ROWS_MAX : 0) ? coarser(kind, name) : undefined
    if (merged !== undefined) {
      this.add(lastAt, via, address, secret, merged.kind, merged.name)
      return undefined
    }
    // Anyone can make up secrets. Other rows come from replies, which those do not get.
    const isDoubtful = isCrowded && kind === 'request' && ofToken === 0 && !this.#isValid(secret)
    if (isDoubtful || this.#rows.size >= PENDING_ROWS_MAX) {
      this.#hasDropped = true
      return undefined
    }
    const row = { ...use, name: detached(name), secret: detached(secret), address: detached(address) }
    this.#rows.set(detached(key), row)
    this.#ofCallers.set(detached(caller), ofCaller + 1)
    this.#ofTokens.set(row.secret, ofToken + 1)
    if (this.#rows.size === PENDING_ROWS_MAX / 2) this.#onCrowded()
    return row
  }
}

export interface TakenUses {
  rows: PendingUse[]
  /** Whether there was no room for some uses. */
  hasDropped: boolean
}
