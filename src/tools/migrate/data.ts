/** Progress and summary output of `consul migrate data`. */
import type { MigrationResult, Progress } from '../../agent/operations/migrate/migrate.ts'
import { maxOf } from '../../base/data/lists.ts'

/** Minimum interval between progress lines. Small directories finish before the first one. */
const PROGRESS_INTERVAL_MS = 2000
const MEGABYTE = 1 << 20

/** @returns a progress callback that prints at most one line per interval */
export function progressLines(print: (line: string) => void, now: () => number): (progress: Progress) => void {
  let last = now()
  return ({ part, done, all }) => {
    if (now() - last < PROGRESS_INTERVAL_MS) return
    last = now()
    const megabytes = (bytes: number) => Math.round(bytes / MEGABYTE)
    print(
      part === 'state'
        ? `  ${megabytes(done)} of ${megabytes(all)} MB of the snapshot`
        : `  ${done} of ${all} entries of the Raft log`,
    )
  }
}

const plural = (count: number, one: string) => `${count} ${one}${count === 1 ? '' : 's'}`

export function migrationSummary(
  { state, registrations, files, left }: MigrationResult,
  from: string,
  to: string,
): string {
  const { counts, unreadable } = registrations
  const rows = [
    ['state', state === undefined ? 'none: it was a client agent' : describeState(state)],
    ['registered', `${plural(counts.services, 'service')} and ${plural(counts.checks, 'check')} of this node`],
    ['files', files.join(', ')],
    ...unreadable.map(({ name, why: reason }) => ['left out', `${name}, which cannot be read: ${reason}`]),
    ...left.map((name) => ['left out', `${name}, which Proconsul does not use`]),
  ]
  // Rolling back one server to its old directory is unsafe: that directory lacks the writes it acknowledges and the
  // votes it casts after the migration.
  const rollbackNote =
    state === undefined
      ? ''
      : ' After Proconsul has run, roll back only all servers together, which restores the current state. To roll back a single server, make it leave and start Consul on a new directory, keeping the old ones.'
  const width = maxOf(rows.map(([what]) => what!.length))
  return `Migrated ${from}:
${rows.map(([what, value]) => `  ${what!.padEnd(width)}  ${value}`).join('\n')}

Proconsul can start with data_dir = ${JSON.stringify(to)} now. ${from} is unchanged.${rollbackNote}`
}

function describeState({ last, snapshot, entries }: NonNullable<MigrationResult['state']>): string {
  const log = `${plural(entries, 'entry').replace('entrys', 'entries')} of the Raft log`
  return `up to index ${last}: ${snapshot === 0 ? log : `the snapshot of index ${snapshot}, and ${log}`}`
}
