/** Summarizes the instances of a service for the web UI's lists (agent/ui_endpoint.go, `summarizeServices`). */

import { byteKey } from '../../../../base/text.ts'
import type { CheckStatus } from '../../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import type { GatewayService } from '../../../../model/mesh/gateway.ts'
import { atDepth, type Depth, jsonText, jsonTexts } from '../../../../wire/json/json.ts'
import { type InstanceHealth, instanceHealth } from './instance-health.ts'

/** Service metadata key that names the external system a service comes from. */
const EXTERNAL_SOURCE = 'external-source'

export interface Summary {
  kind: string
  name: string
  /** "" for a local service. */
  peer: string
  datacenter: string
  tags: Set<string>
  nodes: Set<string>
  instances: number
  /** Only on request, since Consul's response lacks it. */
  instanceHealth?: InstanceHealth
  proxyFor: Set<string>
  /**
   * Status of each distinct check of the service's instances, their nodes and their proxies, keyed by node and check
   * ID.
   */
  checks: Map<string, string>
  /** Whether all of the service's proxies are transparent; undefined if it has no proxy. */
  transparent: boolean | undefined
  native: boolean
  behindGateway: boolean
  /** For a gateway, the number of linked services. */
  linkedServices: number
  sources: Set<string>
  /** The addresses at which a gateway exposes the service. */
  addresses: Set<string>
}

/** Returns one summary per service name and peer, sorted by name. */
export function summaries(instances: readonly CheckServiceNode[], withInstanceHealth = false): Summary[] {
  const byName = new Map<string, Summary>()
  const summaryOf = (name: string, peer = '') => {
    const key = `${name}\0${peer}`
    const summary = byName.get(key) ?? emptySummary(name, peer)
    byName.set(key, summary)
    return summary
  }
  for (const { Node, Service, Checks } of instances) {
    const summary = summaryOf(Service.Service, Node.PeerName)
    summary.kind = Service.Kind
    summary.datacenter = Node.Datacenter
    summary.nodes.add(Node.Node)
    summary.instances += 1
    summary.native ||= Service.Connect.Native
    for (const { CheckID, Status } of Checks) summary.checks.set(`${Node.Node}\0${CheckID}`, Status)
    if (Service.Kind === 'connect-proxy') {
      summary.proxyFor.add(Service.Proxy.DestinationServiceName)
      const destination = summaryOf(Service.Proxy.DestinationServiceName, Node.PeerName)
      destination.transparent = Service.Proxy.Mode === 'transparent' && destination.transparent !== false
      for (const { CheckID, Status } of Checks) destination.checks.set(`${Node.Node}\0${CheckID}`, Status)
    }
    for (const tag of Service.Tags ?? []) summary.tags.add(tag)
    const source =
      Service.Meta !== null && Object.hasOwn(Service.Meta, EXTERNAL_SOURCE) && Service.Meta[EXTERNAL_SOURCE]
    if (source) summary.sources.add(source)
  }
  if (withInstanceHealth) {
    const healthOf = instanceHealth(instances)
    for (const summary of byName.values()) summary.instanceHealth = healthOf(summary.name, summary.peer)
  }
  return [...byName.values()].sort((a, b) => inByteOrder(a.name, b.name))
}

/** Adds gateway links to the summaries. Gateways without an instance are ignored. */
export function withGateways(all: Summary[], rows: readonly GatewayService[]): Summary[] {
  const byName = new Map(all.filter(({ peer }) => peer === '').map((summary) => [summary.name, summary]))
  for (const { Gateway, Service } of rows) {
    const [gateway, service] = [byName.get(Gateway.Name), byName.get(Service.Name)]
    if (gateway === undefined) continue
    gateway.linkedServices += 1
    if (service !== undefined && service.instances > 0) service.behindGateway = true
  }
  return all
}

export function emptySummary(name: string, peer = ''): Summary {
  const sets = {
    tags: new Set<string>(),
    nodes: new Set<string>(),
    checks: new Map<string, string>(),
    proxyFor: new Set<string>(),
    sources: new Set<string>(),
    addresses: new Set<string>(),
  }
  const flags = { transparent: undefined, native: false, behindGateway: false }
  return { kind: '', name, peer, datacenter: '', instances: 0, linkedServices: 0, ...sets, ...flags }
}

export function inByteOrder(a: string, b: string): number {
  const [left, right] = [byteKey(a), byteKey(b)]
  return left < right ? -1 : left > right ? 1 : 0
}

export function summaryJson(summary: Summary, depth: Depth): string {
  return atDepth(`{${summaryFields(summary)}}`, depth)
}

export function listingJson(summary: Summary, depth: Depth): string {
  const connected = `"ConnectedWithProxy":${summary.transparent !== undefined},"ConnectedWithGateway":${summary.behindGateway}`
  return atDepth(`{${summaryFields(summary)},${connected}}`, depth)
}

export function summaryFields(summary: Summary): string {
  const orNull = (values: Iterable<string>) => {
    const list = [...values]
    return jsonTexts(list.length === 0 ? null : list)
  }
  const counts = { passing: 0, warning: 0, critical: 0 }
  for (const status of summary.checks.values()) if (status in counts) counts[status as CheckStatus] += 1
  const gateway = [
    ...(summary.linkedServices === 0 ? [] : [`"AssociatedServiceCount":${summary.linkedServices}`]),
    ...(summary.addresses.size === 0 ? [] : [`"Addresses":${jsonTexts([...summary.addresses])}`]),
  ]
  return [
    ...(summary.kind === '' ? [] : [`"Kind":${jsonText(summary.kind)}`]),
    `"Name":${jsonText(summary.name)}`,
    `"Datacenter":${jsonText(summary.datacenter)}`,
    `"Tags":${orNull([...summary.tags].sort(inByteOrder))}`,
    `"Nodes":${orNull([...summary.nodes].sort(inByteOrder))}`,
    `"ExternalSources":${orNull(summary.sources)}`,
    `"InstanceCount":${summary.instances}`,
    ...(summary.instanceHealth ? [`"InstanceHealth":${JSON.stringify(summary.instanceHealth)}`] : []),
    ...(summary.proxyFor.size === 0 ? [] : [`"ProxyFor":${orNull(summary.proxyFor)}`]),
    `"ChecksPassing":${counts.passing},"ChecksWarning":${counts.warning},"ChecksCritical":${counts.critical}`,
    `"GatewayConfig":{${gateway.join(',')}}`,
    `"TransparentProxy":${summary.transparent ?? false},"ConnectNative":${summary.native}`,
    ...(summary.peer === '' ? [] : [`"PeerName":${jsonText(summary.peer)}`]),
  ].join(',')
}
