/**
 * Maps errors to responses: plain text with Consul's status code. Errors with a code are in model/errors.ts; HTTP-only
 * errors, such as an invalid parameter, are `HttpError`s.
 */
import { messageOf } from '../../../base/message-of.ts'
import { DiskError } from '../../../host/disk/error.ts'
import { ConsulError, ERRORS } from '../../../model/errors.ts'

/** An error that is sent as a plain text response with the given status. */
export class HttpError extends Error {
  override name = 'HttpError'
  readonly status: number
  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

export interface Failure {
  status: number
  text: string
  /** True for a bug in this program, as opposed to a client or cluster error. */
  unexpected: boolean
}

export function failureOf(error: unknown): Failure {
  if (error instanceof HttpError) return { status: error.status, text: error.message, unexpected: false }
  if (error instanceof ConsulError) {
    // A rate-limited response has an empty body (agent/http.go, handleErr).
    const text = error.code === 'rate-limited' ? '' : error.message
    return { status: ERRORS[error.code].status, text, unexpected: false }
  }
  return { status: 500, text: messageOf(error), unexpected: !(error instanceof DiskError) }
}

/** A 400 error for a request that is rejected before any RPC. */
export function badRequest(reason: string): HttpError {
  return new HttpError(400, reason)
}
