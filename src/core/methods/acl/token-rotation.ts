/**
 * `ACL.TokenRotate`, a Proconsul extension: one command creates a token's successor, and gives the token an expiry at
 * the end of the grace period. Consul's API refuses to change an expiry, but its state store, agents and replication
 * follow the change. So the grace also holds for those, and after a rollback.
 */
import { formatGoDuration } from '../../../base/go/duration.ts'
import { NANOS_PER_MS, type Nanos } from '../../../base/text/units.ts'
import { type AclToken, ANONYMOUS_TOKEN_ID, TOKEN_TTL_MIN } from '../../../model/acl/acl.ts'
import { isEnrollmentToken } from '../../../model/cluster/enrollment-rows.ts'
import { msOf, timeOf } from '../../../model/time.ts'
import { tokenWithCurrentLinks } from '../../store/acl/acl-reads.ts'
import { refused, requireFeature } from '../errors.ts'
import { tokenUse } from '../feature-uses.ts'
import type { MethodTable } from '../table.ts'
import { vetId } from './ids.ts'
import { completedToken, isExpired, notFound, tokenWrite, writtenToken } from './token.ts'
import { reachableToken, requireTokenAccess, tokenTtlMax } from './token-reach.ts'

export const aclRotationMethods = {
  'ACL.TokenRotate': {
    kind: 'write',
    errorPrefix: 'Failed to apply token rotation: ',
    propose(txn, { TokenID, Grace, Token }, authorizer, env) {
      requireTokenAccess(authorizer, 'write')
      vetId('token', TokenID)
      if (Grace < 0) throw refused(`The grace period ${formatGoDuration(Grace)} is in the past: it must be 0s or more`)
      const token = reachableToken(txn, authorizer, 'write', TokenID)
      if (token === undefined) throw notFound('token does not exist')
      if (isExpired(token, env.now)) throw notFound('token is expired')
      const obstacle = obstacleTo(token)
      if (obstacle !== undefined) throw refused(`Cannot rotate token ${token.AccessorID}: ${obstacle}`)
      // If the response were lost, the caller would have no token left.
      if (Token === token.SecretID && Grace < TOKEN_TTL_MIN)
        throw refused(
          `Rotating the request's own token needs a grace period of ${formatGoDuration(TOKEN_TTL_MIN)} or more`,
        )
      requireFeature(env, tokenUse(token), authorizer)

      const linked = tokenWithCurrentLinks(txn, token)
      const lifetime = Math.min(lifetimeOf(token), tokenTtlMax(authorizer, linked))
      const ExpirationTTL = Number.isFinite(lifetime) ? lifetime : 0
      const draft = { ...linked, AccessorID: '', SecretID: '', ExpirationTime: null, ExpirationTTL }
      const successor = completedToken(txn, { ...draft, CreateIndex: 0, ModifyIndex: 0 }, env)

      const end = timeOf(env.now + Grace / NANOS_PER_MS)
      const ExpirationTime = isExpired(token, msOf(end)) ? token.ExpirationTime : end
      const predecessor = { ...linked, ExpirationTime, SuccessorID: successor.AccessorID }
      return { ...tokenWrite(successor, predecessor), sourceToken: token }
    },
    reply(_result, command, _index, _authorizer, state) {
      const predecessor = command.type === 'ACLTokenSet' ? command.body.Tokens?.[1] : undefined
      return { Token: writtenToken(state, command), GraceEndTime: predecessor!.ExpirationTime! }
    },
  },
} satisfies Partial<MethodTable>

function obstacleTo(token: AclToken): string | undefined {
  if (token.AccessorID === ANONYMOUS_TOKEN_ID) return 'the anonymous token has no secret'
  if (token.AuthMethod !== '') return 'it was created by a login. Log in again, and delete it'
  if (token.Type !== '' || token.Rules !== '') return 'it is a legacy token. Create one with policies, and delete it'
  if (isEnrollmentToken(token)) return 'enrolled agents derive it, and would not use a successor'
  // Its expiry no longer shows its lifetime.
  if (token.SuccessorID) return `it has been rotated to ${token.SuccessorID}. Rotate that one, or delete this one`
  return undefined
}

/** Infinite for a token that does not expire. */
function lifetimeOf({ CreateTime, ExpirationTime }: AclToken): Nanos {
  if (ExpirationTime === null) return Number.POSITIVE_INFINITY
  return Math.max(Math.round(msOf(ExpirationTime) - msOf(CreateTime)) * NANOS_PER_MS, TOKEN_TTL_MIN)
}
