/** What tells one cluster from another (docs/internals/cluster-identity.md). An ID is "" until it is known. */
import { attempt } from '../../base/attempt.ts'
import type { Random } from '../../base/random.ts'

export interface ClusterIdentity {
  /** Names one Raft history. A restore never changes it, so a cluster of new servers has a new one. */
  ClusterID: string
  /** Names the state. It travels in snapshots, so a restore brings the snapshot's. */
  DataID: string
}

/** The identity as the state records it. In a restored state, it describes the cluster that took the snapshot. */
export interface IdentityRecord extends ClusterIdentity {
  /** The Raft IDs of that cluster's servers, sorted. */
  Servers: string[]
}

/** The key of the system metadata whose value is an `IdentityRecord` in JSON. */
export const IDENTITY_KEY = 'proconsul-identity'

/** The LAN gossip tag with an agent's cluster ID. */
export const CLUSTER_TAG = 'proconsul_cluster'
/** The LAN and WAN gossip tag with the data ID of a server's state. */
export const DATA_TAG = 'proconsul_data'

/** Stands for a missing ID in reports. */
export const NO_ID = 'unidentified'

const ID_BYTES = 8
const ID = /^[0-9a-f]{16}$/

export function drawId(random: Pick<Random, 'bytes'>): string {
  return Array.from(random.bytes(ID_BYTES), (byte) => byte.toString(16).padStart(2, '0')).join('')
}

/** Reads an ID from a peer or a file. Anything else counts as no ID. */
export function parseId(value: unknown): string {
  return typeof value === 'string' && ID.test(value) ? value : ''
}

/** Whether both IDs are known, and differ. */
export function idsDiffer(a: string, b: string): boolean {
  return a !== b && a !== '' && b !== ''
}

/** How a caller names its cluster to a server, as in `dc1/0123456789abcdef`; "" without an ID. */
export function qualifyId(datacenter: string, clusterId: string): string {
  return clusterId === '' ? '' : `${datacenter}/${clusterId}`
}

/** Missing and malformed fields are empty. */
export function parseIdentity(json: string | undefined): IdentityRecord {
  const { ClusterID, DataID, Servers } = attempt(() => JSON.parse(json ?? '{}') as Record<string, unknown>) ?? {}
  return {
    ClusterID: parseId(ClusterID),
    DataID: parseId(DataID),
    Servers: Array.isArray(Servers) ? Servers.map(String) : [],
  }
}
