/** The IDs and file names of backups, and which files the retention deletes. */
import type { WallMs } from '../../base/units.ts'

const ID_DIGITS = 19
const NAME = /^consul-\d{19}\.snap$/

/** Unix time in nanoseconds, as in Consul Enterprise. It exceeds `previous` even if the clock was set back. */
export function nextBackupId(now: WallMs, previous = '0'): string {
  const [byClock, next] = [BigInt(Math.floor(now)) * 1_000_000n, BigInt(previous) + 1n]
  const id = next > byClock && String(next).length <= ID_DIGITS ? next : byClock
  return String(id).padStart(ID_DIGITS, '0')
}

export const BACKUP_NAME_PREFIX = 'consul-'

export const backupName = (id: string) => `${BACKUP_NAME_PREFIX}${id}.snap`

/**
 * Selects the backups to delete, oldest first. Other files are never selected, and neither is `verified`, even if a
 * wrong clock has made it look old.
 * @param retain how many backups remain, including `verified`; 0 for all
 */
export function expiredBackups(names: readonly string[], retain: number, verified: string): string[] {
  if (retain === 0) return []
  const others = [...new Set(names)].filter((name) => name !== verified && NAME.test(name)).sort()
  return others.slice(0, Math.max(0, others.length - (retain - 1)))
}
