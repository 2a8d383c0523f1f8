/**
 * `/v1/acl/explain`, which Consul has not: whether a token may do something, and what decides. All that it needs of the
 * servers is how they show a token with its policies, so that those of Consul may be among them.
 */
import { accessNamed } from '../../../../core/acl/authorizer.ts'
import { explain, type Question, type Reason, reasonOf } from '../../../../core/acl/explain.ts'
import type { DefaultPolicy } from '../../../../core/acl/permissions.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { AclTokenResponse } from '../../../../model/acl-methods.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { aclExplainedJson } from '../../../../wire/json/acl.ts'
import { badRequest } from '../../framework/errors.ts'
import { type Exchange, jsonCompact } from '../../framework/exchange.ts'
import { readOptions, token } from '../../framework/options.ts'
import { authorizer } from '../../framework/permit.ts'

/** By their ids, as the servers compare them. */
const byId = <Row extends { ID: string }>(rows: Row[] | null) =>
  new Map(rows?.map((row) => [row.ID.toLowerCase(), row]))

/** Of another token than the asker's own with `?accessor`, which needs the right to read tokens. */
export async function explainAccess(exchange: Exchange): Promise<HttpResponse> {
  const question = questionOf(exchange)
  const accessor = exchange.params.get('accessor')
  const found = accessor === '' ? await ownToken(exchange) : await readToken(exchange, accessor, 'accessor')
  const answer = (allow: boolean, AccessorID: string, reason: Reason) => {
    const { resource: Resource, access: Access, segment: Segment } = question
    return jsonCompact(
      exchange,
      aclExplainedJson({ Resource, Segment, Access, Allow: allow, AccessorID, Reason: reason }),
    )
  }
  if (found === undefined) {
    // It is none that servers keep, or this would have failed: the agent's own recovery token.
    const can = await authorizer(exchange)
    const { resource, access, segment } = question
    return answer(can.allowed(resource, access, segment), can.accessor ?? '', reasonOf('agent', can.accessor ?? ''))
  }
  const [policies, roles] = [byId(found.ExpandedPolicies), byId(found.ExpandedRoles)]
  const from = {
    policy: (id: string) => policies.get(id.toLowerCase()),
    role: (id: string) => roles.get(id.toLowerCase()),
  }
  const otherwise = exchange.door.acl.defaultPolicy as DefaultPolicy
  const { allow, reason } = explain(found.Token!, from, exchange.backend.self.datacenter, otherwise, question)
  return answer(allow, found.Token!.AccessorID, reason)
}

/** @throws HttpError 400 */
function questionOf({ params }: Exchange): Question {
  const access = accessNamed(params.get('resource'), params.get('access'))
  if (typeof access === 'string') throw badRequest(access)
  return { ...access, segment: params.get('name') }
}

async function ownToken(exchange: Exchange): Promise<AclTokenResponse | undefined> {
  const secret = token(exchange)
  if (secret === '') return readToken(exchange, 'anonymous', 'secret')
  try {
    return await readToken(exchange, secret, 'secret')
  } catch (error) {
    if (error instanceof ConsulError && error.code === 'acl-not-found') return undefined
    throw error
  }
}

function readToken(exchange: Exchange, TokenID: string, TokenIDType: 'secret' | 'accessor'): Promise<AclTokenResponse> {
  // Whoever has a secret may know what it is good for.
  const options = { ...readOptions(exchange), ...(TokenIDType === 'secret' && { Token: '' }) }
  return exchange.backend.call('ACL.TokenRead', { ...options, TokenID, TokenIDType, Expanded: true })
}
