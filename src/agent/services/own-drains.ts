/**
 * Follows the drains of this agent's node, so that its own API shows them without waiting for a server. They are saved,
 * since a drained machine is often rebooted, and a load balancer may reach it before it reaches a server.
 */
import { messageOf } from '../../base/message-of.ts'
import { fold } from '../../base/text/text.ts'
import type { Millis } from '../../base/text/units.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Disk, Host } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { IndexedDrains, StoredDrain } from '../../model/catalog/drain.ts'
import { checkOfDrain, drainChecksOf } from '../../model/catalog/drain-coverage.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { ofService } from '../../model/catalog/registration-defaults.ts'
import type { Caller } from '../../model/rpc.ts'
import { type Watch, watchQuery } from '../dispatch/live/watch.ts'
import { recordWriter } from './record-file.ts'

/** A JSON list of drains. */
const FILE = 'drains.json'
/** Below the timeouts of load balancers' health checks. */
const FIRST_REPLY_MS: Millis = 500
const TEXT_FIELDS = ['ID', 'ServiceID', 'ServiceName', 'Reason', 'Author'] as const

export interface OwnDrainsDeps {
  host: Pick<Host, 'now' | 'wake' | 'random' | 'log'>
  disk: Pick<Disk, 'readFile' | 'writeFile'>
  caller: Pick<Caller, 'call'>
  nodeName: string
  token(): string
  services(): NodeService[]
  /** Whether a server is Consul, or outdated. */
  serversLackDrains(): boolean
}

export class OwnDrains {
  readonly #deps: OwnDrainsDeps
  readonly #save: (text: string) => Promise<void>
  #drains: readonly StoredDrain[]
  #watch: Watch | undefined
  #isRunning = false
  #firstReply: Promise<unknown> | undefined
  #onFirstReply = () => {}

  static async open(deps: OwnDrainsDeps): Promise<OwnDrains> {
    // Without a readable file, the servers' first reply brings the drains back.
    const saved = deps.disk.readFile(FILE).then(decode)
    return new OwnDrains(deps, await saved.catch(() => []))
  }

  private constructor(deps: OwnDrainsDeps, saved: StoredDrain[]) {
    this.#deps = deps
    this.#drains = saved
    this.#save = recordWriter(deps.disk, FILE, JSON.stringify(saved), (error) =>
      deps.host.log.warn("failed to save this node's drains", { error: messageOf(error) }),
    )
  }

  /** The checks that the catalog has for these drains, or will have once it has the agent's services. */
  checks(): HealthCheck[] {
    const drains = this.#drains
    if (drains.length === 0) return []
    const byName = Map.groupBy(drains, ({ ServiceName }) => fold(ServiceName))
    const drainsOf = (name: string, id?: string) =>
      byName.get(fold(name))?.filter(({ ServiceID }) => id === undefined || fold(ServiceID) === fold(id)) ?? []
    const ofNode = drainsOf('').map((drain) => checkOfDrain(drain))
    const ofServices = this.#deps
      .services()
      .flatMap((service) => drainChecksOf(service, drainsOf).map((check) => ofService(check, service)))
    return [...ofNode, ...ofServices].map((check) => ({ ...check, Node: this.#deps.nodeName }))
  }

  /**
   * The query starts with the first service, which must not pass for healthy on a drained node meanwhile.
   * @returns a promise of the query's first result or failure, which takes `FIRST_REPLY_MS` at most
   */
  whenKnown(): Promise<unknown> | undefined {
    if (this.#watch === undefined) this.update()
    return this.#firstReply
  }

  start(): void {
    this.#isRunning = true
    this.update()
  }

  /** Call when a service has been added, or the servers have changed. An agent without services needs no query. */
  update(): void {
    if (!this.#isRunning) return
    if (this.#deps.serversLackDrains()) {
      this.#endWatch()
      this.#adopt([])
    } else if (this.#watch === undefined && (this.#drains.length > 0 || this.#deps.services().length > 0)) {
      this.#watch = this.#startWatch()
    }
  }

  tokenChanged(): void {
    this.#watch?.restart()
  }

  stop(): void {
    this.#isRunning = false
    this.#endWatch()
  }

  #startWatch(): Watch {
    const { host, caller, nodeName: Node, token } = this.#deps
    this.#firstReply = settledWithin(
      host,
      FIRST_REPLY_MS,
      new Promise<void>((resolve) => {
        this.#onFirstReply = resolve
      }),
    )
    return watchQuery<IndexedDrains>(host, POLICIES.ownDrains, {
      read: (options, signal) =>
        caller.call('Drain.List', { ...options, Node, ServiceName: '', ForAgent: true, Token: token() }, { signal }),
      // A server that is empty or lags behind must not put an instance back into service.
      doubts: ({ Drains }) => {
        const listed = new Set(Drains.map(({ ID }) => ID))
        return this.#drains.some(({ ID }) => !listed.has(ID))
      },
      onReply: ({ Drains }) => this.#adopt(Drains),
      onError: (error) => {
        this.#onFirstReply()
        host.log.debug("failed to read this node's drains", { error: messageOf(error) })
      },
    })
  }

  #endWatch(): void {
    this.#watch?.stop()
    this.#watch = undefined
    this.#onFirstReply()
  }

  #adopt(drains: readonly StoredDrain[]): void {
    this.#drains = drains
    this.#onFirstReply()
    void this.#save(JSON.stringify(drains))
  }
}

function decode(bytes: Uint8Array | undefined): StoredDrain[] {
  const drains: StoredDrain[] = bytes === undefined ? [] : JSON.parse(Buffer.from(bytes).toString())
  return drains.filter(
    (drain) => Number.isInteger(drain.EndsAt) && TEXT_FIELDS.every((field) => typeof drain[field] === 'string'),
  )
}
