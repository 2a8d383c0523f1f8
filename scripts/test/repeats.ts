/**
 * Decides which failed files may run once more: those that only ran out of time, as any can on an overloaded machine.
 */
import type { TestEvent } from 'node:test/reporters'
import { FileTimeout } from './file-deadline.ts'

/** More timeouts than this have a common cause, and none is repeated. */
export const REPEATS_MAX = 3

/** In simulations and under injected faults, a wait that does not end is a violated invariant. */
const NEVER_REPEATED = /\/(sim|chaos|soak)[/.]|^src\/core\//

/** As the harnesses word it. Later lines hold the logs of agents. */
const EXPIRED_WAIT = /^.*\btimed out (while )?waiting\b/

type Failure = Error & { failureType?: string }

export function mayRepeat(file: string, events: readonly TestEvent[]): boolean {
  const failures = events
    .flatMap(({ type, data }): Failure[] => (type === 'test:fail' && !data.todo ? [data.details.error] : []))
    .filter(({ failureType }) => failureType !== 'subtestsFailed' && failureType !== 'cancelledByParent')
  const hasEnded = events.some(({ type, data }) => type === 'test:summary' && data.file !== undefined)
  const hasLateError = events.some(({ type, data }) => type === 'test:diagnostic' && data.message.startsWith('Error:'))
  const hasCrashed = !hasEnded && !failures.some((failure) => failure instanceof FileTimeout)
  if (hasCrashed || hasLateError) return false
  return !NEVER_REPEATED.test(file) && failures.length > 0 && failures.every(isTimeout)
}

function isTimeout(failure: Failure): boolean {
  if (failure instanceof FileTimeout || failure.failureType === 'testTimeoutFailure') return true
  const { name, code, message = '' } = (failure.cause ?? {}) as Partial<NodeJS.ErrnoException>
  return code !== 'ERR_ASSERTION' && (name === 'TimeoutError' || EXPIRED_WAIT.test(message))
}
