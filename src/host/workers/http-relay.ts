/**
 * Relays an HTTP request from the worker thread that owns its connection to the main thread's handler, and the response
 * back. Streamed bodies keep their backpressure in both directions, and a disconnect reaches the handler.
 */
import { InFlightMap } from '../../base/data/in-flight.ts'
import type { Address, HttpHandler, HttpRequest, HttpResponse } from '../host.ts'
import { ClientEvents } from '../http-server/client-events.ts'
import { asBuffer, type Channel, cloneable, type Handlers, type StreamId } from './channel.ts'

/** A tuple, because it is cloned three times as fast as an object. */
type RelayedRequest = [
  id: number,
  method: string,
  url: string,
  headers: readonly string[],
  clientHost: string,
  clientPort: number,
  body: Uint8Array | StreamId | 'too-large' | undefined,
]

interface RelayedResponse extends Omit<HttpResponse, 'body'> {
  body: string | Uint8Array | StreamId | undefined
}

/** What the main thread offers. */
export interface HttpRelayApi {
  httpRequest(request: RelayedRequest): RelayedResponse
  /** The client has disconnected, or a streamed response has ended. */
  httpClosed(id: number): void
  httpHalfClosed(id: number): void
}

type Streams = Pick<Channel<object, object>, 'offerStream' | 'withdrawStream' | 'readStream'>
type Calls = Pick<Channel<object, HttpRelayApi>, 'call' | 'notify'>

const NO_BODY = new Uint8Array(0)

/** The worker's side: a handler that relays every request. */
export function relayingHandler(channel: Streams & Calls): HttpHandler {
  let lastId = 0
  return async (request) => {
    const id = ++lastId
    const upload = request.chunks && channel.offerStream(request.chunks)
    const inline = request.body.length === 0 ? undefined : cloneable(request.body)
    const { host, port } = request.remote
    const sent = request.tooLarge ? 'too-large' : (upload ?? inline)
    const closed = () => channel.notify('httpClosed', id)
    const relayed = channel.call('httpRequest', [
      id,
      request.method,
      request.url,
      request.headers?.() ?? [],
      host,
      port,
      sent,
    ])
    let isOpen = true
    request.onAbort(() => isOpen && closed())
    request.onHalfClose?.(() => isOpen && channel.notify('httpHalfClosed', id))
    try {
      const response = await relayed
      const { body } = response
      if (typeof body === 'number') return { ...response, body: followedBy(channel.readStream(body), closed) }
      isOpen = false
      return response as HttpResponse
    } finally {
      if (upload !== undefined) channel.withdrawStream(upload)
    }
  }
}

async function* followedBy(chunks: AsyncIterable<Uint8Array>, end: () => void): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks
  } finally {
    end()
  }
}

/** The main thread's side. `close` aborts the open requests, for a worker that has exited. */
export function serveRelayed(handle: HttpHandler, channel: () => Streams): Handlers<HttpRelayApi> & { close(): void } {
  const open = new InFlightMap<number, Request>()

  function httpClosed(id: number): void {
    open.get(id)?.abort()
    open.delete(id)
  }

  function finish(id: number, request: Request, response: HttpResponse): RelayedResponse {
    const { body } = response
    if (typeof body !== 'object' || body instanceof Uint8Array) {
      open.delete(id)
      return { ...response, body: typeof body === 'object' ? cloneable(body) : body }
    }
    const stream = channel().offerStream(body)
    request.onAbort(() => channel().withdrawStream(stream))
    return { ...response, body: stream }
  }

  return {
    httpRequest(relayed) {
      const [id] = relayed
      const request = new Request(relayed, channel())
      open.set(id, request)
      const response = handle(request)
      return response instanceof Promise
        ? response.then((settled) => finish(id, request, settled))
        : finish(id, request, response)
    },
    httpClosed,
    httpHalfClosed: (id) => open.get(id)?.halfClose(),
    close() {
      for (const id of open.keys()) httpClosed(id)
    },
  }
}

class Request extends ClientEvents implements HttpRequest {
  readonly method: string
  readonly url: string
  readonly remote: Address
  readonly body: Uint8Array
  readonly tooLarge: boolean
  readonly chunks: AsyncIterable<Uint8Array> | undefined
  readonly #headers: readonly string[]

  constructor([, method, url, headers, host, port, body]: RelayedRequest, streams: Streams) {
    super()
    this.method = method
    this.url = url
    this.remote = { host, port }
    this.body = typeof body === 'object' ? asBuffer(body) : NO_BODY
    this.tooLarge = body === 'too-large'
    this.chunks = typeof body === 'number' ? streams.readStream(body) : undefined
    this.#headers = headers
  }

  header(name: string): string | undefined {
    const headers = this.#headers
    for (let i = 0; i < headers.length; i += 2) {
      if (headers[i]!.length === name.length && headers[i]!.toLowerCase() === name) return headers[i + 1]
    }
    return undefined
  }

  headers(): readonly string[] {
    return this.#headers
  }
}
