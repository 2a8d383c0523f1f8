/**
 * The state of scheduled backups: the record that their writer replicates, and the status that the HTTP API derives.
 */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import type { QueryMeta } from '../query.ts'

/** The system metadata key that holds the servers' record. Consul keeps the entry and ignores it. */
export const BACKUP_RECORD_KEY = 'proconsul-backup'
/** The default lock of `consul snapshot agent`. Its value is that agent's record. */
export const SNAPSHOT_LOCK_KEY = 'consul-snapshot/lock'
export const SNAPSHOT_SERVICE = 'consul-snapshot'
/** The name that Consul Enterprise documents for the check. */
export const SAVING_CHECK_NAME = 'Consul Snapshot Agent Saving Snapshots'
/** Longer text is not a record: anyone with write access to the lock key chooses it. */
export const RECORD_LENGTH_MAX = 32_768

/** A backup that was read back and verified. */
export interface SavedBackup<Timestamp = WallMs> {
  /** When its snapshot was requested. */
  Time: Timestamp
  /** Unix time in nanoseconds; part of the file name. */
  ID: string
  /** The Raft index of the snapshot. */
  Index: Index
  Bytes: number
  DurationMs: Millis
  Encrypted: boolean
  /** Paths and `s3://` URLs of the verified copies. */
  Locations: string[]
}

/** The process that takes the next backup continues the schedule from this record. Stored as JSON. */
export interface BackupRecord {
  /** The server's node name, or the snapshot agent's service ID. */
  Writer: string
  IntervalMs: Millis
  /** When backups were first scheduled. */
  Since: WallMs
  /** Start of the latest attempt; 0 if there was none. */
  LastAttempt: WallMs
  /** When to try again, if the latest attempt has stored nothing so far; otherwise 0. */
  RetryAt: WallMs
  /** Consecutive attempts with an error. */
  Failures: number
  LastSuccess: SavedBackup | null
  LastFailure: { Time: WallMs; Error: string } | null
}

export type BackupSource = 'servers' | 'snapshot-agent'

/** An element of the response of `/v1/operator/backups`. Times are in RFC 3339. */
export interface BackupStatus {
  Source: BackupSource
  Writer: string
  Status: 'passing' | 'warning' | 'critical'
  /** The text of the health check. */
  Output: string
  /** A Go duration. */
  Interval: string
  /** Age of the last good backup. Without one, the time since backups were scheduled. */
  AgeSeconds: number
  NextAttempt: string
  /** Consecutive attempts with an error. */
  Failures: number
  LastSuccess: SavedBackup<string> | null
  LastFailure: { Time: string; Error: string } | null
}

/** The records as JSON; "" if there is none. */
export interface BackupRecords extends QueryMeta {
  Servers: string
  SnapshotAgent: string
}

/** The year 5138: the sum of two such values is still a valid date. */
const NUMBER_MAX = 1e14

type Checks = Record<string, (value: unknown) => boolean>
const isText = (value: unknown) => typeof value === 'string'
const isNumber = (value: unknown) => typeof value === 'number' && value >= 0 && value <= NUMBER_MAX
const has = (checks: Checks, value: unknown) =>
  typeof value === 'object' &&
  value !== null &&
  Object.entries(checks).every(([name, check]) => check((value as Record<string, unknown>)[name]))

const SUCCESS: Checks = {
  Time: isNumber,
  Index: isNumber,
  Bytes: isNumber,
  DurationMs: isNumber,
  ID: (value) => typeof value === 'string' && /^\d{19}$/.test(value),
  Encrypted: (value) => typeof value === 'boolean',
  Locations: (value) => Array.isArray(value) && value.every(isText),
}
const RECORD: Checks = {
  Writer: isText,
  IntervalMs: isNumber,
  Since: isNumber,
  LastAttempt: isNumber,
  RetryAt: isNumber,
  Failures: isNumber,
  LastSuccess: (value) => value === null || has(SUCCESS, value),
  LastFailure: (value) => value === null || has({ Time: isNumber, Error: isText }, value),
}

/** @returns undefined for anything but a valid record */
export function parseBackupRecord(stored: string | Uint8Array | null | undefined): BackupRecord | undefined {
  if (!stored || stored.length > RECORD_LENGTH_MAX) return undefined
  try {
    const value: unknown = JSON.parse(typeof stored === 'string' ? stored : new TextDecoder().decode(stored))
    return has(RECORD, value) ? (value as BackupRecord) : undefined
  } catch {
    return undefined
  }
}
