/** Holds a blocking query on each service at a client agent, each on a connection of its own. */
import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { percentile } from '../statistics.ts'
import type { LoadOutcome } from '../workload.ts'
import { CHANGES_PER_SECOND, type HealthEntry, range, SERVICES, serviceName, versionOf } from './data.ts'
import { hasInstancesOf, healthPath, type Target } from './requests.ts'

/** The number of watchers that start at once. */
const STARTING = 20
const RETRY_MS = 1000
const POLL_MS = 20
/** A watcher is wrong if it lacks a change this long after the last one. */
const DELIVERY_MS_MAX = 10_000

export class Watchers {
  readonly #target: Target
  readonly #connections = new Agent({ keepAlive: true, maxFreeSockets: SERVICES })
  readonly #versions = range(SERVICES).map(() => -1)
  #counts = { failed: 0, verified: 0, wrong: [] as string[] }
  /** From sending a change to the response that shows it. */
  #latenciesMs: number[] = []
  #stopped = false

  constructor(target: Target) {
    this.#target = target
  }

  async start(): Promise<void> {
    const waiting = range(SERVICES)
    const startNext = async () => {
      for (let service = waiting.pop(); service !== undefined; service = waiting.pop()) {
        // Index 1 returns at once, but sets up what later blocking queries use.
        void this.#watch(service, await this.#read(service, '1'))
      }
    }
    await Promise.all(range(STARTING).map(startNext))
  }

  stop(): void {
    this.#stopped = true
    this.#connections.destroy()
  }

  /** Runs the health changes, and waits for their delivery. A change counts as a request. */
  async generate(seconds: number): Promise<LoadOutcome> {
    const { changes } = this.#target
    this.#counts = { failed: 0, verified: 0, wrong: [] }
    this.#latenciesMs = []
    await changes.run(seconds)
    const behind = () => range(SERVICES).filter((service) => this.#versions[service] !== changes.versions[service])
    const end = performance.now() + DELIVERY_MS_MAX
    while (behind().length > 0 && performance.now() < end) await sleep(POLL_MS)
    const { failed, verified, wrong } = this.#counts
    const missed = behind().map((service) => `${serviceName(service)}: a change was not delivered`)
    return {
      requests: CHANGES_PER_SECOND * seconds,
      rate: CHANGES_PER_SECOND,
      p99Ms: percentile(this.#latenciesMs, 0.99),
      failed,
      verified,
      wrong: [...wrong, ...missed],
    }
  }

  async #watch(service: number, first: string): Promise<void> {
    for (let index = first; !this.#stopped;) {
      try {
        index = await this.#read(service, index)
      } catch {
        this.#counts.failed += 1
        await sleep(RETRY_MS)
      }
    }
  }

  /** @returns the response's index */
  async #read(service: number, index: string): Promise<string> {
    const { client, token, changes } = this.#target
    const url = `http://127.0.0.1:${client.ports.http}${healthPath(service)}?index=${index}&wait=10m`
    const request = get(url, { agent: this.#connections, headers: { 'x-consul-token': token } })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`GET ${url}: ${response.statusCode} ${body}`)
    const entries = JSON.parse(body) as HealthEntry[]
    const version = versionOf(entries)
    this.#counts.verified += 1
    if (!hasInstancesOf(service, entries) || version < this.#versions[service]!)
      this.#counts.wrong.push(`${serviceName(service)}: wrong instances, or an older state`)
    if (version > this.#versions[service]!) this.#latenciesMs.push(performance.now() - changes.sentAt[service]!)
    this.#versions[service] = version
    return String(response.headers['x-consul-index'])
  }
}
