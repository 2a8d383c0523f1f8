/**
 * What agents measure: kind, name and help, for Prometheus. All of it is listed from the start, also what has not happened
 * yet, so that a dashboard or an alert can tell "never" from "unknown". Names are Consul's without their prefix; those that
 * are made of what users choose (routes, events, kinds of entries) follow their group. Durations are in milliseconds.
 */
import type { Descriptions } from '../../base/metrics.ts'

/** Of reads and writes that servers carry out, each with what it took. */
const CALLS = {
  'acl.authmethod.delete': 'Time to delete an auth method.',
  'acl.authmethod.upsert': 'Time to write an auth method.',
  'acl.bindingrule.delete': 'Time to delete a binding rule.',
  'acl.bindingrule.upsert': 'Time to write a binding rule.',
  'acl.login': 'Time to log in by an auth method.',
  'acl.logout': 'Time to log out.',
  'acl.policy.delete': 'Time to delete a policy.',
  'acl.policy.upsert': 'Time to write a policy.',
  'acl.role.delete': 'Time to delete a role.',
  'acl.role.upsert': 'Time to write a role.',
  'acl.token.clone': 'Time to copy a token.',
  'acl.token.delete': 'Time to delete a token.',
  'acl.token.upsert': 'Time to write a token.',
  'catalog.deregister': 'Time to remove a node, service or check.',
  'catalog.register': 'Time to register a node, service or check.',
  'config_entry.apply': 'Time to write a configuration entry.',
  'config_entry.delete': 'Time to delete a configuration entry.',
  'config_entry.get': 'Time to read a configuration entry.',
  'config_entry.list': 'Time to list configuration entries of a kind.',
  'config_entry.resolve_service_config': 'Time to put together the configuration of a service.',
  'discovery_chain.get': 'Time to compile a discovery chain.',
  'federation_state.apply': 'Time to write what a datacenter tells of its mesh gateways.',
  'federation_state.get': 'Time to read what a datacenter tells of its mesh gateways.',
  'federation_state.list': 'Time to read what all datacenters tell of their mesh gateways.',
  'federation_state.list_mesh_gateways': 'Time to list the mesh gateways of all datacenters.',
  'intention.apply': 'Time to write an intention.',
  'kvs.apply': 'Time to write a key.',
  'prepared-query.apply': 'Time to write a prepared query.',
  'prepared-query.execute': 'Time to carry out a prepared query.',
  'prepared-query.execute_remote': 'Time to carry out a prepared query for another datacenter.',
  'prepared-query.explain': 'Time to explain a prepared query.',
  'session.apply': 'Time to create or destroy a session.',
  'session.renew': 'Time to renew a session.',
  'txn.apply': 'Time to carry out a transaction that writes.',
  'txn.read': 'Time to carry out a transaction that only reads.',
}

/** Of commands as a server applies them to its state. */
const COMMANDS = {
  'fsm.acl': 'Time to apply a change of a token of the system before Consul 1.4.',
  'fsm.acl.authmethod': 'Time to apply changes of auth methods.',
  'fsm.acl.bindingrule': 'Time to apply changes of binding rules.',
  'fsm.acl.policy': 'Time to apply changes of policies.',
  'fsm.acl.role': 'Time to apply changes of roles.',
  'fsm.acl.token': 'Time to apply changes of tokens.',
  'fsm.autopilot': 'Time to apply a change of the autopilot’s settings.',
  'fsm.ca': 'Time to apply a change of the certificate authority.',
  'fsm.coordinate.batch-update': 'Time to apply coordinates of nodes.',
  'fsm.deregister': 'Time to apply a removal from the catalog.',
  'fsm.intention': 'Time to apply a change of an intention.',
  'fsm.kvs': 'Time to apply a change of a key.',
  'fsm.persist': 'Time to write a snapshot of the state.',
  'fsm.prepared-query': 'Time to apply a change of a prepared query.',
  'fsm.register': 'Time to apply a registration in the catalog.',
  'fsm.session': 'Time to apply a change of a session.',
  'fsm.system_metadata': 'Time to apply what holds for the whole cluster.',
  'fsm.tombstone': 'Time to forget deleted keys.',
  'fsm.txn': 'Time to apply a transaction.',
}

/** Consul names these on client agents, too, where they stay 0. */
const RAFT = {
  'raft.commitTime': 'Time from the proposal of an entry until it is applied, on the leader.',
  'raft.leader.lastContact': 'How long each follower has said nothing, looked at every second, on the leader.',
  'raft.rpc.installSnapshot': 'Time for a follower to take over a snapshot of its leader’s.',
  'raft.snapshot.persist': 'Time to write a snapshot to the disk.',
}

const GOSSIP = {
  'memberlist.gossip': 'Time to send members the news.',
  'memberlist.probeNode': 'Time until a probed member answered or was suspected.',
  'memberlist.pushPullNode': 'Time to exchange the whole state with a member.',
  'memberlist.queue.broadcasts': 'News of members that wait to be sent.',
  'serf.coordinate.adjustment-ms': 'How far a ping moved this node’s network coordinate, in milliseconds.',
  'serf.msgs.received': 'Bytes of a message that came by gossip.',
  'serf.msgs.sent': 'Bytes of a message that went out by gossip.',
  'serf.queue.Event': 'User events that wait to be sent.',
  'serf.queue.Intent': 'Joins and leaves that wait to be sent.',
  'serf.queue.Query': 'Queries that wait to be sent.',
  'serf.snapshot.appendLine': 'Time to write down what changed in the pool, for a restart.',
  'serf.snapshot.compact': 'Time to write the whole pool down anew.',
}

/** Of look-ups of services; `connect` and `ingress` are told apart as Consul does. */
const LOOKUPS = Object.fromEntries(
  ['catalog.service', 'catalog.connect', 'health.service', 'health.connect'].flatMap((group) => [
    [`${group}.query`, 'Look-ups of instances, by service.'],
    [`${group}.query-tags`, 'Look-ups of instances with tags, by service.'],
    [`${group}.not-found`, 'Look-ups that found no instance, by service.'],
  ]),
)

/** Requests to the catalog's routes. */
const ROUTES = Object.fromEntries(
  [
    ...['catalog_register', 'catalog_deregister', 'catalog_datacenters', 'catalog_nodes', 'catalog_services'],
    ...['catalog_service_nodes', 'catalog_node_services', 'catalog_node_service_list', 'catalog_gateway_services'],
  ].flatMap((name) => [
    [`client.api.${name}`, 'Requests to this route.'],
    [`client.api.success.${name}`, 'Requests to this route that were answered well.'],
    [`client.rpc.error.${name}`, 'Requests to this route that the servers failed.'],
  ]),
)

const CACHE = {
  'cache.evict_expired': 'Answers that the agent’s cache dropped, as nobody had asked for them.',
  'cache.fetch_error': 'Answers that the agent’s cache could not get.',
  'cache.fetch_success': 'Answers that the agent’s cache got.',
}

/** Each is there with `consul.` before it, too: its older name. */
const STATE = {
  'members.clients': 'Client agents that are alive.',
  'members.servers': 'Servers that are alive.',
  'state.config_entries': 'Configuration entries, by kind.',
  'state.connect_instances': 'Proxies, gateways and services with a proxy within, by kind.',
  'state.kv_entries': 'Keys.',
  'state.nodes': 'Nodes in the catalog.',
  'state.service_instances': 'Instances of services in the catalog.',
  'state.services': 'Services in the catalog, by name.',
}

function older(names: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(names).map(([name, help]) => [`consul.${name}`, help]))
}

export const DESCRIPTIONS = {
  gauge: {
    'agent.tls.cert.expiry': 'Seconds until the agent’s own TLS certificate expires.',
    'cache.entries_count': 'Answers in the agent’s cache.',
    'consul.cache.entries_count': 'Answers in the agent’s cache.',
    'grpc.server.connections': 'Connections of others that follow changes over gRPC.',
    'grpc.server.streams': 'Services that others follow over gRPC.',
    'memberlist.health.score': 'How badly this agent itself keeps up with gossip; 0 is well.',
    'memberlist.node.instances': 'Members as gossip sees them, by state.',
    'memberlist.size.local': 'Bytes of the state that was last told to a member as a whole.',
    'raft.applied_index': 'Last entry of the log that is applied to the state.',
    'raft.fsm.lastRestoreDuration': 'Time that it took to read the last snapshot back into the state.',
    'raft.last_index': 'Last entry of the log.',
    'rpc.queries_blocking': 'Blocking queries that wait for a change.',
    'runtime.alloc_bytes': 'Bytes of objects on the heap.',
    'runtime.event_loop_utilization': 'Share of the time that the program’s thread is busy, 0 to 1.',
    'runtime.heap_limit_bytes': 'Size of the heap at which the process would abort.',
    'runtime.memory_limit_bytes': 'Limit of live heap objects and buffers together.',
    'runtime.memory_utilization': 'Live memory as a share of the nearer limit; from 0.8 on, growth is refused.',
    'runtime.sys_bytes': 'Bytes of memory that the process uses.',
    'runtime.total_gc_pause_ns': 'Nanoseconds spent in collections of garbage.',
    'runtime.total_gc_runs': 'Collections of garbage.',
    'server.isLeader': '1 on the leader, 0 elsewhere.',
    'session_ttl.active': 'Sessions with a time to live, on the leader.',
    ...STATE,
    ...older(STATE),
    'state.billable_service_instances': 'Instances of services other than proxies, gateways and Consul’s own.',
    version: 'Always 1; the labels tell the version.',
  },
  counter: {
    'acl.blocked.check.deregistration': 'Checks that this agent’s token could not take out of the catalog.',
    'acl.blocked.check.registration': 'Checks that this agent’s token could not bring into the catalog.',
    'acl.blocked.node.registration': 'Times that this agent’s token could not bring its node into the catalog.',
    'acl.blocked.service.deregistration': 'Services that this agent’s token could not take out of the catalog.',
    'acl.blocked.service.registration': 'Services that their token could not bring into the catalog.',
    'acl.token.cache_hit': 'Tokens whose rights were remembered from servers.',
    'acl.token.cache_miss': 'Tokens that servers were asked for.',
    'client.rpc': 'Calls that this agent made to servers.',
    'client.rpc.exceeded': 'Calls that this agent did not make, as there were too many (limits.rpc_rate).',
    'client.rpc.failed': 'Calls to servers that failed.',
    'dns.stale_queries': 'Names that were answered from a state which may be old.',
    'grpc.server.connection.count': 'Connections that others opened to follow changes over gRPC.',
    'grpc.server.request.count': 'Calls over gRPC.',
    'grpc.server.stream.count': 'Times that others began to follow a service over gRPC.',
    'limit.reached': 'Times that a limit on connections, streams, requests or resources was reached, by limit.',
    'memberlist.degraded.probe': 'Probes that were given more time, since this agent itself is slow.',
    'memberlist.degraded.timeout': 'Members declared dead though fewer others than expected had confirmed it.',
    'memberlist.msg.alive': 'News that a member lives.',
    'memberlist.msg.dead': 'News that a member is dead or has left.',
    'memberlist.msg.fault': 'Gossip that could not be read.',
    'memberlist.msg.suspect': 'News that a member is suspected.',
    'memberlist.tcp.accept': 'Gossip streams that others opened.',
    'memberlist.tcp.connect': 'Gossip streams that this agent opened.',
    'memberlist.tcp.sent': 'Bytes sent over gossip streams.',
    'memberlist.udp.received': 'Bytes of gossip packets that came.',
    'memberlist.udp.sent': 'Bytes of gossip packets that went out.',
    'raft.apply': 'Entries that were offered to the log.',
    'raft.state.candidate': 'Times that this server stood for election.',
    'raft.state.leader': 'Times that this server became the leader.',
    'rpc.accept_conn': 'Connections that other agents opened.',
    'rpc.cross-dc': 'Calls to other datacenters.',
    'rpc.query': 'Reads that came to this server.',
    'rpc.raft_handoff': 'Connections that carry Raft.',
    'rpc.rate_limit.exceeded': 'Calls beyond the limits of limits.request_limits.',
    'rpc.request': 'Calls of other agents.',
    'rpc.request_error': 'Calls of other agents that failed.',
    'serf.coordinate.rejected': 'Pings that said nothing of where this node stands.',
    'serf.events': 'User events that came.',
    'serf.member.failed': 'Members that failed.',
    'serf.member.flap': 'Members that came back within a minute after they had failed.',
    'serf.member.join': 'Members that joined.',
    'serf.member.left': 'Members that left.',
    'serf.member.update': 'Members that changed their tags.',
    'serf.queries': 'Queries that came.',
    'serf.query_acks': 'Members that confirmed a query of ours.',
    'serf.query_duplicate_acks': 'Confirmations that came again.',
    'serf.query_duplicate_responses': 'Answers that came again.',
    'serf.query_responses': 'Answers to queries of ours.',
    ...CACHE,
    ...older(CACHE),
    ...LOOKUPS,
    ...ROUTES,
  },
  sample: {
    ...CALLS,
    ...COMMANDS,
    ...RAFT,
    ...GOSSIP,
    'acl.ResolveToken': 'Time to learn what a token may do, where that was not remembered.',
    'api.http': 'Time to answer a request over HTTP, by method and path.',
    'consul.fsm.ca': COMMANDS['fsm.ca'],
    'consul.fsm.intention': COMMANDS['fsm.intention'],
    'consul.intention.apply': CALLS['intention.apply'],
    'dns.domain_query': 'Time to answer a question about a name.',
    'dns.ptr_query': 'Time to answer a question about an address.',
    'leader.barrier': 'Time that a new leader waited for what came before it.',
    'leader.reapTombstones': 'Time to have deleted keys forgotten.',
    'leader.reconcile': 'Time to bring the catalog in line with all members.',
    'leader.reconcileMember': 'Time to bring the catalog in line with one member.',
    'rpc.consistentRead': 'Time to confirm that the leader still leads, for consistent reads.',
    'runtime.gc_pause_ns': 'Nanoseconds that a collection of garbage took.',
    'session_ttl.invalidate': 'Time to end a session that was not renewed.',
  },
} satisfies Descriptions

/** Where the machine is measured. */
export const HOST_DESCRIPTIONS = {
  gauge: {
    'host.cpu.idle': 'Percent of the time that this processor had nothing to do.',
    'host.cpu.iowait': 'Percent of the time that this processor waited for a disk.',
    'host.cpu.system': 'Percent of the time that this processor worked for the system.',
    'host.cpu.total': 'Percent of the time that this processor was busy.',
    'host.cpu.user': 'Percent of the time that this processor worked for programs.',
    'host.disk.available': 'Bytes left on the disk of the data directory.',
    'host.disk.inodes_percent': 'Percent of the inodes in use on the disk of the data directory.',
    'host.disk.size': 'Bytes of the disk of the data directory.',
    'host.disk.used': 'Bytes in use on the disk of the data directory.',
    'host.disk.used_percent': 'Percent in use of the disk of the data directory.',
    'host.memory.available': 'Bytes of memory that programs can have.',
    'host.memory.free': 'Bytes of memory in no use at all.',
    'host.memory.total': 'Bytes of memory.',
    'host.memory.used': 'Bytes of memory that programs use.',
    'host.memory.used_percent': 'Percent of the memory that programs use.',
    'host.uptime': 'Seconds since the machine started.',
  },
} satisfies Descriptions

/** Of what a secondary datacenter takes over. */
function replicated(name: string, what: string): Record<string, string> {
  return {
    [`leader.replication.${name}.index`]: `Place in the primary datacenter’s log up to which its ${what} are here.`,
    [`leader.replication.${name}.status`]: `1 while the primary datacenter’s ${what} come over.`,
  }
}

/** Of servers alone. */
export const SERVER_DESCRIPTIONS = {
  gauge: {
    'autopilot.failure_tolerance': 'Servers that may fail before the cluster stops.',
    'autopilot.healthy': '1 while all servers are well, else 0.',
    ...replicated('acl-policies', 'policies'),
    ...replicated('acl-roles', 'roles'),
    ...replicated('acl-tokens', 'tokens'),
    'leader.replication.config-entries.index':
      'Place in the primary datacenter’s log up to which its configuration entries are here.',
    'leader.replication.config-entries.status': '1 while the primary datacenter’s configuration entries come over.',
    ...replicated('federation-state', 'federation states'),
    'mesh.active-root-ca.expiry': 'Seconds until the root certificate of the mesh expires.',
    'mesh.active-signing-ca.expiry': 'Seconds until the certificate expires that signs those of services.',
    'raft.commitNumLogs': 'Entries that were last committed at once, on the leader.',
    'raft.leader.dispatchNumLogs': 'Entries that the leader last wrote to its disk at once.',
    'raft.peers': 'Servers in the cluster, on the leader.',
  },
  counter: {
    'raft.barrier': 'Times that a new leader waited for what came before it.',
    'raft.replication.appendEntries.logs': 'Entries sent to a follower.',
    'raft.restore': 'User’s snapshots that took the place of the state.',
    'raft.state.follower': 'Times that this server became a follower.',
    'raft.transition.heartbeat_timeout': 'Elections begun as no leader was heard of.',
    'raft.transition.leader_lease_timeout': 'Times that the leader stepped down, as too few answered it.',
    'raft.verify_leader': 'Times that the leader asked whether it still leads.',
  },
  sample: {
    'raft.candidate.electSelf': 'Time until another server answered a request for its vote.',
    'raft.compactLogs': 'Time to drop entries of the log that a snapshot covers.',
    'raft.fsm.apply': 'Time to apply one entry of the log to the state.',
    'raft.fsm.restore': 'Time to read a snapshot back into the state.',
    'raft.fsm.snapshot': 'Time to take hold of the state as it stands, for a snapshot.',
    'raft.leader.dispatchLog': 'Time for the leader to write entries to its disk.',
    'raft.replication.appendEntries.rpc': 'Time for a follower to answer the leader, with entries or without.',
    'raft.replication.heartbeat': 'Time for a follower to answer a heartbeat.',
    'raft.replication.installSnapshot': 'Time for a follower to take over a snapshot.',
    'raft.restoreUserSnapshot': 'Time to put a user’s snapshot in place of the state.',
    'raft.rpc.appendEntries': 'Time for a follower to answer its leader, with entries or without.',
    'raft.rpc.appendEntries.storeLogs': 'Time for a follower to write entries to its disk.',
    'raft.rpc.processHeartbeat': 'Time to answer a heartbeat.',
    'raft.rpc.requestVote': 'Time to answer a request for a vote.',
    'raft.snapshot.create': 'Time to begin a snapshot.',
    'raft.snapshot.takeSnapshot': 'Time to take a snapshot, all in all.',
  },
} satisfies Descriptions
