/**
 * Moves a registration to the successor of its token, once a heartbeat comes with that successor. Otherwise the agent
 * could not register the instance again after the grace period, as it must when it has left and joined.
 *
 * No other token is taken from a heartbeat. It may be an operator's, and it would register what a token that has since
 * been deleted has left at the agent.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import type { Local } from '../../core/local/local.ts'
import type { LocalInput } from '../../core/local/messages.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'

const DELETED_TOKENS_MAX = 1024

/** @returns the function to call with each authorized heartbeat. The heartbeat does not wait for its lookups. */
export function followRotations(
  core: Pick<Local, 'requestTokenOf'>,
  driven: { send(input: LocalInput): void },
  resolveToken: ResolveToken,
) {
  /** The resolver caches no refusal, so each heartbeat would ask a server about these again. */
  const deleted = new BoundedCache<true>({ entriesMax: DELETED_TOKENS_MAX })

  async function follow(check: string, from: string, to: string): Promise<void> {
    try {
      const successor = (await resolveToken(from)).token?.SuccessorID
      if (successor && successor === (await resolveToken(to)).token?.AccessorID)
        driven.send({ kind: 'token-rotated', check, from, to })
    } catch (error) {
      // After any other failure, the next heartbeat tries again.
      if (error instanceof ConsulError && error.code === 'acl-not-found') deleted.set(from, true, from.length)
    }
  }

  return (check: string, token: string): void => {
    const stored = core.requestTokenOf(check)
    if (stored !== token && isAuthenticated(stored) && isAuthenticated(token) && deleted.get(stored) === undefined)
      void follow(check, stored, token)
  }
}
