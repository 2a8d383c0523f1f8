/** Describes why a request failed, with the error messages of Go's client. */
import { dialErrorText, errorFields, handshakeErrorText, isNotTls } from '../probes/errors.ts'
import { ProxyError } from './open.ts'
import { fullAddress } from './proxies.ts'
import type { ResponseHead } from './response-reader.ts'
import type { HttpUrl } from './url.ts'

/** The headers of a response arrived, but not its whole body; see `cause`. */
export class BodyError extends Error {
  override name = 'BodyError'
  readonly response: ResponseHead

  constructor(cause: unknown, response: ResponseHead) {
    super('failed to read the response body', { cause })
    this.response = response
  }
}

/** An HTTP/2 server has declined the request without acting on it, so any request may be sent again. */
export class UnprocessedError extends Error {
  override name = 'UnprocessedError'
}

/** A server has chosen HTTP/2 in the handshake, but does not speak it, or not for this request. */
export class Http1RequiredError extends Error {
  override name = 'Http1RequiredError'
}

export function describeRequestError(url: HttpUrl, error: unknown): string {
  if (error instanceof BodyError) return describeRequestError(url, error.cause)
  if (error instanceof ProxyError) return `proxyconnect tcp: ${describeRequestError(url, error.cause)}`
  const { syscall } = errorFields(error)
  if (isNotTls(error)) return 'http: server gave HTTP response to HTTPS client'
  if (syscall === 'connect' || syscall === 'getaddrinfo') return dialErrorText('tcp', fullAddress(url), error)
  return handshakeErrorText(error)
}
