/** Wire structs of the methods that compare and rebuild replicas (docs/internals/replicas.md). */
import type {
  ComparedServer,
  RebuildReplicaRequest,
  RebuiltReplica,
  ReplicaComparison,
  ReplicaDigests,
  ReplicaStepRequest,
} from '../../model/cluster/replicas.ts'
import { bool, filled, int, list, map, sparse, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'

const comparedServer = struct<ComparedServer>({
  ID: text,
  Name: text,
  Status: textOf<ComparedServer['Status']>(),
  Tables: sparse(filled(list(text), () => [])),
  Reason: sparse(text),
})

export const replicaComparison = struct<ReplicaComparison>({
  Index: int,
  Time: text,
  Majority: bool,
  Servers: filled(list(comparedServer), () => []),
})

export const compareReplicasRequest = struct<Omit<RebuildReplicaRequest, 'Server' | 'From'>>(WRITE_REQUEST)
export const rebuildReplicaRequest = struct<RebuildReplicaRequest>({ ...WRITE_REQUEST, Server: text, From: text })
export const rebuiltReplica = struct<RebuiltReplica>({ Server: text, From: text, Comparison: replicaComparison })

export const replicaStepRequest = struct<ReplicaStepRequest>({
  ...WRITE_REQUEST,
  Step: textOf<ReplicaStepRequest['Step']>(),
  Index: int,
  Secret: text,
})
export const replicaDigests = struct<ReplicaDigests>({ Format: text, Tables: filled(map(text), () => ({})) })
