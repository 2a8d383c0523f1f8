import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertGolden } from '../../../../test/support/xds.ts'
import { accessLogs } from '../common/access-logs.ts'
import { bootstrapJson } from './bootstrap.ts'
import type { BootstrapOptions } from './options.ts'

const SIDECAR: BootstrapOptions = {
  proxyId: 'web-sidecar-proxy',
  nodeName: '',
  cluster: 'web',
  service: 'web',
  namespace: '',
  partition: '',
  datacenter: 'dc1',
  token: 'secret',
  agent: { host: '127.0.0.1', port: 8502 },
  agentCa: undefined,
  admin: { host: '127.0.0.1', port: 19000 },
  adminAccessLogs: [],
  adminAccessLogPath: '/dev/null',
  ready: undefined,
  prometheus: { scrapePath: '/metrics', backendPort: undefined, caFile: '', caPath: '', certFile: '', keyFile: '' },
  omitDeprecatedTags: false,
  config: {},
  env: {},
}

const generate = (options: Partial<BootstrapOptions>) => JSON.parse(bootstrapJson({ ...SIDECAR, ...options }))
const golden = (name: string, value: object) => assertGolden(new URL(`testdata/${name}.yaml`, import.meta.url), value)

test('a sidecar', () => golden('sidecar', generate({})))

test('an agent behind TLS on a socket, another node, and an access log', () => {
  const options = { agent: { path: '/run/grpc.sock' }, agentCa: 'PEM\n', nodeName: 'n1', adminAccessLogPath: '/log' }
  const { admin, node, static_resources } = generate(options)
  golden('tls-socket', { admin, node, static_resources })
  const adminAccessLogs = accessLogs({ Enabled: true, TextFormat: 'x' })
  assert.deepEqual(generate({ ...options, adminAccessLogs }).admin.access_log, adminAccessLogs)
})

test('Prometheus, stats and readiness listeners', () => {
  const { clusters, listeners, secrets } = generate({
    ready: { host: '10.0.0.1', port: 8443 },
    prometheus: { scrapePath: '/m', backendPort: 20100, caFile: 'ca', caPath: '', certFile: 'cert', keyFile: 'key' },
    config: { envoy_prometheus_bind_addr: '0.0.0.0:9102', ENVOY_STATS_BIND_ADDR: '[::]:9103' },
  }).static_resources
  golden('admin-listeners', { clusters: clusters.slice(1), listeners, secrets })
})

test("stats sinks, tracing and the user's static resources", () => {
  const { static_resources, stats_sinks, stats_flush_interval, stats_config, tracing } = generate({
    env: { HOST_IP: '10.0.0.9', DOG: 'unix:///run/dog.sock' },
    config: {
      envoy_statsd_url: 'udp://$HOST_IP:8125',
      envoy_dogstatsd_url: '$DOG',
      envoy_extra_stats_sinks_json: '{"name": "own"}',
      envoy_telemetry_collector_bind_socket_dir: '/run/collector/',
      envoy_stats_flush_interval: '10s',
      envoy_stats_config_json: '{"use_all_default_tags": false}',
      envoy_extra_static_clusters_json: '{"name": "a"}, {"name": "b"}',
      envoy_extra_static_listeners_json: '{"name": "c"}',
      envoy_tracing_json: '{"http": {"name": "zipkin"}}',
    },
  })
  const { clusters, listeners } = static_resources
  golden('stats', { clusters: clusters.slice(1), listeners, stats_sinks, stats_flush_interval, stats_config, tracing })
})

test('the telemetry collector alone is flushed once a minute', () => {
  assert.equal(generate({ config: { envoy_telemetry_collector_bind_socket_dir: '/c' } }).stats_flush_interval, '60s')
})

test("a user's cluster named self_admin is not defined twice", () => {
  const config = { envoy_stats_bind_addr: ':1', envoy_extra_static_clusters_json: '{"name": "self_admin"}' }
  assert.deepEqual(generate({ config }).static_resources.clusters.slice(1), [{ name: 'self_admin' }])
})

test("tags take the parts of a cluster's name, and the user's replace the defaults", () => {
  const config = { envoy_stats_tags: ['Canary', 'local_cluster=a="b"'] }
  const tags: { tag_name: string; regex?: string; fixed_value?: string }[] = generate({
    config,
    omitDeprecatedTags: true,
  }).stats_config.stats_tags
  const metric = 'cluster.f8~v2.db.default.dc2.internal.abc.consul.upstream_cx_total'
  const values = tags.map(({ tag_name, regex, fixed_value }) => [
    tag_name,
    fixed_value ?? new RegExp(regex!).exec(metric)?.[2],
  ])
  assert.deepEqual(
    values.filter(([, value]) => value !== undefined).map((pair) => pair.join(' ')),
    [
      ...['canary 1', 'local_cluster a="b"'],
      ...[
        ...['custom_hash f8', 'service_subset v2', 'service db', 'namespace default', 'datacenter dc2'],
        ...['routing_type internal', 'trust_domain abc', 'target f8~v2.db.default.dc2'],
        'full_target f8~v2.db.default.dc2.internal.abc',
      ].map((tag) => `consul.destination.${tag}`),
      ...['service web', 'namespace default', 'partition default', 'datacenter dc1'].map(
        (tag) => `consul.source.${tag}`,
      ),
    ],
  )
})

test('a template gets the generated parts, and names stay text in it', () => {
  const envoy_bootstrap_json_tpl = `{
    "id": "{{ .ProxyID }}", "token": "{{ .Token }}", "port": {{ .AgentPort }},
    {{- if .AgentTLS }} "ca": "{{ .AgentCAPEM }}", {{ end -}}
    "clusters": [{"name": "{{ .LocalAgentClusterName }}"}{{ with .StaticClustersJSON }}, {{ . }}{{ end }}]
  }`
  const config = { envoy_bootstrap_json_tpl, envoy_extra_static_clusters_json: '{"name": "a"}' }
  assert.deepEqual(generate({ config, proxyId: 'a", "b": "', agentCa: 'PEM\n' }), {
    id: 'a", "b": "',
    token: 'secret',
    port: 8502,
    ca: 'PEM\n',
    clusters: [{ name: 'local_agent' }, { name: 'a' }],
  })
})

test('an invalid key is named, and the token is not', () => {
  for (const [key, value] of [
    ['envoy_statsd_url', 'tcp://127.0.0.1:1'],
    ['envoy_dogstatsd_url', '$UNSET'],
    ['envoy_prometheus_bind_addr', '9102'],
    ['envoy_stats_flush_interval', { a: 1 }],
    ['envoy_extra_static_clusters_json', '{}], "admin": [{}'],
    ['envoy_tracing_json', '{}, {}'],
    ['envoy_bootstrap_json_tpl', '{{ .Missing }}'],
    ['envoy_bootstrap_json_tpl', '{{ .Token }}'],
  ] as const) {
    const message = new RegExp(`^failed parsing Proxy.Config: ${key}: (?!.*secret)`)
    assert.throws(() => generate({ config: { [key]: value } }), { message })
  }
})

test('metrics come from the address that the admin API is bound to', () => {
  const config = { envoy_prometheus_bind_addr: '0.0.0.0:9102' }
  const { clusters } = generate({ admin: { host: '10.0.0.9', port: 19005 }, config }).static_resources
  const { load_assignment } = clusters.find(({ name }: { name: string }) => name === 'self_admin')
  const { socket_address } = load_assignment.endpoints[0].lb_endpoints[0].endpoint.address
  assert.deepEqual(socket_address, { address: '10.0.0.9', port_value: 19005 })
})
