/** `/v1/internal/ui/service-topology/…`: whom a service calls in the mesh, and who calls it (agent/ui_endpoint.go). */
import { quoteGo } from '../../../../base/go-quote.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { ServiceKind } from '../../../../model/catalog.ts'
import type { CheckServiceNode } from '../../../../model/health-methods.ts'
import type { IntentionDecision, TopologySource } from '../../../../model/internal.ts'
import { indentJson, jsonText } from '../../../../wire/json/json.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, jsonWithMeta, refuseNamespace } from '../../framework/exchange.ts'
import { readOptions } from '../../framework/options.ts'
import { emptySummary, inByteOrder, summaries, summaryFields } from './summary.ts'
import { askAnyone } from './ui.ts'

/** What is neither a proxy nor a gateway between others. */
const KINDS = ['', 'ingress-gateway', 'api-gateway']

const UNDECIDED: IntentionDecision = {
  Allowed: false,
  HasPermissions: false,
  ExternalSource: '',
  HasExact: false,
  DefaultAllow: false,
}

export function uiServiceTopology(exchange: Exchange): HttpResponse | Promise<HttpResponse> {
  const options = readOptions(exchange)
  refuseNamespace(exchange)
  if (exchange.rest === '') throw new HttpError(400, 'Missing service name')
  if (!exchange.params.has('kind')) throw new HttpError(400, 'Missing service kind')
  const ServiceKind = exchange.params.get('kind') as ServiceKind
  if (!KINDS.includes(ServiceKind)) throw new HttpError(400, `Unsupported service kind ${quoteGo(ServiceKind)}`)

  const args = { ...options, ServiceName: exchange.rest, ServiceKind }
  return askAnyone(exchange, 'Internal.ServiceTopology', args, (reply) => {
    const found = reply.ServiceTopology
    const upstreams = endsJson(found?.Upstreams, found?.UpstreamSources, found?.UpstreamDecisions, options.Datacenter)
    const downstreams = endsJson(found?.Downstreams, found?.DownstreamSources, found?.DownstreamDecisions)
    const text =
      `{"Protocol":${jsonText(found?.MetricsProtocol ?? '')},"TransparentProxy":${found?.TransparentProxy ?? false},` +
      `"Upstreams":${upstreams},"Downstreams":${downstreams},"FilteredByACLs":${reply.FilteredByACLs}}`
    return jsonWithMeta(exchange, reply, exchange.depth < 0 ? text : indentJson(text))
  })
}

/**
 * Neighbours in the order of their names; behind them those that only entries lead to.
 * @param datacenter of the latter
 */
function endsJson(
  instances: CheckServiceNode[] | null = [],
  sources: Record<string, TopologySource> | null = {},
  decisions: Record<string, IntentionDecision> | null = {},
  datacenter = '',
): string {
  const sourceOf = new Map(Object.entries(sources ?? {}))
  const decisionOn = new Map(Object.entries(decisions ?? {}))
  const running = summaries(instances ?? []).filter(({ kind }) => KINDS.includes(kind))
  const routed = [...sourceOf.keys()]
    .filter((name) => sourceOf.get(name) === 'routing-config')
    .sort(inByteOrder)
    .map((name) => ({ ...emptySummary(name), datacenter }))
  const items = [...running, ...routed].map((summary) => {
    const source = jsonText(sourceOf.get(summary.name) ?? '')
    const decision = JSON.stringify({ ...UNDECIDED, ...decisionOn.get(summary.name) })
    return `{${summaryFields(summary)},"Source":${source},"Intention":${decision}}`
  })
  return `[${items.join(',')}]`
}
