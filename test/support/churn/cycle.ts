/** One cycle of the churn soak: names that were never used before, sizes that drift, and requests to any agent. */
import { type Random, uuid } from '../../../src/base/random.ts'
import { type ChurnCluster, call, MANAGEMENT_TOKEN, until } from './cluster.ts'

/** Creates objects of one kind, uses them, and leaves none behind. */
export type Churn = (cycle: Cycle) => Promise<void>

/** Sizes grow from their minimum to their maximum in this many cycles, and start again. */
const DRIFT_CYCLES = 23

export class Cycle {
  readonly cluster: ChurnCluster
  readonly number: number
  readonly #random: Random

  constructor(cluster: ChurnCluster, number: number, random: Random) {
    this.cluster = cluster
    this.number = number
    this.#random = random
  }

  /** A name that no other cycle has. */
  name(kind: string): string {
    return `churn-${this.number}-${kind}`
  }

  uuid(): string {
    return uuid(this.#random)
  }

  size(min: number, max: number): number {
    const progress = ((this.number % DRIFT_CYCLES) + this.#random.float()) / DRIFT_CYCLES
    return Math.floor(min * (max / min) ** progress)
  }

  text(min: number, max: number): string {
    return this.name('text').padEnd(this.size(min, max), 'x')
  }

  /** Service or node metadata. */
  meta(): Record<string, string> {
    return Object.fromEntries(
      Array.from({ length: this.size(1, 12) }, (_, n) => [this.name(`${n}`), this.text(8, 400)]),
    )
  }

  anyAgent(): string {
    const { servers, client } = this.cluster
    return this.#random.int(2) === 0 ? client : servers[this.#random.int(servers.length)]!
  }

  /** Requires the status 200. @returns the parsed body */
  async call<T>(request: string, body: object | string = '', agent = this.anyAgent(), token?: string): Promise<T> {
    return JSON.parse(String(await call(this.cluster, agent, request, body, token)) || 'null')
  }

  /** Waits until a read gives the status 200, and a result that is accepted. */
  until<T>(path: string, holds: (result: T) => boolean, agent = this.anyAgent(), token?: string): Promise<void> {
    return until(this.cluster, `${path} is as expected`, async () =>
      holds(await this.call<T>(`GET ${path}`, '', agent, token)),
    )
  }

  untilGone(path: string): Promise<void> {
    const isGone = async () => (await this.#get(this.anyAgent(), path, MANAGEMENT_TOKEN)).status === 404
    return until(this.cluster, `${path} is gone`, isGone)
  }

  /**
   * Reads in each way that leaves something in an agent: repeated, cached and blocking. A stale result may be a 404.
   */
  async read(path: string, token = MANAGEMENT_TOKEN): Promise<void> {
    const agent = this.anyAgent()
    const withQuery = (query: string) => `${path}${path.includes('?') ? '&' : '?'}${query}`
    let index = 1
    for (const query of ['', 'stale', 'stale', 'stale', 'cached']) {
      const reply = await this.#get(agent, withQuery(query), token)
      if (reply.status !== 200 && reply.status !== 404)
        throw new Error(`${path}?${query}: ${reply.status} ${reply.body}`)
      index = Math.max(index, reply.index)
    }
    await this.#get(agent, withQuery(`index=${index}&wait=20ms`), token)
  }

  lookUp(name: string): Promise<void> {
    return this.cluster.lookUp(this.anyAgent(), name)
  }

  #get(agent: string, path: string, token: string) {
    return this.cluster.send(agent, `GET ${path}`, '', token)
  }
}
