/** Compares the members of gossip with the Raft configuration. */
import {
  type Check,
  type Facts,
  hasLeader,
  isAlive,
  isServer,
  lasting,
  seesAllMembers,
  statusOf,
  THIS_AGENT,
} from '../facts.ts'
import { hostOf, type Peer, type PeerState, pairPeers, peersOf, rpcAddressOf } from '../peers.ts'
import { BACKUP, LAST_RESORT, listOf } from '../wording.ts'
import { severityOf } from './links.ts'

const OPERATIONS = 'guides/operations.md#servers'
const QUORUM = 'guides/recovery.md#loss-of-quorum'
const JOIN =
  'Run "consul join ADDRESS" with the present address of each other server, or put those in retry_join and restart, which needs no token.'

/** The leader's own configuration if it has reported, since any other may be out of date. */
function configurationOf({ agents, leader, raft, peers = [] }: Facts): Peer[] {
  const leading = agents.find(
    ({ Stats }) => Stats.raft?.state === 'Leader' && (!leader || Stats.consul?.leader_addr === leader),
  )
  return (
    (leading && peersOf(leading)) ??
    raft ??
    (agents[0] && peersOf(agents[0])) ??
    peers.map((Address) => ({ ID: '', Address }))
  )
}

/** A server without a leader that is not where Raft has it. It needs no token if the configuration was given. */
export const movedServer: Check = function* (facts, explained) {
  const {
    agents: [own],
    local,
    members = [],
    machineLinks = [],
  } = facts
  const advertised = own?.DebugConfig.AdvertiseAddrLAN ?? local?.agent?.advertised
  const peers = configurationOf(facts)
  if (hasLeader(facts) || explained.has(THIS_AGENT) || !(own?.Config.Server ?? local?.agent?.isServer)) return
  const name = own?.name ?? local?.agent?.name ?? ''
  const knowsOthers = members.some((member) => isServer(member) && isAlive(member) && member.Name !== name)
  if (knowsOthers || peers.length === 0 || peers.some(({ Address }) => hostOf(Address) === advertised)) return
  const base = {
    Severity: 'critical',
    Manual: OPERATIONS,
    explains: [THIS_AGENT, name, ...peers.map(({ Address }) => Address), ...machineLinks.map(({ Node }) => Node)],
  } as const
  const Evidence = [
    `it advertises ${advertised}, and its Raft configuration has ${listOf(peers.map(({ Address }) => Address))}`,
  ]
  const areAllPresent = peers.every((peer) =>
    machineLinks.some(({ Address, Rpc }) => Address === hostOf(peer.Address) && Rpc === ''),
  )
  yield areAllPresent
    ? {
        ...base,
        Check: 'node-conflict',
        Summary: `${name} has no leader, and is not one of the servers of its own Raft configuration, so it may be a copy of one.`,
        Evidence: [...Evidence, 'each of those addresses accepts connections'],
        Remedy:
          'If it is a copy, stop it, and set a new server up with its own node_name and data_dir. Otherwise check advertise_addr.',
      }
    : {
        ...base,
        Check: 'advertise-address',
        Summary: `${name} has no leader, because its address has changed, and it has not found the other servers again.`,
        Evidence,
        Remedy: `${JOIN} The servers keep their data. If the new address is a mistake, correct advertise_addr or bind_addr.`,
      }
}

/** By a peer's state: the check, the cause with `%` for the servers, and the remedy. */
const CAUSES: Record<Exclude<PeerState, 'alive'>, [check: string, cause: string, remedy: string]> = {
  replaced: [
    'raft-members',
    '% returned with another node ID, as after the loss of data_dir, while Raft counts on the old one',
    'If the old data_dir still exists, start the server on it, and keep it on persistent storage. A leader replaces the ID by itself.',
  ],
  demoted: [
    'raft-members',
    'Raft counts on %, now running as a client agent',
    'Set server = true there, and restart it.',
  ],
  unknown: [
    'server-down',
    'Raft counts on %, which gossip does not know',
    `Start the servers that do not run. ${JOIN}`,
  ],
  down: [
    'server-down',
    '% failed or left',
    'Start the agent there, or repair its network. If its address has changed, run "consul join ADDRESS", or set retry_join and restart, which needs no token.',
  ],
  moved: [
    'advertise-address',
    'Raft has % at another address than the advertised one',
    'If the new address is a mistake, correct advertise_addr or bind_addr, and restart the server. Otherwise make sure that the others can reach it.',
  ],
}

function* peerDifferences(facts: Facts) {
  const { members = [], raft = [] } = facts
  for (const { ID, Address, state, member } of pairPeers(configurationOf(facts), members).paired) {
    const mayBeHidden = !seesAllMembers(facts) && !raft.some((each) => each.ID === ID && each.Node === '(unknown)')
    if (state === 'alive' || (state === 'unknown' && mayBeHidden)) continue
    const seen = member
      ? `${member.Name} as ${statusOf(member)} at ${member.Addr}, with the ID ${member.Tags.id}`
      : 'no such member'
    yield {
      state,
      Address,
      name: member?.Name ?? `the server at ${Address}`,
      line: `Raft has ${ID || 'a server'} at ${Address}; gossip has ${seen}`,
    }
  }
}

const peersIn = (...states: (keyof typeof CAUSES)[]): Check =>
  function* (facts, explained) {
    if (explained.has(THIS_AGENT)) return
    const all = lasting(facts, peerDifferences).filter(
      ({ name, Address }) => !explained.has(name) && !explained.has(Address),
    )
    for (const state of states) {
      const found = all.filter((each) => each.state === state)
      if (found.length === 0) continue
      const [Check, cause, remedy] = CAUSES[state]
      const removal = `Only if a server is gone for good, ${BACKUP.snapshot}, and run "consul operator raft remove-peer -address=ADDRESS".`
      const mayBeLost = state === 'unknown' || state === 'down' || (state === 'replaced' && !hasLeader(facts))
      yield {
        Severity: severityOf(facts),
        Check,
        Summary: `${cause.replace('%', () => listOf(found.map(({ name }) => name)))}${hasLeader(facts) ? '' : ', and there is no leader'}.`,
        Evidence: found.map(({ line }) => line),
        Remedy: mayBeLost ? `${remedy} ${hasLeader(facts) ? removal : LAST_RESORT}` : remedy,
        Manual: mayBeLost && !hasLeader(facts) ? QUORUM : OPERATIONS,
        explains: found.flatMap(({ name, Address }) => [name, Address]),
        mayPass: hasLeader(facts),
      }
    }
  }

export const changedPeers = peersIn('replaced', 'demoted')
export const absentPeers = peersIn('unknown', 'down')
export const movedPeers = peersIn('moved')

function outsidersOf(facts: Facts) {
  const peers = configurationOf(facts)
  // By addresses alone, a server that has moved looks like a new one.
  if (!peers[0]?.ID) return []
  return pairPeers(peers, facts.members ?? []).outsiders.map((member) => ({
    name: member.Name,
    address: rpcAddressOf(member),
  }))
}

/** Without a leader, nobody lets new servers take the places of those that are gone. */
export const replacedMajority: Check = function* (facts, explained) {
  const names = outsidersOf(facts).map(({ name }) => name)
  const absent = [...peerDifferences(facts)].filter(({ state }) => state === 'unknown' || state === 'down')
  const hasMajority = 2 * absent.length < configurationOf(facts).length
  if (hasLeader(facts) || explained.has(THIS_AGENT) || names.length === 0 || hasMajority) return
  yield {
    Severity: 'critical',
    Check: 'raft-members',
    Summary: `There is no leader, because Raft counts on servers that are gone, and ${listOf(names)} cannot vote in their place with a new node ID.`,
    Evidence: absent.map(({ line }) => line),
    Remedy: `Start the earlier servers on their data_dir, at any address, and let them join. ${LAST_RESORT}`,
    Manual: QUORUM,
    explains: [THIS_AGENT, ...names, ...absent.map(({ name }) => name)],
  }
}

/** Live servers that are not in Raft, and the setting that keeps a leader from adding them. */
export const outsiders: Check = function* (facts, explained) {
  const bootstrapping = (facts.members ?? []).flatMap((each) =>
    isAlive(each) && each.Tags.bootstrap === '1' ? each.Name : [],
  )
  const found = lasting(facts, outsidersOf).filter(({ name }) => !explained.has(name))
  const names = found.map(({ name }) => name)
  const unset =
    'Remove bootstrap, set bootstrap_expect to the number of servers, and restart them one at a time. Keep their data.'
  const mode = `${listOf(bootstrapping)} have bootstrap = true or bootstrap_expect = 1`
  const Evidence = found.map(
    ({ name, address }) => `gossip has ${name} as a live server at ${address}, and Raft does not`,
  )
  const base = { Severity: severityOf(facts), Evidence, Manual: OPERATIONS, explains: names, mayPass: names.length > 0 }
  if (bootstrapping.length > 1 && names.some((name) => bootstrapping.includes(name))) {
    const Summary = `The leader does not add ${listOf(names)} to the cluster, because ${mode}, which only one server may.`
    yield { ...base, Severity: 'critical', Check: 'bootstrap', Summary, Remedy: unset }
  } else if (names.length > 0) {
    const Summary = `The Raft configuration lacks ${listOf(names)}, and this command cannot tell why.`
    const Remedy = 'Only a leader adds servers. If there is one and this lasts, its log has the reason.'
    yield { ...base, Check: 'raft-members', Summary, Remedy }
  } else if (bootstrapping.length > 1 && hasLeader(facts) && !bootstrapping.some((name) => explained.has(name))) {
    const Summary = `${mode}, so one of them that is removed from the cluster would not be added again.`
    yield {
      ...base,
      Check: 'bootstrap',
      Summary,
      Evidence: ['they are in one Raft configuration, which has a leader'],
      Remedy: unset,
    }
  }
}
