/**
 * The face of gossip: one pool of Serf over memberlist, as a core. Decides who is a member and in what state, hands on
 * user events and queries once each, keeps the network coordinate, and says what to send. It owns no socket, timer or
 * clock; agent/gossip/gossip.ts drives it, simulations play its network. Source: docs/internals/serf.md.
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
