/**
 * Decides the identity that a leader records. Two cluster IDs for one Raft history would make rightful servers refuse
 * each other, so a leader draws one only if no server can have one already (docs/internals/cluster-identity.md).
 */
import { CLUSTER_TAG, type IdentityRecord, parseId } from '../../model/cluster/identity.ts'
import { hasFeatureLevel } from '../gossip/feature-support.ts'

export interface IdentityFacts {
  /** The cluster ID beside the leader's log. */
  ownId: string
  /** Each dev agent starts a cluster, and people join them into one, so they get no cluster ID. */
  isDev?: boolean
  recorded: IdentityRecord
  /** The IDs in the Raft configuration. */
  peers: readonly string[]
  /** The tags of the servers in gossip by Raft ID, whatever their status. */
  gossiped: ReadonlyMap<string, Record<string, string>>
}

/**
 * @param draw returns a new ID
 * @returns the record to commit, and the cluster ID to keep afterwards, which is "" if the leader must wait
 */
export function decideIdentity(facts: IdentityFacts, draw: () => string): { record: IdentityRecord; id: string } {
  const { ownId, recorded, peers } = facts
  const id = ownId || (facts.isDev ? '' : findClusterId(facts, draw))
  const DataID = recorded.DataID || draw()
  return { id, record: id === '' ? { ...recorded, DataID } : { ClusterID: id, DataID, Servers: peers.toSorted() } }
}

function findClusterId({ recorded, peers, gossiped }: IdentityFacts, draw: () => string): string {
  const ofPeers = peers.map((id) => gossiped.get(id)).filter((tags) => tags !== undefined)
  const announced = ofPeers.map((tags) => parseId(tags[CLUSTER_TAG])).find((id) => id !== '')
  if (announced !== undefined) return announced
  // A server that is unknown, or runs an older version now, may have an ID on its disk.
  const haveAllAnswered = ofPeers.length === peers.length && ofPeers.every((tags) => hasFeatureLevel({ tags }))
  if (!haveAllAnswered) return ''
  // A record that names none of our servers came with another cluster's snapshot.
  const isOwnRecord = recorded.Servers.some((id) => gossiped.has(id))
  return (isOwnRecord && recorded.ClusterID) || draw()
}

/**
 * Whether the Raft peers that a server reports are none of this cluster's, and have a quorum alive. A rightful server
 * that has been away while all others were replaced has none, and so is not shut out.
 */
export function canElectApart(
  theirPeers: readonly string[],
  ownPeers: readonly { address: string }[],
  members: readonly { address: string; alive: boolean }[],
): boolean {
  if (ownPeers.some(({ address }) => theirPeers.includes(address))) return false
  const live = theirPeers.filter((peer) => members.some(({ address, alive }) => alive && address === peer))
  return 2 * live.length > theirPeers.length
}
