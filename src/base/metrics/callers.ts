/**
 * Charges requests to their callers, for `operator top`: the activity of a request, and the record of recent callers.
 */

import type { Identity } from '../limits/fair-queue.ts'
import { joinHostPort } from '../net/host-port.ts'
import type { Millis, WallMs } from '../text/units.ts'
import type { Activity } from './activity.ts'
import { type Account, type CallerKey, type CallerUsage, UsageTable } from './usage-table.ts'

/** The record covers the current period and the previous one. */
export const PERIOD_MS: Millis = 30_000
/** With `TOKEN_CHARS_MAX`, these keep the record below 8 MiB. */
export const ACCOUNTS_MAX = 2048
const REMAINDER_ACCOUNTS_MAX = 1024
/** The secrets that servers issue have 36 characters. */
const TOKEN_CHARS_MAX = 128

export type Watch = CallerKey & Pick<Activity, 'noteReads'>

/** Where the requests of one thread are charged. */
export interface Callers {
  account(method: string, address: string, token: string | null): Account
  /** The open blocking queries and streams. They are not evicted, so their count is exact. */
  readonly watches: Set<Watch>
  /** Tells the record of use of each request. */
  onRequest?: ((caller: CallerKey) => void) | undefined
  /** Verifies a caller's token. Absent until the thread can resolve tokens. */
  identityOf?: ((token: string, activity: Activity) => Identity) | undefined
}

/** A request or stream. What it uses before `identify` is charged then. */
export class CallerActivity implements Activity, CallerKey {
  readonly method: string
  readonly address: string
  token: string | null = null
  noteReads: (() => void) | undefined
  readonly #port: number
  readonly #callers: Callers | undefined
  #account: Account | undefined
  #earlyMs: Millis = 0
  #earlyBytes = 0

  /** @param port 0 if it is unknown */
  constructor(callers: Callers | undefined, method: string, address: string, port: number) {
    this.#callers = callers
    this.method = method
    this.address = address
    this.#port = port
  }

  get from(): string {
    return this.#port === 0 ? this.address : joinHostPort(this.address, this.#port)
  }

  get source(): string {
    return `${this.address} ${this.method}`
  }

  get identity(): Identity {
    return this.token === null ? {} : (this.#callers?.identityOf?.(this.token, this) ?? {})
  }

  /** Counts the request. Only the first call has an effect. */
  identify(token: string | null): void {
    if (this.#account !== undefined) return
    this.token = token !== null && token.length <= TOKEN_CHARS_MAX ? token : null
    const account = this.#callers?.account(this.method, this.address, this.token)
    if (account === undefined) return
    this.#account = account
    this.#callers!.onRequest?.(this)
    account.requests += 1
    account.mainMs += this.#earlyMs
    account.bytesIn += this.#earlyBytes
  }

  addTime(ms: Millis): void {
    if (this.#account === undefined) this.#earlyMs += ms
    else this.#openAccount(this.#account).mainMs += ms
  }

  addReceived(bytes: number): void {
    if (this.#account === undefined) this.#earlyBytes += bytes
    else this.#openAccount(this.#account).bytesIn += bytes
  }

  addSent(bytes: number): void {
    if (this.#account !== undefined) this.#openAccount(this.#account).bytesOut += bytes
  }

  beginWatch(): void {
    this.#callers?.watches.add(this)
  }

  endWatch(): void {
    this.#callers?.watches.delete(this)
  }

  #openAccount(account: Account): Account {
    if (!account.isClosed) return account
    this.#account = this.#callers!.account(this.method, this.address, this.token)
    return this.#account
  }
}

/** What is kept of evicted callers besides the method. */
export type Remainder = 'address' | 'token'

/**
 * Evicted usage is not lost: it is summed once by address and once by token. That shows one address with ever new
 * tokens, and one token with many addresses. What is evicted from those sums is summed by method.
 */
class Period {
  readonly callers = new UsageTable(ACCOUNTS_MAX, (evicted) => {
    for (const usage of evicted) {
      this.remainders.address[0].account(usage.method, usage.address, null).add(usage)
      this.remainders.token[0].account(usage.method, null, usage.token).add(usage)
    }
  })
  readonly remainders = { address: remainderTables(), token: remainderTables() }
}

function remainderTables(): [named: UsageTable, byMethod: UsageTable] {
  const byMethod = new UsageTable(Number.POSITIVE_INFINITY, () => {})
  const named = new UsageTable(REMAINDER_ACCOUNTS_MAX, (evicted) => {
    for (const usage of evicted) byMethod.account(usage.method, null, null).add(usage)
  })
  return [named, byMethod]
}

/** An agent's record of its callers. */
export class RecentCallers implements Callers {
  readonly watches = new Set<Watch>()
  onRequest: Callers['onRequest']
  identityOf: Callers['identityOf']
  /** The start of the record. */
  since: WallMs
  /** Set while other threads serve requests: has them `add` their usage, and returns their open watches. */
  collect: (() => Promise<OpenWatches[]>) | undefined
  #current = new Period()
  #currentSince: WallMs
  #previous: Record<Remainder, CallerUsage[]> = { address: [], token: [] }

  constructor(now: WallMs) {
    this.since = now
    this.#currentSince = now
  }

  account(method: string, address: string | null, token: string | null): Account {
    return this.#current.callers.account(method, address, token)
  }

  add(usages: readonly CallerUsage[]): void {
    for (const usage of usages) this.account(usage.method, usage.address, usage.token).add(usage)
  }

  /** Forgets the previous period, with its secrets. */
  startPeriod(now: WallMs): void {
    const callers = this.#current.callers.take()
    this.#previous = {
      address: [...callers, ...this.#remainder('address')],
      token: [...callers, ...this.#remainder('token')],
    }
    this.#current = new Period()
    this.since = this.#currentSince
    this.#currentSince = now
  }

  /** A copy of the record, which has each request once. A caller can occur several times. */
  usage(remainder: Remainder): CallerUsage[] {
    const current = [...this.#current.callers.accounts, ...this.#remainder(remainder)]
    return [...this.#previous[remainder], ...current.map((account): CallerUsage => ({ ...account }))]
  }

  #remainder(remainder: Remainder): Account[] {
    return this.#current.remainders[remainder].flatMap(({ accounts }) => accounts)
  }
}

export interface OpenWatches extends CallerKey {
  watches: number
}
