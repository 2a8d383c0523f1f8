/** By when the cluster must have caught up with the model: as a whole, and for each instance. */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { BOUNDS_MS } from './bounds.ts'
import { type Agent, type Instance, type Model, SERVICES } from './model.ts'

/** DNS tells instances apart only by this. */
export const keyOf = ({ service, address }: Pick<Instance, 'service' | 'address'>) => `${service} at ${address}`

export class Deadlines {
  /** From this time on, no judge may have a complaint. */
  settledAt: Instant = 0
  /** From this time on, there must be a leader. */
  availableAt: Instant = 0
  /** Until this time, the servers' state is being replaced, and no answer is wrong. */
  restoredAt: Instant = 0
  /** A recovery is under way, in which a name that has resolved must keep resolving, also without servers. */
  isRecovering = false
  /** When the machines woke up. What they knew before may be too old for a last known answer. */
  resumedAt: Instant = 0
  healthy = new Map<string, Instance>()
  /** The last change of each instance that has ever been healthy. */
  readonly #changes = new Map<string, { dueAt: Instant; boundMs: Millis; agent: Agent | undefined }>()
  /** By data directory: the services that were on their way out of the answers when its agent crashed. */
  readonly #interrupted = new Map<string, string[]>()
  /** The data directories with which an agent has started. */
  readonly #directories = new Set<string>()
  #detectedAt: Instant = 0
  readonly #model: Model
  readonly #now: () => Instant

  constructor(model: Model, now: () => Instant) {
    this.#model = model
    this.#now = now
  }

  /** Until this time, answers may or may not have the instance. */
  dueAt(key: string): Instant {
    return this.#changes.get(key)?.dueAt ?? 0
  }

  /** The agent that has or last had the instance. */
  agentOf(key: string): Agent | undefined {
    return this.#changes.get(key)?.agent
  }

  /** Gives the cluster this long, from when it has a leader. @returns the deadline */
  allow(boundMs: Millis, from: Instant = 0): Instant {
    const dueAt = Math.max(this.#now(), this.availableAt, from) + boundMs
    this.settledAt = Math.max(this.settledAt, dueAt)
    return dueAt
  }

  /** Call after each change of the model. Only the instances that it affects are excused. */
  changed(boundMs: Millis, from?: Instant): void {
    const before = this.healthy
    this.healthy = new Map(this.#model.healthy().map((instance) => [keyOf(instance), instance]))
    const dueAt = this.allow(boundMs, from)
    for (const [key, { agent }] of [...before, ...this.healthy])
      if (before.get(key)?.isCertain !== this.healthy.get(key)?.isCertain)
        this.#changes.set(key, { dueAt: Math.max(dueAt, this.dueAt(key)), boundMs, agent })
  }

  /** Excuses the instances that have changed since that time, or were changing then. */
  reopen(since: Instant, boundMs: Millis): void {
    const dueAt = this.allow(boundMs)
    for (const change of this.#changes.values())
      if (Math.max(change.dueAt, change.agent?.cut?.until ?? 0) > since) change.dueAt = Math.max(change.dueAt, dueAt)
  }

  /** Call before an agent ends without notice. */
  interrupt(agent: Agent): void {
    const isGoing = (key: string) => !this.healthy.has(key) && this.dueAt(key) > this.#now()
    this.#interrupted.set(
      agent.directory,
      SERVICES.filter((service) => isGoing(keyOf({ service, address: agent.address }))),
    )
  }

  /** Call when an agent starts. Until it has synced, the catalog has what it last reported. */
  resume(agent: Agent, boundMs: Millis): void {
    for (const service of this.#interrupted.get(agent.directory) ?? []) {
      const key = keyOf({ service, address: agent.address })
      this.#changes.set(key, { dueAt: Math.max(this.allow(boundMs), this.dueAt(key)), boundMs, agent })
    }
    this.#interrupted.delete(agent.directory)
    if (!this.#directories.has(agent.directory)) this.#succeed(agent)
    this.#directories.add(agent.directory)
  }

  /** A new node that takes over before its predecessor has failed removes that one's instances only when it syncs. */
  #succeed({ address }: Agent): void {
    for (const service of SERVICES) {
      const key = keyOf({ service, address })
      const change = this.#changes.get(key)
      if (change !== undefined && change.dueAt > this.#now() && !this.healthy.has(key))
        change.dueAt = Math.max(change.dueAt, this.allow(BOUNDS_MS.resync))
    }
  }

  /** Call when a drain ends. It has hidden any change of the agent's instances that is still under way. */
  uncover(agent: Agent): void {
    for (const [key, change] of this.#changes)
      if (change.agent === agent && !this.healthy.has(key)) change.dueAt = Math.max(change.dueAt, this.settledAt)
  }

  /** Gossip has lost members without notice. @returns the time that it may take to find out */
  lose(count: number): Millis {
    const now = this.#now()
    const isAlone = count === 1 && now >= this.#detectedAt
    const boundMs = isAlone ? BOUNDS_MS.failure : BOUNDS_MS.failures
    this.#detectedAt = this.allow(boundMs)
    for (const [key, change] of this.#changes)
      if (change.dueAt > now && !this.healthy.has(key)) change.dueAt = Math.max(change.dueAt, this.#detectedAt)
    return boundMs
  }

  /** The servers may be unavailable for this long, after which whatever is under way starts again. */
  outage(ms: Millis): void {
    const now = this.#now()
    const delayMs = Math.max(0, now + ms - Math.max(this.availableAt, now))
    this.availableAt = Math.max(this.availableAt, now + ms)
    this.settledAt = Math.max(this.settledAt, now) + delayMs
    for (const change of this.#changes.values())
      if (change.dueAt > now) change.dueAt = Math.max(change.dueAt + delayMs, this.allow(change.boundMs))
    for (const agent of this.#model.agents) if (agent.readyAt > now) agent.readyAt += delayMs
    for (const cut of new Set(this.#model.agents.map((agent) => agent.cut)))
      if (cut !== undefined && cut.until > now) cut.until += delayMs
  }
}
