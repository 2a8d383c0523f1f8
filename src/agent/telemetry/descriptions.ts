/**
 * The kind, name and help text of every metric, for Prometheus. Most are listed from the start, even before their first
 * value (`WITHOUT_VALUE`), so that alerts can distinguish zero from missing. Names are Consul's, without the prefix.
 * Metrics whose names contain user input (routes, events, config entry kinds) are described by the entry for their
 * group. Durations are in milliseconds.
 */
import type { Descriptions, WithoutValue } from '../../base/metrics/metrics.ts'

/** Durations of RPCs on servers. */
const CALLS = {
  'acl.authmethod.delete': 'Time to delete an auth method.',
  'acl.authmethod.upsert': 'Time to write an auth method.',
  'acl.bindingrule.delete': 'Time to delete a binding rule.',
  'acl.bindingrule.upsert': 'Time to write a binding rule.',
  'acl.login': 'Time to log in with an auth method.',
  'acl.logout': 'Time to log out.',
  'acl.policy.delete': 'Time to delete a policy.',
  'acl.policy.upsert': 'Time to write a policy.',
  'acl.role.delete': 'Time to delete a role.',
  'acl.role.upsert': 'Time to write a role.',
  'acl.token.clone': 'Time to clone a token.',
  'acl.token.delete': 'Time to delete a token.',
  'acl.token.upsert': 'Time to write a token.',
  'catalog.deregister': 'Time to remove a node, service or check.',
  'catalog.register': 'Time to register a node, service or check.',
  'config_entry.apply': 'Time to write a configuration entry.',
  'config_entry.delete': 'Time to delete a configuration entry.',
  'config_entry.get': 'Time to read a configuration entry.',
  'config_entry.list': 'Time to list configuration entries of a kind.',
  'config_entry.resolve_service_config': 'Time to resolve the configuration of a service.',
  'discovery_chain.get': 'Time to compile a discovery chain.',
  'federation_state.apply': 'Time to write a federation state.',
  'federation_state.get': 'Time to read a federation state.',
  'federation_state.list': 'Time to list the federation states.',
  'federation_state.list_mesh_gateways': 'Time to list the mesh gateways of all datacenters.',
  'intention.apply': 'Time to write an intention.',
  'kvs.apply': 'Time to write a key.',
  'peering.delete': 'Time to mark a peering for deletion.',
  'peering.establish': 'Time to establish a peering, including the secret exchange.',
  'peering.exchange_secret': "Time to exchange a peer's establishment secret.",
  'peering.generate_token': 'Time to generate a peering token.',
  'prepared-query.apply': 'Time to write a prepared query.',
  'prepared-query.execute': 'Time to execute a prepared query.',
  'prepared-query.execute_remote': 'Time to execute a prepared query for another datacenter.',
  'prepared-query.explain': 'Time to explain a prepared query.',
  'session.apply': 'Time to create or destroy a session.',
  'session.renew': 'Time to renew a session.',
  'txn.apply': 'Time to execute a write transaction.',
  'txn.read': 'Time to execute a read-only transaction.',
}

/** Durations of applying commands to the state store. */
const COMMANDS = {
  'fsm.acl': 'Time to apply a change of a legacy (pre-1.4) ACL token.',
  'fsm.acl.authmethod': 'Time to apply changes of auth methods.',
  'fsm.acl.bindingrule': 'Time to apply changes of binding rules.',
  'fsm.acl.policy': 'Time to apply changes of policies.',
  'fsm.acl.role': 'Time to apply changes of roles.',
  'fsm.acl.token': 'Time to apply changes of tokens.',
  'fsm.autopilot': 'Time to apply a change of the autopilot configuration.',
  'fsm.ca': 'Time to apply a change of the certificate authority.',
  'fsm.coordinate.batch-update': 'Time to apply a batch of coordinate updates.',
  'fsm.deregister': 'Time to apply a removal from the catalog.',
  'fsm.intention': 'Time to apply a change of an intention.',
  'fsm.kvs': 'Time to apply a change of a key.',
  'fsm.persist': 'Time to write a snapshot of the state.',
  'fsm.prepared-query': 'Time to apply a change of a prepared query.',
  'fsm.register': 'Time to apply a registration in the catalog.',
  'fsm.session': 'Time to apply a change of a session.',
  'fsm.system_metadata': 'Time to apply a change of system metadata.',
  'fsm.tombstone': 'Time to apply the reaping of tombstones.',
  'fsm.txn': 'Time to apply a transaction.',
}

/** Consul also declares these on client agents, where they stay 0. */
const RAFT = {
  'raft.commitTime': 'Time from the proposal of an entry until it is applied, on the leader.',
  'raft.leader.lastContact': 'Time since the leader’s last contact with each follower, sampled every second.',
  'raft.rpc.installSnapshot': 'Time for a follower to install a snapshot from the leader.',
  'raft.snapshot.persist': 'Time to write a snapshot to the disk.',
}

const GOSSIP = {
  'memberlist.gossip': 'Time to send one round of gossip messages.',
  'memberlist.probeNode': 'Time until a probed member answered or was suspected.',
  'memberlist.pushPullNode': 'Time for a push/pull state exchange with a member.',
  'memberlist.queue.broadcasts': 'Queued membership broadcasts.',
  'serf.coordinate.adjustment-ms': 'How far a ping moved this node’s network coordinate, in milliseconds.',
  'serf.msgs.received': 'Size of a received Serf message, in bytes.',
  'serf.msgs.sent': 'Size of a sent Serf message, in bytes.',
  'serf.queue.Event': 'Queued user events.',
  'serf.queue.Intent': 'Queued join and leave intents.',
  'serf.queue.Query': 'Queued Serf queries.',
  'serf.snapshot.appendLine': 'Time to append to the Serf snapshot file.',
  'serf.snapshot.compact': 'Time to compact the Serf snapshot file.',
}

/** Service lookups. As in Consul, Connect and ingress lookups are counted separately. */
const LOOKUPS = Object.fromEntries(
  ['catalog.service', 'catalog.connect', 'health.service', 'health.connect'].flatMap((group) => [
    [`${group}.query`, 'Lookups of instances, by service.'],
    [`${group}.query-tags`, 'Lookups of instances with tags, by service.'],
    [`${group}.not-found`, 'Lookups that found no instance, by service.'],
  ]),
)

/** Requests to the HTTP catalog endpoints. */
const ROUTES = Object.fromEntries(
  [
    ...['catalog_register', 'catalog_deregister', 'catalog_datacenters', 'catalog_nodes', 'catalog_services'],
    ...['catalog_service_nodes', 'catalog_node_services', 'catalog_node_service_list', 'catalog_gateway_services'],
  ].flatMap((name) => [
    [`client.api.${name}`, 'Requests to this route.'],
    [`client.api.success.${name}`, 'Successful requests to this route.'],
    [`client.rpc.error.${name}`, 'Requests to this route that failed with an RPC error.'],
  ]),
)

const CACHE = {
  'cache.evict_expired': 'Agent cache entries evicted because they were unused.',
  'cache.fetch_error': 'Failed fetches of the agent cache.',
  'cache.fetch_success': 'Successful fetches of the agent cache.',
}

/** Each is also emitted under its legacy name, with a `consul.` prefix. */
const STATE = {
  'members.clients': 'Client agents that are alive.',
  'members.servers': 'Servers that are alive.',
  'members.unsynced': 'Agents that say by gossip that they cannot sync with the catalog.',
  'agent.unsynced': '1 while this agent cannot sync its services and checks with the catalog, and otherwise 0.',
  'state.unknown_config_entries': 'Configuration entries with a kind or a set field that this version does not know.',
  'state.config_entries': 'Configuration entries, by kind.',
  'state.connect_instances': 'Proxies, gateways and Connect-native service instances, by kind.',
  'state.kv_entries': 'Entries in the KV store.',
  'state.nodes': 'Nodes in the catalog.',
  'state.service_instances':
    'Instances of services in the catalog. The counts of nodes and services are up to 10 s old per 30,000 instances.',
  'state.services': 'Distinct service names in the catalog.',
}

function withLegacyNames(names: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(names).map(([name, help]) => [`consul.${name}`, help]))
}

/** Replication metrics of a secondary datacenter. */
function replicated(name: string, what: string): Record<string, string> {
  return {
    [`leader.replication.${name}.index`]: `Index in the primary datacenter up to which ${what} are replicated.`,
    [`leader.replication.${name}.status`]: `1 while the replication of ${what} is healthy.`,
  }
}

/**
 * As in Consul, which declares only some of its metrics. A NaN would make a sum or average over the agents NaN too, and
 * is unequal to every number. Counters are always declared, so that `increase()` sees their first event.
 */
export const WITHOUT_VALUE: WithoutValue = {
  absent: {
    gauge: /^raft\.(peers|commitNumLogs|leader\.dispatchNumLogs)$/,
    sample:
      /^(config_entry\.|discovery_chain\.|dns\.|fsm\.acl\.role$|memberlist\.|peering\.|serf\.|raft\.(?!(commitTime|leader\.lastContact|rpc\.installSnapshot|snapshot\.persist)$))/,
  },
  zero: /^raft\.(fsm\.lastRestoreDuration|leader\.oldestLogAge)$/,
}

export const DESCRIPTIONS = {
  gauge: {
    'admission.waiting': 'Requests that wait for admission because the agent is overloaded, by queue.',
    'agent.tls.cert.expiry': 'Seconds until the first of the agent’s TLS certificates, or of their CAs, expires.',
    'cache.entries_count': 'Entries in the agent cache.',
    'client.last_known.bytes': 'Estimated size of this client agent’s last known answers.',
    'client.last_known.entries': 'Reads for which this client agent has a last known answer.',
    'client.views.bytes': 'Estimated size of this client agent’s views of stale reads.',
    'client.views.entries': 'Stale reads for which this client agent keeps a view.',
    'consul.cache.entries_count': 'Entries in the agent cache.',
    'grpc.server.connections': 'Open gRPC connections.',
    'grpc.server.streams': 'Open gRPC streams.',
    ...replicated('acl-policies', 'policies'),
    ...replicated('acl-roles', 'roles'),
    ...replicated('acl-tokens', 'tokens'),
    'leader.replication.config-entries.index':
      'Index in the primary datacenter up to which configuration entries are replicated.',
    'leader.replication.config-entries.status': '1 while the replication of configuration entries is healthy.',
    ...replicated('federation-state', 'federation states'),
    'leaf_certs.cert_expiry': 'Seconds until the leaf certificate of a service expires.',
    'leaf_certs.cert_renewal_failure': '1 while the renewal of a leaf certificate fails, by service and reason.',
    'leaf_certs.consecutive_rate_limit_errors': 'Longest current run of rate-limited renewals of a leaf certificate.',
    'memberlist.health.score': 'This agent’s gossip health score (Lifeguard); 0 is healthy.',
    'memberlist.node.instances': 'Members as gossip sees them, by state.',
    'memberlist.size.local': 'Size of the local state in the last push/pull, in bytes.',
    'raft.applied_index': 'Index of the last applied Raft log entry.',
    'raft.fsm.lastRestoreDuration': 'Duration of the last snapshot restore.',
    'raft.last_index': 'Index of the last Raft log entry.',
    'raft.leader.oldestLogAge':
      'Time since the leader got the oldest entry of its log. After a restart it counts from the last snapshot, or without one from the start.',
    'raft.remembered_writes.bytes': 'Memory for the outcomes of recent writes, by which a repeated one is recognized.',
    'rpc.queries_blocking': 'Blocking queries that wait for a change.',
    'runtime.alloc_bytes': 'Bytes of objects on the heap.',
    'runtime.event_loop_utilization': 'Event loop utilization, from 0 to 1.',
    'runtime.heap_limit_bytes': 'Size of the heap at which the process would abort.',
    'runtime.cache_bytes': 'Estimated size of all caches of the main thread, with their keys.',
    'runtime.memory_limit_bytes': 'Limit of live heap objects and buffers together.',
    'runtime.memory_utilization': 'Live memory as a share of the nearer limit; from 0.8 on, growth is refused.',
    'runtime.sys_bytes': 'Bytes of memory that the process uses.',
    'runtime.total_gc_pause_ns': 'Total garbage collection time, in nanoseconds.',
    'runtime.total_gc_runs': 'Number of garbage collections.',
    'server.isLeader': '1 on the leader, 0 elsewhere.',
    'agentless.checkers': 'Agents that poll for external checks, on the leader.',
    'agentless.checkers_unable_to_ping':
      'Checkers that cannot ping, on the leader. It is 0 while no node has external-probe.',
    'agentless.checks': 'Leases, and external checks whose nodes a checker selects, on the leader.',
    'agentless.deregistration_paused':
      '1 while a mass failure of leases or external checks pauses deregistration, on the leader.',
    'agentless.probes_waiting': 'External checks that are due and wait for a checker, on the leader.',
    'kvs.expiring': 'Keys with an expiry, on each server.',
    'session_ttl.active': 'Sessions with a TTL, on the leader.',
    ...STATE,
    ...withLegacyNames(STATE),
    'state.billable_service_instances': 'Instances of services other than proxies, gateways and Consul’s own.',
    version: 'Always 1; the version is in the labels.',
    'xds.server.streams': 'Open xDS streams.',
    'xds.server.streamsUnauthenticated': 'Open xDS streams without a token.',
  },
  counter: {
    'agentless.probes': 'External checks that this agent has started.',
    'agentless.renewals': 'Renewals of leases, on the leader.',
    'leaf_certs.renewal.failed': 'Failed renewals of leaf certificates, except those that were rate limited.',
    'leaf_certs.renewal.failed.rate_limited': 'Renewals of leaf certificates that the servers rate limited.',
    'leaf_certs.renewal.success': 'Renewals of leaf certificates.',
    'acl.blocked.check.deregistration': 'Check deregistrations denied by ACLs.',
    'acl.blocked.check.registration': 'Check registrations denied by ACLs.',
    'acl.blocked.node.registration': 'Node registrations denied by ACLs.',
    'acl.blocked.service.deregistration': 'Service deregistrations denied by ACLs.',
    'acl.blocked.service.registration': 'Service registrations denied by ACLs.',
    'acl.token.cache_hit': 'Token resolutions served from the cache.',
    'acl.token.cache_miss': 'Token resolutions that missed the cache.',
    'client.last_known.served': 'Reads that got their last known answer, because no server had a current one.',
    'client.rpc': 'RPCs that this agent made, including the reads that it could answer itself.',
    'client.rpc.attempt_failed': 'Failed attempts of RPCs to servers, including those that were repeated.',
    'client.rpc.exceeded': 'RPCs rejected by this agent’s rate limit (limits.rpc_rate).',
    'client.rpc.failed': 'RPCs to servers that failed at their last attempt, or found no server.',
    'client.views.hit': 'Stale reads and DNS lookups that this client agent served from a view.',
    'client.views.miss': 'Stale reads and DNS lookups that could have a view but were sent to a server.',
    'dns.stale_queries': 'DNS queries answered from stale data.',
    'exception.contained':
      'Exceptions in a request, stream, connection, check or commit listener, by scope. Each is a bug.',
    'grpc.server.connection.count': 'Accepted gRPC connections.',
    'grpc.server.request.count': 'gRPC requests.',
    'grpc.server.stream.count': 'gRPC streams opened.',
    'cluster.foreign_contact':
      'Warnings about a refused agent of another cluster, by `cluster_id` and `other_cluster_id`; at most one in 10 s.',
    'limit.reached': 'Times that a limit on connections, streams, requests or resources was reached, by limit.',
    'memberlist.degraded.probe': 'Probes with an extended timeout because this agent is degraded.',
    'memberlist.degraded.timeout': 'Members declared dead with fewer confirmations than expected.',
    'memberlist.msg.alive': 'Alive messages processed.',
    'memberlist.msg.dead': 'Dead and leave messages processed.',
    'memberlist.msg.fault': 'Gossip messages that could not be decoded.',
    'memberlist.msg.suspect': 'Suspect messages processed.',
    'memberlist.tcp.accept': 'Accepted gossip TCP connections.',
    'memberlist.tcp.connect': 'Outgoing gossip TCP connections.',
    'memberlist.tcp.sent': 'Bytes sent over gossip TCP connections.',
    'memberlist.udp.received': 'Bytes received in gossip UDP packets.',
    'memberlist.udp.sent': 'Bytes sent in gossip UDP packets.',
    'prepared-query.selection_unsupported': 'Prepared queries whose instance selection a server may have ignored.',
    'raft.apply': 'Entries proposed to the Raft log.',
    'raft.state.candidate': 'Elections that this server started, including those that ended with the pre-vote.',
    'raft.state.leader': 'Times that this server became the leader.',
    'rpc.accept_conn': 'Accepted RPC connections.',
    'rpc.cross-dc': 'RPCs forwarded to other datacenters.',
    'rpc.query': 'Read RPCs handled by this server, except for transactions and the execution of prepared queries.',
    'rpc.raft_handoff': 'Accepted Raft connections.',
    'rpc.rate_limit.exceeded': 'RPCs that exceeded limits.request_limits.',
    'rpc.request': 'RPCs received from other agents.',
    'rpc.request_error': 'RPCs from other agents that could not be decoded, named no method, or hit a rate limit.',
    'rpc.request_failed': 'RPCs from other agents that returned any error, such as a denial.',
    'rpc.write.repeated': 'Writes that were sent again, and answered with the result of their first copy.',
    'runtime.stalls': 'Pauses of the main thread over 500 ms. The log says what ran.',
    'serf.coordinate.rejected': 'Coordinate updates rejected as invalid.',
    'serf.events': 'User events received.',
    'serf.member.failed': 'Members that failed.',
    'serf.member.flap': 'Members that came back within a minute after they had failed.',
    'serf.member.join': 'Members that joined.',
    'serf.member.left': 'Members that left.',
    'serf.member.update': 'Members that changed their tags.',
    'serf.queries': 'Serf queries received.',
    'serf.query_acks': 'Acknowledgments of this agent’s Serf queries.',
    'serf.query_duplicate_acks': 'Duplicate acknowledgments of Serf queries.',
    'serf.query_duplicate_responses': 'Duplicate responses to Serf queries.',
    'serf.query_responses': 'Responses to this agent’s Serf queries.',
    'xds.server.streamDrained': 'xDS streams that were ended to spread the load over the servers.',
    ...CACHE,
    ...withLegacyNames(CACHE),
    ...LOOKUPS,
    ...ROUTES,
  },
  sample: {
    ...CALLS,
    ...COMMANDS,
    ...RAFT,
    ...GOSSIP,
    'acl.ResolveToken': 'Time to resolve a token, cached or not.',
    'acl.token.fetch': 'Time to resolve a token that was not cached, by asking a server.',
    'api.http': 'Time to serve an HTTP request, by method and path.',
    'consul.fsm.ca': COMMANDS['fsm.ca'],
    'consul.fsm.intention': COMMANDS['fsm.intention'],
    'consul.intention.apply': CALLS['intention.apply'],
    'dns.domain_query': 'Time to answer a forward DNS query.',
    'dns.ptr_query': 'Time to answer a reverse (PTR) DNS query.',
    'leader.barrier': 'Time that a new leader waited for its Raft barrier.',
    'leader.reapTombstones': 'Time to reap tombstones.',
    'leader.reconcile': 'Time to reconcile the catalog with all gossip members.',
    'leader.reconcileMember': 'Time to reconcile the catalog with one gossip member.',
    'rpc.consistentRead': 'Time to verify leadership for a consistent read.',
    'runtime.gc_pause_ns': 'Duration of a garbage collection, in nanoseconds.',
    'session_ttl.invalidate': 'Time to invalidate an expired session.',
    'xds.server.streamStart': 'Time from the opening of an xDS stream until its first configuration is ready.',
  },
} satisfies Descriptions

/** Host metrics, if enabled. */
export const HOST_DESCRIPTIONS = {
  gauge: {
    'host.cpu.idle': 'Percent of the time that this CPU was idle.',
    'host.cpu.iowait': 'Percent of the time that this CPU waited for I/O.',
    'host.cpu.system': 'Percent of the time that this CPU spent in kernel mode.',
    'host.cpu.total': 'Percent of the time that this CPU was busy.',
    'host.cpu.user': 'Percent of the time that this CPU spent in user mode.',
    'host.disk.available': 'Bytes left on the disk of the data directory.',
    'host.disk.inodes_percent': 'Percent of the inodes in use on the disk of the data directory.',
    'host.disk.size': 'Bytes of the disk of the data directory.',
    'host.disk.used': 'Bytes in use on the disk of the data directory.',
    'host.disk.used_percent': 'Percent in use of the disk of the data directory.',
    'host.memory.available': 'Bytes of available memory.',
    'host.memory.free': 'Bytes of free memory.',
    'host.memory.total': 'Total bytes of memory.',
    'host.memory.used': 'Bytes of memory in use.',
    'host.memory.used_percent': 'Percent of memory in use.',
    'host.uptime': 'Seconds since the machine started.',
  },
} satisfies Descriptions

/** Metrics that only servers have. */
export const SERVER_DESCRIPTIONS = {
  gauge: {
    'autopilot.failure_tolerance': 'Number of servers that can fail without loss of quorum.',
    'autopilot.healthy': '1 if all servers are healthy, otherwise 0.',
    'autopilot.missing_servers': 'Failed servers that autopilot removed and nothing has replaced, on the leader.',
    'autopilot.server_problem':
      '1 for each unhealthy server, on the leader. The label `problem` is `certificate`, `disk`, `cpu`, `link` or `lag`.',
    'backup.age': 'Seconds since the last good scheduled backup, by source.',
    'backup.failures': 'Consecutive scheduled backups with an error, by source.',
    'kvs.replication.conflicts': 'Keys that keep a replicated prefix from being copied, on a secondary’s leader.',
    'kvs.replication.lag':
      'Time for which a replicated prefix is not known to equal the primary’s, on a secondary’s leader.',
    'notify.failing_seconds': 'On the leader: seconds for which all messages have failed, by destination.',
    'notify.pending': 'On the leader: notifications that wait in memory to be sent, by destination.',
    'replica.differs':
      '1 for each `server` and `table` that differs in the latest comparison of replicas, on the leader.',
    'mesh.active-root-ca.expiry': 'Seconds until the root certificate of the mesh expires, on the leader.',
    'mesh.active-signing-ca.expiry':
      'Seconds until the certificate that signs leaf certificates expires, on the leader.',
    'peering.exported_services': 'Services exported to a peer, on the leader.',
    'peering.healthy': '1 while the stream to a peer is connected, on the leader.',
    'consul.peering.exported_services': 'Deprecated: use peering.exported_services.',
    'consul.peering.healthy': 'Deprecated: use peering.healthy.',
    'raft.commitNumLogs': 'Entries in the last committed batch, on the leader.',
    'raft.leader.dispatchNumLogs': 'Entries in the last batch that the leader wrote to disk.',
    'raft.set_aside.files': "Files in `set-aside` in the data directory: states that conflicted with a leader's.",
    'raft.peers': 'Servers in the cluster, on the leader.',
    'xds.server.idealStreamsMax': 'This server’s share of the xDS streams of catalog proxies, while it has any.',
    'workers.running': 'Read worker threads, including those that only serve their remaining connections.',
    'workers.serving': 'Read workers that take new connections.',
  },
  counter: {
    'kvs.replication.errors': 'Failed attempts to copy a replicated prefix.',
    'kvs.replication.set_aside': 'Keys of a replicated prefix that were set aside before they were replaced.',
    'raft.set_aside.failed': "Failed attempts to set aside a state that conflicts with the leader's.",
    'raft.barrier': 'Raft barriers issued by a new leader.',
    'raft.replication.appendEntries.logs': 'Entries that a follower has received.',
    'raft.restore': 'User snapshots restored.',
    'raft.state.follower': 'Times that this server became a follower.',
    'raft.transition.heartbeat_timeout': 'Times that this follower lost its leader and began to campaign.',
    'raft.transition.leader_lease_timeout': 'Times that the leader stepped down because its lease expired.',
    'raft.verify_leader': 'Leadership verifications with a quorum.',
    'workers.failed': 'Read workers that failed to start, crashed or were ended.',
    'workers.reads': 'HTTP and DNS reads that read workers served.',
    'notify.delivered': 'Events that a receiver has accepted, by destination.',
    'notify.failed': 'Failed attempts to deliver a message, by destination.',
    'notify.shortened': 'Events that a receiver has accepted only in a shortened message, by destination.',
    'notify.skipped': 'Events that were skipped because a receiver refused their content, by destination.',
  },
  sample: {
    'raft.candidate.electSelf': 'Round-trip time of a RequestVote RPC.',
    'raft.compactLogs': 'Time to compact the Raft log after a snapshot.',
    'raft.fsm.apply': 'Time to apply one entry of the log to the state.',
    'raft.fsm.restore': 'Time to restore the state from a snapshot.',
    'raft.fsm.snapshot': 'Time to capture the state for a snapshot.',
    'raft.leader.dispatchLog': 'Time for the leader to write entries to its disk.',
    'raft.replication.appendEntries.rpc': 'Round-trip time of an AppendEntries RPC to a follower.',
    'raft.replication.heartbeat': 'Round-trip time of a heartbeat to a follower.',
    'raft.replication.installSnapshot': 'Time to send a snapshot to a follower and have it installed.',
    'raft.restoreUserSnapshot': 'Time to restore a user snapshot.',
    'raft.rpc.appendEntries': 'Time for a follower to handle an AppendEntries RPC.',
    'raft.rpc.appendEntries.storeLogs': 'Time for a follower to write entries to its disk.',
    'raft.rpc.processHeartbeat': 'Time to handle a heartbeat.',
    'raft.rpc.requestVote': 'Time to handle a RequestVote RPC.',
    'raft.snapshot.create': 'Time to begin a snapshot.',
    'raft.snapshot.takeSnapshot': 'Total time to take a snapshot.',
    'raft.thread.fsm.saturation': 'Share of each second in which committed entries were being applied.',
    'raft.thread.main.saturation':
      'Share of each second in which the main thread, which runs Raft, was busy. Waiting for the disk does not count.',
  },
} satisfies Descriptions
