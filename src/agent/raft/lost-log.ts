/**
 * What a server does about a log that lost what it had acknowledged. Among others it goes on with what is left, and the
 * leader sends the rest. Until then its vote is bound by where its log ended: whoever knows less may lack what it had
 * helped to commit (`floor`). And it votes no more in the last term that it had been in, since whom it chose may be lost.
 * A server that is alone refuses to guess; an operator may tell it to go on, by peers.json.
 */
import type { Log } from '../../base/log.ts'
import type { ServerId } from '../../base/units.ts'
import { endsBefore } from '../../core/raft/log.ts'
import { type Entry, type HardState, type SnapshotMeta, UNKNOWN_INDEX } from '../../core/raft/messages.ts'
import { REPLACE_DATA_DIR } from '../../host/disk/error.ts'
import type { LoadedLog, LogDisk } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import { decodeConfiguration } from '../../wire/raft/log.ts'

/** What the agent's configuration says about this server. */
export interface LocalServer {
  id: ServerId
  /** It is configured to form a cluster by itself. */
  bootstraps: boolean
}

export interface LostParts {
  disk: LogDisk
  loaded: LoadedLog
  snapshot: SnapshotMeta | null
  /** An operator wants it to go on with what is there. */
  accepted: boolean
  self: LocalServer
  log: Log
}

/**
 * @returns what counts now, which is durable
 * @throws ConsulError when it may not go on
 */
export async function withoutLost({ disk, loaded, snapshot, accepted, self, log }: LostParts): Promise<LoadedLog> {
  const { lost, entries, hardState } = loaded
  if (lost === undefined) return loaded
  if (snapshot !== null && entries.length === 0) {
    // The snapshot's own last entry is not needed.
    const behind = await disk.load(snapshot.index + 1)
    if (behind.lost === undefined) return behind
  }
  const last = entries.at(-1) ?? snapshot ?? { index: 0, term: 0 }
  const { known } = lost
  const what = `${lost.why}. Entries from ${last.index + 1} on are lost`
  if (accepted && last.index === 0) {
    throw new ConsulError('refused', `${what}, so raft/peers.json has no state to recover. ${REPLACE_DATA_DIR}`)
  }
  if (!accepted) {
    if (!hasPeers(entries, snapshot, self)) {
      const otherwise =
        last.index === 0
          ? 'If the cluster has other servers, start this one without bootstrap mode instead'
          : 'Or, to continue without the lost entries, write raft/peers.json as raft/peers.info describes'
      throw new ConsulError(
        'refused',
        `${what}, and no other server is known to have them. ${REPLACE_DATA_DIR}. ${otherwise}`,
      )
    }
    if (known === undefined) {
      throw new ConsulError('refused', `${lost.why}, and nothing tells where the log ended. ${REPLACE_DATA_DIR}`)
    }
  }
  const term = Math.max(hardState.term, known?.term ?? 0, last.term)
  const bounds = [known?.end, hardState.floor].filter((end) => end != null && endsBefore(last, end))
  const floor = bounds.reduce<HardState['floor']>((a, b) => (a === null || endsBefore(a, b!) ? b! : a), null)
  const bound: HardState = { term, votedTerm: term, votedFor: '', floor }
  // A log that ends before the snapshot does begins anew behind it.
  const compactTo = entries.length === 0 ? last.index : null
  await disk.write({ truncateFrom: last.index + 1, entries: [], hardState: bound, compactTo })
  log.error('the raft log lost entries, which the leader has to send again', {
    error: lost.why,
    from: last.index + 1,
    to: known === undefined || known.end.index === UNKNOWN_INDEX ? 'unknown' : known.end.index,
  })
  return { hardState: bound, entries, last: last.index }
}

/** By the newest Raft configuration that is left; when none is, by the agent's configuration. */
function hasPeers(entries: Entry[], snapshot: SnapshotMeta | null, self: LocalServer): boolean {
  const changed = entries.findLast(({ type }) => type === 'configuration')
  const configuration = changed ? decodeConfiguration(changed.data) : snapshot?.configuration
  return configuration?.servers.some(({ id }) => id !== self.id) ?? !self.bootstraps
}
