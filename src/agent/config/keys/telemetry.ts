/** Configuration keys: metrics and their sinks. */
import { boolean, duration, integer, MISSING, string, stringList } from './key.ts'

export const TELEMETRY_KEYS = [
  stringList('telemetry.dogstatsd_tags', 'Tags added to every metric sent to DogStatsD, as `name:value`.'),
  stringList(
    'telemetry.prefix_filter',
    'Metric name prefixes to allow (`+`) or block (`-`); the longest match decides.',
    { reload: 'telemetry' },
  ),
  boolean('telemetry.certificate.enabled', 'Reports the [expiry of certificates](telemetry.md#certificates).', {
    fallback: true,
  }),
  duration(
    'telemetry.certificate.cache_duration',
    'Time for which `/v1/agent/metrics/certificates` reuses a response.',
    {
      fallback: '5m',
    },
  ),
  integer('telemetry.certificate.critical_threshold_days', 'Days before expiry from which a certificate is critical.', {
    fallback: 7,
  }),
  integer('telemetry.certificate.warning_threshold_days', 'Days before expiry from which a certificate is a warning.', {
    fallback: 30,
  }),
  integer('telemetry.certificate.info_threshold_days', 'Days before expiry from which a certificate is logged.', {
    fallback: 90,
  }),
  boolean(
    'telemetry.certificate.exclude_auto_renewable',
    'Omits certificates that renew automatically from the report and the leaf gauges, unless their renewal fails.',
  ),
  boolean(
    'proconsul.health_metrics.enabled',
    'The leader reports [instances per service and status](telemetry.md#service-health).',
    { reload: 'telemetry' },
  ),
  stringList(
    'proconsul.health_metrics.services',
    'Services to report; `*` matches any text. One that is listed by its full name is reported even without instances.',
    { defaultText: 'all', reload: 'telemetry' },
  ),
  stringList('proconsul.health_metrics.exclude_services', 'Services not to report, such as `*-sidecar-proxy`.', {
    reload: 'telemetry',
  }),
  integer('proconsul.health_metrics.max_services', 'Maximum number of reported services. Each has four series.', {
    fallback: 2000,
    reload: 'telemetry',
  }),
  boolean(
    'proconsul.health_metrics.per_instance',
    "Also reports consul_exporter's series for each instance and check, to Prometheus.",
    { reload: 'telemetry' },
  ),
  integer('proconsul.health_metrics.max_instance_series', 'Maximum number of series that `per_instance` adds.', {
    fallback: 50_000,
    reload: 'telemetry',
  }),
  string('telemetry.circonus_api_app', 'Application name for the Circonus API token.', { inactive: MISSING.CIRCONUS }),
  string('telemetry.circonus_api_token', 'Circonus API token.', { inactive: MISSING.CIRCONUS }),
  string('telemetry.circonus_api_url', 'Base URL of the Circonus API.', { inactive: MISSING.CIRCONUS }),
  string('telemetry.circonus_broker_id', 'Circonus broker for a new check.', { inactive: MISSING.CIRCONUS }),
  string('telemetry.circonus_broker_select_tag', 'Tag by which a Circonus broker is selected.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_check_display_name', 'Display name of a new Circonus check.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_check_force_metric_activation', 'Reactivates metrics that are inactive in Circonus.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_check_id', 'ID of an existing Circonus check.', { inactive: MISSING.CIRCONUS }),
  string('telemetry.circonus_check_instance_id', "Identifies this agent's metrics in Circonus.", {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_check_search_tag', 'Tag by which the Circonus check is found.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_check_tags', 'Tags of a new Circonus check.', { inactive: MISSING.CIRCONUS }),
  duration('telemetry.circonus_submission_interval', 'Interval between submissions to Circonus.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.circonus_submission_url', 'Submission URL of an existing Circonus check.', {
    inactive: MISSING.CIRCONUS,
  }),
  string('telemetry.dogstatsd_addr', '`host:port` of a DogStatsD server.'),
  string('telemetry.metrics_prefix', 'Prefix of all metric names.', { default: 'consul', reload: 'telemetry' }),
  duration(
    'telemetry.prometheus_retention_time',
    'Any value above 0 enables the Prometheus format of `/v1/agent/metrics`. A series without a new value for this long expires.',
    { default: '0s' },
  ),
  string('telemetry.statsd_address', '`host:port` of a statsd server (UDP).'),
  string('telemetry.statsite_address', '`host:port` of a statsite server (TCP).'),
  boolean('telemetry.disable_hostname', 'Omits the host name from the names of gauges.', { reload: 'telemetry' }),
  boolean('telemetry.enable_host_metrics', "Also reports the host's CPU, memory and disk usage."),
  boolean('telemetry.filter_default', 'Allows metrics that no rule of `prefix_filter` matches.', {
    default: true,
    reload: 'telemetry',
  }),
  boolean(
    'telemetry.retry_failed_connection',
    'Starts even if the name of a metrics sink does not resolve, and keeps retrying.',
    { default: true },
  ),
]
