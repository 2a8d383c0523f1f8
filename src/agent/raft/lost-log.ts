/**
 * Handles a log that has lost acknowledged entries. Raft assumes that this never happens: both leader completeness and
 * election safety rely on a server remembering what it has stored.
 *
 * A server with peers continues with the remaining entries, and the leader replicates the rest. It may have helped
 * commit the lost entries, so it votes only for candidates whose log reaches its former end (`HardState.floor`).
 * Otherwise it could help elect a leader that lacks them. It also does not vote again in its last term, because the
 * record of that vote may be lost, and a second vote could elect a second leader.
 *
 * A server refuses to start if it has no peers, since nothing could bring the entries back, or if it cannot tell where
 * its log ended, since it could set no floor. An operator can accept the loss by writing peers.json.
 */
import type { Log } from '../../base/logging/log.ts'
import type { ServerId } from '../../base/text/units.ts'
import { endsBefore } from '../../core/raft/log.ts'
import { type Entry, type HardState, type SnapshotMeta, UNKNOWN_INDEX } from '../../core/raft/messages.ts'
import { REPLACE_DATA_DIR } from '../../host/disk/error.ts'
import type { LoadedLog, LogDisk } from '../../host/host.ts'
import { refused } from '../../model/errors.ts'
import { decodeConfiguration } from '../../wire/raft/log.ts'

/** What the agent's configuration says about this server. */
export interface LocalServer {
  id: ServerId
  /** It is configured to bootstrap a cluster by itself. */
  bootstraps: boolean
}

export interface LostLogDeps {
  disk: LogDisk
  loaded: LoadedLog
  snapshot: SnapshotMeta | null
  /** An operator has accepted the loss, by writing peers.json. */
  accepted: boolean
  self: LocalServer
  log: Log
}

/**
 * @returns the usable log, already persisted
 * @throws ConsulError if the server must not start
 */
export async function recoverLostEntries({
  disk,
  loaded,
  snapshot,
  accepted,
  self,
  log,
}: LostLogDeps): Promise<LoadedLog> {
  const { lost, entries, hardState } = loaded
  if (lost === undefined) return loaded
  if (snapshot !== null && entries.length === 0) {
    // The log need not contain the snapshot's own last entry, so try loading from the entry after it.
    const afterSnapshot = await disk.load(snapshot.index + 1)
    if (afterSnapshot.lost === undefined) return afterSnapshot
  }
  const last = entries.at(-1) ?? snapshot ?? { index: 0, term: 0 }
  const { known } = lost
  const summary = `${lost.reason}. Entries from ${last.index + 1} on are lost`
  if (accepted && last.index === 0) {
    throw refused(`${summary}, so raft/peers.json has no state to recover. ${REPLACE_DATA_DIR}`)
  }
  if (!accepted) {
    if (!hasPeers(entries, snapshot, self)) {
      const alternative =
        last.index === 0
          ? 'If the cluster has other servers, start this one without bootstrap mode instead'
          : 'Or, to continue without the lost entries, write raft/peers.json as raft/peers.info describes'
      throw refused(`${summary}, and no other server is known to have them. ${REPLACE_DATA_DIR}. ${alternative}`)
    }
    if (known === undefined) {
      throw refused(`${lost.reason}, and the end of the log is unknown. ${REPLACE_DATA_DIR}`)
    }
  }
  const term = Math.max(hardState.term, known?.term ?? 0, last.term)
  // A floor from an earlier loss still applies. The new floor is the later of that and the log's former end, unless the
  // remaining log reaches both.
  const bounds = [known?.end, hardState.floor].filter((end) => end != null && endsBefore(last, end))
  const floor = bounds.reduce<HardState['floor']>((a, b) => (a === null || endsBefore(a, b!) ? b! : a), null)
  // A vote for the empty address matches no candidate, so every request for a vote in this term is refused.
  const restricted: HardState = { term, votedTerm: term, votedFor: '', floor }
  // If no entries remain, the log restarts after the snapshot.
  const compactTo = entries.length === 0 ? last.index : null
  // The truncation removes the evidence of the loss, so the same write stores the restrictions. Otherwise a crash
  // between the two would leave a short log that looks intact.
  await disk.write({ truncateFrom: last.index + 1, entries: [], hardState: restricted, compactTo })
  log.error('raft log entries were lost and must be replicated from the leader again', {
    error: lost.reason,
    from: last.index + 1,
    to: known === undefined || known.end.index === UNKNOWN_INDEX ? 'unknown' : known.end.index,
  })
  return { hardState: restricted, entries, last: last.index }
}

/**
 * Whether the cluster has other servers, according to the newest surviving Raft configuration, or to the agent's
 * configuration if there is none.
 */
function hasPeers(entries: Entry[], snapshot: SnapshotMeta | null, self: LocalServer): boolean {
  const latest = entries.findLast(({ type }) => type === 'configuration')
  const configuration = latest ? decodeConfiguration(latest.data) : snapshot?.configuration
  return configuration?.servers.some(({ id }) => id !== self.id) ?? !self.bootstraps
}
