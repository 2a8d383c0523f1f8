/** Describes why a request failed, with the error messages of Go's client. */
import { dialFault, fieldsOf, handshakeWords, isPlain } from '../probes/words.ts'
import { ProxyFault } from './open.ts'
import { fullAddress } from './proxies.ts'
import type { HttpUrl } from './url.ts'

export function faultOf(url: HttpUrl, error: unknown): string {
  if (error instanceof ProxyFault) return `proxyconnect tcp: ${faultOf(url, error.cause)}`
  const { syscall } = fieldsOf(error)
  if (isPlain(error)) return 'http: server gave HTTP response to HTTPS client'
  if (syscall === 'connect' || syscall === 'getaddrinfo') return dialFault('tcp', fullAddress(url), error)
  return handshakeWords(error)
}
