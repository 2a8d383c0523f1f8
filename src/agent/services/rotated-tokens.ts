/**
 * Moves a registration to the token of its heartbeats, once its own has been rotated or has ended. Otherwise the agent
 * could not register the instance again, as it must when it has left and joined.
 *
 * The new token must have the same grants. One with others may be an operator's, which must not stay on this machine.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Local } from '../../core/local/local.ts'
import type { LocalInput } from '../../core/local/messages.ts'
import { type AclToken, isAuthenticated } from '../../model/acl/acl.ts'
import { GRANT_KINDS, grantKeys } from '../../model/acl/grant-kinds.ts'
import { ConsulError } from '../../model/errors.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'

const TOKENS_MAX = 4096

/** What is known of a token that has registered a check. */
interface Known {
  /** As it last was; undefined if it has not been valid since the agent's start. */
  token: AclToken | undefined
  /** The resolver caches no refusal, so each heartbeat would ask a server about it again. */
  hasEnded: boolean
}

const grantsOf = (token: AclToken) => grantKeys(token, GRANT_KINDS).sort().join('\n')

/** @returns the function to call with each authorized heartbeat. The heartbeat does not wait for its lookups. */
export function followRotations(
  core: Pick<Local, 'requestTokenOf'>,
  driven: { send(input: LocalInput): void },
  resolveToken: ResolveToken,
) {
  const known = new BoundedCache<Known>({ entriesMax: TOKENS_MAX })

  async function lookUp(secret: string): Promise<Known> {
    const before = known.get(secret)
    if (before?.hasEnded) return before
    let now: Known
    try {
      now = { token: (await resolveToken(secret)).token ?? before?.token, hasEnded: false }
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'acl-not-found')) throw error
      now = { token: before?.token, hasEnded: true }
    }
    if (now.token !== before?.token || now.hasEnded) known.set(secret, now, secret.length)
    return now
  }

  async function follow(check: string, from: string, to: string): Promise<void> {
    const { token: old, hasEnded } = await lookUp(from)
    if (from === to || old === undefined || !(hasEnded || old.SuccessorID)) return
    const { token } = await lookUp(to)
    if (token === undefined || grantsOf(token) !== grantsOf(old)) return
    driven.send({ kind: 'token-rotated', check, from, to })
  }

  return (check: string, token: string): void => {
    const stored = core.requestTokenOf(check)
    if (isAuthenticated(stored) && isAuthenticated(token))
      follow(check, stored, token).catch(ignoreError('the next heartbeat tries again'))
  }
}
