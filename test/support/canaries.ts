/**
 * A configuration with a canary in every field that can hold a secret. Every other field that holds text must be listed
 * as public, so that a new one needs a decision (test/e2e/acl/secret-redaction.test.ts).
 */
import { randomBytes } from 'node:crypto'

/** By value, the field in which each was planted. */
export const CANARIES = new Map<string, string>()

export function canary(field: string, value = `canary-${randomBytes(8).toString('hex')}`): string {
  CANARIES.set(value, field)
  return value
}

/** With a password, and parameters under a telling name and under a harmless one. */
const url = (field: string, server: string, path = '/x') =>
  `http://me:${canary(field)}@${server}${path}?api_key=${canary(field)}&c=${canary(field)}`
const webhook = (field: string, server: string) => url(field, server, `/hooks/${canary(field)}`)

const CLOSED = '127.0.0.1:1'

/** @param block `check`, or another with the settings of a probe */
function probes(block: string, echo: string): object[] {
  const request = () => ({
    method: 'POST',
    header: { 'X-Api-Key': [canary(`${block}.header`)], Tenant: [canary(`${block}.header`)] },
    body: canary(`${block}.body`),
  })
  const http = `${block}.http`
  return [
    { http: url(http, echo), ...request() },
    { http: url(http, CLOSED), ...request() },
    { http: url(http, echo, '/redirect') },
    { http: `http://${canary(http)}@${echo}/` },
    { http: `http://me:${canary(http)}/unescaped@${echo}/` },
    { args: ['true', canary(`${block}.args`)] },
    { args: [`missing -p ${canary(`${block}.args`)}`] },
  ].map((probe) => ({ ...probe, interval: '200ms' }))
}

const envoyJson = (field: string) => JSON.stringify({ name: canary(field) })

/** @param echo a server that repeats each request's URL and `X-Api-Key`, and redirects `/redirect` to a closed port */
export function canarySettings(echo: string) {
  const handler = (server: string) => ({
    handler_type: 'http',
    http_handler_config: { path: webhook('watches', server), header: { Tenant: [canary('watches')] } },
  })
  const watches = [
    { args: ['false', canary('watches')] },
    { args: `missing ${canary('watches')}` },
    { handler: `PASS=${canary('watches')} false` },
    handler(echo),
    handler(CLOSED),
  ]
  const upstream = {
    destination_name: 'db',
    local_bind_port: 1,
    config: { envoy_cluster_json: envoyJson('service.proxy.upstreams.config') },
  }
  const proxy = { config: { envoy_tracing_json: envoyJson('service.proxy.config') }, upstreams: [upstream] }
  const headers = { Set: { Tenant: canary('config_entries.bootstrap') } }
  const listener = { Port: 80, Protocol: 'http', Services: [{ Name: 'site', RequestHeaders: headers }] }
  return {
    enable_local_script_checks: true,
    check_update_interval: '0s',
    checks: probes('check', echo).map((probe, at) => ({ name: `c${at}`, token: canary('check.token'), ...probe })),
    service: {
      name: 'planted',
      port: 1,
      checks: probes('check', echo),
      conditional_tags: probes('service.conditional_tags', echo).map((probe, at) => ({ tag: `t${at}`, ...probe })),
      connect: { sidecar_service: { proxy, checks: probes('check', echo) } },
    },
    watches: watches.map((watch) => ({ type: 'nodes', ...watch })),
    config_entries: {
      bootstrap: [
        { Kind: 'service-defaults', Name: 'site', Protocol: 'http' },
        { Kind: 'ingress-gateway', Name: 'in', Listeners: [listener] },
      ],
    },
    proconsul: {
      otlp_endpoint: url('proconsul.otlp_endpoint', CLOSED),
      notify: {
        echo: {
          url: webhook('proconsul.notify.url', echo),
          secret: canary('proconsul.notify.secret', `whsec_${randomBytes(32).toString('base64')}`),
        },
      },
    },
    ui_config: {
      metrics_provider: 'prometheus',
      metrics_provider_options_json: envoyJson('ui_config.metrics_provider_options_json'),
      dashboard_url_templates: { service: url('ui_config.dashboard_url_templates', CLOSED) },
      metrics_proxy: {
        base_url: url('ui_config.metrics_proxy.base_url', CLOSED),
        add_headers: [{ name: 'Tenant', value: canary('ui_config.metrics_proxy.add_headers.value') }],
      },
    },
  }
}

/** Each of the fields, as `{ name: canary }`. */
const all = (block: string, names: string, value = canary as (field: string) => string) =>
  Object.fromEntries(names.split(' ').map((name) => [name, value(`${block}.${name}`)]))
const closedUrl = (field: string) => url(field, CLOSED).replace('http', 'https')
const discovery = (field: string) => [`provider=os password=${canary(field)}`, `exec=peers -p ${canary(field)}`]

/** Settings that would send an agent to other machines, or that exclude each other. They are only loaded. */
export function dormantCanarySettings(): Record<string, unknown>[] {
  const joins = 'retry_join retry_join_wan start_join start_join_wan primary_gateways'.split(' ')
  const authorizer = (name: string) => ({
    server: true,
    auto_config: { authorization: { static: all('auto_config.authorization.static', name, closedUrl) } },
  })
  const auth_method = { type: 'jwt', params: all('connect', 'ca_config') }
  const vault = { address: closedUrl('connect.ca_config'), root_pki_path: 'a', intermediate_pki_path: 'b', auth_method }
  const aws_storage = {
    ...all('aws_storage', 'access_key_id secret_access_key session_token'),
    s3_bucket: 'b',
    s3_region: 'us-east-1',
  }
  const provider = { accessor_id: 'a', ...all('acl.tokens.managed_service_provider', 'secret_id') }
  return [
    { server: true, primary_datacenter: 'other', ...Object.fromEntries(joins.map((key) => [key, discovery(key)])) },
    {
      auto_config: {
        ...all('auto_config', 'intro_token'),
        server_addresses: discovery('auto_config.server_addresses'),
      },
    },
    authorizer('jwks_url'),
    authorizer('oidc_discovery_url'),
    { server: true, connect: { ca_provider: 'vault', ca_config: vault } },
    { server: true, proconsul: { snapshot_agent: { ...all('proconsul.snapshot_agent', 'token'), aws_storage } } },
    { proconsul: { external_checks: all('proconsul.external_checks', 'token') } },
    { acl: { tokens: { ...all('acl.tokens', 'replication dns'), managed_service_provider: [provider] } } },
    { cloud: { ...all('cloud', 'client_secret'), ...all('cloud', 'auth_url', closedUrl) } },
    { snapshot_agent: { any: canary('snapshot_agent') } },
    {
      telemetry: {
        ...all('telemetry', 'circonus_api_token'),
        ...all('telemetry', 'circonus_api_url', closedUrl),
        circonus_submission_url: webhook('telemetry.circonus_submission_url', CLOSED),
      },
    },
  ]
}

const PROBE_FIELDS = 'method tcp interval timeout docker_container_id shell grpc udp h2ping os_service tls_server_name'
const TLS_FIELDS = 'ca_path tls_min_version tls_cipher_suites tls_ecdh_curves'

/** By block. Names, addresses, paths and modes, and what an agent publishes by design. */
const PUBLIC: Record<string, string> = {
  '': `datacenter primary_datacenter node_name node_id node_meta data_dir log_level syslog_facility bind_addr client_addr
    advertise_addr advertise_addr_ipv4 advertise_addr_ipv6 advertise_addr_wan advertise_addr_wan_ipv4
    advertise_addr_wan_ipv6 tagged_addresses serf_lan serf_wan serf_lan_allowed_cidrs serf_wan_allowed_cidrs
    default_intention_policy server_name domain alt_domain recursors experiments partition segment license_path
    build_date revision version version_metadata version_prerelease locality.region locality.zone acl.down_policy
    acl.default_policy acl.tokens.managed_service_provider.accessor_id autopilot.redundancy_zone_tag
    autopilot.upgrade_version_tag limits.request_limits.mode feature_gates.bootstrap auto_encrypt.dns_san
    auto_encrypt.ip_san dns_config.recursor_strategy dns_config.service_ttl raft_logstore.backend`,
  addresses: 'dns http https grpc grpc_tls',
  'audit.sink': 'name type format path delivery_guarantee mode rotate_duration',
  auto_config: 'dns_sans ip_sans',
  'auto_config.authorization.static': `claim_assertions jwt_supported_algs bound_audiences claim_mappings
    list_claim_mappings jwt_validation_pub_keys oidc_discovery_ca_cert jwks_ca_cert bound_issuer`,
  aws_storage: `iam_endpoint role_arn role_session_name sts_endpoint s3_region s3_bucket s3_key_prefix s3_endpoint
    s3_static_snapshot_name s3_kms_key`,
  check: `${PROBE_FIELDS} deregister_critical_service_after alias_node alias_service ttl id name notes service_id status`,
  cloud: 'resource_id client_id hostname scada_address',
  connect: 'virtual_ip_cidr_v4 virtual_ip_cidr_v6 ca_provider',
  http_config: 'block_endpoints allow_write_http_from response_headers',
  proconsul: `vault_credential_dirs allowed_http_hosts history.retention agentless.node_name
    enrollment.directory enrollment.names instance_selection.strict_tags instance_selection.prefer
    health_metrics.services health_metrics.exclude_services`,
  'proconsul.external_checks': 'allowed_networks node_meta esm_service kv_path ca_path',
  'proconsul.notify': 'format filter stable_for ca',
  // The blocks of Azure and Google are rejected without being read.
  'proconsul.snapshot_agent': `snapshot.service snapshot.local_scratch_path local_storage.path azure_blob_storage
    google_storage`,
  'proconsul.snapshot_agent.backup_destinations':
    'local_storage.path local.path azure_blob_storage azure_blob google_storage',
  segments: 'advertise bind name',
  service:
    'kind id name tags address tagged_addresses.address meta ports.name socket_path locality.region locality.zone',
  'service.conditional_tags': `${PROBE_FIELDS} tag`,
  'service.proxy': `destination_service_name destination_service_id local_service_address mesh_gateway.mode mode
    expose.paths.path expose.paths.protocol local_service_socket_path`,
  'service.proxy.upstreams': `destination_type destination_namespace destination_partition destination_peer
    destination_name datacenter local_bind_address local_bind_socket_path local_bind_socket_mode mesh_gateway.mode`,
  telemetry: `dogstatsd_tags dogstatsd_addr prefix_filter metrics_prefix statsd_address statsite_address circonus_api_app
    circonus_broker_id circonus_broker_select_tag circonus_check_display_name circonus_check_force_metric_activation
    circonus_check_id circonus_check_instance_id circonus_check_search_tag circonus_check_tags`,
  'tls.defaults': TLS_FIELDS,
  'tls.grpc': TLS_FIELDS,
  'tls.https': TLS_FIELDS,
  'tls.internal_rpc': TLS_FIELDS,
  ui_config: `dir content_path metrics_provider metrics_provider_files metrics_proxy.add_headers.name
    metrics_proxy.path_allowlist`,
  unix_sockets: 'group mode user',
}

export const PUBLIC_FIELDS = Object.entries(PUBLIC).flatMap(([block, names]) =>
  names.split(/\s+/).map((name) => (block === '' ? name : `${block}.${name}`)),
)
