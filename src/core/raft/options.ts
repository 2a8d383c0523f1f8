/** Options for creating a Raft core. */
import type { Random } from '../../base/random.ts'
import type { Instant, ServerId } from '../../base/text/units.ts'
import type { ConfigurationCodec, Entry, HardState, RaftTiming, SnapshotMeta } from './messages.ts'

/** The state loaded from disk at startup. */
export interface PersistedState {
  hardState: HardState
  snapshot: SnapshotMeta | null
  /** Entries after the snapshot (and trailing ones before it), without gaps. */
  entries: Entry[]
}

/** The sizes of the log in memory beyond which applied entries are evicted (eviction.ts). */
export interface LogCache {
  bytes: number
  /** On a leader, for the entries that some follower has not acknowledged. */
  unreplicatedBytes: number
}

export interface RaftOptions {
  id: ServerId
  address: string
  timing: RaftTiming
  random: Random
  /** Enables pre-vote. Peers that do not support it count as granting. */
  preVote: boolean
  /** Entries kept behind a snapshot for slow followers (Consul: 10240). */
  trailingLogs: number
  /** Maximum number of entries per append (Consul: 64). */
  appendEntriesMax: number
  /** Absent if the driver cannot read entries back. All of them then stay in memory. */
  logCache?: LogCache | undefined
  codec: ConfigurationCodec
  saved: PersistedState
  now: Instant
}
