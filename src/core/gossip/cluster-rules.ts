/**
 * The cases in which a client agent changes its cluster. It stays unless a row of the table applies, so the order of
 * the rows decides only what the change is called. Source: docs/internals/cluster-identity.md.
 */
import { type DecisionTable, decide } from '../../base/data/decision-table.ts'

/** What has led the agent to the other cluster. */
export type Lead =
  /** Its join addresses, which have changed or have never led to its own pool. */
  | 'new-list'
  /** Its join addresses, which are unchanged and once led to its own pool. */
  | 'known-list'
  /** `consul join` at this agent. */
  | 'operator'
  /** A join by an agent of the other cluster, which is addressed to this one. */
  | 'incoming-join'
  /** An address at which it has known a server. */
  | 'memory'
  | 'gossip'

/** What the agent knows of the other cluster. See `ClientRecord`. */
export type Standing = 'new' | 'rival' | 'superseded' | 'former'

export interface Encounter {
  lead: Lead
  standing: Standing
  ownServers: 'alive' | 'gone'
  /** Where the join addresses have led besides: to the agent's own pool, to silence, or nowhere. */
  restOfList: 'own-pool' | 'silent' | 'none'
  hasJoinAddresses: boolean
  /** The other cluster has the data ID of the agent's own. */
  hasSameData: boolean
  /** It has a server at each address of the agent's servers. */
  hasAllAddresses: boolean
  /** It was found at an address that has led to the agent's own pool. */
  isAtKnownAddress: boolean
  /** Its servers are as many as a majority of the agent's, or for the former cluster, of those that it had. */
  hasQuorum: boolean
  /** The agent's servers have had the time to boot after a power failure. */
  hasWaited: boolean
  /** Since the agent's start. */
  hasSeenOwnServer: boolean
}

/** An agent moves because its operator wants it to, follows the successor of its cluster, or returns from one. */
export type Change = 'move' | 'follow' | 'return'

const LIST = ['new-list', 'known-list'] as const
const NOT_OWN_POOL = ['silent', 'none'] as const

const RESTORED_RIVAL = { ownServers: 'gone', standing: 'rival', lead: 'known-list', hasSameData: true } as const

const RULES: DecisionTable<Change, Encounter> = [
  ['return', { standing: 'former', lead: LIST, restOfList: NOT_OWN_POOL }],
  // One old server that is switched on by mistake must not draw the agents away.
  ['return', { standing: 'former', lead: [...LIST, 'memory'], hasQuorum: true }],

  ['move', { lead: 'new-list', restOfList: NOT_OWN_POOL }],

  // A new list may name other stranded agents too.
  ['follow', { ownServers: 'gone', lead: ['operator', 'new-list'] }],
  ['follow', { ownServers: 'gone', hasAllAddresses: true }],
  ['follow', { ownServers: 'gone', standing: 'new', lead: 'incoming-join' }],
  ['follow', { ownServers: 'gone', standing: 'new', hasSameData: true }],
  ['follow', { ownServers: 'gone', standing: 'new', isAtKnownAddress: false, hasJoinAddresses: false }],
  // A smaller cluster there is probably one server that has lost its disk, and has booted before the others.
  ['follow', { ownServers: 'gone', standing: 'new', isAtKnownAddress: true, hasQuorum: true }],
  ['follow', { ownServers: 'gone', standing: 'new', isAtKnownAddress: true, hasWaited: true }],
  // The operator has restored a backup into such a server, and has stopped the others.
  ['follow', { ...RESTORED_RIVAL, restOfList: 'none' }],
  // One at a spare address may be a standby, to which an outage or a partition must not hand a running agent.
  ['follow', { ...RESTORED_RIVAL, hasSeenOwnServer: false }],
]

/** @returns undefined if the agent stays */
export function decideChange(encounter: Encounter): Change | undefined {
  return decide(RULES, encounter)
}
