/** The comparison of the servers' states, and the rebuild of a server that differs (docs/internals/replicas.md). */
import type { Index } from '../../base/text/units.ts'
import type { DCSpecificRequest } from '../catalog/catalog.ts'
import type { ToDatacenter, WriteRequest } from '../query.ts'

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
  /** False if a server is `different` and none is `same`, so that a rebuild must be told its source. */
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

export interface RebuildReplicaRequest extends WriteRequest, ToDatacenter {
  /** The name or ID of the server to rebuild. */
  Server: string
  /** The name or ID of the server whose state it takes; "" for one of the majority. */
  From: string
}

/** The leader sends `prepare`, `digest` and `rebuild` to a server, which sends `confirm` and `barrier` back. */
export interface ReplicaStepRequest extends WriteRequest, ToDatacenter {
  Step: 'prepare' | 'digest' | 'rebuild' | 'confirm' | 'barrier'
  /** For `digest`, the compared index. For `prepare`, an index before that. */
  Index: Index
  /** Shows that the step is part of the leader's run. */
  Secret: string
}

export interface ReplicaDigests {
  /** Digests of different formats cannot be compared. */
  Format: string
  /** By table. Empty unless the step is `digest`. */
  Tables: Record<string, string>
}

export interface ReplicaMethods {
  'Operator.Replicas': { args: DCSpecificRequest; reply: ReplicaComparison }
  'Operator.CompareReplicas': { args: WriteRequest & ToDatacenter; reply: ReplicaComparison }
  'Operator.RebuildReplica': { args: RebuildReplicaRequest; reply: RebuiltReplica }
  'Operator.ReplicaStep': { args: ReplicaStepRequest; reply: ReplicaDigests }
}
