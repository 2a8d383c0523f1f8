/** Checks of the links between agents: servers that are down, closed ports, and TLS handshakes that fail. */
import type { LinkReport } from '../../../api/index.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { type Check, type Diagnosis, type Facts, hasLeader, isAlive, reportsOf } from '../facts.ts'
import { oneLine, type Severity } from '../finding.ts'
import { LAST_RESORT, listOf, systemctl } from '../wording.ts'

type Link = LinkReport & { from: string }
type RpcLink = Pick<Link, 'from' | 'Node' | 'Address' | 'RpcPort' | 'Rpc'>

const PORTS = 'guides/ports.md#firewall-rules'

function linksOf(facts: Facts, explained: ReadonlySet<string>, pool: Link['Pool']): Link[] {
  const all = reportsOf(facts).flatMap(({ name, report }) => report.Links.map((link) => ({ ...link, from: name })))
  const from = facts.agents[0]?.name ?? 'This machine'
  const ofMachine = (facts.machineLinks ?? []).filter(({ Node }) => Node !== from).map((link) => ({ ...link, from }))
  // A client agent has no list of the WAN's members, but the servers' links show which of them respond.
  const live = [
    ...[...(facts.members ?? []), ...(facts.wanMembers ?? [])].filter(isAlive),
    ...all
      .filter(({ GossipUdp }) => GossipUdp === '')
      .map(({ Node, Address, GossipPort }) => ({ Name: Node, Addr: Address, Port: GossipPort })),
  ]
  // Gossip lists a server's former name for days, while its successor responds at that address.
  const isSucceeded = ({ Node, Address, GossipPort, GossipUdp }: Link) =>
    GossipUdp !== '' &&
    live.some((each) => each.Name !== Node && each.Addr === Address && each.Port === GossipPort) &&
    !facts.agents.some(({ name }) => name === Node)
  return [...all.filter((link) => !isSucceeded(link)), ...ofMachine].filter(
    ({ Pool, Node, from }) => Pool === pool && !explained.has(Node) && !explained.has(from),
  )
}

const isDead = ({ GossipTcp, GossipUdp, Rpc, RpcPort }: Link) =>
  GossipTcp !== '' && GossipUdp !== '' && (Rpc !== '' || RpcPort === 0)

export const severityOf = (facts: Facts): Severity => (hasLeader(facts) ? 'warning' : 'critical')

/** "a and b cannot reach c", for links that fail in the same way. */
const whoAndWhom = (links: readonly RpcLink[]) => [
  listOf(links.map(({ from }) => from)),
  listOf(links.map(({ Node }) => Node)),
]

const EVIDENCE_MAX = 6

function evidenceOf<L extends RpcLink>(links: readonly L[], detail: (link: L) => string): string[] {
  return links.slice(0, EVIDENCE_MAX).map((link) => `${link.from} to ${link.Node}: ${oneLine(detail(link))}`)
}

/** A server that nobody reaches on any port. */
export const serversDown: Check = function* (facts, explained) {
  const links = linksOf(facts, explained, 'lan').filter(({ RpcPort }) => RpcPort > 0)
  const isInRaft = (name: string) =>
    facts.raft?.some(({ Node, Address }) => Node === name || name.endsWith(Address)) ?? true
  const isDown = (name: string) =>
    links.every((link) => link.Node !== name || isDead(link)) && !facts.agents.some((agent) => agent.name === name)
  // A failed server that is no longer in Raft was removed, and is reported as missing unless it has been replaced.
  const down = links.filter(({ Node }) => isDown(Node))
  const members = down.filter(({ Node }) => isInRaft(Node) || facts.raft?.length === 0)
  if (members.length === 0) return
  const byName = [...new Map(members.map((link) => [link.Node, link])).values()]
  const areStopped = byName.every(({ Rpc }) => /refused/.test(Rpc))
  const subject = `${listOf(byName.map(({ Node }) => Node))} ${byName.length === 1 ? 'is' : 'are'}`
  const advice = areStopped
    ? 'Start the agent there. If it does not start, run "sudo consul doctor" on its machine.'
    : 'Check whether the machine is off, the process is paused, or a firewall drops all its traffic.'
  const remedy = `${advice} If its address has changed, run "consul join ADDRESS", or set retry_join and restart, which needs no token.`
  const [own] = facts.agents
  // Servers that were recreated elsewhere may well have a leader.
  const isStranded = own?.Config.Server === false && down.length === links.length
  const withoutLeader = isStranded
    ? `, or now at another address, and ${own.name} knows no other server and does not find new ones by itself`
    : ', so the datacenter has no leader'
  const consequence = hasLeader(facts) ? '' : withoutLeader
  yield {
    Severity: severityOf(facts),
    Check: 'server-down',
    Summary: `${subject} ${areStopped ? 'not running' : 'not responding on any port'}${consequence}.`,
    Evidence: evidenceOf(byName, ({ Rpc }) => Rpc),
    Remedy: `${remedy} ${hasLeader(facts) ? 'If it is lost for good, replace it.' : LAST_RESORT}`,
    Commands: areStopped ? byName.flatMap(({ Address }) => systemctl(facts, 'start', Address)) : [],
    Manual: hasLeader(facts) ? 'guides/failures.md#find-the-unhealthy-server' : 'guides/recovery.md#loss-of-quorum',
    explains: down.map(({ Node }) => Node),
  }
}

/** By the error of an RPC connection: the check, the cause with `%` for the agents that dial, and the remedy. */
const TLS_CAUSES: readonly [error: RegExp, check: string, cause: string, remedy: string][] = [
  [
    /has expired|not yet valid/,
    'certificate',
    'has expired or is not yet valid by the clock of %',
    "Compare the machines' clocks. If they are right, renew the certificate and send the server SIGHUP, since consul reload may fail without a leader.",
  ],
  [
    /unknown authority/,
    'tls',
    'is signed by a CA that % does not trust',
    'Put the same CA in ca_file on all agents, or issue the certificate from that CA. Then send the agent SIGHUP.',
  ],
  [
    /certificate is valid for |not valid for any|legacy Common Name/,
    'tls',
    'lacks the name server.DATACENTER.DOMAIN, which % requires',
    'Issue it with "consul tls cert create -server -dc=DATACENTER", and send the server SIGHUP.',
  ],
  [
    /x509/,
    'tls',
    'is refused by %',
    'Issue a new one with "consul tls cert create -server", and send the server SIGHUP.',
  ],
]
/** The server accepted the connection and then ended it. */
const HUNG_UP = /tls:|EOF|closed|reset|session shutdown|EPIPE|broken pipe/i

/** One finding for each way in which connections to RPC ports fail. */
export function* rpcFindings(failed: readonly RpcLink[], Severity: Severity): Iterable<Diagnosis> {
  let rest = failed
  function take(pattern: RegExp) {
    const links = rest.filter(({ Rpc }) => pattern.test(Rpc))
    rest = rest.filter((link) => !links.includes(link))
    const [from = '', to = ''] = whoAndWhom(links)
    const base = { Severity, Evidence: evidenceOf(links, ({ Rpc }) => Rpc), explains: links.map(({ Node }) => Node) }
    return links.length === 0
      ? []
      : [{ from, to, port: links[0]!.RpcPort, base, dialers: links.map((link) => link.from) }]
  }
  for (const [pattern, Check, cause, Remedy] of TLS_CAUSES) {
    for (const { from, to, base } of take(pattern)) {
      const Summary = `The certificate of ${to} ${cause.replace('%', () => from)}.`
      yield { ...base, Check, Summary, Remedy, Manual: 'guides/tls.md#renew-certificates' }
      // That server's own connections are refused for the same reason.
      rest = rest.filter((link) => !base.explains.includes(link.from))
    }
  }
  for (const { from, to, base } of take(HUNG_UP)) {
    const Summary = `The RPC connections of ${from} are rejected by ${to}, whose TLS settings they do not meet.`
    const Remedy =
      'A server with verify_incoming needs the other agent to have verify_outgoing, and a valid certificate from a CA in its ca_file. Its log has the exact reason.'
    yield { ...base, Check: 'tls', Summary, Remedy, Manual: 'guides/troubleshooting.md#tls' }
  }
  for (const { from, to, port, base, dialers } of take(/./)) {
    const Remedy = `Open TCP port ${port} of the servers to all agents. If it is open, check whether the network drops large packets (a wrong MTU).`
    yield {
      ...base,
      explains: [...base.explains, ...dialers],
      Check: 'rpc-port',
      Summary: `${from} cannot reach the RPC port ${port} of ${to}.`,
      Remedy,
      Manual: PORTS,
    }
  }
}

/** Links to a server that is not in Raft and does not respond at all are the remains of a removed server. */
function linksToMembers(facts: Facts, explained: ReadonlySet<string>): Link[] {
  const links = linksOf(facts, explained, 'lan')
  const responds = (name: string) => links.some((link) => link.Node === name && !isDead(link))
  return links.filter(({ Node }) => responds(Node) || facts.agents.some(({ name }) => name === Node))
}

export const rpcPorts: Check = (facts, explained) =>
  rpcFindings(
    linksToMembers(facts, explained).filter(({ Rpc }) => Rpc !== ''),
    severityOf(facts),
  )

/** The servers reach the agent on neither protocol, although it reaches them. */
export const advertisedAddress: Check = function* (facts, explained) {
  const [own] = facts.agents
  const inbound = linksOf(facts, explained, 'lan').filter(({ Node }) => Node === own?.name)
  if (inbound.length === 0 || !inbound.every(isDead)) return
  const { Node, Address, GossipPort } = inbound[0]!
  yield {
    Severity: 'critical',
    Check: 'gossip-port',
    Summary: `No server can reach ${Node} at the address that it advertises, ${joinHostPort(Address, GossipPort)}.`,
    Evidence: evidenceOf(inbound, ({ GossipTcp }) => GossipTcp),
    Remedy: `Set bind_addr or advertise_addr to an address that the servers can reach, and open its TCP and UDP port ${GossipPort}.`,
    Manual: PORTS,
    explains: [Node],
  }
}

/** A server's own test, which needs no other server. */
export const unreachedAddress: Check = function* ({ agents: [own] }, explained) {
  const unreached = own?.report?.UnreachedAddress
  if (own === undefined || unreached === undefined || explained.has(own.name)) return
  yield {
    Severity: 'critical',
    Check: 'advertise-address',
    Summary: `${own.name} cannot be reached at the address that it advertises, ${joinHostPort(unreached.Address, unreached.Port)}.`,
    Evidence: ['it does not listen at that address itself, and no gossip packet that was sent there has arrived'],
    Remedy: `Correct advertise_addr, and restart the agent. If the address is that of a NAT or of a container's host, forward TCP and UDP port ${unreached.Port}, and the RPC port.`,
    Manual: PORTS,
    explains: [own.name],
  }
}

function* gossipFindings(links: readonly Link[], Check: string): Iterable<Diagnosis> {
  const failed = links.filter(({ GossipTcp, GossipUdp }) => GossipTcp !== '' || GossipUdp !== '')
  if (failed.length === 0) return
  const [from, to] = whoAndWhom(failed)
  const base = { Severity: 'warning', explains: failed.flatMap(({ Node, from }) => [Node, from]) } as const
  if (failed.some(({ GossipTcp }) => /decrypt|encrypt/i.test(GossipTcp))) {
    const Summary = `${from} and ${to} do not have each other's gossip key.`
    const Remedy =
      'Give all agents the same keys: rename serf/*.keyring in the data_dir of the one that differs, copy those of a working agent there, and restart it.'
    const Evidence = evidenceOf(failed, ({ GossipTcp }) => GossipTcp)
    yield { ...base, Check: 'keyring', Summary, Evidence, Remedy, Manual: 'guides/tls.md#rotate-the-gossip-key' }
    return
  }
  const protocolsOf = ({ GossipTcp, GossipUdp }: Link) => [...(GossipTcp ? ['TCP'] : []), ...(GossipUdp ? ['UDP'] : [])]
  const port = failed[0]!.GossipPort
  const protocols = listOf(failed.flatMap(protocolsOf))
  const names = [...new Set(base.explains)]
  const common = names.filter((name) => failed.every((link) => link.from === name || link.Node === name))
  const [culprit] = common.length === 1 ? common : []
  const Summary =
    culprit === undefined
      ? `${from} cannot reach the gossip port ${port} of ${to} over ${protocols}.`
      : `The gossip port ${port} is closed for ${protocols} between ${culprit} and ${listOf(names.filter((name) => name !== culprit))}; suspect ${culprit}.`
  yield {
    ...base,
    Check,
    Summary,
    Evidence: evidenceOf(failed, (link) => `${protocolsOf(link).join(' and ')}: ${link.GossipTcp || link.GossipUdp}`),
    Remedy: `Open TCP and UDP port ${port} between these machines in both directions, and check that the agents run.`,
    Manual: PORTS,
  }
}

export const gossipPorts: Check = (facts, explained) => gossipFindings(linksToMembers(facts, explained), 'gossip-port')

/**
 * Without federation nothing may need that port: the address can be there only for `translate_wan_addrs`, and a NAT may
 * not route a server's own packets back. If no other datacenter responds at all, the fault may be theirs.
 */
export const unreachedWanAddress: Check = function* (facts, explained) {
  for (const { name, report, Config, DebugConfig } of reportsOf(facts)) {
    const unreached = report.UnreachedWanAddress
    if (unreached === undefined || explained.has(name)) continue
    const links = report.Links.filter(({ Pool }) => Pool === 'wan')
    const reached = links.filter(({ GossipTcp }) => GossipTcp === '').map(({ Node }) => Node)
    const isConfirmed = reached.length > 0
    const isNeeded = isConfirmed || (links.length === 0 && Boolean(DebugConfig.RetryJoinWAN?.length))
    const address = joinHostPort(unreached.Address, unreached.Port)
    const doubt = isConfirmed ? '' : ' This is harmless without federation, or if only its own packets fail at a NAT.'
    yield {
      Severity: isNeeded ? 'warning' : 'info',
      Check: 'advertise-address',
      Summary: `No gossip reaches ${name} at ${address}, which it advertises to other datacenters (advertise_addr_wan).`,
      Evidence: [
        'it does not listen at that address itself, and no gossip packet that was sent there has arrived',
        ...(isConfirmed ? [`it can connect to ${listOf(reached)}`] : []),
      ],
      Remedy: `Correct advertise_addr_wan, and restart the agent. If the address is that of a NAT, forward TCP and UDP port ${unreached.Port}, and the RPC port.${doubt}`,
      Manual: PORTS,
      ...(isConfirmed && { explains: [name, `${name}.${Config.Datacenter}`] }),
    }
  }
}

/** From here, a server that was replaced under another name, ID and address looks like one that is down. */
export const wanGossipPorts: Check = function* (facts, explained) {
  const links = linksOf(facts, explained, 'wan')
  const removal = links.some(isDead) ? ' If a server is gone for good, run "consul force-leave -wan NAME".' : ''
  for (const finding of gossipFindings(links, 'federation')) yield { ...finding, Remedy: finding.Remedy + removal }
}

export const dnsPort: Check = ({ closedDnsPort }) => (closedDnsPort === undefined ? [] : [closedDnsPort])
