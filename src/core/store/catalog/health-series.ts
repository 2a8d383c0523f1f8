/**
 * The health gauges of one service or check. Those that prometheus/consul_exporter has keep its labels and meaning
 * (pkg/exporter/consul_exporter.go).
 */
import type { GaugeValue, Labels } from '../../../base/metrics.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { stateOf } from '../../../model/catalog/summarize.ts'
import type { ReadTxn } from '../engine/rows.ts'
import type { SliceCounter, Slices } from '../engine/slices.ts'
import { nameStem, serviceNamePrefix } from '../engine/tables.ts'
import { instanceOf } from './health-reads.ts'
import { PerService } from './per-service.ts'

const pushed = (help: string) => ({ help, isPushed: true })
const scraped = (help: string) => ({ help, isPushed: false })

export const HEALTH_GAUGES = {
  'catalog.services': pushed('Services in the catalog.'),
  'health.service.instances': pushed('Instances of a service, by the worst status of their own and their node checks.'),
  'health.omitted': pushed('Services, instances and node checks that a limit keeps out of the health metrics.'),
  'catalog.service.node.healthy': scraped('1 if all checks of an instance and of its node pass.'),
  'health.service.status': scraped('1 if the check of an instance has this status.'),
  'health.node.status': scraped('1 if the check of a node has this status.'),
  'service.checks': scraped('1 for each check of an instance, with its name.'),
  'service.tag': scraped('1 for each tag of an instance.'),
}
export type HealthGaugeName = keyof typeof HEALTH_GAUGES

const STATUSES = ['passing', 'warning', 'critical', 'maintenance'] as const
export const LABEL_LENGTH_MAX = 256
const BATCH_MAX = 128
/** Making a gauge costs as much as a row with a value of this size. */
const GAUGE_BYTES = 512

export interface ServiceCounts extends Record<(typeof STATUSES)[number], number> {
  name: string
  instances: number
  /** How many gauges `instanceGauges` makes; infinite if one of them cannot be exported. */
  series: number
}

export function absentService(name: string): ServiceCounts {
  return { name, instances: 0, series: 0, passing: 0, warning: 0, critical: 0, maintenance: 0 }
}

const STATUS_OF_STATE = {
  Passing: 'passing',
  Warning: 'warning',
  Critical: 'critical',
  Unreachable: 'critical',
  Maintenance: 'maintenance',
} as const

/** One entry for each spelling of the name, since ACL rules tell them apart. */
export const countsOfServices = new PerService(function* (txn, name, slice) {
  const spellings = new Map<string, ServiceCounts>()
  for (const row of txn.by('services-by-name', serviceNamePrefix(name))) {
    const instance = instanceOf(txn, row)
    const { Node, Service, Checks } = instance
    const counts = spellings.get(Service.Service) ?? absentService(Service.Service)
    spellings.set(Service.Service, counts)
    counts.instances += 1
    counts[STATUS_OF_STATE[stateOf(instance)]] += 1
    const [checks, tags] = [ownChecks(instance), tagsOf(instance)]
    const texts = [Node.Node, Service.ID, ...tags, ...checks.flatMap(({ CheckID, Name }) => [CheckID, Name])]
    const series = 1 + tags.length + checks.length * (STATUSES.length + 1)
    counts.series += texts.every(isExportable) ? series : Number.POSITIVE_INFINITY
    if (slice.full((4 + Checks.length + tags.length) * GAUGE_BYTES)) yield
  }
  return [...spellings.values()]
})

/** @returns none if the name cannot be exported */
export function countGauges(counts: ServiceCounts): GaugeValue[] {
  const { name } = counts
  if (!isExportable(name)) return []
  return STATUSES.map((status) => ({ labels: { service_name: name, status }, value: counts[status], service: name }))
}

/** @returns the gauges of the service's instances, in batches */
export function* instanceGauges(
  txn: ReadTxn,
  { name: service }: ServiceCounts,
  slice: SliceCounter,
): Slices<[HealthGaugeName, GaugeValue[]][]> {
  const batches: [HealthGaugeName, GaugeValue[]][] = []
  const open = new Map<HealthGaugeName, GaugeValue[]>()
  for (const row of txn.by('services-by-name', serviceNamePrefix(nameStem(service)))) {
    if (slice.full()) yield
    if (row.Service.Service !== service) continue
    const instance = instanceOf(txn, row)
    if (slice.full(instance.Checks.length * GAUGE_BYTES)) yield
    for (const [name, labels, value] of seriesOf(instance)) {
      let batch = open.get(name)
      if (batch === undefined || batch.length === BATCH_MAX) {
        batch = []
        open.set(name, batch)
        batches.push([name, batch])
      }
      batch.push({ labels, value, service, node: instance.Node.Node })
      if (slice.full(GAUGE_BYTES)) yield
    }
  }
  return batches
}

function* seriesOf(instance: CheckServiceNode): Generator<[HealthGaugeName, Labels, number]> {
  const { Node, Service, Checks } = instance
  const own = { node: Node.Node, service_id: Service.ID }
  const named = { ...own, service_name: Service.Service }
  yield ['catalog.service.node.healthy', named, Number(Checks.every(({ Status }) => Status === 'passing'))]
  for (const tag of tagsOf(instance)) yield ['service.tag', { ...own, tag }, 1]
  for (const { CheckID, Name, Status } of ownChecks(instance)) {
    // A maintenance check is stored as critical, so the exporter's "maintenance" is always 0.
    for (const status of STATUSES) {
      yield ['health.service.status', { check: CheckID, ...named, status }, Number(Status === status)]
    }
    yield ['service.checks', { check_id: CheckID, check_name: Name, ...named }, 1]
  }
}

const ofNodeChecks = new WeakMap<HealthCheck, GaugeValue[]>()

/** @returns undefined if they are more than `room`, or cannot be exported */
export function nodeCheckGauges(row: HealthCheck, room: number): GaugeValue[] | undefined {
  const { CheckID: check, Node: node, Status } = row
  if (room < STATUSES.length || !isExportable(check) || !isExportable(node)) return undefined
  const gauges =
    ofNodeChecks.get(row) ??
    STATUSES.map((status) => ({ labels: { check, node, status }, value: Number(Status === status), node }))
  ofNodeChecks.set(row, gauges)
  return gauges
}

function ownChecks({ Checks }: CheckServiceNode): HealthCheck[] {
  return Checks.filter(({ ServiceID }) => ServiceID !== '')
}

function tagsOf({ Service }: CheckServiceNode): string[] {
  return [...new Set(Service.Tags)]
}

/** One label that is not UTF-8, or has a NUL, would make Prometheus reject the whole scrape. */
function isExportable(label: string): boolean {
  return label.length <= LABEL_LENGTH_MAX && label.isWellFormed() && !label.includes('\0')
}
