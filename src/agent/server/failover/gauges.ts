/** The leader's gauges of failovers. */
import type { CollectedGauges, GaugeValue } from '../../../base/metrics/metrics.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import { declarations } from '../../../core/store/sites/declarations.ts'
import { servedTargets } from '../../../core/store/sites/failover.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import { FAILOVER_STATE_PREFIX } from '../../../model/cluster/system-metadata.ts'
import type { FailoverState } from '../../../model/sites/failover.ts'

export const FAILOVER_GAUGES = {
  'failover.active': '1 if lookups of a declared name get the instances of another datacenter. Only on the leader.',
  'failover.target.reachable': '1 if lookups can fail over to the datacenter. Only on the leader.',
}

export function failoverGauges(txn: ReadTxn, targets: readonly string[]): CollectedGauges[] {
  const names = declarations(txn, 'failover').map(({ Service: service, Tags }): GaugeValue[] => {
    const stored = systemMetadata(txn, FAILOVER_STATE_PREFIX + fold(service))
    const failedOver = stored === undefined ? [] : (JSON.parse(stored) as FailoverState).FailedOver
    return ['', ...Tags].map((tag) => {
      const value = Number(failedOver.some(({ Tag }) => Tag === tag))
      return { labels: { service, tag }, value, service }
    })
  })
  const served = servedTargets(txn)
  const reachable = targets.map((target) => ({ labels: { target }, value: Number(served.includes(target)) }))
  const gauge = (name: keyof typeof FAILOVER_GAUGES, batches: GaugeValue[][]) => ({
    name,
    help: FAILOVER_GAUGES[name],
    isPushed: true,
    batches,
  })
  return [gauge('failover.active', names), gauge('failover.target.reachable', [reachable])]
}
