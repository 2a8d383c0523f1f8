/**
 * Configuration keys: those that are accepted for compatibility and have no effect. The descriptions give their purpose
 * in Consul.
 */
import { struct } from '../input/shapes.ts'
import { boolean, duration, float, integer, MISSING, object, ofType, string, stringList } from './key.ts'

const SEGMENT = struct({ string: 'advertise bind name', int: 'port', bool: 'rpc_listener' })

export const INACTIVE_KEYS = [
  integer('protocol', 'Version of the agent protocol. Only reported in `/v1/agent/self`.', {
    default: 2,
    inactive: 'ignored',
  }),
  boolean('telemetry.disable_per_tenancy_usage_metrics', 'Omits namespaces and partitions from the usage metrics.', {
    inactive: { needless: 'metrics have no labels for namespaces or partitions' },
  }),
  boolean('disable_update_check', 'Disables the check for new versions. The agent never contacts HashiCorp.', {
    inactive: 'ignored',
  }),
  boolean('disable_anonymous_signature', 'Omits the anonymous ID from the check for new versions.', {
    devDefault: true,
    inactive: 'ignored',
  }),
  object(
    'snapshot_agent',
    "Settings of [`consul snapshot agent`](../guides/backups.md#the-snapshot-agent), which may share the agent's files.",
    {
      inactive: 'ignored',
    },
  ),
  string('cloud.resource_id', 'Resource ID of the cluster in HashiCorp Cloud Platform (HCP).', {
    inactive: MISSING.HCP,
  }),
  string('cloud.client_id', 'OAuth client ID for HCP.', { inactive: MISSING.HCP }),
  string('cloud.client_secret', 'OAuth client secret for HCP.', { inactive: MISSING.HCP }),
  string('cloud.hostname', 'Host name of the HCP API.', { inactive: MISSING.HCP }),
  string('cloud.auth_url', "URL of HCP's authentication service.", { inactive: MISSING.HCP }),
  string('cloud.scada_address', "Address of HCP's connection broker.", { inactive: MISSING.HCP }),
  stringList('experiments', 'Experimental features to enable.', {
    devDefault: ['resource-apis'],
    inactive: MISSING.EXPERIMENTS,
  }),
  boolean('peering.test_allow_peer_registrations', 'Allows catalog registrations on behalf of a peer.', {
    inactive: 'internal',
  }),
  boolean('raft_logstore.verification.enabled', 'Enables online verification of the Raft log.', {
    inactive: MISSING.LOG_STORE,
  }),
  duration('raft_logstore.verification.interval', 'Interval between verification checkpoints.', {
    inactive: MISSING.LOG_STORE,
  }),
  boolean('raft_logstore.boltdb.no_freelist_sync', "Does not sync BoltDB's freelist to disk.", {
    inactive: MISSING.LOG_STORE,
  }),
  integer('raft_logstore.wal.segment_size_mb', 'Size of a WAL segment, in MiB.', {
    default: 64,
    inactive: MISSING.LOG_STORE,
  }),
  string('raft_logstore.backend', 'Raft log backend: `boltdb` or `wal`.', {
    default: 'boltdb',
    inactive: MISSING.LOG_STORE,
  }),
  boolean('raft_logstore.disable_log_cache', 'Disables the in-memory cache of recent log entries.', {
    inactive: MISSING.LOG_STORE,
  }),
  boolean('read_replica', 'Runs the server as a non-voter. Also spelled `non_voting_server`.', {
    inactive: 'enterprise',
  }),
  string('partition', 'Admin partition of this agent.', { inactive: 'enterprise' }),
  string('segment', 'Network segment of this client. A non-empty value is rejected.', { inactive: 'enterprise' }),
  ofType('list of objects', { kind: 'list', of: SEGMENT })(
    'segments',
    'Network segments that this server hosts. A non-empty list is rejected.',
    { inactive: 'enterprise' },
  ),
  string('license_path', 'File with the license.', { inactive: 'enterprise' }),
  boolean('reporting.license.enabled', 'Reports license utilization to HashiCorp.', { inactive: 'enterprise' }),
  duration('ae_interval', 'Interval between anti-entropy syncs.', { inactive: 'internal' }),
  string('build_date', 'Build date that the agent reports.', { inactive: 'internal' }),
  string('revision', 'Git revision that the agent reports.', { inactive: 'internal' }),
  string('version', 'Version that the agent reports.', { inactive: 'internal' }),
  string('version_metadata', 'Build metadata of the reported version.', { inactive: 'internal' }),
  string('version_prerelease', 'Prerelease part of the reported version.', { inactive: 'internal' }),
  duration('check_deregister_interval_min', "Minimum of a check's `deregister_critical_service_after`.", {
    inactive: 'internal',
  }),
  duration('check_reap_interval', 'Interval between scans for critical services to deregister.', {
    inactive: 'internal',
  }),
  integer('segment_limit', 'Maximum number of network segments.', { inactive: 'internal' }),
  integer('segment_name_limit', "Maximum length of a network segment's name.", { inactive: 'internal' }),
  duration('sync_coordinate_interval_min', 'Minimum interval between coordinate updates of an agent.', {
    inactive: 'internal',
  }),
  float('sync_coordinate_rate_target', 'Target rate of coordinate updates per second in the cluster.', {
    inactive: 'internal',
  }),
  duration('license_poll_base_time', 'Initial backoff when polling for a license.', { inactive: 'internal' }),
  duration('license_poll_max_time', 'Maximum backoff when polling for a license.', { inactive: 'internal' }),
  duration('license_update_base_time', 'Initial backoff when updating the license.', { inactive: 'internal' }),
  duration('license_update_max_time', 'Maximum backoff when updating the license.', { inactive: 'internal' }),
  integer('consul.coordinate.update_batch_size', 'Coordinates per Raft entry.', { inactive: 'internal' }),
  integer('consul.coordinate.update_max_batches', 'Batches of coordinates per update period.', {
    inactive: 'internal',
  }),
  duration('consul.coordinate.update_period', 'Interval at which coordinates are written to Raft.', {
    inactive: 'internal',
  }),
  duration('consul.raft.election_timeout', 'Raft election timeout before scaling.', { inactive: 'internal' }),
  duration('consul.raft.heartbeat_timeout', 'Raft heartbeat timeout before scaling.', { inactive: 'internal' }),
  duration('consul.raft.leader_lease_timeout', 'Raft leader lease timeout before scaling.', { inactive: 'internal' }),
  duration('consul.server.health_interval', "Interval between autopilot's server health checks.", {
    inactive: 'internal',
  }),
]
