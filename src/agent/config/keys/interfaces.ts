/** Configuration keys: the DNS interface, the HTTP API and the web UI. */
import { struct, TEXT_MAP, TEXTS } from '../input/shapes.ts'
import { boolean, duration, float, integer, ofType, string, stringList, stringMap, uint32 } from './key.ts'

export const INTERFACE_KEYS = [
  string('domain', 'Domain for which the agent responds to DNS queries.', { default: 'consul.', reload: 'dns' }),
  string('alt_domain', 'Second domain for which the agent responds to DNS queries.', { reload: 'dns' }),
  stringList('recursors', "Upstream DNS servers for names outside the agent's domains.", { reload: 'dns' }),
  ofType('map of durations', TEXT_MAP)(
    'dns_config.service_ttl',
    'TTL of service records by service name; `*` and `prefix*` are wildcards.',
    { reload: 'dns' },
  ),
  ofType('map of objects', {
    kind: 'map',
    of: struct(
      { string: 'prefer', int: 'min_healthy min_healthy_percent', bool: 'weighted fail_open' },
      { strict_tags: TEXTS },
    ),
  })(
    'proconsul.instance_selection',
    'How DNS and prepared queries [select instances](dns.md#instance-selection), by service name; `*` and `prefix*` are wildcards.',
    { reload: 'dns' },
  ),
  boolean(
    'proconsul.last_known_answers.enabled',
    'On client agents: DNS gives the [last known answer](dns.md#last-known-answers) while no server answers.',
    { fallback: true, reload: 'lastKnown' },
  ),
  duration('proconsul.last_known_answers.max_age', 'Age beyond which an answer is no longer given.', {
    fallback: '24h',
    reload: 'lastKnown',
  }),
  boolean('proconsul.last_known_answers.http', 'Does the same for stale reads of `/v1/health` and `/v1/catalog`.', {
    reload: 'lastKnown',
  }),
  boolean('proconsul.last_known_answers.persist', 'Keeps the answers in `data_dir`, so that they survive a restart.', {
    reload: 'lastKnown',
  }),
  uint32('dns_config.soa.refresh', 'Refresh field of the SOA record, in seconds.', { fallback: 3600, reload: 'dns' }),
  uint32('dns_config.soa.retry', 'Retry field of the SOA record, in seconds.', { fallback: 600, reload: 'dns' }),
  uint32('dns_config.soa.expire', 'Expire field of the SOA record, in seconds.', { fallback: 86400, reload: 'dns' }),
  uint32('dns_config.soa.min_ttl', 'Minimum field of the SOA record, in seconds: the TTL of negative responses.', {
    fallback: 0,
    reload: 'dns',
  }),
  boolean('dns_config.allow_stale', 'Lets any server, not only the leader, serve DNS lookups.', {
    default: true,
    reload: 'dns',
  }),
  boolean('dns_config.disable_compression', 'Disables name compression in responses.', { reload: 'dns' }),
  boolean('dns_config.enable_truncate', 'Sets the TC flag on UDP responses from which records were omitted.', {
    reload: 'dns',
  }),
  boolean('dns_config.only_passing', 'Also excludes instances with warning checks, not only critical ones.', {
    reload: 'dns',
  }),
  boolean(
    'dns_config.enable_additional_node_meta_txt',
    'Adds node metadata as TXT records to the additional section.',
    { default: true, reload: 'dns' },
  ),
  boolean('dns_config.use_cache', "Serves DNS lookups from the agent's cache.", { reload: 'dns' }),
  boolean('dns_config.prefer_namespace', 'Reads an ambiguous label as a namespace rather than a datacenter.', {
    inactive: 'enterprise',
  }),
  integer('dns_config.a_record_limit', 'Maximum number of A and AAAA records for a service; 0 is unlimited.', {
    default: 0,
    reload: 'dns',
  }),
  integer('dns_config.udp_answer_limit', 'Maximum number of answers in a 512-byte UDP response, up to 8.', {
    default: 3,
    reload: 'dns',
  }),
  duration('dns_config.max_stale', 'With `allow_stale`: staleness above which the lookup is repeated on the leader.', {
    default: '87600h',
    reload: 'dns',
  }),
  duration('dns_config.node_ttl', 'TTL of node records.', { reload: 'dns' }),
  string('dns_config.recursor_strategy', 'Order in which recursors are tried: `sequential` or `random`.', {
    default: 'sequential',
    reload: 'dns',
  }),
  duration('dns_config.recursor_timeout', 'Timeout of a query to one recursor.', { default: '2s', reload: 'dns' }),
  duration(
    'dns_config.cache_max_age',
    'With `use_cache`: age above which a cached result is fetched again; 0 is unlimited.',
    { reload: 'dns' },
  ),
  stringList('http_config.block_endpoints', 'Path prefixes for which the HTTP API returns 403.'),
  stringList(
    'http_config.allow_write_http_from',
    'Networks that may use methods other than GET, HEAD and OPTIONS; empty allows all.',
  ),
  stringMap('http_config.response_headers', 'Headers added to every response of the HTTP API and the web UI.'),
  float('cache.entry_fetch_rate', "Fetches per second of each entry of the [agent's cache](http-api.md#cache).", {
    defaultText: 'unlimited',
    reload: 'cacheLimit',
  }),
  integer('cache.entry_fetch_max_burst', 'Fetches of a cache entry that may follow each other without delay.', {
    fallback: 2,
    reload: 'cacheLimit',
  }),
  boolean('http_config.use_cache', "Honors `?cached`; `false` makes the HTTP API bypass the agent's cache.", {
    fallback: true,
  }),
  duration('http_config.read_header_timeout', 'Time that a client has to send the headers of a request.', {
    defaultText: '`"60s"`',
  }),
  duration('http_config.read_timeout', 'Time that a client has to send a whole request.', { defaultText: '`"300s"`' }),
  duration(
    'http_config.write_timeout',
    'Time for which a client may leave a response unread. It does not end blocking queries.',
    { defaultText: '`"300s"`' },
  ),
  duration('http_config.idle_timeout', 'Time after which a connection without a request is closed.', {
    defaultText: 'unlimited',
  }),
  boolean(
    'disable_kv_key_validation',
    '`false` refuses writes of keys with outer white space or a `..` segment. Otherwise they get `X-Consul-KV-Warning`.',
    { fallback: true },
  ),
  integer('http_config.max_header_bytes', 'Maximum size of the request line and headers; 0 selects the default.', {
    fallback: 1 << 20,
  }),
  duration(
    'discovery_max_stale',
    'Allows stale catalog and health reads over HTTP by default, up to this age; 0 uses the leader.',
  ),
  boolean('disable_http_unprintable_char_filter', 'Accepts paths that contain unprintable characters.'),
  boolean('enable_debug', 'Serves `/debug/pprof/` even if ACLs are disabled.', { devDefault: true, reload: 'http' }),
  stringList(
    'ui_config.metrics_provider_files',
    'JavaScript files that register further metrics providers with the UI.',
    { reload: 'ui' },
  ),
  ofType('list of objects', { kind: 'list', of: struct({ string: 'name value' }) })(
    'ui_config.metrics_proxy.add_headers',
    'Headers (`name`, `value`) added to requests to the metrics backend.',
    { reload: 'ui' },
  ),
  stringList(
    'ui_config.metrics_proxy.path_allowlist',
    'Paths that the metrics proxy forwards. If empty: the query paths for `prometheus`, otherwise all.',
    { reload: 'ui' },
  ),
  string('ui_config.metrics_proxy.base_url', 'URL of the metrics backend; enables the metrics proxy.', {
    reload: 'ui',
  }),
  stringMap(
    'ui_config.dashboard_url_templates',
    'URL templates of external dashboards that the UI links to, by name.',
    { reload: 'ui' },
  ),
  boolean('ui_config.enabled', 'Serves the built-in web UI.', { devDefault: true }),
  string('ui_config.dir', 'Serves the web UI from this directory instead of the built-in one.'),
  string('ui_config.content_path', 'URL path of the web UI.', { defaultText: '`"/ui/"`' }),
  string(
    'ui_config.metrics_provider',
    'Metrics provider of the UI: `prometheus`, or one from `metrics_provider_files`.',
    { reload: 'ui' },
  ),
  string('ui_config.metrics_provider_options_json', 'JSON object passed to the metrics provider.', { reload: 'ui' }),
]
