/**
 * Chooses the index after which the log continues when a snapshot is restored. The cluster that saved it has usually
 * written more since, and its clients still hold those indexes. If new servers used them again, a blocking query or a
 * change feed would take an index of the lost cluster for one of theirs. So the log skips them.
 */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import type { ArchiveMeta } from '../../wire/archive/archive.ts'
import { timeOfSnapshotId } from '../../wire/archive/snapshot-meta.ts'

/** The gap grows with the snapshot's age, so a second restore of it also skips the indexes used after the first. */
const SKIPPED_PER_MS = 10
const SKIPPED_MIN = 1_000_000
/** Leaves room for clients that hold indexes in 32 bits. */
const SKIPPED_MAX = 1_000_000_000
/** At this age, about 14 hours, half of the maximum is used up. */
const LINEAR_AGE_MS = (SKIPPED_MAX / 2 - SKIPPED_MIN) / SKIPPED_PER_MS
/** A century, which covers a snapshot without a time too: that counts as saved in 1970. */
const AGE_MS_MAX = 100 * 365 * 86_400_000

/** The other half is spent on a logarithmic scale, so that the gap never stops growing. */
function skippedAt(ageMs: Millis): number {
  if (ageMs <= LINEAR_AGE_MS) return SKIPPED_MIN + SKIPPED_PER_MS * ageMs
  const share = Math.log(ageMs / LINEAR_AGE_MS) / Math.log(AGE_MS_MAX / LINEAR_AGE_MS)
  return Math.floor((SKIPPED_MAX / 2) * (1 + Math.min(share, 1)))
}

/** @param current the state that the snapshot replaces */
export function lastLostIndex(
  saved: Pick<ArchiveMeta, 'id' | 'index' | 'configuration'>,
  current: Pick<SnapshotMeta, 'index' | 'configuration'>,
  now: WallMs,
): Index {
  const ids = new Set(current.configuration.servers.map(({ id }) => id))
  const isSameLog = current.index >= saved.index && saved.configuration.servers.some(({ id }) => ids.has(id))
  if (isSameLog) return saved.index
  const ageMs = Math.max(0, Math.floor(now) - (timeOfSnapshotId(saved.id) ?? 0))
  return saved.index + skippedAt(ageMs)
}
