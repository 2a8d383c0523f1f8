/**
 * Decides when a dialer connects to which of its peer's addresses (docs/internals/peering.md). A round tries all
 * addresses: the next one as soon as the previous one fails or is slow. Connections race, but streams are opened one at
 * a time, because two addresses may lead to the same leader, where a second stream would displace the first.
 */
import { unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import { minOf } from '../../base/data/lists.ts'
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { backoffMs } from '../../base/time/backoff.ts'

/** Head start of an attempt over the next address. */
const STAGGER_MS: Millis = 200
/**
 * The least time for which an unanswered `Open` holds back others. On a slow link it is twice the connection's setup.
 */
const OPEN_MS: Millis = 400
/**
 * An address is dialed again beside an attempt this old, since a load balancer may have sent that to a frozen server.
 */
const OVERLAP_MS: Millis = 1_000
const ATTEMPT_MS: Millis = 10_000
/** The pause between rounds doubles from the first value up to one of the others. */
const PAUSE_MS: Millis = 25
const EARLY_PAUSE_MS_MAX: Millis = 250
const PAUSE_MS_MAX: Millis = 1_000
const REJECTED_PAUSE_MS_MAX: Millis = 15_000
/** How long an outage may be an election. */
const EARLY_MS: Millis = 30_000
/** A stream that ends sooner does not reset the backoff. */
const STABLE_MS: Millis = 2_000
/** The list comes from the peer. */
const ADDRESSES_MAX = 64
const REPORTED_MAX = 3

export interface DialFailure {
  /** `rejected`: the peer's leader does not accept this peering, which only an operator can change. */
  kind: 'follower' | 'rejected' | 'error'
  message: string
  /** Where a follower says that the leader is. It only orders the known addresses, and is never dialed itself. */
  leader?: string
}

export type DialInput =
  /** In order of preference. */
  | { kind: 'addresses'; addresses: readonly string[] }
  | { kind: 'connected'; attempt: number }
  /** The attempt has become the stream, and replaces any other. */
  | { kind: 'accepted'; attempt: number }
  | { kind: 'failed'; attempt: number; failure: DialFailure }
  /** The stream is silent: its server may be gone, and another may lead. */
  | { kind: 'suspect'; suspect: boolean }
  | { kind: 'ended' }

export type DialEffect =
  | { kind: 'connect'; attempt: number; address: string }
  | { kind: 'open'; attempt: number }
  | { kind: 'cancel'; attempt: number }
  /** There is no stream, and this is why. */
  | { kind: 'failing'; message: string }

interface Attempt {
  address: string
  startedAt: Instant
  phase: 'connecting' | 'connected' | 'opening'
  setupMs: Millis
}

export class DialPolicy implements Core<DialInput, DialEffect> {
  readonly #random: Random
  readonly #attempts = new Map<number, Attempt>()
  /** The latest failure of each address since there was a stream. */
  readonly #failures = new Map<string, DialFailure>()
  /**
   * The leader's rejection, until the peer is unreachable: a gateway or load balancer leads to followers in between.
   */
  #lastRejection: string | undefined
  #effects: DialEffect[] = []
  #addresses: readonly string[] = []
  /** What is left of this round; undefined during the pause. */
  #round: string[] | undefined
  #rounds = 0
  #nextAt: Instant
  #lastAttempt = 0
  #opening: { attempt: number; until: Instant } | undefined
  #stream: { address: string; since: Instant; suspect: boolean } | undefined
  #outageSince: Instant

  constructor(now: Instant, random: Random) {
    this.#random = random
    this.#nextAt = this.#outageSince = now
  }

  step(now: Instant, input: DialInput | Tick): void {
    switch (input.kind) {
      case 'tick':
        break
      case 'addresses':
        this.#onAddresses(now, input.addresses.slice(0, ADDRESSES_MAX))
        break
      case 'connected': {
        const attempt = this.#attempts.get(input.attempt)
        if (attempt !== undefined) Object.assign(attempt, { phase: 'connected', setupMs: now - attempt.startedAt })
        break
      }
      case 'accepted':
        this.#onAccepted(now, input.attempt)
        break
      case 'failed':
        this.#onFailed(now, input.attempt, input.failure)
        break
      case 'suspect':
        if (this.#stream === undefined) break
        this.#stream.suspect = input.suspect
        if (input.suspect) this.#restart(now)
        else this.#cancelAll()
        break
      case 'ended':
        if (now - (this.#stream?.since ?? now) >= STABLE_MS) this.#restart(now)
        else this.#pause(now)
        this.#stream = undefined
        break
      default:
        unreachable(input)
    }
    if (this.#isDialing) this.#advance(now)
  }

  take(): DialEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  wakeAt(): Instant | null {
    if (!this.#isDialing) return null
    const deadlines = Array.from(this.#attempts.values(), ({ startedAt }) => startedAt + ATTEMPT_MS)
    return Math.min(this.#nextAt, this.#opening?.until ?? Infinity, minOf(deadlines))
  }

  get #isDialing(): boolean {
    return this.#stream === undefined || this.#stream.suspect
  }

  #onAddresses(now: Instant, addresses: readonly string[]): void {
    const hasNew = addresses.some((address) => !this.#addresses.includes(address))
    this.#addresses = addresses
    this.#round = this.#round?.filter((address) => addresses.includes(address))
    for (const address of this.#failures.keys()) if (!addresses.includes(address)) this.#failures.delete(address)
    if (hasNew && this.#isDialing) this.#restart(now)
  }

  #onAccepted(now: Instant, id: number): void {
    const attempt = this.#attempts.get(id)
    if (attempt === undefined) return
    this.#attempts.delete(id)
    this.#stream = { address: attempt.address, since: now, suspect: false }
    this.#cancelAll()
  }

  #onFailed(now: Instant, id: number, failure: DialFailure): void {
    const attempt = this.#attempts.get(id)
    if (attempt === undefined) return
    this.#attempts.delete(id)
    if (this.#opening?.attempt === id) this.#opening = undefined
    this.#failures.set(attempt.address, failure)
    if (failure.kind === 'rejected') this.#lastRejection = failure.message
    else if (this.#addresses.every((each) => this.#failures.get(each)?.kind === 'error'))
      this.#lastRejection = undefined
    if (this.#round !== undefined) {
      this.#nextAt = now
      const hinted = findLeader(this.#round, failure.leader ?? '')
      if (hinted > 0) this.#round.unshift(this.#round.splice(hinted, 1)[0]!)
    }
    const isConclusive = failure.kind === 'rejected' || this.#addresses.every((each) => this.#failures.has(each))
    if (this.#stream === undefined && isConclusive) this.#effects.push({ kind: 'failing', message: this.#summary() })
  }

  #advance(now: Instant): void {
    for (const [id, { address, startedAt }] of this.#attempts) {
      if (now < startedAt + ATTEMPT_MS) continue
      this.#effects.push({ kind: 'cancel', attempt: id })
      this.#onFailed(now, id, { kind: 'error', message: `${address} did not respond within ${ATTEMPT_MS / 1000}s` })
    }
    if (this.#opening !== undefined && now >= this.#opening.until) this.#opening = undefined
    for (const [id, attempt] of this.#attempts) {
      if (this.#opening !== undefined || attempt.phase !== 'connected') continue
      attempt.phase = 'opening'
      this.#opening = { attempt: id, until: now + Math.max(OPEN_MS, 2 * attempt.setupMs) }
      this.#effects.push({ kind: 'open', attempt: id })
    }
    if (now < this.#nextAt) return
    if (this.#round === undefined) {
      const recent = [...this.#attempts.values()].filter(({ startedAt }) => now - startedAt < OVERLAP_MS)
      const busy = [this.#stream?.address, ...recent.map(({ address }) => address)]
      this.#round = this.#addresses.filter((address) => !busy.includes(address))
    }
    const address = this.#round.shift()
    if (address === undefined) return this.#pause(now)
    this.#attempts.set(++this.#lastAttempt, { address, startedAt: now, phase: 'connecting', setupMs: 0 })
    this.#effects.push({ kind: 'connect', attempt: this.#lastAttempt, address })
    this.#nextAt = now + STAGGER_MS
  }

  #restart(now: Instant): void {
    this.#round = undefined
    this.#rounds = 0
    this.#nextAt = this.#outageSince = now
  }

  #pause(now: Instant): void {
    const isEarly = now - this.#outageSince < EARLY_MS
    const maxMs = this.#isRejected() ? REJECTED_PAUSE_MS_MAX : isEarly ? EARLY_PAUSE_MS_MAX : PAUSE_MS_MAX
    this.#round = undefined
    this.#nextAt = now + backoffMs({ firstMs: PAUSE_MS, maxMs, jitter: 0.25 }, ++this.#rounds, this.#random.float())
  }

  #cancelAll(): void {
    for (const attempt of this.#attempts.keys()) this.#effects.push({ kind: 'cancel', attempt })
    this.#attempts.clear()
    this.#failures.clear()
    this.#lastRejection = undefined
    this.#opening = undefined
  }

  #isRejected(): boolean {
    return [...this.#failures.values()].some(({ kind }) => kind === 'rejected')
  }

  #summary(): string {
    if (this.#lastRejection !== undefined) return this.#lastRejection
    const failures = this.#addresses.flatMap((address) => this.#failures.get(address) ?? [])
    const errors = failures.filter(({ kind }) => kind === 'error').map(({ message }) => message)
    const followers = failures.length - errors.length
    return [
      ...(followers === 0 ? [] : [`no leader at ${followers} of the peer's ${failures.length} addresses`]),
      ...errors.slice(0, REPORTED_MAX),
      ...(errors.length > REPORTED_MAX ? [`and ${errors.length - REPORTED_MAX} more`] : []),
    ].join('; ')
  }
}

/** Consul names the leader's Raft address, which differs in its port. @returns the position, or -1 */
function findLeader(addresses: readonly string[], leader: string): number {
  const hostOf = (address: string) => address.slice(0, address.lastIndexOf(':') + 1)
  const exact = addresses.indexOf(leader)
  return exact >= 0 ? exact : addresses.findIndex((address) => hostOf(address) === hostOf(leader))
}
