/** The connection to the running Consul. Every request waits for its turn, and has a deadline. */
import { type Consul, makeConsul } from '../../api/consul.ts'
import { ApiError, type ApiResponse, bodyText, type Caller, makeCaller } from '../../api/transport/client.ts'
import { setTimeout } from '../../base/time/timers.ts'
import { type ConnectOptions, resolveOptions } from '../../client/options.ts'
import type { Address } from '../../host/host.ts'
import { exchangeMessage } from '../../host/net/exchange.ts'
import { errorOfResponse } from '../response-error.ts'
import { Unanswered } from './question.ts'
import type { Endpoints } from './side.ts'

const HTTP_TIMEOUT_MS = 30_000
const DNS_TIMEOUT_MS = 5000
/** The pause after Consul has shed a request or failed to respond. */
const FAILURE_PAUSE_MS = 1000
/** A port is not tried again once it has failed this many times in a row, and for this long. HTTP outlasts an election. */
const FAILURES_MAX = 3
const PATIENCE_MS = { http: 30_000, dns: 0 }
const ATTEMPTS_MAX = FAILURES_MAX + PATIENCE_MS.http / FAILURE_PAUSE_MS
const OVERLOADED = [429, 502, 503, 504]
const UNAVAILABLE = {
  http: 'Consul did not respond, had no leader, or was overloaded',
  dns: "the agent's DNS port did not respond over TCP: set -dns-addr",
}
type Port = keyof typeof UNAVAILABLE

export const NEEDS_MANAGEMENT = 'the token may not read everything: use a management token'

export class LiveConsul {
  readonly client: Consul
  readonly caller: Caller
  /** The host of the HTTP address. */
  readonly host: string
  readonly #intervalMs: number
  readonly #failures = { http: 0, dns: 0 }
  readonly #givesUpAt = { http: 0, dns: 0 }
  #nextAt = 0

  /** @param rate the most requests per second */
  constructor(options: ConnectOptions, rate: number) {
    const { settings, routes } = resolveOptions({
      ...options,
      keepAlive: true,
      timeoutMs: HTTP_TIMEOUT_MS,
      intercept: (transport) => (request) => this.#send('http', () => transport(request), isAvailable),
    })
    this.client = makeConsul(settings, routes)
    // The URLs of questions are complete, so nothing may be appended to them.
    this.caller = makeCaller({ ...settings, namespace: undefined, partition: undefined }, routes)
    this.host = new URL(routes[0]!.address).hostname.replace(/^\[|\]$/g, '')
    this.#intervalMs = 1000 / rate
  }

  /** @param dns undefined if the agent serves none */
  endpoints(dns: Address | undefined): Endpoints {
    return {
      http: async (url, post) => {
        const response = await this.#retried('http', () =>
          this.caller.send(post ? 'POST' : 'GET', url, { token: post?.token }, {}, post?.body),
        )
        if (isDenied(url, response)) throw new Unanswered(NEEDS_MANAGEMENT, true)
        if (errorOf(response)?.kind === 'mesh-disabled') throw new Unanswered('the service mesh is off')
        if (errorOf(response)?.kind === 'no-local-tokens')
          throw new Unanswered('tokens are not replicated here: rehearse in the primary datacenter too')
        return response
      },
      dns: async (query) => {
        if (dns === undefined) throw new Unanswered('the agent serves no DNS')
        const exchange = () => exchangeMessage('tcp', dns, query, DNS_TIMEOUT_MS)
        return this.#retried('dns', () => this.#send('dns', exchange, (bytes) => bytes !== undefined))
      },
    }
  }

  /** Replaces any error, since its text may quote the URL. */
  async #retried<T>(port: Port, send: () => Promise<T | undefined>): Promise<T> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX && !this.#isDown(port); attempt++) {
      const result = await send().catch(() => undefined)
      if (result !== undefined && this.#failures[port] === 0) return result
    }
    throw new Unanswered(UNAVAILABLE[port], true)
  }

  /** Every request passes here, one at a time. It counts as failed until it has a good response. */
  async #send<T>(port: Port, send: () => T | Promise<T>, isGood: (response: T) => boolean): Promise<T> {
    if (this.#isDown(port)) throw new Unanswered(UNAVAILABLE[port], true)
    if (this.#failures[port] > 0) this.#nextAt = performance.now() + FAILURE_PAUSE_MS
    else this.#givesUpAt[port] = performance.now() + PATIENCE_MS[port]
    this.#failures[port] += 1
    await this.#turn()
    const response = await send()
    if (isGood(response)) this.#failures[port] = 0
    return response
  }

  #isDown(port: Port): boolean {
    return this.#failures[port] >= FAILURES_MAX && performance.now() >= this.#givesUpAt[port]
  }

  async #turn(): Promise<void> {
    const now = performance.now()
    const at = Math.max(now, this.#nextAt)
    this.#nextAt = at + this.#intervalMs
    if (at > now) await new Promise<void>((done) => setTimeout(done, at - now))
  }
}

const errorOf = (response: ApiResponse) =>
  response.status === 200 ? undefined : errorOfResponse(new ApiError(response.status, bodyText(response)))

/** Other errors with status 500 are answers, such as to an invalid filter. */
function isAvailable(response: ApiResponse): boolean {
  if (response.status !== 500) return !OVERLOADED.includes(response.status)
  const { code, kind } = errorOf(response) ?? {}
  return code !== 'no-leader' && code !== 'no-servers' && kind !== 'server-failure'
}

function isDenied(url: string, response: ApiResponse): boolean {
  // A prepared query may run with a token of its own.
  if (url.startsWith('/v1/query/')) return false
  if (response.status !== 403) return response.header('X-Consul-Results-Filtered-By-ACLs') === 'true'
  // This is also the response for a token or policy that was deleted.
  const isMissing = errorOf(response)?.code === 'acl-not-found'
  return !(isMissing && /^\/v1\/(internal\/)?acl\//.test(url))
}
