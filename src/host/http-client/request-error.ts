/** Describes why a request failed, with the error messages of Go's client. */
import { dialErrorText, errorFields, handshakeErrorText, isNotTls } from '../probes/errors.ts'
import { ProxyError } from './open.ts'
import { fullAddress } from './proxies.ts'
import { CutOffError } from './response-reader.ts'
import type { HttpUrl } from './url.ts'

/** The headers of a response arrived, but not its whole body; see `cause`. */
export class BodyError extends Error {
  override name = 'BodyError'

  constructor(cause: unknown) {
    super('failed to read the response body', { cause })
  }
}

export function describeRequestError(url: HttpUrl, error: unknown): string {
  if (error instanceof BodyError) return describeRequestError(url, error.cause)
  if (error instanceof ProxyError) return `proxyconnect tcp: ${describeRequestError(url, error.cause)}`
  const { syscall } = errorFields(error)
  if (isNotTls(error)) return 'http: server gave HTTP response to HTTPS client'
  if (syscall === 'connect' || syscall === 'getaddrinfo') return dialErrorText('tcp', fullAddress(url), error)
  return handshakeErrorText(error)
}

/**
 * Classifies the error of a request by what became of its connection. Timeouts, untrusted certificates and malformed
 * responses are neither kind.
 * @returns `unopened` if nothing was sent, and `lost` if the server may have acted on the request
 */
export function connectionFailure(error: unknown): 'unopened' | 'lost' | undefined {
  if (!(error instanceof Error)) return undefined
  const { code, syscall } = errorFields(error)
  if (syscall === 'connect' || syscall === 'getaddrinfo') return 'unopened'
  const isLost = code === 'ECONNRESET' || code === 'EPIPE' || error instanceof CutOffError
  return connectionFailure(error.cause) ?? (isLost ? 'lost' : undefined)
}
