/**
 * What each simulated agent registers and watches, and what its views must hold. All follows from the datacenter's
 * size.
 */

export interface Size {
  agents: number
  /** Instances of the service that all agents watch. */
  watched: number
}

/** What the scenarios change. */
export interface Stage {
  /** The deployed version of the shared service. */
  version: 0 | 1
  /** The shared service has an instance on the external node `MARKER_NODE`. */
  hasMarker: boolean
  /** The agents' policy denies the external node `HIDDEN_NODE`, which has an instance of the shared service. */
  isHidden: boolean
  isThirdGone: boolean
}

export interface Instance {
  number: number
  service: string
  /** The index of its agent. */
  host: number
}

export const FIRST_STAGE: Stage = { version: 0, hasMarker: true, isHidden: false, isThirdGone: false }
export const SHARED_SERVICE = 'svc-shared'
export const MARKER_NODE = 'external-marker'
export const HIDDEN_NODE = 'external-hidden'

/** As in HashiCorp's benchmark of 10,000 nodes. */
const INSTANCES_PER_AGENT = 17.2
const INSTANCES_PER_SERVICE = 20
/** Services that an agent watches besides the shared one. */
const UPSTREAMS = 2
/** The service's own check, and its node's `serfHealth`. */
const CHECKS = 2

/** One agent in so many has a session and a lease. It is a multiple of three, so that none of those vanishes. */
const AGENTS_PER_HOLDER = 48
export const TTL_MS = 15_000

const NODE_PREFIX = 'node-'
const LEASE_NODE_PREFIX = 'lease-'
const INSTANCE_PREFIX = 'instance-'
const SERVICE_PREFIX = 'svc-'

export const nodeName = (agent: number) => NODE_PREFIX + agent
export const nodeId = (agent: number) => `00000000-0000-4000-8000-${String(agent).padStart(12, '0')}`
export const agentToken = (agent: number) => `10000000-0000-4000-8000-${String(agent).padStart(12, '0')}`
export const nodeAddress = (agent: number) =>
  `127.${1 + Math.floor(agent / 62_500)}.${Math.floor(agent / 250) % 250}.${1 + (agent % 250)}`
export const instanceId = (number: number) => INSTANCE_PREFIX + number
export const instanceNumber = (id: string) => Number(id.slice(INSTANCE_PREFIX.length))
export const serviceName = (service: number) => SERVICE_PREFIX + service
export const leaseNode = (agent: number) => LEASE_NODE_PREFIX + agent
export const isHolder = (agent: number) => agent % AGENTS_PER_HOLDER === 0
export const isOfLostThird = (agent: number) => agent % 3 === 2

/** @returns undefined for a real agent */
export function agentIndex(name: string): number | undefined {
  return name.startsWith(NODE_PREFIX) ? Number(name.slice(NODE_PREFIX.length)) : undefined
}

/** The policy that every agent's token has besides its node identity. */
export function agentRules({ isHidden }: Stage): string {
  const rules = `service_prefix "${SERVICE_PREFIX}" { policy = "write" }
node_prefix "" { policy = "read" }
node_prefix "${LEASE_NODE_PREFIX}" { policy = "write" }
session_prefix "" { policy = "write" }
`
  return isHidden ? `${rules}node "${HIDDEN_NODE}" { policy = "deny" }\n` : rules
}

/** A view's checksum is the sum of its instances' checksums. */
export function instanceChecksum(number: number, checks: number, failing: number): number {
  const mixed = Math.imul((number + 1) * 16 + checks * 4 + failing, 0x9e3779b1)
  return Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b) >>> 2
}

export class Workload {
  readonly agents: number
  readonly watched: number
  /** On the agents, without the two external ones. */
  readonly instances: number
  /** Without the shared one. */
  readonly services: number
  readonly markerInstance: number
  readonly hiddenInstance: number
  /** The instances of the other services are numbered from 0 up to this. */
  readonly #firstShared: number

  constructor({ agents, watched }: Size) {
    this.agents = agents
    this.watched = Math.min(watched, agents)
    this.instances = Math.round(agents * INSTANCES_PER_AGENT)
    this.#firstShared = this.instances - this.watched
    this.services = Math.ceil(this.#firstShared / INSTANCES_PER_SERVICE)
    this.markerInstance = this.instances + this.watched
    this.hiddenInstance = this.markerInstance + 1
  }

  get lostAgents(): number {
    return Math.floor(this.agents / 3)
  }

  instancesOn(host: number, { version }: Stage): Instance[] {
    const instances = host < this.watched ? [this.#shared(host, version)] : []
    for (let number = host; number < this.#firstShared; number += this.agents) instances.push(this.#ordinary(number))
    return instances
  }

  watchedBy(agent: number): string[] {
    const upstreams = Array.from({ length: UPSTREAMS }, (_, n) => serviceName((agent * UPSTREAMS + n) % this.services))
    return [SHARED_SERVICE, ...upstreams]
  }

  checksumOf(service: string, stage: Stage): number {
    let sum = 0
    for (const { number, host } of this.#instancesOf(service, stage)) {
      sum += instanceChecksum(number, CHECKS, stage.isThirdGone && isOfLostThird(host) ? 1 : 0)
    }
    if (service !== SHARED_SERVICE) return sum
    if (stage.hasMarker) sum += instanceChecksum(this.markerInstance, 0, 0)
    if (!stage.isHidden) sum += instanceChecksum(this.hiddenInstance, 0, 0)
    return sum
  }

  #instancesOf(service: string, { version }: Stage): Instance[] {
    if (service === SHARED_SERVICE) return Array.from({ length: this.watched }, (_, n) => this.#shared(n, version))
    const first = Number(service.slice(SERVICE_PREFIX.length)) * INSTANCES_PER_SERVICE
    const length = Math.min(INSTANCES_PER_SERVICE, this.#firstShared - first)
    return Array.from({ length }, (_, n) => this.#ordinary(first + n))
  }

  #shared(host: number, version: number): Instance {
    return { number: this.#firstShared + version * this.watched + host, service: SHARED_SERVICE, host }
  }

  #ordinary(number: number): Instance {
    return { number, service: serviceName(Math.floor(number / INSTANCES_PER_SERVICE)), host: number % this.agents }
  }
}
