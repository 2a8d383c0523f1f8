/** Creates the record of a watched check. Its timers are spread by a hash of its key, and so need no random source. */
import type { HealthCheck } from '../../model/catalog/health.ts'
import { periodMs } from './definition.ts'
import type { MonitorSettings, MonitorTime, Watched } from './messages.ts'

export function watch(now: MonitorTime, key: string, check: HealthCheck, settings: MonitorSettings): Watched {
  return {
    key,
    check,
    periodMs: periodMs(check.Definition),
    criticalSince: undefined,
    lastAt: undefined,
    outputAt: nextOutputAt(now, key, settings),
  }
}

/** As on an agent: after half to one and a half times `check_update_interval`. */
export function nextOutputAt(now: MonitorTime, key: string, { outputIntervalMs }: MonitorSettings): MonitorTime {
  return now + outputIntervalMs * (0.5 + fraction(hash(key)))
}

/** FNV-1a. */
export function hash(text: string): number {
  let value = 0x811c9dc5
  for (let at = 0; at < text.length; at++) value = Math.imul(value ^ text.charCodeAt(at), 0x01000193)
  return value
}

/** Mixes a hash into a number from 0 to below 1. */
export function fraction(hashed: number): number {
  let value = Math.imul(hashed ^ (hashed >>> 16), 0x85ebca6b)
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35)
  return ((value ^ (value >>> 16)) >>> 0) / 2 ** 32
}
