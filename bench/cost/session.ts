/** Sends requests to a cluster and measures them. It replaces the cluster after a crash or a freeze. */
import { setTimeout as delay } from 'node:timers/promises'
import { AgentLost } from './agent.ts'
import { Cluster, type ClusterOptions, type Role } from './cluster.ts'
import { resetLocalState, restoreSnapshot, type SeededIds, saveSnapshot, seed, seedUnreadable } from './data.ts'
import type { Report } from './findings.ts'
import type { Encoded, Outcome, Target } from './operation.ts'

export interface SessionOptions extends ClusterOptions {
  via: Role
  /** Adds much data that the tokens may not read. */
  unreadable?: boolean
}

/** When something ran, on the clock of the probes. */
export interface Span {
  fromMs: number
  toMs: number
}

export interface Cost {
  /** The longest pause, and the agent that had it. */
  pauseMs: number
  agent: string
  /** CPU time of all main threads. */
  busyMs: number
}

const POLL_MS = 200
/** Polls in which the agents were idle, after which a request is taken to block. */
const IDLE_POLLS_MAX = 5
const OPERATOR_IDLE_POLLS_MAX = 75
const IDLE_CPU_MS_MAX = 20

export const clockMs = () => Number(process.hrtime.bigint()) / 1e6

export class Session implements Target {
  readonly via: Role
  readonly ids: SeededIds
  readonly report: Report
  #cluster: Cluster
  readonly #options: SessionOptions
  readonly #baseline: Uint8Array

  private constructor(options: SessionOptions, report: Report, cluster: Cluster, ids: SeededIds, baseline: Uint8Array) {
    this.via = options.via
    this.ids = ids
    this.report = report
    this.#cluster = cluster
    this.#options = options
    this.#baseline = baseline
  }

  static async start(options: SessionOptions, report: Report): Promise<Session> {
    const cluster = await Cluster.start(options)
    try {
      const ids = await seed(cluster)
      if (options.unreadable) await seedUnreadable(cluster)
      return new Session(options, report, cluster, ids, await saveSnapshot(cluster))
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  get cluster(): Cluster {
    return this.#cluster
  }

  /** @throws AgentLost */
  async send(request: Encoded): Promise<Outcome> {
    const controller = new AbortController()
    const outcome = await this.#watched(request.send(this, controller.signal), IDLE_POLLS_MAX)
    if (outcome === undefined) controller.abort()
    // A closed connection may be the first sign of a crash.
    else if (outcome.verdict === 'too-large') await this.#ping()
    return outcome ?? { verdict: 'unanswered', status: 'no response' }
  }

  /** Waits for the operator's work, and notices a freeze meanwhile. */
  async #finish(what: string, work: Promise<unknown>): Promise<void> {
    const done = await this.#watched(
      work.then(() => true),
      OPERATOR_IDLE_POLLS_MAX,
    )
    if (!done) throw new Error(`the agents are idle, but have not finished ${what}`)
  }

  /** The cost of each span since the previous call. A pause counts for every span that it overlaps. */
  async costsOf(spans: readonly Span[]): Promise<Cost[]> {
    const costs = spans.map(() => ({ pauseMs: 0, agent: '', busyMs: 0 }))
    for (const agent of this.#cluster.agents) {
      for (const pause of await agent.ask('pauses')) {
        for (const [n, { fromMs, toMs }] of spans.entries()) {
          if (pause.toMs < fromMs || pause.fromMs > toMs) continue
          const cost = costs[n]!
          cost.busyMs += pause.cpuMs
          if (pause.cpuMs > cost.pauseMs) Object.assign(cost, { pauseMs: pause.cpuMs, agent: agent.name })
        }
      }
    }
    return costs
  }

  async measure<T>(work: () => Promise<T>): Promise<[T, Cost]> {
    await this.costsOf([])
    const result = await work()
    const [cost] = await this.costsOf([{ fromMs: 0, toMs: Number.POSITIVE_INFINITY }])
    return [result, cost!]
  }

  async collectGarbage(): Promise<void> {
    await Promise.all(this.#cluster.agents.map((agent) => agent.ask('collect')))
  }

  /** Of each agent. */
  liveBytes(): Promise<number[]> {
    return Promise.all(this.#cluster.agents.map((agent) => agent.ask('liveBytes')))
  }

  /** Reports what the agents have logged as the fault of `id`. */
  reportExceptions(id: string): void {
    for (const agent of this.#cluster.agents) {
      const exception = agent.takeException()
      if (exception !== undefined) this.report({ kind: 'exception', id, detail: `${agent.name}: ${exception}` })
    }
  }

  /** Runs `work`. If that loses an agent or fails, reports it, starts a new cluster, and returns undefined. */
  async survive<T>(id: () => string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      const cause =
        error instanceof AgentLost
          ? error
          : await this.#ping().then(
              () => error,
              (lost: unknown) => lost,
            )
      const kind = cause instanceof AgentLost ? cause.kind : 'exception'
      this.report({ kind, id: id(), detail: cause instanceof Error ? cause.message : String(cause) })
      await this.replaceCluster()
      return undefined
    }
  }

  /** Takes a snapshot of what was written, replays the log if asked to, and loads the snapshot. */
  async persist(replay: boolean): Promise<void> {
    if (replay) await this.#cluster.restartServer()
    const cluster = this.#cluster
    await this.#finish(
      'saving and loading a snapshot',
      saveSnapshot(cluster).then((saved) => restoreSnapshot(cluster, saved)),
    )
  }

  /** Returns to the seeded rows. */
  async reset(): Promise<void> {
    await this.#finish('deregistering', resetLocalState(this.#cluster))
    await this.#finish('restoring the seeded rows', restoreSnapshot(this.#cluster, this.#baseline))
  }

  async replaceCluster(): Promise<void> {
    await this.#cluster.stop()
    this.#cluster = await Cluster.start(this.#options)
    await this.reset()
  }

  stop(): Promise<void> {
    return this.#cluster.stop()
  }

  async #ping(): Promise<void> {
    await Promise.all(this.#cluster.agents.map((agent) => agent.ask('ping')))
  }

  /** @returns undefined if the agents stay idle without finishing the work */
  async #watched<T>(work: Promise<T>, idlePollsMax: number): Promise<T | undefined> {
    const finished = work.then((value) => ({ value }))
    const cpuMs = () => this.#cluster.agents.reduce((sum, agent) => sum + agent.cpuMs(), 0)
    for (let idlePolls = 0, before = 0; idlePolls < idlePollsMax;) {
      const done = await Promise.race([finished, delay(POLL_MS)])
      if (done) return done.value
      await this.#ping()
      const now = cpuMs()
      idlePolls = now - before <= IDLE_CPU_MS_MAX ? idlePolls + 1 : 0
      before = now
    }
    return undefined
  }
}
