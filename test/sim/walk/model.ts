/** What the operator has done, from which the judges derive what the cluster must show. */
import type { Instant } from '../../../src/base/text/units.ts'
import type { AgentProcess, Version } from './driver.ts'
import { agentsOf, type Plan } from './plan.ts'

/** Every agent has `web` in its configuration. Steps register `api` over HTTP. */
export const SERVICES = ['web', 'api'] as const

export type Registration = 'healthy' | 'dead' | 'none'

export class Agent {
  /** Its name in plans, which a rename does not change. */
  readonly id: string
  readonly role: 'server' | 'client' | 'remote'
  name: string
  address: string
  directory: string
  /** The directory in which it had begun a log of its own when the leader took it back. */
  strayDirectory: string | undefined
  version: Version = 'current'
  process: AgentProcess | undefined
  isStarting = false
  /** Whether it has formed its datacenter with its present directory. */
  isFounder = false
  /** The processes whose addresses it has certainly stored, and can rejoin without `retry_join`. */
  peers: AgentProcess[] = []
  /** Has several entries after a crash, until the agent has shown which of them it stored. */
  api: Registration[] = ['none']
  /** The `retry_join` of its last start. */
  joinList: readonly string[] = []
  isInMaintenance = false
  /** Whether a node check that belongs in the catalog is critical. */
  hasFailingCheck = false
  /** What a step has added to its configuration file for a while. */
  file: { services?: object[]; checks?: object[]; tokens?: object } = {}
  /** Who it was when it failed, and until when gossip may keep the name for that node. */
  readonly reservations: (Pick<Agent, 'name' | 'address' | 'directory'> & { until: Instant })[] = []
  /** The same for the WAN, which notices a failure much later. */
  readonly wanReservations: Agent['reservations'] = []
  /** From this time on, it must be a working member. */
  readyAt: Instant = 0
  /**
   * A server that a restored snapshot lacks has no instances until it syncs. Until this time, an answer with its address
   * may be the record of the server that it has replaced, which Consul lists as passing for up to a minute.
   */
  unregisteredUntil: Instant = 0
  /** The last partition that has cut it off from the majority. `until` includes the time to rejoin. Gossip crosses a partial one. */
  cut: { since: Instant; until: Instant; isPartial?: boolean } | undefined

  constructor(id: string, address: string) {
    this.id = id
    this.role = id.startsWith('s') ? 'server' : id.startsWith('c') ? 'client' : 'remote'
    this.name = id
    this.directory = id
    this.address = address
  }

  /** From this time on, no predecessor stands in its way. */
  get nameFreeAt(): Instant {
    return this.#endOf(this.reservations)
  }

  get wanNameFreeAt(): Instant {
    return this.#endOf(this.wanReservations)
  }

  #endOf(reservations: Agent['reservations']): Instant {
    const rivals = reservations.filter(
      ({ name, address, directory }) => name === this.name && address !== this.address && directory !== this.directory,
    )
    return Math.max(0, ...rivals.map(({ until }) => until))
  }

  get isOutOfService(): boolean {
    return this.isInMaintenance || this.hasFailingCheck
  }

  get isCutOff(): boolean {
    return this.cut?.until === Number.POSITIVE_INFINITY
  }

  get isReachable(): boolean {
    return this.process !== undefined && !this.isCutOff
  }
}

/** What the feature `sites` has stored in one datacenter. A secondary's declarations and replicated keys do not count. */
export interface SiteData {
  /** The addresses of the registered instances, each with whether it passes. */
  instances: Map<string, boolean>
  failover?: { Datacenters: string[]; Nearest: boolean; Tags: string[] } | undefined
  /** Each declaration of the prefix has its own ID. A promotion without a complete copy leaves it without a source. */
  replication?: { id: string; hasSource: boolean } | undefined
  /** The values under the prefix, by key. */
  keys: Map<string, string>
  /** The value of a key just outside the prefix. */
  outside?: string
}

export const noSiteData = (): SiteData => ({ instances: new Map(), keys: new Map() })

/** The part of the model that a snapshot saves and restores. */
export interface Stored {
  /** The values of each key, newest first. */
  keys: Map<string, string[]>
  /** The IDs of the drains of `web`, by node name. */
  drains: Map<string, string>
  /** The addresses of the nodes without an agent, by name. Each has an instance of `api`. */
  externals: Map<string, string>
  site: SiteData
}

export const nothingStored = (): Stored => ({
  keys: new Map(),
  drains: new Map(),
  externals: new Map(),
  site: noSiteData(),
})

export interface Saved {
  at: Instant
  archive: Buffer
  stored: Stored
  /** The names that the agents had. */
  nodes: string[]
}

export interface Instance {
  service: string
  node: string
  address: string
  /** False if it may or may not be registered. */
  isCertain: boolean
  agent?: Agent
}

export class Model {
  readonly agents: Agent[]
  stored = nothingStored()
  saved: Saved | undefined
  /** The `primary_datacenter` of the agents that start. */
  primary = 'dc1'
  /** The last acknowledged value of each key, whatever the servers have lost since. */
  readonly acknowledged = new Map<string, string>()
  /** The sessions that must exist. */
  readonly sessions = new Map<Agent, { id: string; createdAt: Instant }>()
  /** The healthy instances that have no agent. */
  readonly agentless = new Set<Instance>()
  /** The addresses that agents have given up, oldest first. */
  readonly vacated: string[] = []
  /** The server that a step has last addressed as `leader`. */
  formerLeader: Agent | undefined
  readonly #network: string
  #addresses = 0
  #externals = 0
  #serial = 0

  constructor(plan: Plan, network: string) {
    this.#network = network
    const { initial, spare } = agentsOf(plan)
    this.agents = [...initial, spare].map((id) => new Agent(id, this.newAddress()))
  }

  newAddress(): string {
    return `${this.#network}.${++this.#addresses}`
  }

  /** Nothing connects to it. */
  newExternalAddress(): string {
    return `203.0.113.${++this.#externals}`
  }

  move(agent: Agent, address: string): void {
    this.vacated.push(agent.address)
    agent.address = address
  }

  unique(prefix: string): string {
    return `${prefix}-${++this.#serial}`
  }

  get isPartitioned(): boolean {
    return this.agents.some((agent) => agent.isCutOff)
  }

  /** The running agents of these roles on the majority's side. */
  reachable(...roles: Agent['role'][]): Agent[] {
    return this.agents.filter((agent) => agent.isReachable && roles.includes(agent.role))
  }

  /** The instances of the first datacenter that deserve traffic. */
  healthy(): Instance[] {
    const instances = [...this.agentless]
    for (const [node, address] of this.stored.externals)
      instances.push({ service: 'api', node, address, isCertain: true })
    for (const agent of this.agents) {
      const isRunning = agent.process !== undefined
      if (agent.role === 'remote' || !(isRunning || agent.isStarting) || agent.isOutOfService) continue
      const place = { agent, node: agent.name, address: agent.address }
      if (!this.stored.drains.has(agent.name)) instances.push({ ...place, service: 'web', isCertain: isRunning })
      if (agent.api.includes('healthy'))
        instances.push({ ...place, service: 'api', isCertain: isRunning && agent.api.length === 1 })
    }
    return instances
  }
}
