/** `/v1/internal/ui/health-history`: what is failing and since when. Consul does not have it. */
import type { HttpResponse } from '../../../../host/host.ts'
import type { HealthHistory } from '../../../../model/catalog/health-history.ts'
import { type Exchange, jsonCompact, pushMeta, refuseNamespace } from '../../framework/exchange.ts'
import { readOptions } from '../../framework/options.ts'
import { callWithStaleFallback } from './ui.ts'

const timeText = (ms: number) => new Date(ms).toISOString()
const withTimeText = <T extends { Time: number }>(check: T) => ({ ...check, Time: timeText(check.Time) })

export function uiHealthHistory(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const { params } = exchange
  const subject = { Node: params.get('node'), ServiceName: params.get('service'), PeerName: params.get('peer') }
  const args = { ...readOptions(exchange), ...subject }
  refuseNamespace(exchange)
  return callWithStaleFallback(exchange, 'Internal.HealthHistory', args, (reply) => {
    const history: HealthHistory<string> = {
      Failing: reply.Failing.map(withTimeText),
      FailingCount: reply.FailingCount,
      Changes: reply.Changes.map(withTimeText),
      RecordedSince: timeText(reply.RecordedSince),
      Complete: reply.Complete,
    }
    const response = jsonCompact(exchange, JSON.stringify(history))
    pushMeta(response.headers, reply, '')
    return response
  })
}
