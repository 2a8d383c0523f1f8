/** The reference of metrics, from the descriptions that the Prometheus output also has. */
import { DESCRIPTIONS, HOST_DESCRIPTIONS, SERVER_DESCRIPTIONS } from '../../src/agent/telemetry/descriptions.ts'
import type { Descriptions, MetricKind } from '../../src/base/metrics/metrics.ts'
import { FURTHER_METRICS, LABELS, UNITS } from './descriptions/metrics.ts'
import { anchor, byName, code, codes, escaped, grouped, type Page, page, table } from './markdown.ts'

/** A metric is listed under the first subject that matches. */
const SUBJECTS = (
  [
    [
      'Cluster health',
      /^(autopilot|server|members|agent\.unsynced|backup|cluster|replica|exception|limit|admission|version)\b/,
    ],
    [
      'Service health',
      /^(catalog\.service(s|\.node\.healthy)|health\.(omitted|\w+\.(instances|status))|service\.\w+)$/,
    ],
    ['Raft', /^raft\./],
    ['Leader tasks', /^(leader|session_ttl)\./],
    ['State store', /^(state|fsm)\./],
    ['HTTP, DNS and the cache', /^(api|http|dns|cache|client\.(api|views|rpc\.error))\./],
    ['RPC and gRPC', /^(rpc|client|grpc|workers)\./],
    ['Access control', /^acl\./],
    ['Catalog, keys and queries', /^(catalog|failover|health|kvs|txn|session|prepared-query)\./],
    ['Services without an agent', /^agentless\./],
    ['Notifications', /^notify\./],
    ['Service mesh', /^(config_entry|discovery_chain|federation_state|intention|peering|xds)\./],
    ['Certificates', /^(agent\.tls|mesh|leaf_certs)\./],
    ['Gossip', /^(serf|memberlist)\./],
    ['Process', /^(runtime\.|process_|go_)/],
    ['Host', /^host\./],
  ] as const
).map(([title, pattern]) => ({ title, pattern }))

const MACHINE_PAGE = 'process-metrics.md'

export interface Metric {
  /** Without the prefix. A part in capitals is variable. */
  name: string
  kind: MetricKind
  unit: string
  labels: readonly string[]
  help: string
}

const ALL: readonly Descriptions[] = [DESCRIPTIONS, SERVER_DESCRIPTIONS, HOST_DESCRIPTIONS, FURTHER_METRICS]

/** Without the legacy names, which repeat the prefix. @throws if the unit of a metric is not known */
export function documentedMetrics(): Metric[] {
  const metrics = ALL.flatMap((descriptions) =>
    Object.entries(descriptions).flatMap(([kind, helps]) =>
      Object.entries(helps).map(([name, help]) => ({ name, kind: kind as MetricKind, help })),
    ),
  )
  return metrics
    .filter(({ name }) => !name.startsWith('consul.'))
    .map((metric) => ({
      ...metric,
      unit: unitOf(metric),
      labels: LABELS.find(([pattern]) => pattern.test(metric.name))?.[1] ?? [],
    }))
    .sort(byName)
}

function unitOf({ name, kind, help }: Omit<Metric, 'unit' | 'labels'>): string {
  const unit = UNITS.find(([pattern]) => pattern.test(name))?.[1]
  if (unit !== undefined) return unit
  if (/^(Time|Total time|Round-trip time|Duration) /.test(help)) return 'ms'
  if (kind === 'sample' || /\b(bytes|size|seconds|percent|time)\b|^1 /i.test(help)) {
    throw new Error(`the metric ${name} has no unit: add it in scripts/reference/descriptions/metrics.ts`)
  }
  return 'count'
}

export function metricPages(): Page[] {
  const all = grouped(SUBJECTS, documentedMetrics(), ({ name }) => name, 'scripts/reference/metrics.ts')
  const isOfMachine = ([{ title }]: (typeof all)[number]) => title === 'Process' || title === 'Host'
  const subjects = all.filter((subject) => !isOfMachine(subject))
  const legacy = ALL.flatMap((each) => Object.values(each).flatMap(Object.keys)).filter((name) =>
    /^consul\./.test(name),
  )
  const row = ({ name, kind, unit, labels, help }: Metric) => [code(name), kind, unit, codes(labels), escaped(help)]
  const section = ([{ title }, members]: (typeof all)[number]) => [
    `## ${title}`,
    title === 'Host' ? 'Reported only with `telemetry.enable_host_metrics`.' : '',
    title === 'Service health'
      ? 'Reported only by the leader, with [`proconsul.health_metrics`](telemetry.md#service-health).'
      : '',
    table(['name', 'type', 'unit', 'labels', 'meaning'], members.map(row)),
  ]
  return [
    page('metrics.md', 'Metrics', [
      'Every metric, without the prefix `consul.`; [telemetry](telemetry.md) says how to collect them. In Prometheus, dots and dashes become ' +
        'underscores: `raft.leader.lastContact` is `consul_raft_leader_lastContact`. A part in capitals is variable.',
      table(
        ['type', 'in `/v1/agent/metrics`', 'in Prometheus'],
        [
          ['gauge', 'the current value', 'a gauge'],
          ['counter', 'the increase in the last 10 seconds', 'a counter: the total since the start'],
          [
            'sample',
            'count, sum, minimum, maximum and mean of the last 10 seconds',
            'a summary: quantiles, `_sum` and `_count`',
          ],
        ],
      ),
      all
        .map((each) => `[${each[0].title}](${isOfMachine(each) ? MACHINE_PAGE : ''}#${anchor(each[0].title)})`)
        .join(' · '),
      ...subjects.flatMap(section),
      '## Legacy names',
      'For older dashboards, these are also reported with the prefix twice, as in `consul.consul.state.nodes`: ' +
        `${codes(legacy.map((name) => name.slice('consul.'.length)).sort())}, and the cache metrics by type. ` +
        "The metrics `raft.replication.*` are also reported with the follower's ID as the last part of the name.",
    ]),
    page(MACHINE_PAGE, 'Metrics of the process and the host', [
      '[Metrics](metrics.md) has all others, and explains the names and types.',
      ...all.filter(isOfMachine).flatMap(section),
    ]),
  ]
}
