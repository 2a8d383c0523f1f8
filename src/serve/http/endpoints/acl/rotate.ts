/** `/v1/acl/token/rotate/ACCESSOR`, a Proconsul extension. */
import { parseGoDuration } from '../../../../base/go/duration.ts'
import { aclRotationJson } from '../../../../wire/json/acl.ts'
import { badRequest } from '../../framework/errors.ts'
import { jsonCompact } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'
import { requireAcls } from './acl.ts'

export const rotateToken = requireAcls(async (exchange) => {
  const { rest: TokenID, params } = exchange
  if (TokenID === '') throw badRequest('Missing token AccessorID')
  const Grace = parseGoDuration(params.get('grace'))
  if (Grace === undefined || Grace < 0)
    throw badRequest('Invalid grace: expected how long the token stays valid, as a duration of 0s or more, such as 24h')
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), TokenID, Grace }
  const { Token, GraceEndTime } = await exchange.call('ACL.TokenRotate', args)
  return jsonCompact(exchange, aclRotationJson({ ...Token, GraceEndTime }))
})
