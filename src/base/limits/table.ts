/**
 * The fixed limits that a user can meet, each with its reason. Errors quote these values, and `npm run docs` lists them
 * in docs/reference/limits.md. Those of a request lie about ten times above any plausible use, and apply where it
 * enters, never when it is applied. Bounds that nobody notices stay beside their code.
 */

export interface LimitRow {
  max: number
  /** The unit, and what is counted. */
  what: string
  /** What happens when it is exceeded, with the label in `limit.reached` if it is reported. */
  beyond: string
}

export const LIMIT_ROWS: LimitRow[] = []

/* @__NO_SIDE_EFFECTS__ */
function limit(max: number, what: string, beyond: string): number {
  LIMIT_ROWS.push({ max, what, beyond })
  return max
}

// Any request.

/** Codecs recurse. Also for a free-form value of an RPC, a peer or a file. */
export const NESTING_MAX = limit(
  128,
  "levels of nesting in JSON, or in a free-form value such as a proxy's `Config`",
  '400',
)
/** A string is decoded, copied and hashed in one step. */
export const TEXT_BYTES_MAX = limit(
  2 << 20,
  'bytes in one string, except for policy rules, KV values and the output of a TTL check',
  '413',
)
/** Every check, intention and target repeats it. */
export const NAME_LENGTH_MAX = limit(4096, 'characters in the name of a node, service, config entry or peer', '500')
/** Go accepts any number of parts. The longest duration that it prints has 25 characters. */
export const DURATION_CHARS_MAX = limit(1024, 'characters in a duration', '400')
/** The limit of current Go releases. */
export const PARAMETERS_MAX = limit(10_000, 'query parameters', '414')
/** As for query parameters. */
export const HEADER_LINES_MAX = limit(10_000, 'header lines', '431')
/** Each may become a struct with dozens of fields. */
export const BODY_OBJECTS_MAX = limit(32_768, 'objects in a JSON body', '413')
/** They are converted to their types in one step, of about 50 ms. */
export const BODY_VALUES_MAX = limit(500_000, 'values in a JSON body', '413')
/** Each costs about as much as a small row, in every codec. */
export const EXTRA_KEYS_MAX = limit(16_384, 'keys after the 64th of each object, in all', '413')
/** They are decoded in one step, before the token is known. */
export const ARGUMENT_VALUES_MAX = limit(
  65_536,
  'values in the arguments of an RPC, unless its token may write',
  'RPC error (`rpc_argument_values`)',
)

// Services and checks.

/** Subscriptions and xDS convert a row in one step. Omitted fields count too. */
export const ROW_VALUES_MAX = limit(65_536, 'values in a service or check: about 5,000 upstreams', '500; 413')
/** Subscriptions and xDS convert a row in one step. */
export const FREE_FORM_VALUES_MAX = limit(32_768, 'free-form values of a service, or of its `service-defaults`', '500')
/** They may be those of all services of a node. */
export const REGISTERED_CHECKS_MAX = limit(10_000, 'checks in one catalog registration', '413')
/** An agent starts them in one step, of up to 80 ms. */
export const CHECKS_MAX = limit(4096, 'checks of one service of an agent, or in one list of a session', '413')
/** Each has a probe, and each change writes the service with all its checks. */
export const CONDITIONAL_TAGS_MAX = limit(64, 'conditional tags of one service', '400')
/** Reads and snapshots repeat the tags for each check. */
export const COPIED_TAG_BYTES_MAX = limit(
  16 << 20,
  'bytes of service tags that one write copies into its checks',
  '413',
)
/** Their encoding is close to the largest reply that an agent reads. */
export const DUMPED_CHECKS_MAX = limit(
  2_000_000,
  'repeated checks in the list of all instances for the UI of a Consul agent',
  '500',
)
/** Each execution interpolates them in one step. */
export const TEMPLATE_CHARS_MAX = limit(64 << 10, 'characters in the strings of a query template', '500')

// Failovers.

/** A leader names them all in one request to each target. */
export const FAILOVERS_MAX = limit(1000, 'services with a failover', '500')
export const FAILOVER_NAME_BYTES_MAX = limit(128, 'bytes in the service name or a tag of a failover', '400')
/** Each change of the service is examined for each. */
export const FAILOVER_TAGS_MAX = limit(16, 'tags of a failover', '400')
/** Every datacenter stores the instances of each. */
export const FAILOVER_DATACENTERS_MAX = limit(32, 'datacenters that a failover names', '400')

// Drains.

/** The leader reviews them in one step. */
export const DRAINS_MAX = limit(4096, 'drains in a datacenter', '500')
/** Each is a check, which reads repeat. */
export const DRAINS_PER_TARGET_MAX = limit(16, 'drains of one instance or node, each by another author', '500')
/** Every health query of the service carries it. */
export const DRAIN_REASON_CHARS_MAX = limit(512, 'characters in the reason of a drain', '400')
/** As for the reason. */
export const DRAIN_AUTHOR_CHARS_MAX = limit(128, 'characters in the author of a drain', '400')
/** A longer one needs no end. */
export const DRAIN_DAYS_MAX = limit(366, 'days in the duration of a drain', '400')

// Replicated keys.

/** Each keeps a call from every secondary datacenter open. */
export const REPLICATED_PREFIXES_MAX = limit(64, 'replicated KV prefixes', '500')
/** Each call names it, and it is a label of metrics. */
export const REPLICATED_PREFIX_LENGTH_MAX = limit(512, 'characters in a replicated KV prefix', '400')
/** It is one command, which every server holds in memory, and which must fit in a record of Consul's snapshots. */
export const COPY_BYTES_MAX = limit(
  100 << 20,
  'bytes that the first copy or a catch-up of a replicated prefix writes, with about 80 more for each key',
  'the copy stays as it is, and has an error',
)

// Transactions.

/** Consul's limit. */
export const TXN_OPS_MAX = limit(128, 'operations in a transaction', '413')
/** A short request could otherwise return the whole store 128 times. */
export const REPEATED_BYTES_MAX = limit(
  16 << 20,
  'bytes that overlapping reads of a transaction return more than once',
  '413',
)

// Config entries.

/** Four for each element of the longest list. */
export const DOCUMENT_OBJECTS_MAX = limit(262_144, 'objects in a config entry or auth method', '413')
/** Its cost to a server follows from them. */
export const ENTRY_VALUES_MAX = limit(1_000_000, 'values in a config entry, counting omitted fields', '413')
/** Twice those of a request, since proxy configuration is also copied into registrations. */
export const DOCUMENT_EXTRA_KEYS_MAX = limit(
  32_768,
  'keys after the 64th of each object, in a config entry or an RPC that writes',
  '413',
)
/** A list may name every service. */
export const ENTRY_LIST_MAX = limit(65_536, 'elements of one list in a config entry', '400')
/** Each is a route in every proxy that calls it, and reads of the topology compile its chain in one step. */
export const ROUTES_MAX = limit(10_000, 'routes of a router', '500')
/** Each is a cluster in every proxy that calls it. */
export const SUBSETS_MAX = limit(2048, 'subsets of a resolver', '500')
/** They are parsed in one step. */
export const SUBSET_FILTER_CHARS_MAX = limit(128 << 10, 'characters in all their filters', '500')
/** The result repeats every wildcard intention for each name. */
export const MATCH_NAMES_MAX = limit(1024, 'names in one match of intentions', '500')
/** The chain repeats it in every node and target. */
export const CHAIN_NAME_LENGTH_MAX = limit(
  64 << 10,
  'characters in the name of a discovery chain that nothing defines',
  '500',
)

// ACLs.

/** As much as the HTTP API accepts: about 200,000 rules, whose hash takes under 250 ms. */
export const RULES_BYTES_MAX = limit(8 << 20, 'bytes of rules in a policy that is written over RPC', 'RPC error')
/** Far more than any real policy has. */
export const SPELLINGS_MAX = limit(16, 'spellings of one block name in new rules that differ only in case', '500')
/** It is parsed and rendered in one step. */
export const PROVIDER_VALUES_MAX = limit(65_536, 'values in the `Config` of an auth method or CA provider', '500')
/** Each login interpolates them in one step. */
export const BIND_NAME_CHARS_MAX = limit(
  64 << 10,
  'characters in the `BindName` and `BindVars` of a binding rule',
  '500',
)
/** They are parsed and escaped in one step. It is the size of an HTTP login. */
export const LOGIN_CHARS_MAX = limit(128 << 10, 'characters in the bearer token and metadata of a login', 'RPC error')
/** The log and the histories repeat it for each change. An auth method's name takes up to half of it. */
export const LOGIN_IDENTITY_CHARS_MAX = limit(
  256,
  'characters in the recorded identity of a login',
  'the longest values are cut',
)

// Containers.

/** A published range of ports would otherwise become thousands of services. */
export const CONTAINER_PORTS_MAX = limit(128, 'registered ports of one container', 'it is not registered')
/** Every reader of the service receives them. */
export const CONTAINER_TAG_CHARS_MAX = limit(64 << 10, "characters in the tags of a container's port", 'the same')

// Regular expressions.

/** Its cost is estimated in one step. */
export const PATTERN_LENGTH_MAX = limit(10_000, 'characters in a pattern', '500, `expression too large`')
/** About 25 ms, without a pause. */
export const COMPILE_COST_MAX = limit(
  30_000,
  'units to compile one pattern, or those of an event; a usual one costs 100',
  '500, `compile budget`',
)
/** Ten of the costliest patterns, with pauses between them. */
export const FILTER_COST_MAX = limit(
  300_000,
  'units for the patterns of a filter, and 3 more per character',
  'the same',
)
/** An entry can have thousands of routes. The results are cached, and writing one takes a permission. */
export const ENTRY_COST_MAX = limit(1_000_000, 'units to parse the patterns of a config entry', 'the same')
/** They cannot yield to the event loop. A step is one instruction on one character, about 5 ns. */
export const MATCH_STEPS_MAX = limit(
  3_000_000,
  'steps to match an event, a query template or an assertion',
  '500, `match budget`',
)

// Connections and queues.

/** As in Go's server. */
export const HTTP2_STREAMS_MAX = limit(250, 'streams of an HTTP/2 connection', 'refused (`http2_max_streams`)')
/** A follower forwards those of many agents, and a Consul client agent keeps idle subscriptions for 20 minutes. */
export const WATCHES_MAX = limit(
  100_000,
  'blocking queries, or subscriptions, on one connection to a server',
  'that one gets 429 (`rpc_max_watches`, `grpc_max_streams`)',
)
/** That leaves a quarter of them to other calls. */
export const RPC_STREAMS_MAX = limit(131_072, 'streams of such a connection', 'reset (`rpc_max_streams`)')
/**
 * Longer than a burst that is no overload, and than `rpc_hold_timeout`, so that Consul's agents do not repeat the call.
 */
export const WAIT_SECONDS_MAX = limit(10, 'seconds of waiting for [admission](#overload)', '429 or 503 (`overload`)')
/** Above what the limits on connections let one client send. */
export const WAITING_MAX = limit(65_536, 'requests in one of its queues', 'the same, for the oldest')
/** They hold no connection, so nothing else bounds them. Their bodies take at most 32 MiB. */
export const ABANDONED_WRITES_MAX = limit(
  1_024,
  'unfinished writes whose clients have left; each 32 KiB of a body counts as one more',
  "the token's oldest is dropped, unless it is a revocation",
)
/** Each later write is compared with all of them. */
export const ABANDONED_REVOCATIONS_MAX = limit(8_192, 'the same, with revocations', 'the newest is dropped')
/** Each takes a stream to a server. Together with the blocking queries, they leave streams to other calls. */
export const LOOKUPS_MAX = limit(16_384, 'unknown tokens that an agent is looking up', '429 (`overload`)')
/**
 * Maximum number of inbound streams, equal to memberlist's limit on concurrent push/pulls. Further ones are closed at
 * once.
 */
export const GOSSIP_STREAMS_MAX = limit(128, 'connections to a gossip pool', 'closed (`gossip_max_streams`)')
/** Resolvers keep few open, and each takes a file descriptor. */
export const DNS_CONNECTIONS_MAX = limit(1024, 'DNS connections', 'closed (`dns_tcp_max_conns`)')
/**
 * Maximum queries waiting for the servers; further ones get SERVFAIL. Without a leader each waits for seconds and holds
 * some kilobytes, and UDP has no backpressure.
 */
export const DNS_WAITING_MAX = limit(4096, 'DNS queries that wait for the servers', 'SERVFAIL (`dns_max_pending`)')
/** Each uses a socket. */
export const DNS_RECURSIONS_MAX = limit(1024, 'DNS queries that wait for a recursor', 'SERVFAIL (`dns_max_recursions`)')
/** Within a server's limit of streams per connection. */
export const SUBSCRIPTIONS_MAX = limit(
  8_000,
  'subscriptions of a client agent',
  'blocking queries are used (`max_subscriptions`)',
)
/** For most services this holds hours of them. */
export const SUBSCRIPTION_BYTES_MAX = limit(
  4 << 20,
  'bytes of unsent changes of a subscription',
  'reset (`subscription_backlog`)',
)
/** A client agent shares its machine with the applications. */
export const VIEW_BYTES_MAX = limit(
  64 << 20,
  'bytes of views in a client agent',
  'reads go to the servers (`max_view_bytes`)',
)
/** About 20,000 instances. Most of these bytes are shared with views. */
export const ANSWER_BYTES_MAX = limit(
  40 << 20,
  'bytes of last known answers in a client agent',
  'one is evicted (`max_last_known_bytes`)',
)
/** It is encrypted in one step, and rewritten as a whole. */
export const ANSWER_FILE_BYTES_MAX = limit(
  8 << 20,
  'bytes of last known answers in `data_dir`',
  'the rest is not saved',
)
/** Each is resolved again after `acl.token_ttl`. */
export const ANSWER_TOKENS_MAX = limit(256, 'tokens with last known answers', 'the least recently used loses them')
/** Each may hold a blocking query on a server. */
export const CACHE_ENTRIES_MAX = limit(10_000, 'entries of the agent cache', 'one is evicted (`cache_max_entries`)')
/** A slow disk must neither block the agent nor fill its memory. Includes the batch that is being written. */
export const LINE_QUEUE_BYTES_MAX = limit(
  16 << 20,
  'bytes of lines that wait for a log file; a quarter for a pipe or syslog',
  'dropped (`log_backlog`)',
)
/** A sink that does not read must not fill the memory. */
export const STATSITE_BYTES_MAX = limit(
  1 << 20,
  'bytes of metrics that wait for statsite',
  'dropped (`statsite_backlog`)',
)
/** Some names derive from client input, and counters cannot be evicted. */
export const SERIES_MAX = limit(
  20_000,
  'series of metrics',
  'a new one replaces the least recently used of the most numerous kind',
)
