/** What the parts of the leader's monitor share: its settings, its effects, and the record of a watched check. */
import type { Fields } from '../../base/log.ts'
import type { Millis } from '../../base/units.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Command } from '../../model/command.ts'
import type { Store } from '../store/store.ts'

/** A reading of the monitor's clock, which follows the wall clock of its start but stands still during a stall. */
export type MonitorTime = number

export interface MonitorSettings {
  datacenter: string
  leases: boolean
  /** 0 never pauses. */
  pausePercent: number
  pauseMaxMs: Millis
  /** How long a change of only the output waits, on average. */
  outputIntervalMs: Millis
}

export type MonitorEffect =
  | { kind: 'propose'; id: number; command: Command }
  /** The outcome of a renewal that had to wait. `retry`: its check has changed. */
  | { kind: 'answer'; ticket: number; outcome: 'renewed' | 'retry' | 'failed' }
  | { kind: 'log'; level: 'info' | 'warn'; message: string; fields: Fields }

export interface MonitorContext {
  settings: MonitorSettings
  state: Pick<Store, 'read' | 'snapshot'>
  emit(effect: MonitorEffect): void
  log(level: 'info' | 'warn', message: string, fields?: Fields): void
}

export interface Watched {
  readonly key: string
  /** The stored row. */
  check: HealthCheck
  /** The TTL, or the interval. */
  readonly periodMs: Millis
  /** Since when this leader has seen it critical. */
  criticalSince: MonitorTime | undefined
  /** The last renewal or result. */
  lastAt: MonitorTime | undefined
  /** From then on, a new output is written even if the status stays. */
  outputAt: MonitorTime
}
