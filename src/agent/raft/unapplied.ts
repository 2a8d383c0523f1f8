/** Tells whether a stalled server still has the latest ACLs, config entries, intentions and CA of its log. */
import type { Entry } from '../../core/raft/messages.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { Host } from '../../host/host.ts'
import { COMMAND_NUMBERS, IGNORABLE } from '../../model/command.ts'
import type { ApplyError } from './apply.ts'

const { Register, Deregister, KVS, Txn, Session, Tombstone, CoordinateBatchUpdate, ConnectCALeaf } = COMMAND_NUMBERS
/** The commands of everyday traffic, some of which are in flight whenever a leader stalls. */
const DATA = new Set<number>([Register, Deregister, KVS, Txn, Session, Tombstone, CoordinateBatchUpdate, ConnectCALeaf])

const isData = ({ type, data }: Entry) => type !== 'command' || DATA.has(data[0]! & ~IGNORABLE)

/** The result is false while there is a leader, which can be asked instead. Without one, the log is scanned once. */
export function lacksOnlyData(
  host: Pick<Host, 'now'>,
  raft: Raft,
  stalled: () => ApplyError | undefined,
): () => boolean {
  let last = { key: '', result: false }
  return () => {
    const stall = stalled()
    if (stall === undefined || stall.isUnknown || stall.isPause) return false
    const { leader, lastIndex, lastTerm } = raft.status(host.now())
    if (leader !== null) return false
    const key = `${stall.index} ${lastIndex} ${lastTerm}`
    if (key !== last.key) last = { key, result: raft.entriesAfter(stall.index).every(isData) }
    return last.result
  }
}
