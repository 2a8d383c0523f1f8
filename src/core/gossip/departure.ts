/**
 * Graceful leave and force-leave. Both broadcast a leave intent, and each step waits for its broadcast to finish or
 * time out. Source: docs/internals/serf.md.
 */

import { shuffle } from '../../base/random.ts'
import type { SerfConfig } from './config.ts'
import type { LamportClock } from './lamport.ts'
import type { Memberlist } from './memberlist.ts'
import type { LeaveIntent } from './messages.ts'
import { isUp } from './nodes.ts'
import type { Roster } from './roster.ts'
import type { GossipTimers } from './timers.ts'

/**
 * So many members receive a leave directly. A small pool repeats a message only four times, which can miss a member,
 * or reach only those that have just died.
 */
const WITNESSES = 10
/**
 * A force-leave advances the Lamport clock by this much. This node may have missed the latest intents, and members that
 * have the other node's last join intent would then discard the leave as older.
 */
const FORCE_LEAVE_LEAD = 1_000

export interface DeparturesOptions {
  name: string
  timers: GossipTimers
  clock: LamportClock
  config: SerfConfig
  list: Memberlist
  roster: Roster
  /** Broadcasts an intent. @param onSent called when the retransmit limit is reached */
  broadcast(intent: LeaveIntent, onSent: () => void): void
  warn(message: string): void
}

export class Departures {
  readonly #options: DeparturesOptions
  #state: 'alive' | 'leaving' | 'left' = 'alive'

  constructor(options: DeparturesOptions) {
    this.#options = options
  }

  /** Whether this node has not started to leave. */
  get isAlive(): boolean {
    return this.#state === 'alive'
  }

  leave(done: () => void): void {
    if (this.#state !== 'alive') {
      done()
      return
    }
    this.#state = 'leaving'
    const { name, timers, config, list, broadcast } = this.#options
    const hadOthers = list.hasOthers
    const finish = () => {
      this.#state = 'left'
      done()
    }
    const intent = this.#applyIntent(name, false)
    const others = list.nodes.all().filter((node) => node.name !== name && isUp(node))
    const witnesses = shuffle(others, list.options.random).slice(0, WITNESSES)
    const announcement = { type: 'user', body: list.options.codec.encodeSerf(intent) } as const
    for (const node of witnesses) list.sendTo(node, [announcement])
    const leaveMemberlist = () => {
      const dead = { type: 'dead', Incarnation: list.nodes.get(name)!.incarnation, Node: name, From: name } as const
      for (const node of witnesses) list.sendTo(node, [announcement, dead])
      list.leave(
        this.#withTimeout('timeout waiting for leave broadcast', () => {
          if (hadOthers) timers.after(config.leavePropagateMs, finish)
          else finish()
        }),
      )
    }
    if (hadOthers) broadcast(intent, this.#withTimeout('timeout while waiting for graceful leave', leaveMemberlist))
    else leaveMemberlist()
  }

  force(name: string, prune: boolean, done: () => void): void {
    const { clock, list, broadcast } = this.#options
    clock.witness(clock.time + FORCE_LEAVE_LEAD)
    const intent = this.#applyIntent(name, prune)
    if (list.hasOthers) broadcast(intent, this.#withTimeout('timed out broadcasting node removal', done))
    else done()
  }

  #applyIntent(Node: string, Prune: boolean): LeaveIntent {
    const { clock, roster } = this.#options
    const intent = { type: 'leave', LTime: clock.time, Node, Prune } as const
    clock.increment()
    roster.leaveIntent(intent)
    return intent
  }

  /** Returns a callback that calls `run` once: when invoked or after the broadcast timeout, whichever is first. */
  #withTimeout(timeoutMessage: string, run: () => void): () => void {
    const { timers, config, warn } = this.#options
    let finished = false
    const finish = () => {
      if (finished) return
      finished = true
      timers.cancel(timer)
      run()
    }
    const timer = timers.after(config.broadcastTimeoutMs, () => {
      warn(`serf: ${timeoutMessage}`)
      finish()
    })
    return finish
  }
}
