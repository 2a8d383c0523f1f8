/**
 * An HTTP/1 request as passed to the handler. Headers stay in a flat list and are searched linearly, since handlers
 * look up only a few, once each.
 */
import type { Socket } from 'node:net'
import { isNamed, type RequestHead } from '../../wire/http.ts'
import type { Address, HttpRequest } from '../host.ts'
import type { BodyStream } from './body-stream.ts'
import { ClientEvents } from './client-events.ts'

const NO_BODY = new Uint8Array(0)

export class Request extends ClientEvents implements HttpRequest {
  readonly method: string
  readonly url: string
  /** Minor version of HTTP/1.x. */
  readonly minor: 0 | 1
  body: Uint8Array = NO_BODY
  tooLarge = false
  isBodyRefused = false
  chunks: BodyStream | undefined
  readonly #headers: readonly string[]
  readonly #socket: Socket

  constructor({ method, url, minor, headers }: RequestHead, socket: Socket) {
    super()
    this.method = method
    this.url = url
    this.minor = minor
    this.#headers = headers
    this.#socket = socket
  }

  get remote(): Address {
    return { host: this.#socket.remoteAddress ?? '', port: this.#socket.remotePort ?? 0 }
  }

  header(name: string): string | undefined {
    const headers = this.#headers
    for (let i = 0; i < headers.length; i += 2)
      if (headers[i]!.length === name.length && isNamed(headers[i]!, name)) return headers[i + 1]
    return undefined
  }

  headers(): readonly string[] {
    return this.#headers
  }
}
