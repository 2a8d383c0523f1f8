/** The comparison of the servers' states, and the rebuild of a server that differs (docs/internals/replicas.md). */
import type { Index } from '../../base/text/units.ts'

export interface ComparedServer {
  ID: string
  Name: string
  Status: 'same' | 'different' | 'skipped'
  /** The tables that differ. */
  Tables?: string[]
  /** Why it was skipped. */
  Reason?: string
}

export interface ReplicaComparison {
  /** The log index at which the states were compared; 0 before the first comparison. */
  Index: Index
  /** In RFC 3339; "" before the first comparison. */
  Time: string
  /** False if servers differ and no state is that of a majority. All of them are then `different`. */
  Majority: boolean
  /** Sorted by name. */
  Servers: ComparedServer[]
}

export interface RebuiltReplica {
  /** The name of the server whose state was replaced. */
  Server: string
  /** The name of the server whose state it took. */
  From: string
  /** The comparison after the rebuild. */
  Comparison: ReplicaComparison
}
