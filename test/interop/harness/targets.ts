/**
 * The sides of a comparison: a running agent, reached over two connections, or a recording (recording.ts). Both respond
 * to the same sequence of requests.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { AgentProcess, Ports } from '../../support/process.ts'
import { RawHttp, type RawResponse } from './raw-http.ts'
import { type Request, titleOf } from './request-table.ts'

export interface Side {
  /** The ports that appear in its responses. */
  readonly ports: Partial<Ports>
  /** Lower indexes, except 1, stem from the agent's startup. */
  readonly begin: number
}

const POLL_MS = 20

/** The initial coordinate of a node without measurements. */
const Coord = { Vec: Array(8).fill(0), Error: 1.5, Adjustment: 0, Height: 0.00001 }

export class Live implements Side {
  readonly ports: Ports
  begin = 0
  readonly #http: RawHttp
  /** A second connection, for requests sent while a query blocks on the first. */
  readonly #aside: RawHttp
  readonly #names: Record<string, string>

  /** Headers of the harness's own requests. */
  readonly #headers: Record<string, string>

  /** @param token a management token, if ACLs are enabled */
  constructor({ ports }: AgentProcess, kind: 'server' | 'client', token?: string) {
    this.ports = ports
    this.#headers = token === undefined ? {} : { 'X-Consul-Token': token }
    this.#http = new RawHttp(ports.http)
    this.#aside = new RawHttp(ports.http)
    this.#names = { node: 'x', ...(kind === 'server' && { server: 'x' }) }
  }

  /** @returns the request as sent, its response, and any violations of the expected blocking behavior */
  async send(request: Request): Promise<{ sent: Request; response: RawResponse; problems: string[] }> {
    const sent = filledIn(request, this.#names)
    const problems: string[] = []
    let response: RawResponse
    if (request.wokenBy === undefined) response = await this.#http.send(sent)
    else {
      let returned = false
      const waiting = this.#http.send(sent).finally(() => {
        returned = true
      })
      for (const [i, meanwhile] of request.wokenBy.entries()) {
        await this.#aside.send(filledIn(meanwhile, this.#names))
        const last = i === request.wokenBy.length - 1
        if (returned && !last) problems.push(`did not wait for what follows ${titleOf(meanwhile)}`)
      }
      response = await waiting
    }
    if (request.saveId !== undefined) this.#names[request.saveId] = idIn(response)
    if (request.saveIndex !== undefined) this.#names[request.saveIndex] = headerOf(response, 'X-Consul-Index') ?? ''
    return { sent, response, problems }
  }

  /**
   * Waits for the agent's startup writes and records the index after them. Their indexes are not compared, because the
   * leader and anti-entropy race in both implementations. It also sets the node's coordinate, since `near` lists would
   * otherwise change order when the agent reports its own.
   */
  async settle(): Promise<void> {
    while (!(await this.#isRegistered())) await delay(POLL_MS)
    const hasCoordinate = async () => (await this.#get(`/v1/coordinate/node/${this.#names.node}`)).status === 200
    await this.#put('/v1/coordinate/update', JSON.stringify({ Node: this.#names.node, Coord }))
    while (!(await hasCoordinate())) await delay(POLL_MS)
    await this.#put('/v1/kv/begin', '')
    this.begin = Number(headerOf(await this.#get('/v1/kv/begin'), 'X-Consul-Index'))
    await this.#http.send({ method: 'DELETE', url: '/v1/kv/begin', headers: this.#headers })
  }

  close(): void {
    this.#http.close()
    this.#aside.close()
  }

  /** Whether the leader has registered the member's check and anti-entropy has synced the node. */
  async #isRegistered(): Promise<boolean> {
    const { node, server } = this.#names
    const found = (await this.#get(`/v1/catalog/node/${node}`)).body.toString()
    const checks = await this.#get('/v1/health/state/passing')
    // A server also has the `consul` service.
    const service = server === undefined || /"Service":\s*"consul"/.test(found)
    return service && /"lan_ipv4".*"consul-network-segment"/s.test(found) && checks.body.includes(`"${node}"`)
  }

  #get(url: string): Promise<RawResponse> {
    return this.#http.send({ method: 'GET', url, headers: this.#headers })
  }

  #put(url: string, body: string): Promise<RawResponse> {
    return this.#http.send({ method: 'PUT', url, body, headers: this.#headers })
  }
}

function filledIn(request: Request, names: Record<string, string>): Request {
  const fill = (text: string) => text.replace(/\{(\w+)\}/g, (placeholder, name: string) => names[name] ?? placeholder)
  const { body } = request
  return { ...request, url: fill(request.url), body: typeof body === 'string' ? fill(body) : body }
}

function idIn(response: RawResponse): string {
  const found = /"ID": ?"([^"]+)"/.exec(response.body.toString())
  return found?.[1] ?? ''
}

export function headerOf(response: RawResponse, name: string): string | undefined {
  return response.headers.find((header) => header.startsWith(`${name}: `))?.slice(name.length + 2)
}
