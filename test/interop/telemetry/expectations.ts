/**
 * How closely each metric must match Consul's over the day, and every exception with its reason. The patterns match
 * Prometheus names without `consul_`. docs/reference/telemetry.md has the differences that a user may notice.
 */
import type { Phase } from './day.ts'

/**
 * - `exact`, the default: the same readings, or the same number of events in each phase.
 * - `scripted`: the same number of events in the phases without elections, in which the script does not poll.
 * - `about`: about the same number in those phases, since the agents' own work adds some.
 * - `elected`: events after each election, and never more than in Consul, whose leader repeats them every minute.
 * - `occurs`: events in the same phases. A gauge is absent, NaN, 0 or positive on the same agents.
 * - `day`: events at some time of the day. A gauge is absent, NaN or a number on the same agents.
 */
export type Precision = 'exact' | 'scripted' | 'about' | 'elected' | 'occurs' | 'day'

/** By the first pattern that matches. Two days of Consul differ as much from each other. */
export const PRECISION: readonly (readonly [RegExp, Precision])[] = [
  [/^(kvs_apply|catalog_register|txn_apply|fsm_(kvs|register|txn))$/, 'scripted'],
  [/^(api_http|client_api_(success_)?catalog_services|client_rpc(_failed)?|health_service_query|rpc_query)$/, 'about'],
  [/^(raft_(apply|commitTime|fsm_apply|verify_leader|leader_dispatchLog)|rpc_consistentRead)$/, 'about'],
  [/^raft_(replication_appendEntries_logs|rpc_appendEntries_storeLogs)/, 'about'],
  // Elections.
  [/^(leader_(barrier|reconcile|reconcileMember)|raft_barrier)$/, 'elected'],
  [/^raft_(state_candidate|candidate_electSelf|rpc_requestVote|transition_heartbeat_timeout)$/, 'occurs'],
  // Timers, and measurements.
  [
    /^raft_(leader_(lastContact|oldestLogAge|dispatchNumLogs)|commitNumLogs|thread_main_saturation|(applied|last)_index)$/,
    'occurs',
  ],
  [/^raft_(replication_(heartbeat|appendEntries_rpc)|rpc_(appendEntries|processHeartbeat))/, 'occurs'],
  [/^(raft_fsm_lastRestoreDuration|mesh_active_\w+|rpc_request|memberlist_(udp_\w+|probeNode|size_local))$/, 'occurs'],
  [/^(process|go|runtime)_(?!gc_pause_ns)/, 'occurs'],
  // Rare timers, and the luck of votes, gossip and connections.
  [/^raft_(state_follower|thread_fsm_saturation)$/, 'day'],
  [/^(runtime_gc_pause_ns|fsm_coordinate_batch_update|rpc_(accept_conn|raft_handoff|queries_blocking))$/, 'day'],
  [
    /^serf_(queue|msgs|snapshot|coordinate|member_(flap|failed|join))|^memberlist_|^acl_(ResolveToken|token_cache)/,
    'day',
  ],
]

export type Aspect = 'type' | 'labels' | 'declared' | 'day' | Phase

/** `values` stands for every aspect but the type. */
export const EXCEPTIONS: readonly (readonly [RegExp, 'values' | readonly Aspect[], why: string])[] = [
  [/^agent_tls_cert_expiry$/, 'values', 'without a certificate it is NaN: 0 would say that one has expired'],
  [
    /^raft_(peers|commitNumLogs|leader_dispatchNumLogs)$/,
    ['lost-quorum'],
    'a former leader of Consul repeats its last values until they expire',
  ],
  [
    /^raft_leader_oldestLogAge$/,
    'values',
    'Consul reports 0 until it has compacted its first entry, which has no time',
  ],
  [/^raft_replication_(heartbeat|appendEntries_rpc)/, ['lost-quorum'], 'the last responses race with the kill'],
  [/^raft_transition_heartbeat_timeout$/, ['quorum-back'], 'a restarted server may time out before the election'],
  [/^raft_state_candidate$/, ['quorum-back'], 'a candidate repeats its requests, and can win an earlier election'],
  [/^acl_blocked_node_registration$/, ['start', 'day'], 'the first sync races with the creation of the token'],
  [/^raft_candidate_electSelf$/, ['lost-quorum'], 'a request without a response has no round-trip time'],
  [
    /^(raft_snapshot_\w+|raft_fsm_snapshot|fsm_persist)$/,
    ['restore', 'day'],
    'a snapshot for a client is streamed, and not written to the disk',
  ],
  [/^client_rpc_error_catalog_nodes$/, 'values', 'Consul counts invalid parameters here, and failed RPCs elsewhere'],
  [
    /^(leader_(barrier|reconcile)|serf_events(_consul:new_leader)?)$/,
    ['restore'],
    'the leader starts anew after a restore',
  ],
  [/^serf_events$/, ['server-back', 'quorum-back'], 'gossip decides when a restarted server gets an earlier event'],
  [/^serf_events_/, ['declared'], 'gossip decides whether a restarted server gets an earlier event'],
  [/^memberlist_degraded_/, ['day'], 'chance decides which agent misses the confirmations of a failure'],
  [/^leader_reconcileMember$/, ['start', 'new-leader', 'server-back', 'quorum-back'], 'only writes are timed'],
  [/^serf_member_update$/, 'values', 'each agent sets tags after its start'],
  [/^memberlist_health_score$/, 'values', 'Consul reports it only once it has changed'],
  [/^cache_(entries_count|fetch_\w+)$/, 'values', "Consul's servers watch the CA roots through the cache"],
  [/^grpc_server_(connection_count|connections)$/, 'values', "Consul's agents keep a gRPC connection to a server"],
  [/^grpc_server_(streams|(request|stream)_count)$/, 'values', 'their pace decides whether DNS lookups get a view'],
  [/^(fsm_(ca|system_metadata)|federation_state_get)$/, 'values', "the leaders' own reads and writes differ"],
]

/** Consul's metrics that have no counterpart here. */
export const MISSING: readonly (readonly [RegExp, why: string])[] = [
  [/^raft_boltdb_/, 'the log is not in BoltDB'],
  [/^go_|^runtime_(free_count|heap_objects|malloc_count|num_goroutines)$/, "they describe Go's runtime"],
  [/^raft_(net_|fsm_enqueue|rpc_appendEntries_processLogs)/, 'they time the hand-over between goroutines'],
  [/^grpc_client_|^cache_connect_ca_root_/, 'agents use neither gRPC nor the cache for their own work'],
  [
    /^(cache_bypass|catalog_\w+_query_tag|client_api_error_\w+|fsm_(ca_leaf|peering)|leader_replication_namespaces_\w+|rpc_rate_limit_log_dropped)$/,
    'Consul declares them, and they stay 0 all day',
  ],
  [/^(leaf_certs_entries_count|state_peerings)$/, 'they are not implemented'],
]
