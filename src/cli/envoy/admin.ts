/** Reads a running Envoy's configuration and health from its admin API. */
import { mergeAll } from '../../base/data/lists.ts'
import { messageOf } from '../../base/message-of.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { openRequest, readBody, send } from '../../host/http-client/node-http.ts'
import type { Cluster, Listener, RouteConfiguration } from '../../model/envoy/types.ts'

const TIMEOUT_MS = 30_000

/** The resources that Envoy got by xDS and has activated. */
export interface ActiveConfig {
  listeners: Listener[]
  routes: RouteConfiguration[]
  clusters: Cluster[]
  /** The names of secrets that Envoy still waits for. */
  missingSecrets: string[]
}

export interface Certificate {
  valid_from?: string
  expiration_time?: string
}

export interface EnvoyStatus {
  /** One entry per TLS context, whether its certificates are inline or come by SDS. */
  certificates: { ca_cert?: Certificate[]; cert_chain?: Certificate[] }[]
  /** The number of healthy endpoints of each cluster. */
  healthy: Map<string, number>
  connected: boolean
  rejectedUpdates: number
  connectionFailures: number
}

interface ConfigDump {
  configs?: {
    dynamic_listeners?: { active_state?: { listener: Listener } }[]
    dynamic_route_configs?: { route_config: RouteConfiguration }[]
    dynamic_active_clusters?: { cluster: Cluster }[]
    dynamic_warming_secrets?: { name: string }[]
  }[]
}

interface ClusterStatuses {
  cluster_statuses?: {
    name: string
    host_statuses?: { health_status?: { eds_health_status?: string; failed_outlier_check?: boolean } }[]
  }[]
}

async function read<T>(endpoint: string, path: string): Promise<T> {
  try {
    const response = await send(
      openRequest({ ...splitHostPort(endpoint), path, signal: AbortSignal.timeout(TIMEOUT_MS) }),
    )
    if (response.statusCode === 200) return JSON.parse(String(await readBody(response))) as T
    response.destroy()
    throw new Error(`status ${response.statusCode}`)
  } catch (error) {
    const reason = messageOf(error instanceof AggregateError ? error.errors[0] : error)
    throw new Error(`cannot read ${path} from Envoy at ${endpoint}: ${reason}. Check -envoy-admin-endpoint`)
  }
}

/** @param endpoint `host:port` of the admin API */
export async function activeConfig(endpoint: string): Promise<ActiveConfig> {
  const { configs = [] } = await read<ConfigDump>(endpoint, '/config_dump')
  const dump: (typeof configs)[number] = mergeAll(configs)
  return {
    listeners: (dump.dynamic_listeners ?? []).flatMap(({ active_state }) => active_state?.listener ?? []),
    routes: (dump.dynamic_route_configs ?? []).map(({ route_config }) => route_config),
    clusters: (dump.dynamic_active_clusters ?? []).map(({ cluster }) => cluster),
    missingSecrets: (dump.dynamic_warming_secrets ?? []).map(({ name }) => name),
  }
}

export async function envoyStatus(endpoint: string): Promise<EnvoyStatus> {
  const { certificates = [] } = await read<Partial<Pick<EnvoyStatus, 'certificates'>>>(endpoint, '/certs')
  const { cluster_statuses = [] } = await read<ClusterStatuses>(endpoint, '/clusters?format=json')
  const filter = encodeURIComponent('(update_rejected|upstream_cx_connect_fail|connected_state)$')
  const { stats = [] } = await read<{ stats?: { name?: string; value?: number }[] }>(
    endpoint,
    `/stats?format=json&filter=${filter}`,
  )
  const total = (suffix: string) =>
    stats.reduce((sum, { name, value = 0 }) => sum + (name?.endsWith(suffix) ? value : 0), 0)
  const healthy = cluster_statuses.map(({ name, host_statuses = [] }): [string, number] => {
    const usable = host_statuses.filter(
      ({ health_status: health }) => health?.eds_health_status !== 'UNHEALTHY' && !health?.failed_outlier_check,
    )
    return [name, usable.length]
  })
  return {
    certificates,
    healthy: new Map(healthy),
    connected: total('control_plane.connected_state') > 0,
    rejectedUpdates: total('.update_rejected'),
    connectionFailures: total('.upstream_cx_connect_fail'),
  }
}
