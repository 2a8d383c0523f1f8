/**
 * The public API of gossip: one Serf pool over memberlist, as a pure core. It tracks membership, delivers each user
 * event and query once, maintains the network coordinate and decides what to send. It has no socket, timer or clock:
 * agent/network/gossip/gossip.ts or a simulation drives it. Source: docs/internals/serf.md.
 */
import type { Serf, SerfOptions } from './serf-messages.ts'
import { Pool } from './serf-pool.ts'

export type { KeyOperation, KeyOutcome, KeyRequestParams } from './key-manager.ts'
export { GossipKeyring } from './keyring.ts'
export type { GossipAddress } from './nodes.ts'
export type { QueryParams } from './queries.ts'
export type { MemberStatus, SerfMember } from './roster.ts'
export type { Candidate, PreviousAddress, Serf, SerfEffect, SerfInput, SerfOptions } from './serf-messages.ts'
export { type Clocks, type PreviousNode, SnapshotLog } from './snapshot.ts'

export function makeSerf(options: SerfOptions): Serf {
  return new Pool(options)
}
