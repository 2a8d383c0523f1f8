/**
 * The servers post failures to a receiver, whose view must follow the catalog, and which must hear of each crashed
 * agent as a failure. `receiver up|down|small` changes how it responds.
 */
import type { HealthCheck, HistoryEvent } from '../../../../src/api/index.ts'
import type { Instant } from '../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../bounds.ts'
import type { Agent } from '../model.ts'
import { findAgent, ignoreUnanswered } from '../operator.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

/** Longer than autopilot takes to remove a server, and short enough for the pauses of a plan. */
const STABLE_MS = 15_000
const BACKOFF_MS = 60_000
const ROUND_MS = 3000
/** Room for one event. */
const SMALL_BYTES_MAX = 900

class Receiver {
  mode = 'up'
  /** From this time on, the leader has no reason to wait. */
  readyAt: Instant = 0
  /** The crashes that it has yet to hear of, by node name. */
  readonly crashes = new Map<string, Agent>()
  readonly #walk: Walk
  readonly #critical = new Set<string>()
  readonly #bodies = new Map<string, string>()
  #complaints = new Map<string, Instant>()

  constructor(walk: Walk) {
    this.#walk = walk
  }

  respond(id: string, body: string): number {
    if ((this.#bodies.get(id) ?? body) !== body) this.#walk.fail('notifications', `the ID ${id} has two bodies`)
    this.#bodies.set(id, body)
    if (this.mode === 'down') return 503
    if (this.mode === 'small' && body.length > SMALL_BYTES_MAX) return 413
    for (const { Type, Node, CheckID, Status, Cause } of JSON.parse(body).Events as HistoryEvent[]) {
      this.#walk.note(`  notified: ${[Type, Node, CheckID, Status, Cause].filter(Boolean).join(' ')}`)
      if (Status === 'critical') this.#critical.add(`${CheckID} on ${Node}`)
      else this.#critical.delete(`${CheckID} on ${Node}`)
      if (Type === 'gap') this.crashes.clear()
      else if (CheckID === 'serfHealth' && Status === 'critical') this.crashes.delete(Node)
    }
    return 200
  }

  /** Servers without data know nothing of what their predecessors have sent. */
  forget(): void {
    this.#critical.clear()
  }

  /** A complaint has a deadline of its own, so that `stable_for` gives the other judges no extra time. */
  async review(): Promise<void> {
    const walk = this.#walk
    const { now, deadlines } = walk
    const complaints = (await this.#differences().catch(ignoreUnanswered)) ?? []
    for (const [name, agent] of this.crashes) {
      if (agent.process !== undefined) this.crashes.delete(name)
      else if (now > deadlines.settledAt) complaints.push(`has not heard that ${name} has failed`)
    }
    this.#complaints = new Map(complaints.map((text) => [text, this.#complaints.get(text) ?? now]))
    for (const [text, since] of this.#complaints) {
      const from = Math.max(since, this.readyAt, deadlines.availableAt, deadlines.restoredAt)
      if (now > from + STABLE_MS + BOUNDS_MS.write) walk.fail('notifications', `the receiver ${text}`)
    }
  }

  /** The other judges compare the catalog with the model. */
  async #differences(): Promise<string[]> {
    const checks = await this.#walk.list<HealthCheck>(this.#walk.server, '/v1/health/state/any')
    const real = checks.filter(({ CheckID }) => !CheckID.startsWith('_') || CheckID.includes('_proconsul_unsynced:'))
    const byName = new Map(real.map((check) => [`${check.CheckID} on ${check.Node}`, check]))
    return [...new Set([...byName.keys(), ...this.#critical])].flatMap((name) => {
      const { Status = 'gone', ModifyIndex = 0 } = byName.get(name) ?? {}
      const isKnown = (Status === 'critical') === this.#critical.has(name)
      return isKnown ? [] : [`has not heard that ${name} is ${Status} (index ${ModifyIndex})`]
    })
  }
}

const receivers = new WeakMap<Walk, Receiver>()

export const isReceiverDown = (walk: Walk): boolean => receivers.get(walk)?.mode === 'down'

export const NOTIFICATIONS: Feature = {
  chance: 0.3,
  prepare(walk) {
    const receiver = new Receiver(walk)
    receivers.set(walk, receiver)
    walk.onWipe.push(() => receiver.forget())
    const url = walk.driver.serveWebhook((id, body) => receiver.respond(id, body))
    const ops = { url, filter: 'Status == "critical"', stable_for: `${STABLE_MS}ms` }
    // The neighbour's server would report its own view of the same nodes.
    const notifies = (agent: Agent) => agent.role === 'server' && walk.model.agents.includes(agent)
    walk.settings.push((agent) => (notifies(agent) ? { proconsul: { notify: { ops } } } : {}))
  },
  begin: async (walk) => walk.repeat(ROUND_MS, () => receivers.get(walk)!.review()),
  async obstacle(walk, [step, id]) {
    const receiver = receivers.get(walk)!
    // These can remove a node before any server has seen it fail.
    if (step === 'force-leave' || step.endsWith('-servers')) receiver.crashes.clear()
    const agent = step === 'kill' || step === 'power-off' ? await findAgent(walk, id) : undefined
    if (agent?.isReachable && agent.role !== 'remote' && walk.now >= walk.deadlines.settledAt)
      receiver.crashes.set(agent.name, agent)
    return undefined
  },
  steps: {
    receiver: {
      weight: 6,
      draw: (sketch) => [sketch.pick(['up', 'down', 'small'])],
      async take(walk, [mode]) {
        const receiver = receivers.get(walk)!
        receiver.mode = mode!
        receiver.readyAt =
          mode === 'down' ? Number.POSITIVE_INFINITY : Math.min(receiver.readyAt, walk.now + BACKOFF_MS)
      },
    },
  },
}
