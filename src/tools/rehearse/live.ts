/** The connection to the running Consul. Every request waits for its turn, has a deadline, and is repeated if it fails. */
import { type Consul, makeConsul } from '../../api/consul.ts'
import {
  ApiError,
  type ApiRequest,
  type ApiResponse,
  bodyText,
  type Caller,
  makeCaller,
  type Transport,
} from '../../api/transport/client.ts'
import { withDeadline } from '../../api/transport/timeouts.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import { bodyBytes, isShed, PATIENCE_MS, Throttle } from '../../cli/throttle.ts'
import { type ConnectOptions, resolveOptions } from '../../client/options.ts'
import type { Address } from '../../host/host.ts'
import { exchangeMessage } from '../../host/net/exchange.ts'
import { Unanswered } from './question.ts'
import { type Endpoints, isDnsFailure } from './side.ts'

const HTTP_TIMEOUT_MS = 30_000
const DNS_TIMEOUT_MS = 5000
/** A port is not tried again once it has failed this many times in a row, and for `PATIENCE_MS`, which outlasts an election. */
const FAILURES_MAX = 3
const UNAVAILABLE = {
  http: 'Consul did not respond, had no leader, or kept refusing requests at its limits',
  dns: "the agent's DNS port did not respond over TCP, or kept failing: check -dns-addr and the agent's log",
}
type Port = keyof typeof UNAVAILABLE

/** Consul's texts for the 403s that no token avoids. */
const RESTRICTIONS = new Map([
  ['Endpoint is blocked by agent configuration', 'the agent blocks an endpoint (http_config.block_endpoints)'],
  ['Access is restricted', 'the agent accepts no POST from this address (http_config.allow_write_http_from)'],
])

export const NEEDS_MANAGEMENT = 'the token may not read everything: use a management token'

export class LiveConsul {
  readonly client: Consul
  readonly caller: Caller
  /** The host of the HTTP address. */
  readonly host: string
  readonly throttle: Throttle
  /** Since when, and how often in a row, each port has failed. */
  readonly #outages: Partial<Record<Port, { since: number; failures: number }>> = {}
  readonly #responded = new Set<Port>()

  /** @param rate the most requests per second */
  constructor(options: ConnectOptions, rate: number) {
    const { settings, routes } = resolveOptions({
      ...options,
      keepAlive: true,
      // Each attempt has a deadline of its own.
      timeoutMs: 0,
      intercept: (transport) => (request) => this.#http(transport, request),
    })
    this.client = makeConsul(settings, routes)
    // The URLs of questions are complete, so nothing may be appended to them.
    this.caller = makeCaller({ ...settings, namespace: undefined, partition: undefined }, routes)
    this.host = new URL(routes[0]!.address).hostname.replace(/^\[|\]$/g, '')
    this.throttle = new Throttle(rate)
  }

  /** @param dns undefined if the agent serves none */
  endpoints(dns: Address | undefined): Endpoints {
    return {
      http: async (url, post) => {
        const response = await this.caller.send(post ? 'POST' : 'GET', url, { token: post?.token }, {}, post?.body)
        if (isDenied(url, response)) throw new Unanswered(NEEDS_MANAGEMENT, true)
        if (errorOf(response)?.kind === 'mesh-disabled') throw new Unanswered('the service mesh is off')
        if (errorOf(response)?.kind === 'no-local-tokens')
          throw new Unanswered('tokens are not replicated here: rehearse in the primary datacenter too')
        if (errorOf(response)?.kind === 'unknown-config-kind')
          throw new Unanswered('this version of Consul lacks the kind of config entry')
        return response
      },
      dns: async (query) => {
        if (dns === undefined) throw new Unanswered('the agent serves no DNS')
        return this.#dns(dns, query)
      },
    }
  }

  async #http(transport: Transport, request: ApiRequest): Promise<ApiResponse> {
    const send = (signal: AbortSignal | undefined) => transport({ ...request, signal })
    const attempt = () =>
      request.streamed ? send(request.signal) : withDeadline(send, HTTP_TIMEOUT_MS, this.host, request.signal)
    let metLimit = false
    for (;;) {
      const response = await this.#send('http', attempt, bodyBytes).catch((error: unknown) => {
        // The first error is probably that of a wrong address. Later ones may quote the URL of a question.
        if (error instanceof Unanswered || !this.#responded.has('http') || request.signal?.aborted) throw error
      })
      if (response === undefined || isShed(response)) metLimit = true
      else if (!isOutage(response)) {
        this.#recover('http', metLimit)
        const restriction = response.status === 403 && RESTRICTIONS.get(bodyText(response).trim())
        if (restriction) throw new Unanswered(restriction, true)
        return response
      }
      this.#fail('http')
    }
  }

  /** A limit shows as SERVFAIL. So can a fault of one name, so the last of a few such responses is returned. */
  async #dns(address: Address, query: Uint8Array): Promise<Uint8Array> {
    const exchange = () => exchangeMessage('tcp', address, query, DNS_TIMEOUT_MS)
    for (let attempt = 1; ; attempt++) {
      const bytes = await this.#send('dns', exchange, ({ length }) => length).catch((error: unknown) => {
        if (error instanceof Unanswered) throw error
      })
      if (bytes !== undefined && !isDnsFailure(bytes)) {
        this.#recover('dns', attempt > 1)
        return bytes
      }
      this.#fail('dns')
      if (bytes !== undefined && attempt >= FAILURES_MAX) return bytes
    }
  }

  /** Every attempt passes here. @throws Unanswered if the port has been given up */
  async #send<T>(port: Port, send: () => Promise<T>, bytesOf: (response: T) => number): Promise<T> {
    const { since = 0, failures = 0 } = this.#outages[port] ?? {}
    const isWorthWaiting = this.#responded.has(port) && performance.now() < since + PATIENCE_MS
    if (failures >= FAILURES_MAX && !isWorthWaiting) throw new Unanswered(UNAVAILABLE[port], true)
    const response = await this.throttle.run(send, bytesOf)
    this.#responded.add(port)
    return response
  }

  #fail(port: Port): void {
    const { since = performance.now(), failures = 0 } = this.#outages[port] ?? {}
    this.#outages[port] = { since, failures: failures + 1 }
    this.throttle.pause()
  }

  /** @param metLimit the request has failed in a way that a limit can cause, and a pause has helped */
  #recover(port: Port, metLimit: boolean): void {
    delete this.#outages[port]
    if (metLimit) this.throttle.slowDown(this.throttle.rate)
  }
}

const errorOf = (response: ApiResponse) =>
  response.status === 200 ? undefined : errorOfResponse(new ApiError(response.status, bodyText(response)))

/** Other errors with status 500 are answers, such as to an invalid filter. */
function isOutage(response: ApiResponse): boolean {
  if (response.status !== 500) return response.status === 502 || response.status === 504
  const { code, kind } = errorOf(response) ?? {}
  return code === 'no-leader' || code === 'no-servers' || kind === 'server-failure'
}

function isDenied(url: string, response: ApiResponse): boolean {
  // A prepared query may run with a token of its own.
  if (url.startsWith('/v1/query/')) return false
  if (response.status !== 403) return response.header('X-Consul-Results-Filtered-By-ACLs') === 'true'
  // This is also the response for a token or policy that was deleted.
  const isMissing = errorOf(response)?.code === 'acl-not-found'
  return !(isMissing && /^\/v1\/(internal\/)?acl\//.test(url))
}
