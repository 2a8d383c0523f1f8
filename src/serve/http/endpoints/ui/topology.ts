/** `/v1/internal/ui/service-topology/…`: the upstreams and downstreams of a mesh service (agent/ui_endpoint.go). */

import { quoteGo } from '../../../../base/go/quote.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { ServiceKind } from '../../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import type { IntentionDecision, TopologySource } from '../../../../model/catalog/internal.ts'
import { emptySummary, inByteOrder, summarizeServices } from '../../../../model/catalog/summarize.ts'
import { atDepth, jsonItems, jsonText } from '../../../../wire/json/json.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, refuseNamespace } from '../../framework/exchange.ts'
import { documentWithMeta } from '../../framework/lists.ts'
import { readOptions } from '../../framework/options.ts'
import type { Slices } from '../../framework/slicer.ts'
import { type SummaryOptions, summaryFields, summaryOptions } from './summary.ts'
import { callWithStaleFallback } from './ui.ts'

/** Service kinds shown in the topology: neither proxies nor intermediate gateways. */
const KINDS = ['', 'ingress-gateway', 'api-gateway']

const ZERO_DECISION: IntentionDecision = {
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
  return callWithStaleFallback(exchange, 'Internal.ServiceTopology', args, function* (reply) {
    const topology = reply.ServiceTopology
    const upstreams = yield* neighborsJson(
      topology?.Upstreams ?? [],
      summaryOptions(exchange),
      topology?.UpstreamSources,
      topology?.UpstreamDecisions,
      options.Datacenter,
    )
    const downstreams = yield* neighborsJson(
      topology?.Downstreams ?? [],
      summaryOptions(exchange),
      topology?.DownstreamSources,
      topology?.DownstreamDecisions,
    )
    const text = () =>
      `{"Protocol":${jsonText(topology?.MetricsProtocol ?? '')},"TransparentProxy":${topology?.TransparentProxy ?? false},` +
      `"Upstreams":${upstreams()},"Downstreams":${downstreams()},"FilteredByACLs":${reply.FilteredByACLs}}`
    return documentWithMeta(exchange, reply, () => atDepth(text(), exchange.depth))
  })
}

/**
 * Returns an encoder of upstreams or downstreams sorted by name, followed by those that exist only in routing config
 * entries.
 * @param datacenter reported for services that exist only in routing config entries
 */
function* neighborsJson(
  instances: readonly CheckServiceNode[],
  options: SummaryOptions,
  sources: Record<string, TopologySource> | null = {},
  decisions: Record<string, IntentionDecision> | null = {},
  datacenter = '',
): Slices<() => string> {
  const services = yield* summarizeServices(instances)
  const running = new Set(services.filter(({ Kind }) => KINDS.includes(Kind)))
  const routed = Object.keys(sources ?? {})
    .filter((name) => sources![name] === 'routing-config')
    .sort(inByteOrder)
    .map((name) => ({ ...emptySummary(name), Datacenter: datacenter }))
  const encode = (summary: (typeof services)[number]) => {
    const source = jsonText(own(sources, summary.Name) ?? '')
    const decision = JSON.stringify({ ...ZERO_DECISION, ...own(decisions, summary.Name) })
    return `{${summaryFields(summary, { instanceHealth: options.instanceHealth === true && running.has(summary) })},"Source":${source},"Intention":${decision}}`
  }
  return () => `[${jsonItems([...running, ...routed], encode)}]`
}

function own<T>(byName: Record<string, T> | null, name: string): T | undefined {
  return byName !== null && Object.hasOwn(byName, name) ? byName[name] : undefined
}
