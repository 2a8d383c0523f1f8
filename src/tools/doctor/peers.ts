/** Pairs the servers of the Raft configuration with the members of gossip, for `consul doctor` and `consul status`. */
import type { AgentMember, RaftServer } from '../../api/index.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { type AgentSelf, isAlive, isServer } from './facts.ts'

/** The ID is "" if only the address could be read. */
export type Peer = Pick<RaftServer, 'ID' | 'Address'>

/**
 * `moved`: a live member has its ID at another address. `replaced`: one has its address with another ID. `demoted`: it
 * runs as a client agent. `down`: it has failed or left. `unknown`: no member has its ID or address.
 */
export type PeerState = 'alive' | 'moved' | 'replaced' | 'demoted' | 'down' | 'unknown'

export interface PairedPeer extends Peer {
  state: PeerState
  member: AgentMember | undefined
}

export const hostOf = (address: string): string => address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
export const rpcAddressOf = ({ Addr, Tags }: AgentMember): string => joinHostPort(Addr, Tags.port ?? '')

/** @returns also the live servers that are none of the peers */
export function pairPeers(
  peers: readonly Peer[],
  members: readonly AgentMember[],
): { paired: PairedPeer[]; outsiders: AgentMember[] } {
  const paired = peers.map(({ ID, Address }): PairedPeer => {
    const hasAddress = (member: AgentMember) => isServer(member) && rpcAddressOf(member) === Address
    const hasId = (member: AgentMember) => (ID === '' ? hasAddress(member) : member.Tags.id === ID)
    const rules: [PeerState, (member: AgentMember) => boolean][] = [
      ['alive', (member) => isAlive(member) && hasId(member) && hasAddress(member)],
      ['moved', (member) => isAlive(member) && hasId(member) && isServer(member)],
      ['demoted', (member) => isAlive(member) && hasId(member)],
      // Addresses may have changed hands among the peers.
      [
        'replaced',
        (member) => isAlive(member) && hasAddress(member) && peers.every((each) => each.ID !== member.Tags.id),
      ],
      ['down', hasId],
    ]
    const [state = 'unknown', matches] = rules.find(([, each]) => members.some(each)) ?? []
    return { ID, Address, state, member: matches && members.find(matches) }
  })
  const isPaired = new Set(paired.map(({ member }) => member))
  return { paired, outsiders: members.filter((member) => isServer(member) && isAlive(member) && !isPaired.has(member)) }
}

/** A server's own Raft configuration, from the text that `consul info` shows. */
export function peersOf({ Stats }: AgentSelf): Peer[] | undefined {
  const entries = Stats.raft?.latest_configuration?.matchAll(/ ID:(\S+) Address:([^\s}]+)/g)
  return entries && Array.from(entries, ([, ID, Address]) => ({ ID: ID!, Address: Address! }))
}
