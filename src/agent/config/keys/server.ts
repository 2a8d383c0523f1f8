/** Configuration keys: server mode, Raft, autopilot, RPC, limits and the service mesh. */
import { boolean, duration, float, integer, object, objectList, string, uint, uint64 } from './key.ts'

export const SERVER_KEYS = [
  boolean('server', 'Runs the agent as a server.', { default: false, devDefault: true }),
  boolean(
    'bootstrap',
    'Lets this server start a single-server cluster, unless its join addresses lead to an existing one.',
    { default: false },
  ),
  integer(
    'bootstrap_expect',
    'Number of servers to wait for before bootstrapping the cluster; 1 is the same as `bootstrap`.',
    { default: 0 },
  ),
  duration('server_rejoin_age_max', 'A server that was offline for longer refuses to start. At least 6h.', {
    default: '168h',
  }),
  integer('raft_protocol', 'Raft protocol version: 3, or 2 for clusters that still identify servers by address.', {
    defaultText: '`3`',
  }),
  boolean(
    'raft_prevote_disabled',
    'Starts elections without a pre-vote, so a server that was cut off can depose the leader.',
  ),
  duration(
    'federation_state_anti_entropy_sync_interval',
    "Minimum time between publications of this datacenter's mesh gateways.",
    { fallback: '5s' },
  ),
  boolean(
    'performance.enable_xds_load_balancing',
    'Spreads [catalog proxies](envoy.md#catalog-proxies) over the servers. Disable it behind a load balancer.',
    { fallback: true },
  ),
  duration('raft_snapshot_interval', 'Interval between checks for a due snapshot; values above 5s act as 5s.', {
    default: '30s',
    reload: 'raftSnapshotInterval',
  }),
  integer('raft_snapshot_threshold', 'Number of new log entries that triggers a snapshot; 64 MB of log also does.', {
    default: 16384,
    reload: 'raftSnapshotThreshold',
  }),
  integer('raft_trailing_logs', 'Log entries retained after a snapshot, so that followers can catch up without it.', {
    default: 10240,
    reload: 'raftTrailingLogs',
  }),
  boolean(
    'autopilot.cleanup_dead_servers',
    'Initial autopilot setting: removes failed servers from the Raft configuration.',
    { default: true },
  ),
  boolean('autopilot.disable_upgrade_migration', 'Disables automated upgrade migrations.', { inactive: 'enterprise' }),
  duration(
    'autopilot.last_contact_threshold',
    'Initial autopilot setting: longest time without leader contact for a healthy server.',
    { default: '200ms' },
  ),
  duration(
    'autopilot.server_stabilization_time',
    'Initial autopilot setting: time that a new server must be healthy to become a voter.',
    { default: '10s' },
  ),
  string('autopilot.redundancy_zone_tag', 'Node metadata key that names the redundancy zone.', {
    inactive: 'enterprise',
  }),
  string('autopilot.upgrade_version_tag', 'Node metadata key that overrides the version in upgrade migrations.', {
    inactive: 'enterprise',
  }),
  integer(
    'autopilot.max_trailing_logs',
    'Initial autopilot setting: most log entries by which a healthy server may lag.',
    { default: 250 },
  ),
  uint(
    'autopilot.min_quorum',
    'Initial autopilot setting: number of voters below which dead servers are not removed.',
    { default: 0 },
  ),
  duration('performance.leave_drain_time', 'Time that a leaving server keeps serving RPCs before it stops.', {
    default: '5s',
  }),
  duration(
    'performance.rpc_hold_timeout',
    'Time that an RPC is held and retried while there is no leader. A write that meets a failover waits 2.25 times as long.',
    {
      default: '7s',
    },
  ),
  duration('performance.grpc_keepalive_interval', 'Time after which a silent gRPC connection is pinged.', {
    default: '30s',
  }),
  duration('performance.grpc_keepalive_timeout', 'Time to wait for the response to a gRPC keepalive ping.', {
    default: '20s',
  }),
  float(
    'xds.update_max_per_second',
    'Sustained rate of endpoint updates over all proxies, with bursts of ten times as many; 0 or -1 disables the limit.',
    { default: 250, reload: 'xdsUpdatesPerSecond' },
  ),
  integer(
    'performance.raft_multiplier',
    "Scales Raft's heartbeat, election and lease timeouts, from 1 (fastest) to 10.",
    { default: 5, devDefault: 1 },
  ),
  duration('default_query_time', 'Timeout of a blocking query without `wait`.', { default: '300s' }),
  duration('max_query_time', 'Maximum timeout of a blocking query; values below 50ms act as 50ms.', {
    default: '600s',
  }),
  duration('session_ttl_min', 'Minimum TTL of a session.', { defaultText: '`"10s"`' }),
  boolean('peering.enabled', 'Lets servers create and run [cluster peerings](../guides/peering.md).', {
    default: true,
  }),
  boolean('rpc.enable_streaming', 'Serves [streams of health changes](#streaming) to client agents.', {
    defaultText: '`true` on servers',
  }),
  boolean('use_streaming_backend', 'Uses streaming instead of blocking queries for service health.', { default: true }),
  string(
    'limits.request_limits.mode',
    "Mode of the server's RPC rate limits: `disabled`, `permissive` (only reports) or `enforcing`.",
    { default: 'disabled', reload: 'requestLimits' },
  ),
  float('limits.request_limits.read_rate', 'Read RPCs per second that a server accepts; -1 is unlimited.', {
    default: -1,
    reload: 'requestLimits',
  }),
  float('limits.request_limits.write_rate', 'Write RPCs per second that a server accepts; -1 is unlimited.', {
    default: -1,
    reload: 'requestLimits',
  }),
  integer('limits.http_max_conns_per_client', 'Maximum concurrent HTTP connections from one IP address.', {
    default: 200,
    reload: 'httpMaxConnsPerClient',
  }),
  integer(
    'limits.grpc_max_conns_per_client',
    'Maximum concurrent gRPC connections from one IP address; 0 is unlimited.',
    { fallback: 8192 },
  ),
  uint64(
    'limits.http_max_request_body_size',
    'Lowers the [body limits](http-api.md#limits) of all endpoints but keys, transactions and snapshots, in bytes.',
    { defaultText: 'by endpoint' },
  ),
  integer('limits.rpc_max_burst', 'Burst size of the token bucket for `limits.rpc_rate`.', {
    default: 1000,
    reload: 'rpcMaxBurst',
  }),
  integer(
    'limits.rpc_max_conns_per_client',
    'Maximum concurrent RPC connections to a server from one IP address; 0 is unlimited.',
    { default: 100, reload: 'rpcMaxConnsPerClient' },
  ),
  duration('limits.https_handshake_timeout', 'Time that an HTTPS client has for the TLS handshake; 0 is unlimited.', {
    default: '5s',
  }),
  duration(
    'limits.rpc_client_timeout',
    'Time that a client agent waits for an RPC response; blocking queries get more. 0 is unlimited.',
    { default: '60s', reload: 'rpcClientTimeout' },
  ),
  duration(
    'limits.rpc_handshake_timeout',
    'Time that a new RPC connection has to send its protocol byte and finish TLS.',
    { default: '5s' },
  ),
  float('limits.rpc_rate', 'RPCs per second that this agent may make; -1 is unlimited.', {
    default: -1,
    reload: 'rpcRate',
  }),
  uint64('limits.kv_max_value_size', 'Maximum size of a KV value, in bytes.', { default: 512 * 1024 }),
  uint64(
    'limits.txn_max_req_len',
    'Maximum size of a `/v1/txn` body, in bytes; never less than `limits.kv_max_value_size`.',
    { default: 512 * 1024 },
  ),
  objectList(
    'config_entries.bootstrap',
    "[Config entries](config-entry-fields.md) that the primary datacenter's leader creates if they do not exist.",
    { reload: 'bootstrapEntries' },
  ),
  boolean(
    'enable_central_service_config',
    'Merges `proxy-defaults` and `service-defaults` into local proxies and gateways.',
    { default: true },
  ),
  object(
    'feature_gates.bootstrap',
    'Initial [feature gates](compatibility.md#feature-gates), `true` or `false` by name. Ignored once a gate was set.',
  ),
  object('connect.ca_config', 'Initial [settings of the CA provider](configuration/servers.md#ca-settings).'),
  boolean('connect.enabled', 'Enables the service mesh and its CA.', { default: true }),
  string(
    'connect.virtual_ip_cidr_v4',
    'Network of the [virtual IPs](../guides/envoy.md#ipv6). Set it alike on all servers.',
    { defaultText: '`"240.0.0.0/4"`' },
  ),
  string(
    'connect.virtual_ip_cidr_v6',
    'Network of the IPv6 virtual IPs; makes the mesh [dual stack](../guides/envoy.md#ipv6). Set it alike on all servers.',
    { defaultText: '`"2000::/3"` in a new datacenter with an IPv6 `bind_addr`' },
  ),
  boolean('connect.enable_mesh_gateway_wan_federation', 'Federates datacenters through mesh gateways.'),
  string('connect.ca_provider', 'Initial CA provider: `consul`, `vault` or `aws-pca`.', { defaultText: '`"consul"`' }),
  duration(
    'connect.test_ca_leaf_root_change_spread',
    'Period over which leaf certificates are renewed after a root rotation.',
    { inactive: 'internal' },
  ),
]
