/** `/v1/agent/conditional-tags`, a Proconsul extension: the state of the local services' conditional tags. */
import type { HttpResponse } from '../../../../host/host.ts'
import { type Exchange, jsonCompact, markFiltered, refuseNamespace } from '../../framework/exchange.ts'
import { token } from '../../framework/options.ts'
import { authorizer } from '../../framework/permit.ts'

/** A probe's output needs the same permission as that of a check of its service. */
export async function conditionalTags(exchange: Exchange): Promise<HttpResponse> {
  refuseNamespace(exchange)
  const can = await authorizer(exchange)
  const all = exchange.backend.self.conditionalTags()
  const readable = all.filter(({ ServiceName }) => can.allowed('service', 'read', ServiceName))
  return markFiltered(jsonCompact(exchange, JSON.stringify(readable)), readable.length < all.length, token(exchange))
}
