/** `/v1/callers` and `/v1/acl/tokens/not-seen`: the record of use. Consul has neither. */
import { parseAge } from '../../../../base/time/age.ts'
import { uuidError } from '../../../../base/uuid.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { type Endpoint, viaRpc } from '../../framework/endpoint.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import { type Exchange, json, refuseNamespace } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'
import { get } from '../common.ts'

const SUBJECTS = ['service', 'key', 'accessor'] as const

async function callers(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const { params, backend } = exchange
  const [Of, another] = SUBJECTS.filter((each) => params.has(each))
  if (Of === undefined || another !== undefined) throw badRequest('Specify exactly one of service, key and accessor')
  const Name = params.get(Of)
  if (Of === 'service' && Name === '') throw badRequest('Missing service name')
  if (Of === 'accessor' && uuidError(Name) !== undefined) throw badRequest('Invalid accessor: expected a UUID')
  await backend.self.reportUse()
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), Local: false, Of, Name }
  return json(exchange, JSON.stringify(await exchange.call('Callers.List', args)))
}

async function tokensNotSeen(exchange: Exchange): Promise<HttpResponse> {
  const { params, backend, context } = exchange
  if (!context.acl.enabled) throw new HttpError(401, 'ACL support disabled')
  const ForMs = Math.ceil(parseAge(params.get('for')) ?? 0)
  if (!(ForMs > 0 && Number.isSafeInteger(ForMs)))
    throw badRequest('Invalid for: expected a duration such as 2160h or 90d')
  await backend.self.reportUse()
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), Local: false, ForMs, Accessors: [] }
  return json(exchange, JSON.stringify(await exchange.call('Callers.NotSeen', args)))
}

export const USE_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/callers', callers, {
    summary: 'List who has used a service, keys or a token',
    permission: viaRpc('Callers.List'),
    parameters: ['service', 'key', 'accessor', 'dc'],
    response: 'CallerUses',
  }),
  get('/v1/acl/tokens/not-seen', tokensNotSeen, {
    summary: 'List the tokens that were not seen for a time',
    permission: viaRpc('Callers.NotSeen'),
    parameters: ['for', 'dc'],
    response: 'UnseenTokens',
  }),
]
