/** Resumes a stalled server from the snapshot of a server that has applied the entry. The log is kept. */
import type { Millis } from '../../base/text/units.ts'
import type { SnapshotMeta } from '../../core/raft/messages.ts'
import type { Host } from '../../host/host.ts'
import { pollUntil } from '../../host/sleep.ts'
import { refused } from '../../model/errors.ts'
import type { Replica } from './replica.ts'
import type { UserSnapshot } from './restores.ts'

/** How long the log may take to reach the snapshot. It outlasts an election. */
const REPLICATION_MS: Millis = 30_000
const POLL_MS: Millis = 50

/** Takes ownership of `snapshot` whatever the outcome. */
export async function resumeFrom(
  host: Pick<Host, 'now' | 'wake'>,
  replica: Replica,
  meta: SnapshotMeta,
  snapshot: UserSnapshot,
): Promise<void> {
  const stall = replica.stalled()
  // A leader's snapshot may end the stall during any wait.
  const isStalled = () => stall !== undefined && replica.stalled() === stall
  try {
    if (stall !== undefined && meta.index < stall.index)
      throw refused(`that server has not applied entry ${stall.index}`)
    // The log having the snapshot's last entry proves that both belong to the same history.
    const hasEntry = () => replica.commitTo(meta) && replica.status().commitIndex >= meta.index
    if (!(await pollUntil(host, () => !isStalled() || hasEntry(), { intervalMs: POLL_MS, timeoutMs: REPLICATION_MS })))
      throw refused(`its log has not reached entry ${meta.index}: restart it`)
    if (isStalled()) await snapshot.persist(meta)
    if (isStalled()) replica.fastForward(meta, () => snapshot.commit(meta.index))
  } finally {
    await snapshot.discard()
  }
}
