/**
 * Who is asked: an agent that runs, over two connections, or what was recorded of one (recording.ts). Both give answers
 * to one request after another, in an order that both sides of a comparison share.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess, Ports } from '../../support/process.ts'
import { type RawAnswer, RawHttp } from './raw-http.ts'
import { type Request, titleOf } from './request-table.ts'

export interface Side {
  /** Which ports its answers name. */
  readonly ports: Partial<Ports>
  /** Smaller indexes, 1 excepted, are of its start. */
  readonly begin: number
}

const POLL_MS = 20

/** Where a node stands of which nothing was measured. */
const Coord = { Vec: Array(8).fill(0), Error: 1.5, Adjustment: 0, Height: 0.00001 }

export class Live implements Side {
  readonly ports: Ports
  begin = 0
  readonly #http: RawHttp
  /** For what is asked while a query waits on the first connection. */
  readonly #aside: RawHttp
  readonly #names: Record<string, string>

  /** Of whoever looks at what the agent has written, and writes beside the requests. */
  readonly #headers: Record<string, string>

  /** @param token that may do everything, where access is controlled */
  constructor({ ports }: AgentProcess, kind: 'server' | 'client', token?: string) {
    this.ports = ports
    this.#headers = token === undefined ? {} : { 'X-Consul-Token': token }
    this.#http = new RawHttp(ports.http)
    this.#aside = new RawHttp(ports.http)
    this.#names = { node: 'x', ...(kind === 'server' && { server: 'x' }) }
  }

  /** @returns the request as it was sent, its answer, and what went wrong while it waited */
  async ask(request: Request): Promise<{ asked: Request; answer: RawAnswer; faults: string[] }> {
    const asked = filledIn(request, this.#names)
    const faults: string[] = []
    let answer: RawAnswer
    if (request.wokenBy === undefined) answer = await this.#http.ask(asked)
    else {
      let over = false
      const waiting = this.#http.ask(asked).finally(() => {
        over = true
      })
      for (const [i, meanwhile] of request.wokenBy.entries()) {
        await this.#aside.ask(filledIn(meanwhile, this.#names))
        const last = i === request.wokenBy.length - 1
        if (over && !last) faults.push(`did not wait for what follows ${titleOf(meanwhile)}`)
      }
      answer = await waiting
    }
    if (request.saveId !== undefined) this.#names[request.saveId] = idIn(answer)
    if (request.saveIndex !== undefined) this.#names[request.saveIndex] = headerOf(answer, 'X-Consul-Index') ?? ''
    return { asked, answer, faults }
  }

  /**
   * Indexes of what the agents wrote about themselves when they started are not compared: who comes first, the leader or
   * the agent's own anti-entropy, is a race in both. Compared is what this writes now and all that follows. The agent's
   * node is given a coordinate, since lists near it have another order once it has told its own, in its own time.
   */
  async settle(): Promise<void> {
    while (!(await this.#isRegistered())) await delay(POLL_MS)
    const placed = async () => (await this.#get(`/v1/coordinate/node/${this.#names.node}`)).status === 200
    await this.#put('/v1/coordinate/update', JSON.stringify({ Node: this.#names.node, Coord }))
    while (!(await placed())) await delay(POLL_MS)
    await this.#put('/v1/kv/begin', '')
    this.begin = Number(headerOf(await this.#get('/v1/kv/begin'), 'X-Consul-Index'))
    await this.#http.ask({ method: 'DELETE', url: '/v1/kv/begin', headers: this.#headers })
  }

  close(): void {
    this.#http.close()
    this.#aside.close()
  }

  /** Whether both have written: the leader the check of the member, the agent what only it knows of its node. */
  async #isRegistered(): Promise<boolean> {
    const { node, server } = this.#names
    const found = (await this.#get(`/v1/catalog/node/${node}`)).body.toString()
    const checks = await this.#get('/v1/health/state/passing')
    // Of a server its own service too; that of a client agent has none.
    const service = server === undefined || /"Service":\s*"consul"/.test(found)
    return service && /"lan_ipv4".*"consul-network-segment"/s.test(found) && checks.body.includes(`"${node}"`)
  }

  #get(url: string): Promise<RawAnswer> {
    return this.#http.ask({ method: 'GET', url, headers: this.#headers })
  }

  #put(url: string, body: string): Promise<RawAnswer> {
    return this.#http.ask({ method: 'PUT', url, body, headers: this.#headers })
  }
}

function filledIn(request: Request, names: Record<string, string>): Request {
  const fill = (text: string) => text.replace(/\{(\w+)\}/g, (whole, name: string) => names[name] ?? whole)
  const { body } = request
  return { ...request, url: fill(request.url), body: typeof body === 'string' ? fill(body) : body }
}

function idIn(answer: RawAnswer): string {
  const found = /"ID": ?"([^"]+)"/.exec(answer.body.toString())
  return found?.[1] ?? ''
}

export function headerOf(answer: RawAnswer, name: string): string | undefined {
  return answer.headers.find((header) => header.startsWith(`${name}: `))?.slice(name.length + 2)
}
