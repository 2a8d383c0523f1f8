/**
 * Joins other nodes: at given addresses, and at those known before a restart. The state exchange itself is in
 * push-pull.ts. Source: docs/internals/serf.md.
 */

import { multiErrorText } from '../../base/go/multi-error.ts'
import type { Level } from '../../base/logging/log.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { Memberlist } from './memberlist.ts'
import type { Refusal } from './memberlist-context.ts'
import { type GossipAddress, type GossipTarget, sameAddress } from './nodes.ts'
import type { NamedTarget } from './reconnector.ts'
import type { Roster } from './roster.ts'
import type { PreviousAddress } from './serf-messages.ts'
import type { GossipTimers } from './timers.ts'

/** How long a restarted node that knows a server looks for the rest of its earlier pool, which may be gone. */
const SEARCH_MS: Millis = 600_000

export interface JoinerOptions {
  name: string
  timers: GossipTimers
  list: Memberlist
  roster: Roster
  /** Whether this node has not started to leave. */
  isAlive(): boolean
  /** Broadcasts this node's join intent. */
  announce(): void
  log(level: Level, message: string): void
}

export interface JoinRequest {
  addresses: readonly GossipTarget[]
  /** Errors of the addresses that could not be resolved. */
  unresolved?: readonly string[]
  ignoreOldEvents: boolean
  /** Called at once for each address that leads to another cluster, unless one has accepted this node. */
  onRefusal?(from: GossipTarget, refusal: Refusal): void
}

/** How the addresses of a join have responded. */
export interface JoinOutcome {
  /** Without this node itself. */
  accepted: number
  unreachable: number
  refusals: (Refusal & { from: GossipTarget })[]
}

export class Joiner {
  readonly #options: JoinerOptions
  #ignoreOldEvents = 0
  #previous: readonly PreviousAddress[] = []
  #previousByName = new Map<string, NamedTarget>()
  #searchEndsAt: Instant = 0

  constructor(options: JoinerOptions) {
    this.#options = options
  }

  /** Whether a join that ignores old events is in progress. */
  get ignoresOldEvents(): boolean {
    return this.#ignoreOldEvents > 0
  }

  /** @param done receives the number of nodes joined and, if that is 0, the errors */
  join(
    { addresses, unresolved = [], ignoreOldEvents, onRefusal }: JoinRequest,
    done: (joined: number, error: string, outcome: JoinOutcome) => void,
  ): void {
    const { list, isAlive, announce, log } = this.#options
    const outcome: JoinOutcome = { accepted: 0, unreachable: unresolved.length, refusals: [] }
    if (!isAlive()) {
      done(0, "Serf can't Join after Leave or Shutdown", outcome)
      return
    }
    let waiting = addresses.length
    let joined = 0
    const errors = [...unresolved]
    if (ignoreOldEvents) this.#ignoreOldEvents += 1
    const finish = () => {
      if (ignoreOldEvents) this.#ignoreOldEvents -= 1
      if (joined > 0) announce()
      done(joined, joined > 0 || errors.length === 0 ? '' : multiErrorText(errors), outcome)
    }
    if (waiting === 0) finish()
    for (const to of addresses) {
      list.join(to, (error, refusal) => {
        if (refusal !== undefined && outcome.accepted === 0) onRefusal?.(to, refusal)
        if (refusal !== undefined) outcome.refusals.push({ ...refusal, from: to })
        else if (error !== '') outcome.unreachable += 1
        else if (!sameAddress(to, list.options.address)) outcome.accepted += 1
        if (error === '') joined += 1
        else {
          log('debug', `memberlist: Failed to join ${to.host}: ${error}`)
          errors.push(`Failed to join ${to.host}: ${error}`)
        }
        waiting -= 1
        if (waiting === 0) finish()
      })
    }
  }

  /** Tries the previously known nodes in order, until this node knows most of them again. */
  rejoin(previous: readonly PreviousAddress[]): void {
    const { name, timers } = this.#options
    this.#previous = previous.filter((each) => each.name !== name)
    this.#searchEndsAt = timers.now + SEARCH_MS
    this.#previousByName = new Map(previous.map((each) => [each.name, { ...each.address, name: each.name }]))
    timers.after(SEARCH_MS, () => this.#previousByName.clear())
    this.#rejoinFrom(0)
  }

  /** The addresses from before a restart, until this node has found its pool again. */
  remembered(): GossipAddress[] {
    return this.#previous.map(({ address }) => address)
  }

  forgetPrevious(): void {
    this.#previous = []
    this.#previousByName.clear()
  }

  /** Where a node was before a recent restart. */
  previous(name: string): NamedTarget | undefined {
    return this.#previousByName.get(name)
  }

  /**
   * The previously known nodes that are not members, while this node has not found the pool again. After a power
   * failure the agents start in any order, and those that meet first may be a small group without a server.
   */
  missing(): NamedTarget[] {
    const { roster, timers } = this.#options
    const missing = this.#previous.filter(({ name }) => roster.get(name) === undefined)
    const knowsServer = roster.servers().some(({ status }) => status === 'alive')
    const knowsMost = 2 * missing.length <= this.#previous.length
    if (knowsServer && (knowsMost || timers.now >= this.#searchEndsAt)) this.#previous = []
    return this.#previous.length === 0 ? [] : missing.map(({ name, address }) => ({ ...address, name }))
  }

  #rejoinFrom(position: number): void {
    const { list, roster, isAlive, log } = this.#options
    const at = this.#previous.findIndex(({ name }, i) => i >= position && roster.get(name) === undefined)
    const known = this.#previous[at]
    if (known === undefined) {
      if (!list.hasOthers) log('warn', 'serf: Failed to re-join any previously known node')
      return
    }
    const shown = `${known.name}: ${known.text}`
    log('info', `serf: Attempting re-join to previously known node: ${shown}`)
    list.join({ ...known.address, name: known.name }, (error) => {
      if (error === '') log('info', `serf: Re-joined to previously known node: ${shown}`)
      else log('debug', `memberlist: Failed to join ${known.address.host}: ${error}`)
      if (isAlive() && this.missing().length > 0) this.#rejoinFrom(at + 1)
    })
  }
}
