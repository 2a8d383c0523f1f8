/** Checks of the servers as a group: their bootstrap, quorum, health, versions and replicas. */

import { CLUSTER_TAG } from '../../../model/cluster/identity.ts'
import { isOutdated, OUTDATED_REMEDY, releaseName, releaseOf } from '../../../model/cluster/release.ts'
import { FEATURE_TAG, PREVIOUS_LEVEL, PRIMARY_TAG } from '../../../model/features.ts'
import { type Check, type Facts, isAlive, isServer, PRIMARY, REPLICATION, THIS_AGENT } from '../facts.ts'
import { shell } from '../finding.ts'
import { hostOf, peersOf } from '../peers.ts'
import { BACKUP, firstLines, listOf, relativeTime, systemctl } from '../wording.ts'
import { currentErrors } from './recurring.ts'

const OPERATIONS = 'guides/operations.md#servers'

/** Before the first election no token exists, so the members may be known only through the configuration. */
function aliveServers({ members = [], local }: Facts) {
  return (members.length > 0 ? members.filter(isAlive) : (local?.join?.members ?? [])).filter(isServer)
}

/** The files of `consul cluster init` start one cluster, once. Without a leader, the log may not be readable. */
function copiedSetup({ local }: Facts, logged = '') {
  const { directory, state } = local?.voidPermit ?? {}
  if (state === undefined && !logged.includes('has been used before or is a copy')) return undefined
  const cause = state === 'copied' ? 'are a copy' : 'are a copy or have been used before'
  return {
    Summary: `There is no leader here, because the files from "consul cluster init" ${cause}, and only the original starts a cluster, once.`,
    Evidence: [
      'the server has no Raft log',
      state === undefined ? logged : `the permit for the first start in ${directory} was ${state}`,
    ],
    Remedy:
      'To add this machine to a cluster, move the copied files away, and run "consul cluster join" with a token from "consul cluster token create". If this is the original server and its cluster runs, name another server in retry_join. Only if no such cluster exists, start the agent once with -bootstrap for a new, empty one.',
  }
}

export const bootstrap: Check = function* (facts, explained) {
  const servers = aliveServers(facts)
  const names = servers.map(({ Name }) => Name)
  const base = {
    Severity: 'critical',
    Check: 'bootstrap',
    Manual: OPERATIONS,
    explains: [THIS_AGENT, ...names],
  } as const
  const wasNeverFormed = facts.leader === '' && facts.peers?.length === 0
  const isFormedElsewhere =
    facts.agents.some((agent) => peersOf(agent)?.length) || servers.some(({ Tags }) => Tags[CLUSTER_TAG])
  if (!wasNeverFormed || explained.size > 0) return
  const bootstrapping = servers.flatMap(({ Name, Tags }) => (Tags.bootstrap === '1' ? Name : []))
  const logged = facts.agents[0]?.report?.Log.find(({ Message }) =>
    /^not starting a cluster(:|, because)/.test(Message),
  )
  const copy = copiedSetup(facts, logged?.Message)
  if (copy !== undefined) {
    yield { ...base, ...copy }
    return
  }
  if (servers.length === 0 || isFormedElsewhere || bootstrapping.length > 0 || logged !== undefined) {
    yield {
      ...base,
      Summary:
        'There is no leader here, because the server has no Raft log: it has neither started a cluster nor been added to one.',
      Evidence: [
        ...(logged ? [logged.Message] : []),
        ...(bootstrapping.length > 1
          ? [`${listOf(bootstrapping)} are in bootstrap mode, which only one server may be`]
          : []),
      ],
      Remedy:
        'If its cluster runs, name a server in retry_join, and give this one its own node_name and no bootstrap. A copied or reused configuration from "consul cluster init" starts no cluster, which this command finds with -config-dir. For a new cluster, start as many servers as bootstrap_expect says. The server\'s log says what it waits for.',
    }
    return
  }
  const expected = new Set(servers.map(({ Tags }) => Number(Tags.expect ?? 0)).filter((count) => count > 0))
  const [count = 0] = expected
  const Evidence = servers.map(({ Name, Tags }) => `${Name} has bootstrap_expect = ${Tags.expect ?? 0}`)
  const setExpect = 'Set bootstrap_expect to the number of servers on each of them, and restart them.'
  if (expected.size > 1)
    yield {
      ...base,
      Summary: 'There is no leader, because the servers differ in bootstrap_expect.',
      Evidence,
      Remedy: setExpect,
    }
  else if (count === 0)
    yield {
      ...base,
      Summary: 'There is no leader, because no server has bootstrap_expect.',
      Evidence,
      Remedy: setExpect,
    }
  else if (servers.length < count) {
    const Summary = `There is no leader, because only ${servers.length} of the ${count} servers of bootstrap_expect have joined.`
    yield {
      ...base,
      Summary,
      Evidence,
      Remedy: 'Start the other servers. If they run, run this command there to see why they cannot join.',
    }
  }
}

export const missingServers: Check = function* (facts, explained) {
  for (const { Name, Address, RemovedAt, Problem } of facts.autopilot?.Missing ?? []) {
    if (explained.has(Name)) continue
    const dismiss = shell`consul operator autopilot dismiss ${Name}`
    yield {
      Severity: 'warning',
      Check: Problem?.Kind === 'certificate' ? 'certificate' : 'server-down',
      Summary: `${Name} is missing: ${Problem?.Detail ?? 'it failed'}, and autopilot removed it.`,
      Evidence: [
        `removed ${relativeTime(RemovedAt, facts.nowMs)}; the datacenter now tolerates ${facts.autopilot?.FailureTolerance} failures`,
      ],
      Remedy: `Start or replace it. If it is meant to be gone, run "${dismiss}".`,
      Commands: Problem === undefined ? systemctl(facts, 'start', hostOf(Address)) : [],
      Manual: 'guides/failures.md#a-missing-server',
      explains: [Name],
    }
  }
}

const PROBLEM_REMEDIES: Partial<Record<string, string>> = {
  certificate: 'Renew its certificate, and send it SIGHUP.',
  disk: 'Check the disk of its data directory.',
  cpu: "Check its machine's load, and its CPU limit.",
  link: 'Check that it runs, and its ports 8300 and 8301.',
  lag: 'Wait if it has just started. Otherwise check its disk and its network.',
}

export const unhealthyServers: Check = function* (facts, explained) {
  for (const server of Object.values(facts.autopilot?.Servers ?? {})) {
    const { Healthy, Problem, NodeStatus } = server
    // A server that is being removed has no name any more.
    const Name = server.Name || `The server at ${server.Address}`
    if ((Healthy && Problem === undefined) || explained.has(Name) || explained.has(server.Address)) continue
    yield {
      Severity: 'warning',
      Check: Problem?.Kind === 'certificate' || Problem?.Kind === 'disk' ? Problem.Kind : 'server-health',
      Summary: `${Name} is unhealthy${Problem === undefined ? '' : `: ${Problem.Detail}`}.`,
      Evidence: [`autopilot reports it, with the gossip status ${NodeStatus}`],
      Remedy: PROBLEM_REMEDIES[Problem?.Kind ?? ''] ?? 'Run this command on that server, and read its log.',
      Manual: 'guides/failures.md#find-the-unhealthy-server',
      explains: [Name],
    }
  }
}

/** A new or returning server counts towards the quorum only after `server_stabilization_time`. */
export const nonVoters: Check = function* ({ autopilot }, explained) {
  const waiting = Object.values(autopilot?.Servers ?? {}).filter(
    ({ Name, Status, ReadReplica }) => Status === 'non-voter' && !ReadReplica && !explained.has(Name),
  )
  if (waiting.length === 0) return
  yield {
    Severity: 'warning',
    Check: 'server-health',
    Summary: `Autopilot has not made ${listOf(waiting.map(({ Name }) => Name))} a voter yet.`,
    Evidence: [`the datacenter tolerates ${autopilot?.FailureTolerance} failures meanwhile`],
    Remedy: 'Wait: that happens once a server has been healthy for server_stabilization_time, 10 seconds by default.',
    Manual: 'guides/operations.md#autopilot',
    explains: waiting.map(({ Name }) => Name),
  }
}

/** The last resort for a datacenter without a leader. */
export const noLeader: Check = function* (facts, explained) {
  const { leader, leaderError, isLeaderLate, tokenError, connectionError, raft = [] } = facts
  if (leader || connectionError !== undefined || explained.size > 0) return
  if (isLeaderLate) {
    yield {
      Severity: 'warning',
      Check: 'server-health',
      Summary: 'The agent got no response from a server within 4 seconds, and no other cause was found.',
      Evidence: [leaderError ?? ''],
      Remedy: "Run this command again. If it repeats, check the load of this machine and of the servers' machines.",
      Manual: 'guides/sizing.md#cpu',
    }
    return
  }
  const next =
    facts.local?.agent?.isServer || facts.agents[0]?.Config.Server
      ? 'read the logs of the servers, and compare "consul members" and "consul operator raft list-peers -stale" on each'
      : 'run "sudo consul doctor -config-dir=DIR" on a server'
  yield {
    Severity: 'critical',
    Check: 'server-down',
    Summary: `${leaderError === undefined ? 'The datacenter has no leader' : 'The agent reaches no server'}, and this command cannot tell why.`,
    Evidence: [
      ...new Set(
        [leaderError ?? [], tokenError ?? [], raft.map(({ Node, Address }) => `Raft has ${Node} at ${Address}`)].flat(),
      ),
      ...currentErrors(facts),
    ],
    Remedy: `An election takes up to 15 seconds. If it lasts, ${next}.`,
    Manual: 'guides/troubleshooting.md#servers-and-the-leader',
  }
}

export const serverCount: Check = function* ({ autopilot, agents: [own] }, explained) {
  const count = autopilot?.Voters?.length ?? 0
  if (count === 0 || own?.DebugConfig.DevMode || explained.size > 0 || (count > 1 && count % 2 === 1)) return
  yield {
    // Two servers fail if either does, which nobody chooses.
    Severity: count === 2 ? 'warning' : 'info',
    Check: 'server-count',
    Summary:
      count < 3
        ? 'The datacenter does not survive the loss of a server.'
        : `${count} servers tolerate no more failures than ${count - 1}.`,
    Evidence: [`it has ${count} voting ${count === 1 ? 'server' : 'servers'}`],
    Remedy: 'Run three or five servers.',
    Manual: OPERATIONS,
  }
}

/** Agents of a release before the previous one. This version negotiates nothing with them. */
export const outdatedAgents: Check = function* ({ members = [], wanMembers = [], agents: [own] }) {
  const remote = wanMembers.filter(({ Tags }) => Tags.dc !== own?.Config.Datacenter)
  const outdated = [...members, ...remote].filter((each) => isAlive(each) && isOutdated(each.Tags))
  if (outdated.length === 0) return
  const hasServer = outdated.some(isServer)
  const listed = outdated.toSorted((a, b) => Number(isServer(b)) - Number(isServer(a)))
  yield {
    Severity: hasServer ? 'critical' : 'warning',
    Check: 'versions',
    Summary: `The release of ${listOf(listed.map(({ Name }) => Name))} is too old for a rolling upgrade to this version.`,
    Evidence: [
      ...firstLines(
        listed.map(
          ({ Name, Tags }) =>
            `${Name} runs ${releaseName(releaseOf(Tags))}, feature level ${Number(Tags[FEATURE_TAG]) || 0}`,
        ),
      ),
      ...(hasServer
        ? ['beside such a server, upgraded agents give only the guarantees that they give beside Consul']
        : []),
    ],
    Remedy: `${OUTDATED_REMEDY}.`,
    Manual: 'guides/upgrade.md#from-an-older-release',
  }
}

/** What all servers must have in common, by their gossip tags. */
export const serverSettings: Check = function* (facts) {
  const servers = aliveServers(facts)
  const versionOf = (tags: Record<string, string>) =>
    tags[FEATURE_TAG] === undefined
      ? `Consul ${tags.build?.split(':')[0]}`
      : `Proconsul with feature level ${tags[FEATURE_TAG]}`
  const differ = new Set(servers.map(({ Tags }) => versionOf(Tags))).size > 1
  if (differ && !servers.some(({ Tags }) => isOutdated(Tags))) {
    const Evidence = servers.map(({ Name, Tags }) => `${Name} runs ${versionOf(Tags)}`)
    const Remedy = 'Finish the upgrade, one server at a time. Until then, the newer features are refused.'
    yield {
      Severity: 'warning',
      Check: 'versions',
      Summary: 'The servers run different versions.',
      Evidence,
      Remedy,
      Manual: 'guides/upgrade.md',
    }
  }
  const [own] = facts.agents
  const without = servers.filter(({ Tags }) => Tags.acls === '0').map(({ Name }) => Name)
  if (servers.length === without.length) return
  if (own?.DebugConfig.ACLsEnabled === false) without.push(own.name)
  if (without.length === 0) return
  yield {
    Severity: 'critical',
    Check: 'insecure',
    Summary: `ACLs are disabled on ${listOf(without)}, although the datacenter uses them.`,
    Evidence: ['an agent without ACLs lets every caller manage it'],
    Remedy: 'Set acl.enabled and the same acl.default_policy on every agent, and restart it.',
    Manual: 'guides/access-control.md#enable-acls',
  }
}

export const primaryDatacenter: Check = function* (facts) {
  const [own] = facts.agents
  // Consul's servers do not announce theirs.
  const announcing = aliveServers(facts).filter(({ Tags }) => Number(Tags[FEATURE_TAG]) >= PREVIOUS_LEVEL)
  const primaries = announcing.map(({ Name, Tags }) => ({ name: Name, primary: Tags[PRIMARY_TAG] ?? Tags.dc }))
  const { Server, Datacenter, PrimaryDatacenter: primary } = own?.Config ?? {}
  // A client agent may leave it out.
  if (own !== undefined && !Server && primary && primary !== Datacenter) primaries.push({ name: own.name, primary })
  const supportOf = (wanted?: string) => primaries.filter((each) => each.primary === wanted).length
  const usual = primaries.toSorted((a, b) => supportOf(b.primary) - supportOf(a.primary))[0]?.primary
  const others = primaries.filter((each) => each.primary !== usual)
  if (others.length === 0) return
  yield {
    Severity: others.some(({ name }) => Server || name !== own?.name) ? 'critical' : 'warning',
    Check: 'federation',
    Summary: `The primary_datacenter of ${listOf(others.map(({ name }) => name))} differs from that of the other servers, which is ${usual}.`,
    Evidence: others.map(({ name, primary }) => `${name} has ${primary}`),
    Remedy: 'Set the same primary_datacenter on all agents, and restart those that you changed.',
    Manual: 'guides/datacenters.md#join-a-second-datacenter',
    explains: [PRIMARY, REPLICATION],
  }
}

export const replicas: Check = function* ({ replicas, nowMs }) {
  const different = replicas?.Servers.filter(({ Status }) => Status === 'different') ?? []
  if (replicas === undefined || different.length === 0) return
  yield {
    Severity: 'critical',
    Check: 'replicas',
    Summary: `The state of ${listOf(different.map(({ Name }) => Name))} differs from that of the other servers.`,
    Evidence: [
      ...different.map(({ Name, Tables = [] }) => `${Name} differs in ${Tables.join(', ')}`),
      `compared at index ${replicas.Index}, ${relativeTime(replicas.Time, nowMs)}`,
    ],
    Remedy: replicas.Majority
      ? `First ${BACKUP.snapshot} at that server, since it loses what only it has. Then run "${shell`consul operator replicas rebuild ${different[0]!.Name}`}", and report this as a bug.`
      : `First ${BACKUP.snapshot} at each server. No majority agrees, so decide which is right, and rebuild the others from it. Report this as a bug.`,
    Manual: 'guides/recovery.md#replicas-that-differ',
  }
}
