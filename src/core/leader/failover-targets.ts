/**
 * The leader's view of the datacenters that services fail over to: when each is called, and whether its instances may
 * be served. One call at a time covers all services of a target (docs/internals/failover.md).
 *
 *   inherited: served under the previous leader, and still served until it answers or is silent for too long
 *   served:    it answers, and all its updates have been stored once
 *   held:      skipped, but its rows are kept, so that its return costs no more than the changes since
 *   empty:     skipped, without rows
 */
import { assert } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import type { Instant, Millis } from '../../base/text/units.ts'

/** How long a call waits for a change. Its reply is also the sign of life. */
export const WAIT_MS: Millis = 1_500
/** A waiting call is not hedged. So one that is this late is replaced by one that does not wait, and is. */
const OVERDUE_MS: Millis = 2_250
const TIMEOUT_MS: Millis = 15_000
/** A target that has not answered for this long is skipped. */
export const SILENCE_MS: Millis = 4_500
export const HOLD_MS: Millis = 60_000
/** The changes within this time share a call. */
const PAUSE_MS: Millis = 100
const RETRY_MS: Millis = 500
const SKIPPED_RETRY_MS: Millis = 1_000
/** How often the leader records that the served targets are current, for its successor. */
export const VOUCH_MS: Millis = 60_000

export type Phase = 'inherited' | 'served' | 'held' | 'empty'

export type TargetsInput =
  /** All targets, nearest first. */
  | { kind: 'targets'; datacenters: readonly string[] }
  /** The services have changed, so the calls that are waiting ask for the wrong ones. */
  | { kind: 'redeclared' }
  /** `stored` or `failed` follows. */
  | { kind: 'answered'; datacenter: string }
  | { kind: 'stored'; datacenter: string; isComplete: boolean }
  | { kind: 'failed'; datacenter: string }

export type TargetsEffect =
  /** It replaces the call in flight. */
  | { kind: 'call'; datacenter: string; waits: boolean }
  /** It is no target any more. */
  | { kind: 'hang-up'; datacenter: string }
  /** `served` or `keepsRows` has changed. */
  | { kind: 'publish' }
  | { kind: 'vouch' }

interface Target {
  phase: Phase
  /** When the first call began that has had no answer. */
  silentSince: Instant | undefined
  heldUntil: Instant
  /** When the next call begins, in place of any in flight; undefined while a reply is being stored. */
  callAt: Instant | undefined
  /** Whether it may wait for a change, and whether the one in flight does. */
  waits: boolean
  isWaiting: boolean
}

const isServed = ({ phase }: Target) => phase === 'served' || phase === 'inherited'

export class FailoverTargets implements Core<TargetsInput, TargetsEffect> {
  /** Nearest first. */
  #targets = new Map<string, Target>()
  #inherited: readonly string[]
  #vouchAt: Instant = 0
  #effects: TargetsEffect[] = []

  /** @param inherited the targets that are being served, unless they were vouched for too long ago */
  constructor(inherited: readonly string[]) {
    this.#inherited = inherited
  }

  /** Nearest first. */
  served(): string[] {
    return [...this.#targets].filter(([, target]) => isServed(target)).map(([datacenter]) => datacenter)
  }

  keepsRows(datacenter: string): boolean {
    return (this.#targets.get(datacenter)?.phase ?? 'empty') !== 'empty'
  }

  step(now: Instant, input: TargetsInput | Tick): void {
    if (input.kind === 'targets') this.#retarget(now, input.datacenters)
    else if (input.kind === 'redeclared') {
      for (const target of this.#targets.values()) {
        target.waits = false
        // Any other call must be left to finish, or a series of declarations would make the target seem silent.
        if (target.isWaiting) target.callAt = Math.min(target.callAt!, now + PAUSE_MS)
      }
    } else if (input.kind !== 'tick') this.#onOutcome(now, input)
    for (const [datacenter, target] of this.#targets) this.#advance(now, datacenter, target)
    if (this.#mayVouch() && now >= this.#vouchAt) {
      this.#vouchAt = now + VOUCH_MS
      this.#effects.push({ kind: 'vouch' })
    }
  }

  take(): TargetsEffect[] {
    return this.#effects.splice(0)
  }

  wakeAt(): Instant | null {
    const times = [...this.#targets.values()].flatMap((target) => [target.callAt, this.#demotionAt(target)])
    if (this.#mayVouch()) times.push(this.#vouchAt)
    const at = times.reduce<Instant>((first, time) => Math.min(first, time ?? first), Number.POSITIVE_INFINITY)
    return Number.isFinite(at) ? at : null
  }

  check(): void {
    for (const { phase, callAt, silentSince, isWaiting } of this.#targets.values()) {
      const isStoring = callAt === undefined
      assert(
        !isStoring || (silentSince === undefined && phase !== 'empty'),
        'a target that has answered keeps its rows',
      )
      assert(!isWaiting || silentSince !== undefined, 'a call in flight counts as silence')
    }
  }

  #retarget(now: Instant, datacenters: readonly string[]): void {
    const before = this.#targets
    const added = (datacenter: string): Target => {
      const phase = this.#inherited.includes(datacenter) ? 'inherited' : 'held'
      return { phase, silentSince: undefined, heldUntil: now + HOLD_MS, callAt: now, waits: false, isWaiting: false }
    }
    this.#targets = new Map(datacenters.map((each) => [each, before.get(each) ?? added(each)]))
    this.#inherited = []
    for (const datacenter of before.keys())
      if (!this.#targets.has(datacenter)) this.#effects.push({ kind: 'hang-up', datacenter })
    this.#effects.push({ kind: 'publish' })
  }

  #onOutcome(now: Instant, input: Extract<TargetsInput, { datacenter: string }>): void {
    const target = this.#targets.get(input.datacenter)
    if (target === undefined) return
    target.isWaiting = false
    if (input.kind === 'answered') {
      target.silentSince = target.callAt = undefined
      target.heldUntil = now + HOLD_MS
      target.waits = true
      if (target.phase === 'empty') target.phase = 'held'
    } else if (input.kind === 'failed') {
      target.silentSince ??= now
      target.callAt = now + (isServed(target) ? RETRY_MS : SKIPPED_RETRY_MS)
      target.waits = false
    } else {
      target.callAt = now + PAUSE_MS
      target.waits &&= input.isComplete
      if (input.isComplete && target.phase !== 'served') this.#enter(target, 'served')
    }
  }

  #advance(now: Instant, datacenter: string, target: Target): void {
    if (now >= (this.#demotionAt(target) ?? Number.POSITIVE_INFINITY)) {
      target.heldUntil = now + HOLD_MS
      this.#enter(target, isServed(target) ? 'held' : 'empty')
    }
    if (target.callAt === undefined || now < target.callAt) return
    const { waits } = target
    target.silentSince ??= now
    target.callAt = now + (waits ? OVERDUE_MS : TIMEOUT_MS)
    target.isWaiting = waits
    target.waits = false
    this.#effects.push({ kind: 'call', datacenter, waits })
  }

  #demotionAt(target: Target): Instant | undefined {
    if (target.silentSince === undefined || target.phase === 'empty') return undefined
    return isServed(target) ? target.silentSince + SILENCE_MS : target.heldUntil
  }

  #enter(target: Target, phase: Phase): void {
    target.phase = phase
    this.#effects.push({ kind: 'publish' })
  }

  #mayVouch(): boolean {
    const phases = [...this.#targets.values()].map(({ phase }) => phase)
    return phases.includes('served') && !phases.includes('inherited')
  }
}
