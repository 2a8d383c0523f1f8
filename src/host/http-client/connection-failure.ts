/** Tells whether a failed request may be repeated. A server loads this at its start, so it imports little of the client. */
import { errorFields } from '../probes/errors.ts'
import { CutOffError } from './response-reader.ts'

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
