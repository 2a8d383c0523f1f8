/** The query parameters that endpoint declarations refer to by name. */
import { boolean, goDuration, integer, listOrNull, type Schema, string } from '../schemas/schema.ts'

interface Parameter {
  description: string
  schema: Schema
}

const parameter = (description: string, schema: Schema = string): Parameter => ({ description, schema })
/** Declares a flag parameter: only its presence matters, and its value is ignored. */
const present = (description: string): Parameter => ({ description, schema: { type: 'string', const: '' } })

export const PARAMETERS = {
  dc: parameter("Datacenter to query; defaults to the agent's"),
  stale: present('Allow any server to respond, possibly with stale data'),
  max_stale: parameter('Allow stale data up to this age; implies stale', goDuration),
  consistent: present('Have the leader confirm its leadership with a quorum before it responds'),
  pretty: present('Indent the JSON response'),
  index: parameter(
    'Block until the index of the result exceeds this value (X-Consul-Index of the previous response)',
    integer,
  ),
  hash: parameter(
    'Block until the content hash differs from this value (X-Consul-ContentHash of the previous response)',
  ),
  after: parameter(
    'Resume after the event with this ID, like Last-Event-ID, or in the change feed after this index; for a list of keys, start after this key or X-Consul-Next-After',
  ),
  url: parameter('Path and query of a read under /v1/; repeat for each read'),
  wait: parameter('Maximum duration of a blocking query', goDuration),
  filter: parameter('Filter expression that results must match'),
  near: parameter('Sort by estimated round-trip time from this node; _agent means the local node'),
  'node-meta': parameter('Node metadata to match, as key:value; may be repeated', listOrNull(string)),
  cached: present("Allow a response from the agent's cache"),
  tag: parameter(
    'Tag that instances must have, may be repeated; for events, a regular expression on tags',
    listOrNull(string),
  ),
  passing: present('Return only instances whose checks are all passing'),
  enable: parameter('true enables maintenance mode, false disables it', boolean),
  reason: parameter('Reason for the maintenance, stored in the notes of the maintenance check'),
  loglevel: parameter('Minimum log level', { enum: ['trace', 'debug', 'info', 'warn', 'error'] }),
  logjson: present('Format log lines as JSON'),
  format: parameter('Response format instead of JSON: text for health, prometheus for metrics'),
  wan: parameter('Use the WAN gossip pool instead of the LAN pool; give a non-empty value'),
  segment: parameter('Network segment; only _all is supported'),
  prune: present('Also remove the member from the member list'),
  global: present('Include all datacenters'),
  kind: parameter('Service kind: ingress-gateway, api-gateway, or empty for a regular service'),
  note: parameter('Output to store with the check'),
  status: parameter('Status of the check; defaults to passing', { enum: ['passing', 'warning', 'critical'] }),
  'service-id': parameter("With node: return only the checks of this instance, and the node's own"),
  'replace-existing-checks': parameter('true removes the checks of the service that are not in the request'),
  cas: parameter('Check-and-set: apply only if ModifyIndex equals this value; 0 only creates', integer),
  'expire-after': parameter('Delete the key after this time; a put without it clears the expiry', goDuration),
  'fencing-token': present('Return X-Consul-Fencing-Token for a successful write, as acquire always does'),
  'merge-central-config': present('Merge proxy-defaults and service-defaults into proxies and gateways'),
  peer: parameter('Name of a cluster peer'),
  brief: present(
    'Return less: of a service, only the nodes with a failing check of their own; of a node, a count instead of its services, and only its own and failing checks. A Proconsul extension for the web UI',
  ),
  'instance-health': present('Add InstanceHealth, the number of instances by health. A Proconsul extension'),
  by: parameter('Side of the intention to match: source or destination'),
  name: parameter('Name of the service to match, the event to list, or the ACL resource to check'),
  source: parameter('Name of the source service'),
  destination: parameter('Name of the destination service'),
  'source-type': parameter('Type of the source; only consul is supported'),
  'compile-dc': parameter('Datacenter from whose point of view the chain is compiled'),
  policy: parameter('Return only items linked to the policy with this ID'),
  role: parameter('Return only tokens linked to the role with this ID'),
  servicename: parameter('Return only tokens with a service identity of this name'),
  expanded: present("Include the token's policies and roles in full"),
  accessor: parameter("Accessor ID of the token to check; defaults to the request's token"),
  resource: parameter('ACL resource, such as key, service, node or operator'),
  access: parameter('Access level: read, list or write'),
  authmethod: parameter('Return only items that belong to the auth method with this name'),
  debug: parameter('Any value other than 0 returns text instead of the binary format', integer),
  seconds: parameter('Duration of the profile in seconds', integer),
  node: parameter(
    'Regular expression that selects the nodes that receive an event; in the health history and the catalog, a node name; for callers, the name of one server',
  ),
  service: parameter(
    'Regular expression on service names that selects the nodes that receive an event; in the health history and the catalog, a service name',
  ),
  recurse: present('Treat the key as a prefix'),
  keys: present('Return only the key names with this prefix'),
  separator: parameter('With keys: list names only up to this separator'),
  'page-size': parameter('With recurse or keys: return at most this many results', integer),
  count: present('Return only the number of keys with this prefix'),
  raw: present('Return the raw value instead of JSON'),
  history: present('List the versions of the key, newest first'),
  deleted: present('List the latest deletions of keys with the prefix that the history can undo, newest first'),
  before: parameter('With history: list only the versions below this index', integer),
  at: parameter('A point in the history: a Raft index, or an RFC 3339 time'),
  'dry-run': present('Report the changes without making them'),
  'skip-excluded': present('Leave the prefixes that keep no history as they are, instead of failing'),
  versions: parameter('Versions to retain per key, including the current one; 0 for no limit', integer),
  age: parameter('How long to retain a version after it was replaced; 0 for no limit', goDuration),
  bytes: parameter('Total size of the earlier versions to retain; defaults to 256 MiB', integer),
  flags: parameter('Opaque unsigned 64-bit integer stored with the value', integer),
  acquire: parameter('Acquire the lock on the key with this session'),
  release: parameter('Release the lock that this session holds on the key'),
  id: parameter('Raft ID of the server'),
  address: parameter('Raft address of the server, as host:port'),
  limit: parameter('Maximum number of results', integer),
  'group-by': parameter(
    'What tells callers apart, separated by commas: accessor, address, method or node; by default the first three',
  ),
  sort: parameter('Figure to sort callers by: time (the default), requests, bytes or watches'),
  pem: parameter('true returns the certificates as a PEM bundle', boolean),
  connect: parameter('true returns only mesh-capable instances', boolean),
  entry: parameter('Index of the Raft log entry', integer),
  'lost-server': parameter(
    'Name or ID of a server that will never start on its data directory again, may be repeated',
    listOrNull(string),
  ),
  'relay-factor': parameter('Number of other members that relay each response, 0 to 5', integer),
  'local-only': parameter('true lists the keys of the local datacenter only', boolean),
} satisfies Record<string, Parameter>

export type ParameterName = keyof typeof PARAMETERS
