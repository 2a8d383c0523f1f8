/** What the reference says of metrics beyond agent/telemetry/descriptions.ts, which every agent loads. */
import { FAILOVER_GAUGES } from '../../../src/agent/server/failover/gauges.ts'
import type { Descriptions } from '../../../src/base/metrics/metrics.ts'
import { HEALTH_GAUGES } from '../../../src/core/store/catalog/health-series.ts'

/** Metrics that exist only once they have a value. A part in capitals is variable. */
export const FURTHER_METRICS: Descriptions = {
  gauge: {
    ...Object.fromEntries(Object.entries(HEALTH_GAUGES).map(([name, { help }]) => [name, help])),
    ...FAILOVER_GAUGES,
    process_max_fds:
      'Limit on open file descriptors. Like all `process_*`, only in Prometheus, and without the prefix.',
    process_open_fds: 'Open file descriptors.',
    process_resident_memory_bytes: 'Resident memory.',
    process_start_time_seconds: 'Start of the process, since the Unix epoch.',
    process_virtual_memory_bytes: 'Virtual memory.',
    process_virtual_memory_max_bytes: 'Limit on virtual memory.',
    go_memstats_alloc_bytes: 'Objects on the heap. Like all `go_*`, only in Prometheus, and without the prefix.',
    go_memstats_heap_alloc_bytes: 'Objects on the heap.',
    go_memstats_heap_sys_bytes: 'Size of the heap.',
    go_memstats_sys_bytes: 'Resident memory.',
  },
  counter: {
    process_cpu_seconds_total: 'User and system CPU time.',
    'cache.TYPE.hit': 'Requests that the agent cache served. TYPE is the kind of read, such as `health-services`.',
    'cache.TYPE.miss_new': 'Requests for which the agent cache had no entry.',
    'cache.TYPE.miss_block': 'Requests that waited for a newer result than the cached one.',
    'cache.TYPE.fetch_success': 'Successful fetches of one type.',
    'cache.TYPE.fetch_error': 'Failed fetches of one type.',
    'client.api.catalog_connect_service_nodes':
      'Requests to `/v1/catalog/connect`. Their results count under `catalog_service_nodes`.',
    'health.ingress.query': 'Lookups of the ingress gateways of a service.',
    'health.ingress.query-tags': 'Such lookups with tags.',
    'health.ingress.not-found': 'Such lookups that found no gateway.',
    'serf.events.NAME': 'User events received, by name.',
    'serf.queries.NAME': 'Serf queries received, by name.',
    'serf.member.reap': 'Members that were removed from the member list.',
  },
  sample: {
    'http.METHOD.PATH': 'Time to serve an HTTP request: `api.http` under its name before Consul 1.10.',
    'fsm.config_entry.KIND': 'Time to apply a change of a configuration entry.',
    'fsm.federation_state.DATACENTER': 'Time to apply a change of a federation state.',
    'fsm.COMMAND': 'Time to apply any other command.',
    'rpc.server.call': 'Time to serve an RPC. Only with `+consul.rpc.server.call` in `telemetry.prefix_filter`.',
  },
}

/**
 * By the first pattern that matches. Otherwise a description that starts with "Time" means ms, and any other a count.
 */
export const UNITS: readonly (readonly [RegExp, string])[] = [
  [/^agentless\.deregistration_paused$|^agent\.unsynced$|^failover\./, '0 or 1'],
  [/_ns$/, 'ns'],
  [/-ms$|^kvs\.replication\.lag$/, 'ms'],
  [/[._]expiry$|^backup\.age|^host\.uptime|_seconds/, 'seconds'],
  [/^host\.cpu|_percent$/, 'percent'],
  [/[._]bytes$|^host\.(disk|memory)|^memberlist\.(size|(tcp|udp)\.(sent|received))|^serf\.msgs/, 'bytes'],
  [/_utilization$|\.saturation$/, '0 to 1'],
  [/\.(healthy|status|isLeader|cert_renewal_failure)$/, '0 or 1'],
  [/^service\.|^autopilot\.server_problem$|^replica\.differs$/, 'always 1'],
  [/[._]index$/, 'Raft index'],
  [/^(serf|memberlist)\.queue\./, 'count'],
]

const LEAF = ['datacenter', 'partition', 'namespace', 'service', 'kind']

/** By the first pattern that matches. test/e2e/docs/reference.test.ts compares them with those of running agents. */
export const LABELS: readonly (readonly [RegExp, readonly string[]])[] = [
  [/^agentless\.(checks|deregistration_paused)$/, ['kind']],
  [/^api\.http$/, ['method', 'path']],
  [/^failover\.active/, ['service', 'tag']],
  [/^failover\.target/, ['target']],
  [/^backup\./, ['source']],
  [/^cache\.(TYPE\.)?fetch_success/, ['result_not_modified']],
  [/^cache\.(TYPE\.)?fetch_error/, ['fatal']],
  [/^(catalog|health)\.\w+\.query-tags/, ['service', 'tag']],
  [/^(catalog|health)\.\w+\.(query|not-found)/, ['service']],
  [/^(client\.(api|rpc\.error)\.|dns\.(domain|ptr)_query)/, ['node']],
  [/^autopilot\.server_problem/, ['server', 'problem']],
  [/^kvs\.replication\./, ['prefix']],
  [/^replica\.differs/, ['server', 'table']],
  [/^client\.rpc\.(attempt_)?failed/, ['server']],
  [/^fsm\.(?!persist|register|deregister|txn|autopilot|coordinate)/, ['op']],
  [/^grpc\.server\./, ['server_type']],
  [/^catalog\.service\.node\.healthy/, ['node', 'service_id', 'service_name']],
  [/^health\.node\.status/, ['check', 'node', 'status']],
  [/^health\.omitted/, ['kind']],
  [/^health\.service\.instances/, ['service_name', 'status']],
  [/^health\.service\.status/, ['check', 'node', 'service_id', 'service_name', 'status']],
  [/^service\.checks/, ['check_id', 'check_name', 'node', 'service_id', 'service_name']],
  [/^service\.tag/, ['node', 'service_id', 'tag']],
  [/^host\.cpu\./, ['cpu']],
  [/^host\.disk\./, ['path']],
  [/^leaf_certs\.cert_expiry/, LEAF],
  [/^leaf_certs\.cert_renewal_failure/, [...LEAF, 'reason']],
  [/^limit\.reached/, ['limit']],
  [/^admission\.waiting/, ['queue']],
  [/^memberlist\.node\.instances/, ['network', 'node_state']],
  [/^(memberlist|serf)\./, ['network']],
  [/^peering\.(healthy|exported_services)/, ['peer_name', 'peer_id']],
  [/^raft\.replication\./, ['peer_id']],
  [/^rpc\.cross-dc/, ['datacenter']],
  [/^rpc\.rate_limit\.exceeded/, ['limit_type', 'op', 'mode']],
  [
    /^rpc\.server\.call/,
    [
      'method',
      'errored',
      'request_type',
      'rpc_type',
      'leader',
      'allow_stale',
      'blocking',
      'target_datacenter',
      'locality',
    ],
  ],
  [/^state\.(config_entries|connect_instances)/, ['datacenter', 'kind']],
  [/^(state|members)\./, ['datacenter']],
  [/^version$/, ['version', 'pre_release']],
  [/^xds\.server\.streams$/, ['version']],
]
