/**
 * Keeps an agent's instances in the catalog as Consul's client agent does: one RPC per service, and periodic full
 * syncs.
 */
import type { RegisterRequest } from '../../../src/model/catalog/catalog.ts'
import { NO_CHECK } from '../../../src/model/catalog/health.ts'
import { NO_SERVICE } from '../../../src/model/catalog/service.ts'
import { agentToken, type Instance, instanceId, nodeAddress, nodeId, nodeName } from '../workload.ts'
import type { Client } from './client.ts'
import { CONSUL_VERSION } from './member-table.ts'
import { jitter, logScale } from './timing.ts'

const FULL_SYNC_MS = 60_000
const RETRY_MS = 15_000
const SERVER_UP_MS = 3000
const SCALE_FROM = 128
const TAGS = ['production', 'http']

export interface AntiEntropyDeps {
  agent: number
  /** The datacenter's size. */
  agents: number
  rpc: Pick<Client, 'call'>
  /** The part of the first interval between full syncs that is still to come. */
  firstShare: number
  onError(error: unknown): void
}

export class AntiEntropy {
  /** The catalog has the wanted instances. */
  isSynced = false
  readonly #deps: AntiEntropyDeps
  #wanted: Instance[] = []
  /** The service IDs in the catalog; undefined if they must be read. */
  #registered: Set<string> | undefined
  #timer: NodeJS.Timeout | undefined
  #running: Promise<void> = Promise.resolve()
  #intervalShare: number
  #isStopped = false

  constructor(deps: AntiEntropyDeps) {
    this.#deps = deps
    this.#intervalShare = deps.firstShare
  }

  /** Resolves after the first attempt to sync them. */
  set(instances: Instance[]): Promise<void> {
    this.#wanted = instances
    this.isSynced = false
    return this.#enqueue(false)
  }

  onServerUp(): void {
    this.#schedule(this.#stagger(SERVER_UP_MS))
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  #stagger(ms: number): number {
    return jitter(ms * logScale(this.#deps.agents, SCALE_FROM))
  }

  #schedule(delayMs: number): void {
    clearTimeout(this.#timer)
    if (!this.#isStopped) this.#timer = setTimeout(() => this.#enqueue(true), delayMs)
  }

  #enqueue(isFull: boolean): Promise<void> {
    this.#running = this.#running.then(async () => {
      try {
        await this.#sync(isFull)
      } catch (error) {
        if (!this.#isStopped) this.#deps.onError(error)
        this.#registered = undefined
        this.#schedule(RETRY_MS + this.#stagger(RETRY_MS))
      }
    })
    return this.#running
  }

  async #sync(isFull: boolean): Promise<void> {
    const { agent, rpc } = this.#deps
    const common = { Datacenter: 'dc1', Node: nodeName(agent), Token: agentToken(agent) }
    if (isFull || this.#registered === undefined) {
      const query = { AllowStale: true, ...common }
      const { NodeServices } = await rpc.call('Catalog.NodeServiceList', query, 'read')
      await rpc.call('Health.NodeChecks', query, 'read')
      this.#registered = new Set(NodeServices?.Services?.map(({ ID }) => ID))
      this.#schedule(this.#intervalShare * (FULL_SYNC_MS + this.#stagger(FULL_SYNC_MS)))
      this.#intervalShare = 1
    }
    const [wanted, registered] = [this.#wanted, this.#registered]
    const unwanted = new Set(registered)
    for (const instance of wanted) {
      const id = instanceId(instance.number)
      if (unwanted.delete(id)) continue
      await rpc.call('Catalog.Register', registrationOf(instance, registered.size > 0), 'write')
      registered.add(id)
    }
    for (const ServiceID of unwanted) {
      await rpc.call('Catalog.Deregister', { ServiceID, ...common }, 'write')
      registered.delete(ServiceID)
    }
    this.isSynced = wanted === this.#wanted
  }
}

export function registrationOf({ number, service, host }: Instance, SkipNodeUpdate: boolean): RegisterRequest {
  const [Node, Address, ID] = [nodeName(host), nodeAddress(host), instanceId(number)]
  const Port = 20_000 + (number % 10_000)
  return {
    Datacenter: 'dc1',
    Token: agentToken(host),
    ID: nodeId(host),
    Node,
    Address,
    TaggedAddresses: { lan: Address, lan_ipv4: Address, wan: Address, wan_ipv4: Address },
    NodeMeta: { 'consul-network-segment': '', 'consul-version': CONSUL_VERSION },
    SkipNodeUpdate,
    Service: { ...NO_SERVICE, ID, Service: service, Tags: TAGS, Port, Weights: { Passing: 1, Warning: 1 } },
    Check: {
      ...NO_CHECK,
      Node,
      CheckID: `service:${ID}`,
      Name: `Service '${service}' check`,
      Type: 'tcp',
      Status: 'passing',
      Output: `TCP connect ${Address}:${Port}: Success`,
      ServiceID: ID,
      ServiceName: service,
      ServiceTags: TAGS,
    },
  }
}
