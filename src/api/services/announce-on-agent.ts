/**
 * `announce` on an agent. A service without an ID gets its name as ID, unless another instance on the agent has that.
 * Instances recognize each other by the notes of their checks.
 */
import type { CheckStatus } from '../../model/catalog/health.ts'
import type { Agent, ServiceDefinition } from '../endpoints/agent.ts'
import type { Caller, RequestOptions } from '../transport/client.ts'
import {
  type Announced,
  type AnnounceOptions,
  checkIdOf,
  DERIVED_ID_DEREGISTER_AFTER,
  endpointOf,
  isUnknown,
  keepAnnounced,
  type Registration,
  randomInstance,
  TTL_DEFAULT,
} from './announce.ts'

const NOTES_PREFIX = 'Instance '

export function announce(
  caller: Pick<Caller, 'token'>,
  agent: Agent,
  service: ServiceDefinition,
  options: AnnounceOptions,
): Promise<Announced> {
  return keepAnnounced(new AgentRegistration(caller, agent, service, options), options)
}

/** One instance's entry in its agent. */
class AgentRegistration implements Registration {
  id: string
  readonly #caller: Pick<Caller, 'token'>
  readonly #agent: Agent
  #service: ServiceDefinition
  /** The token of the last registration. */
  #token = ''
  readonly #ttl: string
  readonly #deregisterAfter: string | undefined
  readonly #endpoint: string
  /** Tells this instance from others. With an endpoint, it is the same after a restart. */
  readonly #instance: string

  constructor(
    caller: Pick<Caller, 'token'>,
    agent: Agent,
    service: ServiceDefinition,
    { ttl = TTL_DEFAULT, deregisterAfter }: AnnounceOptions,
  ) {
    this.id = service.ID || service.Name
    this.#caller = caller
    this.#agent = agent
    this.#service = service
    this.#ttl = ttl
    this.#deregisterAfter = deregisterAfter
    this.#endpoint = endpointOf(service)
    this.#instance = this.#endpoint || randomInstance()
  }

  get #derivedId(): string {
    return `${this.#service.Name}-${this.#instance}`
  }

  /** True while it uses the name for lack of an ID. */
  get #hasName(): boolean {
    return !this.#service.ID && this.id === this.#service.Name
  }

  /**
   * Chooses the ID. An instance without an endpoint takes the name in any case, since its holder may be this program
   * before a crash. If not, that one yields at its next heartbeat.
   */
  async prepare(request: RequestOptions): Promise<void> {
    if (!this.#hasName || this.#endpoint === '') return
    const { rival, ids } = await this.#look(request)
    const isTaken = rival !== undefined && !rival.Output.startsWith('TTL expired')
    if (isTaken || ids.includes(this.#derivedId)) this.id = this.#derivedId
  }

  /** Changes the ID if another instance has registered under it, as when two start at once. @returns true if so */
  async #yieldName(request: RequestOptions): Promise<boolean> {
    if (!this.#hasName || (await this.#look(request)).rival === undefined) return false
    this.id = this.#derivedId
    return true
  }

  register(request: RequestOptions): Promise<void> {
    return this.change({}, request)
  }

  /** The agent keeps the status of the checks that are registered again. */
  async change(changes: Pick<ServiceDefinition, 'Tags' | 'Meta'>, request: RequestOptions): Promise<void> {
    const service = { ...this.#service, ...changes }
    const token = await this.#caller.token(request)
    const { ID, Name, Checks = [] } = service
    const isDerived = !ID && !this.#hasName
    const own = {
      CheckID: checkIdOf(this.id),
      Name: `${Name} reports`,
      Notes: ID ? undefined : NOTES_PREFIX + this.#instance,
      TTL: this.#ttl,
      DeregisterCriticalServiceAfter: this.#deregisterAfter ?? (isDerived ? DERIVED_ID_DEREGISTER_AFTER : undefined),
    }
    await this.#agent.registerService({ ...service, ID: this.id, Checks: [...Checks, own] }, request)
    this.#service = service
    this.#token = token
  }

  /** The agent writes to the catalog with the token of the registration, which may be deleted soon. */
  async renewToken(request: RequestOptions, registerAgain: () => Promise<void>): Promise<void> {
    if (this.#token === (await this.#caller.token(request))) return
    await this.#yieldName(request)
    await registerAgain()
  }

  async update(
    status: CheckStatus,
    output: string,
    request: RequestOptions,
    registerAgain: () => Promise<void>,
  ): Promise<void> {
    const update = () => this.#agent.updateCheck(checkIdOf(this.id), status, output, request)
    if (await this.#yieldName(request)) await registerAgain()
    try {
      await update()
    } catch (error) {
      if (!isUnknown(error)) throw error
      await registerAgain()
      await update()
    }
  }

  async deregister(request: RequestOptions): Promise<void> {
    if (await this.#yieldName(request)) return
    await this.#agent.deregisterService(this.id, request).catch((error) => {
      if (!isUnknown(error)) throw error
    })
  }

  /** @returns the IDs of the service's instances, and the check of another instance that has the name as ID */
  async #look(request: RequestOptions) {
    const { Name: name } = this.#service
    const { services } = await this.#agent.health({ name }, request)
    const holder = services.flatMap(({ Checks }) => Checks ?? []).find(({ CheckID }) => CheckID === checkIdOf(name))
    const isRival = holder?.Notes.startsWith(NOTES_PREFIX) && holder.Notes !== NOTES_PREFIX + this.#instance
    return { rival: isRival ? holder : undefined, ids: services.map(({ Service }) => Service?.ID) }
  }
}
