/** What an error says about the attempt that it has ended, and how it is passed to the previous hop. */

import { messageOf } from '../../../base/message-of.ts'
import type { Failure } from '../../../core/retry/rule.ts'
import { ConsulError, ERRORS, type ErrorCode } from '../../../model/errors.ts'
import { idRefusalOf } from '../../../model/write-id.ts'
import { ConnectionLost } from '../../network/rpc/pool.ts'

const FAILURES: Partial<Record<ErrorCode, Failure>> = {
  'no-leader': 'no-leader',
  'retry-elsewhere': 'server-limit',
  'retry-later': 'leader-limit',
  'rate-limited': 'unavailable',
  'no-path-to-datacenter': 'unavailable',
  'datacenter-unreachable': 'unavailable',
  'leadership-lost': 'unknown-outcome',
  'not-leader': 'unknown-outcome',
  'shutting-down': 'unknown-outcome',
}

const FORWARDED = 'rpc error making call: '

/** @param isIdentified whether the call had an identity, so that only servers of this version have seen it */
export function failureOf(error: unknown, isIdentified = false): Failure {
  if (error instanceof ConnectionLost) return error.sent ? 'unknown-outcome' : 'unsent'
  if (!(error instanceof ConsulError)) return 'result'
  if (error.kind === 'overloaded') return 'unavailable'
  const failure = FAILURES[error.code] ?? (error.kind === 'unknown-method' ? 'unknown-method' : 'result')
  if (!isIdentified) return failure
  if (idRefusalOf(error.message) !== undefined) return 'outdated-id'
  // An error's code comes from any part of its text, which may quote the caller. No caller may raise the sender's
  // epoch.
  const isQuoted =
    failure === 'unknown-outcome' && !error.message.replaceAll(FORWARDED, '').startsWith(ERRORS[error.code].text)
  return isQuoted ? 'result' : failure
}

/** The target of a call that this server runs itself. */
export const THIS_SERVER = { address: 'here' }

/** Adds the prefix that Consul adds to an error at every hop. */
export function forwarded(error: unknown, from?: { address: string }): unknown {
  if (from === THIS_SERVER) return error
  if (error instanceof ConsulError) return new ConsulError(error.code, FORWARDED + error.message, { cause: error })
  if (!(error instanceof ConnectionLost)) return error
  if (error.sent) return new ConsulError('refused', FORWARDED + error.message, { cause: error })
  return new ConsulError('refused', error.message, { cause: error, kind: 'server-failure' })
}

/** An error reaches the previous hop as text, and that of a lost connection could be taken for the call's result. */
export function unknownOutcome(cause: unknown): ConsulError {
  if (failureOf(cause, true) === 'unknown-outcome') return cause as ConsulError
  return new ConsulError('leadership-lost', `${ERRORS['leadership-lost'].text}: ${messageOf(cause)}`, { cause })
}
