/** Checks of an agent that cannot join its datacenter, or cannot get its certificate there. */

import { dirname } from 'node:path'
import { joinRemedy, OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { type Check, type Diagnosis, type Facts, isAlive, isServer, THIS_AGENT } from '../facts.ts'
import { oneLine, shell } from '../finding.ts'
import { systemctl } from '../wording.ts'
import { rpcFindings } from './links.ts'
import { isRefused } from './startup.ts'

const CANNOT_JOIN = {
  Severity: 'critical',
  explains: [THIS_AGENT],
  Manual: 'guides/troubleshooting.md#joining-and-gossip',
} as const

/**
 * By the error of a join: the check, the cause with `%` for the match's group, and the remedy. The first that matches
 * any address counts.
 */
const CAUSES: readonly [error: RegExp, check: string, cause: string, remedy: string][] = [
  [/No installed keys could decrypt/, 'gossip-key', "its gossip key is not the cluster's", ''],
  [/Remote state is encrypted/, 'gossip-key', 'it has no gossip key, while the cluster has one', ''],
  [/remote state is not encrypted/, 'gossip-key', 'it has a gossip key, while the cluster has none', ''],
  [
    /wrong datacenter '(.*?)'/,
    'datacenter',
    "its datacenter is not the cluster's, which is %",
    'Correct "datacenter", and restart the agent. Servers of another datacenter join with retry_join_wan.',
  ],
  [
    /conflicting node ID/,
    'node-conflict',
    'another agent has its node ID',
    'This happens when a machine image includes data_dir. Stop the agent, rename the file node-id there, and start it again.',
  ],
  [
    /name conflicts/,
    'node-conflict',
    'another agent has its node name',
    'Set a unique node_name, and restart the agent.',
  ],
  [
    /invalid msgType|expected pushPull/,
    'join-address',
    'retry_join names a port that is not a gossip port',
    'Use the port 8301, or leave the port out.',
  ],
  [
    /no response within 4s/,
    'join-address',
    'the servers accept its connections, but their replies do not arrive',
    'Check whether they are paused or overloaded, and whether the network drops large packets (a wrong MTU).',
  ],
  [
    /no such host/,
    'join-address',
    'a name in retry_join does not resolve',
    "Correct the name, or the machine's resolver. Joins use neither recursors nor the agent's own DNS.",
  ],
  [
    /./,
    'join-address',
    'no address in retry_join accepts it',
    'Check the addresses, that the servers run, and that their TCP port 8301 is open to this machine.',
  ],
]

function joinFinding(name: string, errors: readonly string[]): Diagnosis {
  const [pattern, Check, cause, remedy] = CAUSES.find(([each]) => errors.some((error) => each.test(error)))!
  const error = errors.find((each) => pattern.test(each))!
  const general = joinRemedy(error) ?? ''
  const Remedy = remedy || `${general[0]!.toUpperCase()}${general.slice(1)}.`
  return {
    ...CANNOT_JOIN,
    Check,
    Summary: `${name} cannot join, because ${cause.replace('%', () => pattern.exec(error)?.[1] ?? '')}.`,
    explains: [THIS_AGENT, name],
    Evidence: errors.map(oneLine),
    Remedy,
  }
}

/** The members refuse the agent's new address, because they still know it at the old one. */
function changedAddress(
  { ownAddresses }: Facts,
  name: string,
  advertised: string | undefined,
  errors: readonly string[],
): Diagnosis | undefined {
  const known = errors.flatMap(
    (error) => /conflicts with another node at \[?([^\s\]]+)\]?:\d+/.exec(error)?.[1] ?? [],
  )[0]
  if (known === undefined || known === advertised || !ownAddresses.includes(known)) return undefined
  return {
    ...CANNOT_JOIN,
    Check: 'advertise-address',
    Summary: `${name} cannot join, because it advertises ${advertised}, while the cluster knows it at this machine's ${known}.`,
    Evidence: errors.map(oneLine),
    Remedy: `Correct advertise_addr or bind_addr. If the new address is right, run "${shell`consul force-leave -prune ${name}`}" elsewhere. Then restart the agent.`,
    explains: [THIS_AGENT, name],
  }
}

function noAddresses(): Diagnosis {
  const Summary = 'The agent knows no server, and retry_join names none.'
  const Remedy = "Set retry_join to the servers' addresses, and restart the agent."
  return { ...CANNOT_JOIN, Check: 'join-address', Summary, Evidence: [], Remedy }
}

function findsNobody({ peers }: Facts, error: string): boolean {
  return (peers?.length ? /refused|own address|timeout|no route|unreachable|no response/ : /refused|own address/).test(
    error,
  )
}

/** What this command has found by trying the agent's configuration. */
export const joinByConfiguration: Check = function* (facts, explained) {
  const { join, agent, inUse } = facts.local ?? {}
  if (join === undefined || agent === undefined || explained.has(THIS_AGENT)) return
  // An agent that knows servers has tested its links to them, which says more.
  if (facts.agents[0]?.report?.Links.length) return
  // A client agent that has learned from a server that there is no leader has joined.
  if (facts.leader === '' && !agent.isServer) return
  const { attempts, refusal, staleKeyring, servers } = join
  const isRunning = facts.connectionError === undefined || inUse !== undefined
  // A server finds nobody if it is the first of its cluster, or if the others are down. Later checks tell which.
  const hasNobody = attempts.every(({ error }) => findsNobody(facts, error))
  if (agent.isServer && hasNobody) return
  if (staleKeyring !== undefined) {
    yield {
      ...CANNOT_JOIN,
      Check: 'gossip-key',
      Summary: `The agent cannot join, because it uses an outdated gossip key from ${staleKeyring}.`,
      Evidence: ['the cluster accepts the key in "encrypt", which an agent reads only at its first start'],
      Remedy: 'Rename the keyring files, and restart the agent.',
      Commands: facts.hasUnit
        ? [
            shell`sudo find ${dirname(staleKeyring)} -name '*.keyring' -execdir mv -T {} {}.old ';'`,
            ...systemctl(facts, 'restart'),
          ]
        : [],
    }
  } else if (attempts.length === 0) {
    if (isRunning) yield noAddresses()
  } else if (refusal !== undefined)
    yield changedAddress(facts, agent.name, agent.advertised, [refusal]) ?? joinFinding(agent.name, [refusal])
  else if (attempts.every(({ error }) => error !== ''))
    yield joinFinding(
      agent.name,
      attempts.map(({ address, error }) => `${address}: ${error}`),
    )
  else if (servers.length > 0 && servers.every(({ Rpc }) => Rpc !== '')) {
    const links = servers.map((server) => ({ ...server, from: agent.name }))
    for (const finding of rpcFindings(links, 'critical')) yield { ...finding, explains: [THIS_AGENT] }
  }
}

/** An agent with `auto_encrypt` opens no port until the servers have issued its certificate. */
export const issuedCertificate: Check = function* (facts, explained) {
  const { local } = facts
  const refusal = local?.join?.certificateRefusal
  if (refusal === undefined || local?.agent === undefined || explained.has(THIS_AGENT)) return
  const { name, lacksAgentToken } = local.agent
  const because = (Check: string, cause: string, Remedy: string, Evidence = [refusal]): Diagnosis => ({
    ...CANNOT_JOIN,
    Check,
    Summary: `The agent gets no certificate from the servers, because ${cause}.`,
    Evidence,
    Remedy,
    Manual: 'guides/tls.md#certificates-for-client-agents',
  })
  const newToken = `Create a token with -node-identity=${name}:DATACENTER, put it in acl.tokens.agent, and restart the agent.`
  if (/AllowTLS|Connect must be enabled/.test(refusal))
    yield because(
      'tls',
      'they do not issue any',
      'Set auto_encrypt.allow_tls on every server, and restart them one by one.',
    )
  // An agent that listens has its certificate.
  else if (!isRefused(facts)) return
  else if (/No cluster leader/.test(refusal))
    yield because('server-down', 'they have no leader', 'Run this command on a server.')
  else if (/ACL not found/.test(refusal)) yield because('agent-token', 'its agent token does not exist', newToken)
  else if (lacksAgentToken)
    yield because('agent-token', 'it has no agent token', newToken, ['acl.tokens.agent is not set'])
  else if (!/no PEM-encoded data/.test(refusal))
    yield because('tls', 'they refuse its request', "Read the leader's log.")
  else if (local.inUse !== undefined) {
    const evidence = ['the servers accept the connection and know the token, but the agent is still waiting']
    yield because('agent-token', `its agent token probably lacks node:write on ${name}`, newToken, evidence)
  }
}

const JOIN_FAILURE = /couldn't join|Join cluster failed|name conflicts with another node/

/** What a running agent has logged about its own attempts. */
export const joinByLog: Check = function* (facts, explained) {
  const [own] = facts.agents
  if (explained.has(THIS_AGENT) || facts.connectionError !== undefined || !isAlone(facts)) return
  const logged = own?.report?.Log.filter(
    ({ Message, Fields }) => JOIN_FAILURE.test(Message) && !/WAN/.test(Message + Fields.cluster),
  )
  const errors = logged?.map(({ Message, Fields }) => Fields.error ?? Message) ?? []
  if (errors.length > 0) {
    const [name, distinct] = [own?.name ?? 'The agent', [...new Set(errors)]]
    const finding =
      changedAddress(facts, name, own?.DebugConfig.AdvertiseAddrLAN, distinct) ?? joinFinding(name, distinct)
    // A server that finds nobody may be the only one that runs.
    const hasNobody = finding.Check === 'join-address' && errors.every((error) => findsNobody(facts, error))
    if (!own?.Config.Server || !hasNobody) yield finding
  } else if (own?.Config.Server) return
  else if (own !== undefined && !own.DebugConfig.RetryJoinLAN?.length) yield noAddresses()
  else {
    const Remedy = 'To find out why, run "sudo consul doctor -config-dir=DIR" on its machine. That needs no token.'
    const Evidence = [facts.leaderError ?? '']
    yield { ...CANNOT_JOIN, Check: 'join-address', Summary: 'The agent has not joined any server.', Evidence, Remedy }
  }
}

/** A failed join is repeated within this time, by default. */
const RETRY_MS = 45_000

/** A server that leads a cluster of its own, while its configuration names others. */
export const loneLeader: Check = function* ({ leader, agents: [own] }) {
  const failure = own?.report?.Log.find(({ Message, AgeMs }) => Message === "(LAN) couldn't join" && AgeMs < RETRY_MS)
  const error = failure?.Fields.error
  if (!leader || own?.Stats.serf_lan?.members !== '1' || !error || error.includes(OTHER_CLUSTER)) return
  yield { ...joinFinding(own.name, [error]), Severity: 'warning', explains: [] }
}

/** Whether the agent knows no other server, not even a failed one, or the members refuse its name. */
function isAlone({ leader, leaderError, members = [], agents: [own] }: Facts): boolean {
  const others = members.filter((member) => isServer(member) && member.Name !== own?.name)
  const hasNamesake = own?.report?.Log.some(({ Message }) => /name conflicts with another node/.test(Message)) === true
  if (own?.Config.Server) return !leader && (others.length === 0 || hasNamesake)
  const hasLostConflict = own?.report?.Log.some(({ Message }) => /minority in name conflict/.test(Message))
  return (
    hasLostConflict ||
    (/No known Consul servers/.test(leaderError ?? '') && (others.length === 0 || others.some(isAlive)))
  )
}
