/**
 * Every key that a configuration file of Consul may hold, up to 1.16.4, and the shape of its value. No values and no
 * rules: those are in defaults.ts and build.ts. What a key does here is in support.ts, and which is another's older name in
 * older-names.ts. Source: agent/config/config.go and deprecated.go.
 */
import { CHECK, SERVICE } from './definition-keys.ts'
import { OBJECTS, replaced, type StructShape, struct, TEXT_MAP, TEXTS } from './shapes.ts'

const GOSSIP = struct({
  int: 'gossip_nodes suspicion_mult retransmit_mult',
  string: 'gossip_interval probe_interval probe_timeout',
})

const ACL = struct(
  {
    bool: 'enabled enable_token_replication enable_key_list_policy enable_token_persistence msp_disable_bootstrap',
    string: 'policy_ttl role_ttl token_ttl down_policy default_policy disabled_ttl',
  },
  {
    tokens: struct(
      {
        string: `initial_management agent_recovery config_file_service_registration replication default agent dns
          master agent_master`,
      },
      { managed_service_provider: { kind: 'list', of: struct({ string: 'accessor_id secret_id' }) } },
    ),
  },
)

const AUTO_CONFIG = struct(
  { bool: 'enabled', string: 'intro_token intro_token_file' },
  {
    server_addresses: TEXTS,
    dns_sans: TEXTS,
    ip_sans: TEXTS,
    authorization: struct(
      { bool: 'enabled' },
      {
        static: struct(
          {
            bool: 'allow_reuse',
            string: `oidc_discovery_url oidc_discovery_ca_cert jwks_url jwks_ca_cert bound_issuer expiration_leeway
              not_before_leeway clock_skew_leeway`,
          },
          {
            claim_assertions: TEXTS,
            jwt_supported_algs: TEXTS,
            bound_audiences: TEXTS,
            claim_mappings: TEXT_MAP,
            list_claim_mappings: TEXT_MAP,
            jwt_validation_pub_keys: TEXTS,
          },
        ),
      },
    ),
  },
)

const AUDIT_SINK = struct({
  string: 'name type format path delivery_guarantee mode rotate_duration',
  int: 'rotate_bytes rotate_max_files',
})

/** The same fields in each block, though some may stand in one alone (tls.ts). */
const TLS_BLOCK = struct({
  string: 'ca_file ca_path cert_file key_file tls_min_version tls_cipher_suites',
  bool: 'verify_incoming verify_outgoing verify_server_hostname use_auto_cert',
})

const UI_CONFIG = struct(
  { bool: 'enabled', string: 'dir content_path metrics_provider metrics_provider_options_json' },
  {
    metrics_provider_files: TEXTS,
    metrics_proxy: struct(
      { string: 'base_url' },
      { add_headers: { kind: 'list', of: struct({ string: 'name value' }) }, path_allowlist: TEXTS },
    ),
    dashboard_url_templates: TEXT_MAP,
  },
)

const RAFT_LOGSTORE = struct(
  { string: 'backend', bool: 'disable_log_cache' },
  {
    verification: struct({ bool: 'enabled', string: 'interval' }),
    boltdb: struct({ bool: 'no_freelist_sync' }),
    wal: struct({ int: 'segment_size_mb' }),
  },
)

/** The whole file. */
export const CONFIG_SHAPE: StructShape = struct(
  {
    string: `acl_agent_master_token acl_agent_token acl_datacenter acl_default_policy acl_disabled_ttl acl_down_policy
      acl_master_token acl_replication_token acl_token acl_ttl advertise_addr advertise_addr_ipv4 advertise_addr_ipv6
      advertise_addr_wan advertise_addr_wan_ipv4 advertise_addr_wan_ipv6 advertise_reconnect_timeout ae_interval
      alt_domain bind_addr build_date ca_file
      ca_path cert_file check_deregister_interval_min check_reap_interval check_update_interval client_addr data_dir
      datacenter default_query_time discovery_max_stale domain encrypt key_file license_path license_poll_base_time
      license_poll_max_time license_update_base_time license_update_max_time log_file log_level log_rotate_duration
      max_query_time node_id node_name partition pid_file primary_datacenter primary_gateways_interval raft_snapshot_interval
      reconnect_timeout reconnect_timeout_wan retry_interval retry_interval_wan revision segment serf_lan serf_wan
      server_name server_rejoin_age_max session_ttl_min sync_coordinate_interval_min syslog_facility tls_cipher_suites tls_min_version
      ui_content_path ui_dir version version_metadata version_prerelease`,
    bool: `acl_enable_key_list_policy auto_reload_config bootstrap disable_anonymous_signature disable_coordinates disable_host_node_id
      disable_http_unprintable_char_filter disable_keyring_file disable_remote_exec disable_update_check
      discard_check_output enable_acl_replication enable_agent_tls_for_checks enable_central_service_config
      enable_debug enable_local_script_checks enable_script_checks enable_syslog encrypt_verify_incoming
      encrypt_verify_outgoing leave_on_terminate log_json read_replica rejoin_after_leave server
      skip_leave_on_interrupt tls_prefer_server_cipher_suites translate_wan_addrs ui use_streaming_backend verify_incoming
      verify_incoming_https verify_incoming_rpc verify_outgoing verify_server_hostname`,
    int: `bootstrap_expect check_output_max_size log_rotate_bytes log_rotate_max_files protocol raft_protocol
      raft_snapshot_threshold raft_trailing_logs retry_max retry_max_wan segment_limit segment_name_limit`,
    float: 'sync_coordinate_rate_target',
  },
  {
    acl: ACL,
    addresses: struct({ string: 'dns http https grpc grpc_tls' }),
    audit: replaced(struct({ bool: 'enabled rpc_enabled' }, { sink: { kind: 'map', of: AUDIT_SINK } })),
    auto_config: AUTO_CONFIG,
    auto_encrypt: struct({ bool: 'tls allow_tls' }, { dns_san: TEXTS, ip_san: TEXTS }),
    autopilot: struct({
      bool: 'cleanup_dead_servers disable_upgrade_migration',
      string: 'last_contact_threshold server_stabilization_time redundancy_zone_tag upgrade_version_tag',
      int: 'max_trailing_logs',
      uint: 'min_quorum',
    }),
    cache: struct({ int: 'entry_fetch_max_burst', float: 'entry_fetch_rate' }),
    check: CHECK,
    checks: { kind: 'list', of: CHECK },
    cloud: replaced(struct({ string: 'resource_id client_id client_secret hostname auth_url scada_address' })),
    config_entries: struct({}, { bootstrap: OBJECTS }),
    connect: struct(
      { bool: 'enabled enable_mesh_gateway_wan_federation', string: 'ca_provider test_ca_leaf_root_change_spread' },
      { ca_config: 'object' },
    ),
    consul: struct(
      {},
      {
        coordinate: struct({ int: 'update_batch_size update_max_batches', string: 'update_period' }),
        raft: struct({ string: 'election_timeout heartbeat_timeout leader_lease_timeout' }),
        server: struct({ string: 'health_interval' }),
      },
    ),
    dns_config: struct(
      {
        bool: `allow_stale disable_compression enable_truncate only_passing enable_additional_node_meta_txt use_cache
          prefer_namespace`,
        int: 'a_record_limit udp_answer_limit',
        string: 'max_stale node_ttl recursor_strategy recursor_timeout cache_max_age',
      },
      { service_ttl: TEXT_MAP, soa: replaced(struct({ uint32: 'refresh retry expire min_ttl' })) },
    ),
    experiments: TEXTS,
    gossip_lan: GOSSIP,
    gossip_wan: GOSSIP,
    http_config: struct(
      { bool: 'use_cache', int: 'max_header_bytes' },
      { block_endpoints: TEXTS, allow_write_http_from: TEXTS, response_headers: TEXT_MAP },
    ),
    limits: struct(
      {
        int: 'http_max_conns_per_client rpc_max_burst rpc_max_conns_per_client',
        string: 'https_handshake_timeout rpc_client_timeout rpc_handshake_timeout',
        float: 'rpc_rate',
        uint64: 'kv_max_value_size txn_max_req_len',
      },
      { request_limits: struct({ string: 'mode', float: 'read_rate write_rate' }) },
    ),
    locality: replaced(struct({ string: 'region zone' })),
    node_meta: TEXT_MAP,
    peering: struct({ bool: 'enabled test_allow_peer_registrations' }),
    performance: struct({
      string: 'leave_drain_time rpc_hold_timeout grpc_keepalive_interval grpc_keepalive_timeout',
      int: 'raft_multiplier',
    }),
    ports: struct({
      int: `dns http https serf_lan serf_wan server grpc grpc_tls proxy_min_port proxy_max_port sidecar_min_port
        sidecar_max_port expose_min_port expose_max_port`,
    }),
    primary_gateways: TEXTS,
    /** Proconsul's own. */
    proconsul: struct(
      { string: 'otlp_endpoint state_engine', int: 'memory_limit_mb', bool: 'envoy_overrides_need_mesh_write' },
      { encryption: struct({ string: 'key_file', bool: 'enabled' }), vault_credential_dirs: TEXTS },
    ),
    raft_boltdb: replaced(struct({ bool: 'nofreelistsync' })),
    raft_logstore: RAFT_LOGSTORE,
    recursors: TEXTS,
    reporting: struct({}, { license: struct({ bool: 'enabled' }) }),
    retry_join: TEXTS,
    retry_join_wan: TEXTS,
    rpc: struct({ bool: 'enable_streaming' }),
    segments: {
      kind: 'list',
      of: struct({ string: 'advertise bind name', int: 'port', bool: 'rpc_listener' }),
    },
    serf_lan_allowed_cidrs: TEXTS,
    serf_wan_allowed_cidrs: TEXTS,
    service: SERVICE,
    services: { kind: 'list', of: SERVICE },
    snapshot_agent: 'object',
    start_join: TEXTS,
    start_join_wan: TEXTS,
    tagged_addresses: TEXT_MAP,
    telemetry: struct(
      {
        string: `circonus_api_app circonus_api_token circonus_api_url circonus_broker_id circonus_broker_select_tag
          circonus_check_display_name circonus_check_force_metric_activation circonus_check_id
          circonus_check_instance_id circonus_check_search_tag circonus_check_tags circonus_submission_interval
          circonus_submission_url dogstatsd_addr metrics_prefix prometheus_retention_time statsd_address
          statsite_address`,
        bool: 'disable_hostname enable_host_metrics filter_default retry_failed_connection',
      },
      { dogstatsd_tags: TEXTS, prefix_filter: TEXTS },
    ),
    tls: struct({}, { defaults: TLS_BLOCK, internal_rpc: TLS_BLOCK, https: TLS_BLOCK, grpc: TLS_BLOCK }),
    ui_config: UI_CONFIG,
    unix_sockets: struct({ string: 'group mode user' }),
    watches: OBJECTS,
    xds: struct({ float: 'update_max_per_second' }),
  },
)
CONFIG_SHAPE.aliases = { non_voting_server: 'read_replica' }
