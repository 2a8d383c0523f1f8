/**
 * The catalog's health as gauges: instances per service and status and, optionally, the series of
 * prometheus/consul_exporter for each instance and node. A report builds on the previous one, so it reads only the
 * instances of changed services.
 */

import type { CollectedGauges, GaugeValue } from '../../../base/metrics/metrics.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { fold, nodeServicePrefix } from '../engine/tables.ts'
import { type ServiceSelection, serviceSelector } from './health-selection.ts'
import {
  absentService,
  countGauges,
  countsOfServices,
  HEALTH_GAUGES,
  type HealthGaugeName,
  instanceGauges,
  nodeCheckGauges,
  type ServiceCounts,
} from './health-series.ts'
import { serviceNames } from './per-service.ts'

/** How long a service is reported with zeros after its last instance has gone. */
export const ABSENT_MS: Millis = 15 * 60_000

export interface HealthGaugeSettings extends ServiceSelection {
  servicesMax: number
  perInstance: boolean
  /** Of instances and nodes together. */
  instanceSeriesMax: number
}

export interface HealthReport {
  gauges: CollectedGauges[]
  /** By the spelling that stands for each, in order of precedence under the limits. */
  services: ReadonlyMap<string, ReportedService>
  /** When the first absent service is dropped; infinite if there is none. */
  expiresAt: Instant
}

type Batch = readonly [name: HealthGaugeName, values: readonly GaugeValue[]]

interface ReportedService {
  counts: ServiceCounts
  gauges: readonly GaugeValue[]
  /** Undefined unless the series of its instances are reported. */
  details: readonly Batch[] | undefined
  absentSince: Instant | undefined
}

/** @param previous its services keep their places under the limits, so that a new service ends no series */
export function* healthReport(
  txn: ReadTxn,
  settings: HealthGaugeSettings,
  now: Instant,
  previous?: HealthReport,
): Slices<HealthReport> {
  const slice = new SliceCounter()
  const names = yield* serviceNames(txn, slice)
  const { services, omitted } = yield* chooseServices(txn, names, settings, now, previous?.services ?? new Map(), slice)
  const batches = new Map<HealthGaugeName, (readonly GaugeValue[])[]>()
  const add = ([name, values]: Batch) => (batches.get(name) ?? batches.set(name, []).get(name)!).push(values)
  let room = settings.instanceSeriesMax
  let [omittedInstances, omittedNodes, expiresAt] = [0, 0, Number.POSITIVE_INFINITY]
  for (const service of services.values()) {
    const { counts, absentSince } = service
    add(['health.service.instances', service.gauges])
    if (absentSince !== undefined) expiresAt = Math.min(expiresAt, absentSince + ABSENT_MS)
    // The limit keeps all instances of a service or none: a part would falsify sums and minimums.
    if (settings.perInstance && counts.series <= room) {
      room -= counts.series
      omittedInstances += counts.unexportable
      service.details ??= yield* instanceGauges(txn, counts, slice)
      for (const batch of service.details) add(batch)
    } else {
      service.details = undefined
      if (settings.perInstance) omittedInstances += counts.instances
    }
    if (slice.full()) yield
  }
  for (const { Node } of settings.perInstance ? txn.prefix('nodes', '') : []) {
    for (const check of txn.by('checks-by-node-service', nodeServicePrefix(Node, ''))) {
      const values = nodeCheckGauges(check, room)
      if (values === undefined) omittedNodes += 1
      else add(['health.node.status', values])
      room -= values?.length ?? 0
      if (slice.full(GAUGES_UNITS)) yield
    }
    if (slice.full()) yield
  }
  const left = Object.entries({ services: omitted, instances: omittedInstances, node_checks: omittedNodes })
  add(['health.omitted', left.map(([kind, value]) => ({ labels: { kind }, value }))])
  add(['catalog.services', [{ labels: {}, value: names.size }]])
  const gauges = [...batches].map(([name, list]) => ({ name, ...HEALTH_GAUGES[name], batches: list }))
  return { gauges, services, expiresAt }
}

/** Finding a service's counts, or making a few gauges. */
const GAUGES_UNITS = 5

/** @param names of the services with instances, by their folded form */
function* chooseServices(
  txn: ReadTxn,
  names: ReadonlyMap<string, string>,
  settings: HealthGaugeSettings,
  now: Instant,
  previous: HealthReport['services'],
  slice: SliceCounter,
): Slices<{ services: Map<string, ReportedService>; omitted: number }> {
  const { expected, selects } = serviceSelector(settings)
  const services = new Map<string, ReportedService>()
  let omitted = 0
  function* add(counts: ServiceCounts, absentSince?: Instant): Slices<void> {
    const known = previous.get(counts.name)
    const { gauges, details } =
      known?.counts === counts ? known : { gauges: yield* countGauges(counts, slice), details: undefined }
    if (gauges.length === 0 || services.size >= settings.servicesMax) omitted += 1
    else services.set(counts.name, { counts, gauges, details, absentSince })
  }

  const seen = new Set<string>()
  for (const candidates of [expected, previous.keys(), names.values()]) {
    for (const name of candidates) {
      if (slice.full(GAUGES_UNITS)) yield
      const key = fold(name)
      if (seen.has(key) || !selects(key) || !(names.has(key) || candidates === expected)) continue
      seen.add(key)
      if (services.size >= settings.servicesMax) omitted += 1
      else if (!names.has(key)) yield* add(absentService(name))
      else {
        for (const counts of yield* countsOfServices.of(txn, name, name, slice)) {
          yield* add(counts)
          if (slice.full(GAUGES_UNITS)) yield
        }
      }
    }
  }
  // Absent services take only the places that are left.
  for (const [name, { absentSince = now }] of previous) {
    const key = fold(name)
    const isAbsent = !seen.has(key) && selects(key) && now < absentSince + ABSENT_MS
    if (isAbsent && services.size < settings.servicesMax) yield* add(absentService(name), absentSince)
    if (slice.full(GAUGES_UNITS)) yield
  }
  return { services, omitted }
}
