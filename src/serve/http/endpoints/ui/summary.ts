/** Encodes service summaries for the web UI's lists (agent/ui_endpoint.go). */
import type { ServiceSummary } from '../../../../model/catalog/internal.ts'
import type { GatewayService } from '../../../../model/mesh/gateway.ts'
import { atDepth, type Depth, jsonText, jsonTexts } from '../../../../wire/json/json.ts'
import type { Exchange } from '../../framework/exchange.ts'

/** The extensions that a request asks for. */
export interface SummaryOptions {
  instanceHealth?: boolean
  brief?: boolean
}

export function summaryOptions({ params }: Exchange): SummaryOptions {
  return { instanceHealth: params.has('instance-health') }
}

export interface GatewayLinks {
  /** For a gateway, the number of linked services. */
  linkedServices?: number
  behindGateway?: boolean
  /** The addresses at which a gateway exposes the service. */
  addresses?: ReadonlySet<string> | undefined
}

/** Gateways without an instance are ignored. @returns the links of the summaries that have any */
export function gatewayLinks(all: readonly ServiceSummary[], rows: readonly GatewayService[]) {
  const links = new Map<ServiceSummary, GatewayLinks>()
  if (rows.length === 0) return links
  const byName = new Map(all.filter(({ PeerName }) => PeerName === '').map((summary) => [summary.Name, summary]))
  for (const { Gateway, Service } of rows) {
    const [gateway, service] = [byName.get(Gateway.Name), byName.get(Service.Name)]
    if (gateway === undefined) continue
    links.set(gateway, { ...links.get(gateway), linkedServices: (links.get(gateway)?.linkedServices ?? 0) + 1 })
    if (service?.InstanceCount) links.set(service, { ...links.get(service), behindGateway: true })
  }
  return links
}

export function listingJson(
  summary: ServiceSummary,
  depth: Depth,
  options?: SummaryOptions,
  links?: GatewayLinks,
): string {
  const connected = `"ConnectedWithProxy":${summary.HasProxy},"ConnectedWithGateway":${links?.behindGateway ?? false}`
  return atDepth(`{${summaryFields(summary, options, links)},${connected}}`, depth)
}

const orNull = (list: readonly string[]) => jsonTexts(list.length === 0 ? null : list)

export function summaryFields(
  summary: ServiceSummary,
  { instanceHealth, brief }: SummaryOptions = {},
  { linkedServices, addresses }: GatewayLinks = {},
): string {
  const gateway = [
    ...(linkedServices ? [`"AssociatedServiceCount":${linkedServices}`] : []),
    ...(addresses?.size ? [`"Addresses":${jsonTexts([...addresses])}`] : []),
  ]
  const { Passing, Warning, Critical, Maintenance } = summary.InstanceHealth
  return [
    ...(summary.Kind === '' ? [] : [`"Kind":${jsonText(summary.Kind)}`]),
    `"Name":${jsonText(summary.Name)}`,
    `"Datacenter":${jsonText(summary.Datacenter)}`,
    `"Tags":${orNull(summary.Tags)}`,
    `"Nodes":${orNull(brief ? summary.FailingNodes : summary.Nodes)}`,
    `"ExternalSources":${orNull(summary.ExternalSources)}`,
    `"InstanceCount":${summary.InstanceCount}`,
    ...(instanceHealth ? [`"InstanceHealth":${JSON.stringify({ Passing, Warning, Critical, Maintenance })}`] : []),
    ...(['InstancesStarting', 'InstancesFailingBySidecar'] as const)
      .filter((name) => instanceHealth && summary[name])
      .map((name) => `"${name}":${summary[name]}`),
    ...(summary.ProxyFor.length === 0 ? [] : [`"ProxyFor":${jsonTexts(summary.ProxyFor)}`]),
    `"ChecksPassing":${summary.ChecksPassing},"ChecksWarning":${summary.ChecksWarning},"ChecksCritical":${summary.ChecksCritical}`,
    `"GatewayConfig":{${gateway.join(',')}}`,
    `"TransparentProxy":${summary.TransparentProxy},"ConnectNative":${summary.ConnectNative}`,
    ...(summary.PeerName === '' ? [] : [`"PeerName":${jsonText(summary.PeerName)}`]),
  ].join(',')
}
