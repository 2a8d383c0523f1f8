/** Paths and checks of the application that callers outside the mesh reach without TLS and intentions. */
import type { ExposePath } from '../../../model/catalog/catalog.ts'
import type { CidrRange, Listener } from '../../../model/envoy/types.ts'
import { baseListener, httpConnectionManager } from '../common/listeners.ts'
import { hostRange, isHttp2, isIp } from '../common/values.ts'
import type { ExposedCheck } from '../reader.ts'
import type { Sidecar } from './context.ts'
import { appCluster, inboundAddress } from './inbound.ts'

const isPort = (port: number) => port > 0 && port <= 65_535

export function addExposedPaths(sidecar: Sidecar, localCluster: string): void {
  const { reader, proxy, settings, config } = sidecar
  const { Expose, DestinationServiceID, LocalServicePort } = proxy.service.Proxy
  const checks = Expose.Checks ? reader.read('exposedChecks', { serviceId: DestinationServiceID }) : []
  const clusters = new Set(config.clusters.map(({ name }) => name))
  for (const path of [...(Expose.Paths ?? []), ...checks.map(checkPath)]) {
    const { Path, ListenerPort, LocalPathPort } = path
    if (!isPort(ListenerPort) || !(isPort(LocalPathPort) || LocalPathPort === LocalServicePort)) {
      reader.warn(`not exposing path "${Path}": its listener port or local port is invalid`)
      continue
    }
    const protocol = path.Protocol.toLowerCase() || 'http'
    const sharesCluster = LocalPathPort === LocalServicePort && (!isHttp2(protocol) || isHttp2(settings.protocol))
    const cluster = sharesCluster ? localCluster : `exposed_cluster_${LocalPathPort}`
    if (!clusters.has(cluster)) config.clusters.push(appCluster(sidecar, cluster, LocalPathPort, protocol))
    clusters.add(cluster)
    config.listeners.push(exposedListener(sidecar, path, protocol, cluster))
  }
}

function checkPath({ run, port }: ExposedCheck): ExposePath {
  const common = { ListenerPort: port, ParsedFromCheck: true }
  if (run.GRPC !== '') {
    const LocalPathPort = Number(/^[^/]*:(\d+)(\/|$)/.exec(run.GRPC)?.[1])
    return { ...common, Protocol: 'http2', Path: '/grpc.health.v1.Health/Check', LocalPathPort }
  }
  const url = URL.parse(run.HTTP)
  const LocalPathPort = url === null ? 0 : Number(url.port || (url.protocol === 'https:' ? 443 : 80))
  return { ...common, Protocol: 'http', Path: url?.pathname ?? run.HTTP, LocalPathPort }
}

function exposedListener(sidecar: Sidecar, path: ExposePath, protocol: string, cluster: string): Listener {
  const { accessLogs } = sidecar.shared
  const label = path.Path.replace(/[^a-zA-Z0-9]+/g, '')
  const name = `exposed_path_filter_${label}_${path.ListenerPort}`
  const route = { match: path.Path === '' ? { prefix: '/' } : { path: path.Path }, route: { cluster } }
  const routes = { name, virtual_hosts: [{ name, domains: ['*'], routes: [route] }] }
  const bind = { address: inboundAddress(sidecar), port: path.ListenerPort }
  return {
    ...baseListener({ name: `exposed_path_${label}`, bind, direction: 'INBOUND', accessLogs }),
    filter_chains: [
      {
        ...(path.ParsedFromCheck && { filter_chain_match: { source_prefix_ranges: agentAddresses(sidecar) } }),
        filters: [httpConnectionManager({ statPrefix: name, protocol, routes, accessLogs })],
      },
    ],
  }
}

/** Only the agent that runs a check may reach it. */
function agentAddresses({ proxy }: Sidecar): CidrRange[] {
  const own = [proxy.advertiseAddress ?? '', ...(proxy.ipv6 ? ['::1'] : [])].filter(isIp)
  return [{ address_prefix: '127.0.0.1', prefix_len: 8 }, ...[...new Set(own)].map(hostRange)]
}
