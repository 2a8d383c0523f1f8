/** Configuration keys: addresses, ports, gossip and joining. */
import { boolean, duration, integer, MISSING, string, stringList, stringMap } from './key.ts'

export const NETWORK_KEYS = [
  string('bind_addr', 'Address on which gossip and server RPC listen.', {
    default: '0.0.0.0',
    devDefault: '127.0.0.1',
  }),
  string('client_addr', 'Space-separated addresses on which HTTP, HTTPS and DNS listen.', { default: '127.0.0.1' }),
  string('advertise_addr', 'Address at which other agents reach this one.', {
    defaultText: "`bind_addr`, or the host's private address",
  }),
  string('advertise_addr_ipv4', "The node's `lan_ipv4` tagged address.", { defaultText: '`advertise_addr`, if IPv4' }),
  string('advertise_addr_ipv6', "The node's `lan_ipv6` tagged address.", { defaultText: '`advertise_addr`, if IPv6' }),
  string('advertise_addr_wan', 'Address at which other datacenters reach this agent.', {
    defaultText: '`advertise_addr`',
  }),
  string('advertise_addr_wan_ipv4', "The node's `wan_ipv4` tagged address.", {
    defaultText: '`advertise_addr_wan`, if IPv4',
  }),
  string('advertise_addr_wan_ipv6', "The node's `wan_ipv6` tagged address.", {
    defaultText: '`advertise_addr_wan`, if IPv6',
  }),
  stringMap('tagged_addresses', 'Additional tagged addresses of this node in the catalog.'),
  boolean(
    'translate_wan_addrs',
    'Returns WAN addresses for nodes and services of other datacenters. A reload affects DNS only.',
    { reload: 'translateWanAddrs' },
  ),
  string('addresses.dns', 'Addresses of the DNS listener.', { defaultText: '`client_addr`' }),
  string('addresses.http', 'Addresses of the HTTP listener; `unix://PATH` for a Unix socket.', {
    defaultText: '`client_addr`',
  }),
  string('addresses.https', 'Addresses of the HTTPS listener; `unix://PATH` for a Unix socket.', {
    defaultText: '`client_addr`',
  }),
  string('addresses.grpc', 'Addresses of the plaintext gRPC listener; `unix://PATH` for a Unix socket.', {
    defaultText: '`client_addr`',
  }),
  string('addresses.grpc_tls', 'Addresses of the gRPC listener with TLS; `unix://PATH` for a Unix socket.', {
    defaultText: '`client_addr`',
  }),
  string('unix_sockets.group', 'Group that owns the Unix sockets of the HTTP and gRPC APIs.'),
  string('unix_sockets.mode', 'Octal file mode of the Unix sockets of the HTTP and gRPC APIs.'),
  string('unix_sockets.user', 'User that owns the Unix sockets of the HTTP and gRPC APIs.'),
  integer('ports.dns', 'DNS port, UDP and TCP; -1 disables it.', { default: 8600 }),
  integer('ports.http', 'HTTP API port; -1 disables it.', { default: 8500 }),
  integer('ports.https', 'HTTPS API port; -1 disables it.', { default: -1 }),
  integer('ports.serf_lan', 'LAN gossip port, UDP and TCP.', { default: 8301 }),
  integer('ports.serf_wan', 'WAN gossip port of servers, UDP and TCP; -1 disables it.', { default: 8302 }),
  integer('ports.server', 'Port for server RPC and Raft.', { default: 8300 }),
  integer('ports.grpc', 'Plaintext gRPC port; -1 disables it.', { default: -1, devDefault: 8502 }),
  integer('ports.grpc_tls', 'Port for gRPC with TLS; -1 disables it.', { defaultText: '`8503` on servers, else `-1`' }),
  integer('ports.proxy_min_port', 'Lowest port assigned to managed proxies.', {
    default: 20000,
    inactive: MISSING.PROXY_PORTS,
  }),
  integer('ports.proxy_max_port', 'Highest port assigned to managed proxies.', {
    default: 20255,
    inactive: MISSING.PROXY_PORTS,
  }),
  integer(
    'ports.sidecar_min_port',
    'Lowest port assigned to sidecars. A reload affects only services in configuration files.',
    { default: 21000, reload: 'sidecarPorts' },
  ),
  integer(
    'ports.sidecar_max_port',
    'Highest port assigned to sidecars. A reload affects only services in configuration files.',
    { default: 21255, reload: 'sidecarPorts' },
  ),
  integer('ports.expose_min_port', 'Lowest port assigned to exposed checks.', { default: 21500 }),
  integer('ports.expose_max_port', 'Highest port assigned to exposed checks.', { default: 21755 }),
  string('serf_lan', 'Address on which LAN gossip listens.', { defaultText: '`bind_addr`' }),
  string('serf_wan', 'Address on which WAN gossip listens.', { defaultText: '`bind_addr`' }),
  stringList('serf_lan_allowed_cidrs', 'Networks from which LAN members are accepted; empty accepts all.'),
  stringList('serf_wan_allowed_cidrs', 'Networks from which WAN members are accepted; empty accepts all.'),
  string('encrypt', 'Base64 gossip encryption key of 16, 24 or 32 bytes. A persisted keyring takes precedence.'),
  boolean('encrypt_verify_incoming', 'Rejects unencrypted gossip if a key is set.', { default: true }),
  boolean('encrypt_verify_outgoing', 'Encrypts outgoing gossip if a key is set.', { default: true }),
  boolean('disable_keyring_file', 'Does not persist the gossip keyring in `data_dir`.', { devDefault: true }),
  boolean(
    'disable_coordinates',
    'Stops sending network coordinates to the servers, and disables the coordinate endpoints.',
    { default: false },
  ),
  integer('gossip_lan.gossip_nodes', 'Number of members contacted in each LAN gossip round.', { default: 3 }),
  integer('gossip_lan.suspicion_mult', 'Multiplier for the time before a suspect LAN member is declared failed.', {
    default: 4,
    devDefault: 3,
  }),
  integer('gossip_lan.retransmit_mult', 'Multiplier for the number of retransmissions of a LAN broadcast.', {
    default: 4,
  }),
  duration('gossip_lan.gossip_interval', 'Interval between LAN gossip rounds.', {
    default: '200ms',
    devDefault: '100ms',
  }),
  duration('gossip_lan.probe_interval', 'Interval between LAN failure detection probes.', {
    default: '1s',
    devDefault: '100ms',
  }),
  duration('gossip_lan.probe_timeout', "Time to wait for a LAN probe's ack before probing indirectly.", {
    default: '500ms',
    devDefault: '100ms',
  }),
  integer('gossip_wan.gossip_nodes', 'Number of members contacted in each WAN gossip round.', { default: 3 }),
  integer('gossip_wan.suspicion_mult', 'Multiplier for the time before a suspect WAN member is declared failed.', {
    default: 6,
    devDefault: 3,
  }),
  integer('gossip_wan.retransmit_mult', 'Multiplier for the number of retransmissions of a WAN broadcast.', {
    default: 4,
  }),
  duration('gossip_wan.gossip_interval', 'Interval between WAN gossip rounds.', {
    default: '500ms',
    devDefault: '100ms',
  }),
  duration('gossip_wan.probe_interval', 'Interval between WAN failure detection probes.', {
    default: '5s',
    devDefault: '100ms',
  }),
  duration('gossip_wan.probe_timeout', "Time to wait for a WAN probe's ack before probing indirectly.", {
    default: '3s',
    devDefault: '100ms',
  }),
  stringList(
    'retry_join',
    'Agents to join at start, retried until one responds. Accepts [cloud auto-join](cloud-auto-join.md).',
  ),
  stringList(
    'retry_join_wan',
    'Servers to join over the WAN at start, retried until one responds. Accepts cloud auto-join.',
  ),
  duration('retry_interval', 'Delay between attempts of `retry_join`.', { default: '30s' }),
  duration('retry_interval_wan', 'Delay between attempts of `retry_join_wan`.', { default: '30s' }),
  stringList(
    'primary_gateways',
    'Mesh gateways of the primary datacenter through which a secondary federates, as `host:port` or cloud auto-join.',
  ),
  duration(
    'primary_gateways_interval',
    'Delay between attempts to join the primary through its gateways, if shorter than `retry_interval_wan`.',
    { default: '30s' },
  ),
  integer('retry_max', 'Retries of `retry_join` before the agent exits; 0 is unlimited.'),
  integer('retry_max_wan', 'Retries of `retry_join_wan` before the agent exits; 0 is unlimited.'),
  stringList('start_join', 'Agents to join before startup completes. Deprecated: use `retry_join`.'),
  stringList(
    'start_join_wan',
    'Servers to join over the WAN before startup completes. Deprecated: use `retry_join_wan`.',
  ),
  boolean('rejoin_after_leave', 'Rejoins the previously known members at start even after a graceful leave.'),
  duration('reconnect_timeout', 'Time after which a failed LAN member is removed.', { defaultText: '`"72h"`' }),
  duration('reconnect_timeout_wan', 'Time after which a failed WAN member is removed.', { defaultText: '`"72h"`' }),
  duration(
    'advertise_reconnect_timeout',
    'Time after which other members remove this agent if it fails. Clients only.',
    { defaultText: 'their `reconnect_timeout`' },
  ),
]
