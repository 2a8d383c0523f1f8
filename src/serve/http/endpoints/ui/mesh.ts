/** `/v1/internal/ui/…`: overviews used by later versions of the web UI (agent/ui_endpoint.go). */

import type { HttpResponse } from '../../../../host/host.ts'
import type { HealthSummary } from '../../../../model/catalog/internal.ts'
import { emptySummary } from '../../../../model/catalog/summarize.ts'
import { jsonText } from '../../../../wire/json/json.ts'
import { intentionJson } from '../../../../wire/json/mesh.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonCompact, refuseNamespace } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { datacenter, readOptions } from '../../framework/options.ts'
import { callRpc } from '../../framework/read.ts'
import { listingJson } from './summary.ts'

export function uiCatalogOverview(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  // The reply has no index, so this is not a blocking query.
  const { MinQueryIndex: _index, MaxQueryTime: _wait, ...args } = readOptions(exchange)
  return callRpc(exchange, 'Internal.CatalogOverview', args, (_, { Nodes, Services, Checks }) =>
    jsonCompact(
      exchange,
      `{"Nodes":${summariesJson(Nodes)},"Services":${summariesJson(Services)},"Checks":${summariesJson(Checks)}}`,
    ),
  )
}

function summariesJson(list: HealthSummary[] | null): string {
  if (list === null) return 'null'
  const items = list.map(
    ({ Name, Total, Passing, Warning, Critical }) =>
      `{${Name === '' ? '' : `"Name":${jsonText(Name)},`}"Total":${Total},"Passing":${Passing},"Warning":${Warning},"Critical":${Critical}}`,
  )
  return `[${items.join(',')}]`
}

/** Lists the intentions of the services linked to a gateway. */
export function uiGatewayIntentions(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = readOptions(exchange)
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(400, 'Missing gateway name')
  exchange.metaOnFailure = true
  const Match = { Type: 'destination', Entries: [{ Namespace: 'default', Name: exchange.rest }] } as const
  return callRpc(
    exchange,
    'Internal.GatewayIntentions',
    { ...options, Match: { ...Match, Entries: [...Match.Entries] } },
    (_, reply) => listWithMeta(exchange, reply, reply.Intentions ?? [], intentionJson),
  )
}

/** Lists the services exported to a peer, as summaries that have only a name. */
export function uiExportedServices(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const args = { ...readOptions(exchange), PeerName: exchange.params.get('peer') }
  exchange.metaOnFailure = true
  refuseNamespace(exchange)
  return callRpc(exchange, 'Internal.ExportedServicesForPeer', args, (_, reply) =>
    listWithMeta(exchange, reply, reply.Services ?? [], ({ Name }, depth) =>
      listingJson({ ...emptySummary(Name), Datacenter: datacenter(exchange) }, depth),
    ),
  )
}
