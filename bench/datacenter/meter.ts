/** Measures the real agents during one scenario, across their restarts. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { dirname } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pauseStacks } from '../cost/profile.ts'
import { summarize } from '../table/profile.ts'
import { clockMs } from './clock.ts'
import { type Counts, countsOf } from './counts.ts'
import type { Datacenter } from './datacenter.ts'
import type { Pause } from './probe-hook.ts'
import type { RealAgent } from './real-agent.ts'
import { TTL_MS } from './workload.ts'

export interface LongestPause {
  cpuMs: number
  /** The agent, and the request that was running. */
  where: string
  collectingShare: number
}

/** What agents have asked of the servers, and the least that would have done. */
export interface RepeatedWork {
  dials: number
  neededConnections: number
  subscriptions: number
  neededViews: number
}

export interface Figures {
  seconds: number
  /** Of the three servers together. */
  cpuSeconds: number
  /** The highest resident memory of any server. */
  peakMb: number
  /** Of any server, and of the client agent. Only Proconsul has them. */
  pause?: LongestPause
  clientPause?: LongestPause
  /** By how much Raft's term rose. */
  terms: number
  /** Views that are wrong at the end. */
  wrongViews: number
  /** Views that were wrong in between. */
  strayViews: number
  /** Gossip probes that a real agent did not answer in time, also while it was down. */
  missedProbes: number
  /** Of the servers that run at the end; 0 for Consul. */
  fullCollections: number
  allocatedBytes: number
  counts: Counts
  /** Of Proconsul's real client agents in the crowd. */
  realWork?: RepeatedWork
  /** Of all agents, after a failure of servers. */
  losses?: { sessions: number; leases: number }
  generatorCpuSeconds: number
  generatorMb: number
}

const MEMORY_SAMPLE_MS = 250
const RENEWAL_MARGIN_MS = 1000

export class Meter {
  readonly #datacenter: Datacenter
  readonly #isIdle: boolean
  readonly #profilePrefix: string | undefined
  readonly #labels: { text: string; atMs: number }[] = []
  readonly #pauses: Pick<Figures, 'pause' | 'clientPause'> = {}
  #before = { atMs: 0, cpuMs: 0, generatorCpuMs: 0, term: 0, missedProbes: 0, counts: countsOf(() => 0) }
  #sampler: NodeJS.Timeout | undefined
  #peakMb = 0
  #strayViews = 0
  #fullCollections = 0
  #allocatedBytes = 0
  #realLossesBefore = 0

  /** @param profilePrefix if set, `PREFIX.AGENT.cpuprofile` and `.txt` are written for each agent */
  constructor(datacenter: Datacenter, isIdle: boolean, profilePrefix?: string) {
    this.#isIdle = isIdle
    this.#datacenter = datacenter
    this.#profilePrefix = profilePrefix
    if (profilePrefix !== undefined) mkdirSync(dirname(profilePrefix), { recursive: true })
  }

  async begin(): Promise<void> {
    const { servers, client, fleet, realClients } = this.#datacenter
    const term = await this.#term()
    await this.#datacenter.enter({})
    await Promise.all([...servers, client].map((agent) => this.#watch(agent)))
    const rpcPorts = servers.map(({ ports }) => ports.server)
    await Promise.all(realClients.agents.map((agent) => agent.probe({ kind: 'start', isIdle: true, rpcPorts })))
    this.#realLossesBefore = realClients.lostSessions
    const { missedProbes, counts } = await fleet.command({ kind: 'begin-scenario' })
    this.#before = { atMs: clockMs(), cpuMs: this.#cpuMs(), generatorCpuMs: fleet.cpuMs(), term, missedProbes, counts }
    this.#sampler = setInterval(() => this.#sampleMemory(), MEMORY_SAMPLE_MS).unref()
  }

  async end(): Promise<Figures> {
    const { servers, client, fleet } = this.#datacenter
    const before = this.#before
    clearInterval(this.#sampler)
    this.#sampleMemory()
    const seconds = (clockMs() - before.atMs) / 1000
    const cpuSeconds = (this.#cpuMs() - before.cpuMs) / 1000
    const generatorCpuSeconds = (fleet.cpuMs() - before.generatorCpuMs) / 1000
    const [{ wrongViews, strayViews, missedProbes, counts }] = await Promise.all([
      fleet.status(),
      ...[...servers, client].map((agent) => this.#collect(agent)),
    ])
    return {
      seconds,
      cpuSeconds,
      peakMb: this.#peakMb,
      ...this.#pauses,
      terms: Math.max(0, (await this.#term()) - before.term),
      wrongViews,
      strayViews: Math.max(strayViews, this.#strayViews),
      missedProbes: missedProbes - before.missedProbes,
      fullCollections: this.#fullCollections,
      allocatedBytes: this.#allocatedBytes,
      counts: countsOf((name) => counts[name] - before.counts[name]),
      realWork: await this.#realWork(),
      generatorCpuSeconds,
      generatorMb: fleet.residentMb(),
    }
  }

  /** Call after `end`. An application learns of a loss only when it renews, so this waits until all have. */
  async losses(): Promise<Figures['losses']> {
    const { fleet, realClients } = this.#datacenter
    await sleep(TTL_MS / 2 + RENEWAL_MARGIN_MS)
    const [{ counts }, before] = [await fleet.status(), this.#before.counts]
    const sessions = counts.lostSessions - before.lostSessions + realClients.lostSessions - this.#realLossesBefore
    return { sessions, leases: counts.lostLeases - before.lostLeases }
  }

  /** Names what happens from now on, for the report of a pause. */
  label(text: string): void {
    this.#labels.push({ text, atMs: clockMs() })
  }

  /** Must precede each further stage of a scenario, since that restarts the count. */
  async countStrays(): Promise<void> {
    this.#strayViews = Math.max(this.#strayViews, (await this.#datacenter.fleet.status()).strayViews)
  }

  async start(agent: RealAgent): Promise<void> {
    agent.start()
    await this.#watch(agent)
  }

  async kill(agent: RealAgent): Promise<void> {
    await agent.probe({ kind: 'stop' })
    await agent.kill()
  }

  async #watch(agent: RealAgent): Promise<void> {
    await agent.probe({ kind: 'start', profiles: this.#profilePrefix !== undefined, isIdle: this.#isIdle })
  }

  async #collect(agent: RealAgent): Promise<void> {
    const base = this.#profilePrefix && `${this.#profilePrefix}.${agent.name}`
    const reply = await agent.probe({ kind: 'stop', profileFile: base && `${base}.cpuprofile` })
    if (reply === undefined) return
    const { pause, collectingShare, fullCollections, allocatedBytes } = reply
    if (agent !== this.#datacenter.client) {
      this.#fullCollections += fullCollections
      this.#allocatedBytes += allocatedBytes
    }
    if (base !== undefined) writeSummary(base, pause, this.#datacenter.workload.agents)
    const key = agent === this.#datacenter.client ? 'clientPause' : 'pause'
    if (pause.cpuMs <= (this.#pauses[key]?.cpuMs ?? 0)) return
    const label = this.#labels.findLast(({ atMs }) => atMs <= (pause.fromMs + pause.toMs) / 2)
    const where = label ? `${agent.name}, ${label.text}` : agent.name
    this.#pauses[key] = { cpuMs: pause.cpuMs, where, collectingShare }
  }

  async #realWork(): Promise<RepeatedWork | undefined> {
    const { realClients, workload } = this.#datacenter
    const replies = await Promise.all(realClients.agents.map((agent) => agent.probe({ kind: 'stop' })))
    if (replies[0] === undefined) return undefined
    const work = { dials: 0, neededConnections: 0, subscriptions: 0, neededViews: 0 }
    for (const [n, reply] of replies.entries()) {
      const { dials = 0, subscriptions = 0 } = reply ?? {}
      work.dials += dials
      work.neededConnections += Math.min(dials, subscriptions > 0 ? 2 : 1)
      work.subscriptions += subscriptions
      work.neededViews += Math.min(subscriptions, workload.watchedBy(n).length)
    }
    return work
  }

  #sampleMemory(): void {
    this.#peakMb = Math.max(this.#peakMb, ...this.#datacenter.servers.map((server) => server.residentMb()))
  }

  #cpuMs(): number {
    return this.#datacenter.servers.reduce((sum, server) => sum + server.cpuMs(), 0)
  }

  async #term(): Promise<number> {
    const stats = await Promise.all(this.#datacenter.servers.map((server) => server.stats().catch(() => undefined)))
    return Math.max(...stats.map((each) => each?.term ?? 0))
  }
}

function writeSummary(base: string, pause: Pause, agents: number): void {
  if (!existsSync(`${base}.cpuprofile`)) return
  const profile = JSON.parse(readFileSync(`${base}.cpuprofile`, 'utf8')) as Profiler.Profile
  const stacks = pauseStacks(profile, pause).join('\n')
  const summary = summarize(profile, agents, 'agent')
  writeFileSync(`${base}.txt`, `longest pause: ${pause.cpuMs.toFixed(0)} ms\n${stacks}\n\n${summary}`)
}
