/**
 * Reports the catalog's health as gauges, on the leader only: every service then counts once, and a server that is cut
 * off reports nothing outdated. A report is made when a sink asks for one and the catalog has changed since the last.
 */

import type { CollectedGauges, Registry } from '../../../base/metrics/metrics.ts'
import type { HealthReport } from '../../../core/store/catalog/health-gauges.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { OnReload } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Duty } from './leadership.ts'

const loadGauges = lazyModule(() => import('../../../core/store/catalog/health-gauges.ts'))

export interface HealthMetricsDeps {
  config: Pick<RuntimeConfig, 'telemetry'>
  host: Pick<Host, 'now' | 'scheduler'>
  registry: Pick<Registry, 'addCollector'>
  reloads: { onReload: OnReload }
}

/** The state of one leadership. A restore begins a new one. */
interface Term {
  aborted: boolean
  report?: HealthReport
  /** What the report was made from; undefined once the settings have changed. */
  index?: number | undefined
  /** Concurrent sinks share a report in progress. */
  running?: Promise<void> | undefined
}

export function healthMetricsDuty({ config, host, registry, reloads }: HealthMetricsDeps, store: Store): Duty {
  let settings = config.telemetry.health
  let term: Term | undefined

  async function update(own: Term): Promise<void> {
    const { healthReport } = await loadGauges()
    const used = settings
    const { rows } = store.snapshot()
    try {
      own.report = await host.scheduler.run(healthReport(rows, used, host.now(), own.report), own, 'background')
      own.index = used === settings ? catalogIndex(rows) : undefined
    } catch (error) {
      if (!own.aborted) throw error
    } finally {
      rows.release()
    }
  }

  async function collect(): Promise<readonly CollectedGauges[]> {
    const own = term
    if (own === undefined || !settings.enabled) return []
    if (own.index !== store.read(catalogIndex) || host.now() >= (own.report?.expiresAt ?? 0)) {
      own.running ??= update(own).finally(() => {
        own.running = undefined
      })
      await own.running
    }
    return own.aborted ? [] : (own.report?.gauges ?? [])
  }

  function stop(): void {
    if (term !== undefined) term.aborted = true
    term = undefined
  }

  registry.addCollector(collect)
  reloads.onReload(({ telemetry }) => {
    settings = telemetry.health
    if (term === undefined) return
    term.index = undefined
    if (!settings.enabled) delete term.report
  })
  return {
    start() {
      stop()
      term = { aborted: false }
    },
    stop,
  }
}

function catalogIndex(txn: ReadTxn): number {
  return Math.max(txn.tableIndex('nodes'), txn.tableIndex('services'), txn.tableIndex('checks'))
}
