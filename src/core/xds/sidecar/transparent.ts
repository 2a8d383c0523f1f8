/** The outbound listener of a transparent proxy, which finds a connection's upstream by its original destination. */

import type { Slices } from '../../../base/slices.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Cluster, Filter, FilterChain, ListenerFilter } from '../../../model/envoy/types.ts'
import { bestAddress } from '../../mesh/best-address.ts'
import { addChainClusters } from '../common/chain-clusters.ts'
import { CONNECT_TIMEOUT_MS } from '../common/config.ts'
import { baseListener, ORIGINAL_DESTINATION, TLS_INSPECTOR, tcpProxy } from '../common/listeners.ts'
import {
  ORIGINAL_DESTINATION_CLUSTER,
  OUTBOUND_LISTENER,
  serviceIdentity,
  serviceSni,
  upstreamStatPrefix,
} from '../common/names.ts'
import { upstreamTls } from '../common/tls.ts'
import { canonicalIp, duration, durationMs, hostRange, listField } from '../common/values.ts'
import { importedVirtualIps } from '../peering/imports.ts'
import type { CatalogReader, ChainRequest } from '../reader.ts'
import { eachInSteps } from '../steps.ts'
import type { Sidecar } from './context.ts'
import { addDestinations } from './destinations.ts'
import { chainRequest, type UpstreamSpec } from './upstreams.ts'

const OUTBOUND_PORT = 15_001

interface Addresses {
  virtual: string[]
  /** The services whose instances are dialed directly, each with the Raft indexes at which they got their addresses. */
  direct: { service: string; cluster: Cluster; addresses: Record<string, number> }[]
}

export function* addOutboundListener(
  sidecar: Sidecar,
  upstreams: { spec: UpstreamSpec; filter: Filter | null }[],
): Slices<void> {
  const { reader, proxy, config, shared } = sidecar
  const { accessLogs, localDatacenter } = shared
  const local = upstreams.filter(({ spec }) => !spec.isQuery && spec.peer === '' && spec.datacenter === localDatacenter)
  const found = yield* eachInSteps(local, ({ spec, filter }) => ({
    // As in Consul, an upstream with a listener of its own is not reached by its virtual IP.
    filter: spec.bind === null ? filter : null,
    ...reader.derive(upstreamAddresses, chainRequest(spec)),
  }))
  const imported = yield* eachInSteps(
    upstreams.filter(({ spec }) => spec.peer !== '' && spec.bind === null),
    ({ spec, filter }) => ({
      filter,
      virtual: reader.derive(importedVirtualIps, { peer: spec.peer, service: spec.name }),
    }),
  )

  // Envoy rejects a listener in which two filter chains match the same address.
  const owners = new Map<string, Filter>()
  for (const { filter, virtual } of [...found, ...imported])
    for (const address of virtual) if (filter !== null && !owners.has(address)) owners.set(address, filter)
  const direct = new Map(found.flatMap(({ direct }) => direct).map((each) => [each.service, each]))
  const claims = [...direct.values()].flatMap(({ service, cluster, addresses }) => {
    const statPrefix = upstreamStatPrefix(service, localDatacenter)
    const filter = tcpProxy({ statPrefix, cluster: cluster.name ?? '', accessLogs })
    return Object.entries(addresses).map(([address, index]) => ({ address, index, filter }))
  })
  // An address that was reused belongs to the instance that got it last.
  for (const { address, filter } of claims.sort((a, b) => b.index - a.index))
    if (!owners.has(address)) owners.set(address, filter)
  addChainClusters(
    config,
    [...direct.values()].map(({ cluster }) => ({ cluster, endpoints: null })),
  )

  const destinations = yield* addDestinations(sidecar)
  const chains = [...(yield* meshChains(owners, destinations)), ...destinations]
  const meshOnly = reader.read('meshConfig', {})?.TransparentProxy.MeshDestinationsOnly
  if (meshOnly && chains.length === 0) return
  const cluster = ORIGINAL_DESTINATION_CLUSTER
  if (!meshOnly) config.clusters.push(originalDestinationCluster(cluster))
  const port = proxy.service.Proxy.TransparentProxy?.OutboundListenerPort || OUTBOUND_PORT
  // IPv6 is redirected to ::1, which a host without IPv6 cannot bind.
  const usesIpv6 = [proxy.service.Address, ...owners.keys()].some((address) => address.includes(':'))
  for (const address of usesIpv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1']) {
    config.listeners.push({
      ...baseListener({
        name: OUTBOUND_LISTENER,
        bind: { address, port },
        direction: 'OUTBOUND',
        accessLogs,
      }),
      listener_filters: [ORIGINAL_DESTINATION, ...tlsInspector(destinations)],
      ...listField('filter_chains', chains),
      ...(!meshOnly && {
        default_filter_chain: { filters: [tcpProxy({ statPrefix: `upstream.${cluster}`, cluster, accessLogs })] },
      }),
    })
  }
}

function portsOf(chains: FilterChain[]): number[] {
  return [...new Set(chains.flatMap(({ filter_chain_match }) => filter_chain_match?.destination_port ?? []))]
}

/**
 * Envoy selects by port before address and never backtracks, so a destination's port would capture the mesh's traffic
 * to that port. The mesh's chains are therefore repeated for each such port.
 */
function* meshChains(owners: Map<string, Filter>, destinations: FilterChain[]): Slices<FilterChain[]> {
  const keyOf = (address = '', port = 0) => `${address} ${port}`
  const taken = new Set(
    destinations.map(({ filter_chain_match: match }) =>
      keyOf(match?.prefix_ranges?.[0]?.address_prefix, match?.destination_port),
    ),
  )
  const chains: FilterChain[] = []
  for (const port of [0, ...portsOf(destinations)]) {
    const addresses = [...owners.keys()].filter((address) => !taken.has(keyOf(address, port))).sort()
    for (const [filter, own] of Map.groupBy(addresses, (address) => owners.get(address) as Filter)) {
      const filter_chain_match = { ...(port > 0 && { destination_port: port }), prefix_ranges: own.map(hostRange) }
      chains.push({ filter_chain_match, filters: [filter] })
      yield
    }
  }
  return chains
}

/**
 * The inspector waits for the client's first bytes, which stalls protocols such as MySQL: it runs only where needed.
 */
function tlsInspector(destinations: FilterChain[]): ListenerFilter[] {
  const ports = portsOf(destinations.filter(({ filter_chain_match }) => filter_chain_match?.server_names))
  const rules = ports.map((port) => ({ destination_port_range: { start: port, end: port + 1 } }))
  const [first] = rules
  if (first === undefined) return []
  return [{ ...TLS_INSPECTOR, filter_disabled: { not_match: rules.length === 1 ? first : { or_match: { rules } } } }]
}

function originalDestinationCluster(name: string): Cluster {
  return { name, type: 'ORIGINAL_DST', lb_policy: 'CLUSTER_PROVIDED', connect_timeout: durationMs(CONNECT_TIMEOUT_MS) }
}

/** It reads instances, but its result does not depend on their health, so a check's change stops here. */
function upstreamAddresses(reader: CatalogReader, request: ChainRequest): Addresses {
  const chain = reader.read('chain', request)
  if (chain === null) return { virtual: [], direct: [] }
  const { service: own, datacenter } = request
  const scope = { datacenter, trustDomain: reader.read('trustDomain', {}) }
  const instancesOf = (service: string) => reader.read('instances', { service, datacenter, connect: true })
  const targets = Object.values(chain.Targets ?? {}).filter((target) => target.Datacenter === datacenter)
  const targetsOf = Map.groupBy(targets, ({ Service }) => Service)
  const services = [...new Set([own, ...targetsOf.keys()])].sort()

  const direct = reader.each(services, (service): Addresses['direct'] => {
    const target = targetsOf.get(service)?.[0]
    const addresses: Record<string, number> = {}
    for (const instance of instancesOf(service)) {
      const { Node, Service } = instance
      const enabled = target?.TransparentProxy.DialedDirectly || Service.Proxy.TransparentProxy?.DialedDirectly
      const address = canonicalIp(bestAddress(instance, false).address)
      if (!enabled || address === undefined || Service.Kind === 'terminating-gateway') continue
      addresses[address] = Math.max(addresses[address] ?? 0, (Service.Address === '' ? Node : Service).ModifyIndex)
    }
    if (Object.keys(addresses).length === 0) return []
    const sni = serviceSni(service, '', scope)
    const cluster = {
      ...originalDestinationCluster(`passthrough~${sni}`),
      ...(target && target.ConnectTimeout > 0 && { connect_timeout: duration(target.ConnectTimeout) }),
      transport_socket: upstreamTls(reader, sni, [serviceIdentity(service, scope)]),
    }
    return [{ service, cluster, addresses }]
  })

  const virtual = [
    ...(chain.AutoVirtualIPs ?? []),
    ...(chain.ManualVirtualIPs ?? []),
    ...instancesOf(own).flatMap((instance) => virtualAddresses(instance, own)),
  ]
  return { virtual: [...new Set(virtual.flatMap((text) => canonicalIp(text) ?? []))].sort(), direct: direct.flat() }
}

/** Servers assign `consul-virtual`; `virtual` is set by users, for example to a Kubernetes service's cluster IP. */
function virtualAddresses({ Service }: CheckServiceNode, service: string): string[] {
  const tags = Service.Kind === 'terminating-gateway' ? [`consul-virtual:${service}`] : ['consul-virtual', 'virtual']
  return tags.flatMap((tag) => Service.TaggedAddresses?.[tag]?.Address ?? [])
}
