/** Compares each server's view of the cluster, and its settings, with those of the others and of the examined agent. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import { type Check, type Examined, type Facts, isAlive, lasting, reportsOf, THIS_AGENT } from '../facts.ts'
import { peersOf } from '../peers.ts'
import { type ShownKey, settingOf } from '../settings.ts'
import { BACKUP, firstLines, listOf } from '../wording.ts'

const GOSSIP = 'guides/troubleshooting.md#joining-and-gossip'

const leadersOf = ({ agents }: Facts) => agents.filter(({ Stats }) => Stats.raft?.state === 'Leader')
const countsOn = (server: Examined, other: Examined) => peersOf(server)?.some(({ ID }) => ID === other.Config.NodeID)

/** A deposed leader counts on its successor, so only one that does not proves a second cluster. */
function separateLeaders(facts: Facts) {
  const leaders = leadersOf(facts)
  const areApart = (a: Examined, b: Examined) => a !== b && countsOn(a, b) === false && countsOn(b, a) === false
  return leaders
    .filter((leader) => leaders.some((other) => areApart(leader, other)))
    .map((leader) => ({ name: leader.name, peers: listOf(peersOf(leader)!.map(({ Address }) => Address)) }))
}

export const separateClusters: Check = function* (facts) {
  const leaders = lasting(facts, separateLeaders)
  if (leaders.length < 2) return
  yield {
    Severity: 'critical',
    Check: 'bootstrap',
    Summary: `${listOf(leaders.map(({ name }) => name))} lead separate clusters, each with its own data.`,
    Evidence: leaders.map(({ name, peers }) => `${name} leads ${peers}`),
    Remedy: `First ${BACKUP.snapshot} at each of these leaders, and decide which cluster to keep. On the other's servers, remove bootstrap, bootstrap_expect and -dev, and start them on an empty data_dir.`,
    Manual: 'guides/recovery.md#two-clusters-in-contact',
    explains: [THIS_AGENT, ...facts.agents.map(({ name }) => name)],
    mayPass: true,
  }
}

function* raftDifferences(facts: Facts) {
  const termOf = ({ Stats }: Examined) => Number(Stats.raft?.term)
  const [leader] = leadersOf(facts).sort((a, b) => termOf(b) - termOf(a))
  if (leader === undefined) return
  const viewOf = (server: Examined) => ({
    leader: server.Stats.consul?.leader_addr || 'none',
    'Raft configuration':
      listOf(peersOf(server)?.map(({ Address }) => Address) ?? [], Number.POSITIVE_INFINITY) || 'none',
  })
  for (const server of facts.agents.filter((each) => each.Config.Server && countsOn(leader, each))) {
    const [its, right] = [viewOf(server), viewOf(leader)]
    for (const subject of ['leader', 'Raft configuration'] as const) {
      if (its[subject] === right[subject]) continue
      yield {
        name: server.name,
        line: `the ${subject} is ${its[subject]} for ${server.name}, and ${right[subject]} for ${leader.name}`,
      }
    }
  }
}

export const raftViews: Check = function* (facts, explained) {
  const found = lasting(facts, raftDifferences).filter(({ name }) => !explained.has(name))
  if (found.length === 0) return
  const names = found.map(({ name }) => name)
  yield {
    Severity: 'critical',
    Check: 'server-views',
    Summary: `The cluster has a leader, which is not followed by ${listOf(names)}.`,
    Evidence: firstLines(found.map(({ line }) => line)),
    Remedy:
      "Wait if the server has just started. Otherwise this command cannot tell why: read its log and the leader's.",
    Manual: 'guides/failures.md#find-the-unhealthy-server',
    explains: names,
    mayPass: true,
  }
}

/** An agent that has reported is running, so every server must list it as alive, at its own address. */
function* gossipDifferences(facts: Facts) {
  for (const {
    name: viewer,
    Stats,
    report: { Members },
  } of reportsOf(facts)) {
    if (Members === undefined) continue
    const isFederated = Number(Stats.consul?.known_datacenters) > 1
    for (const { name, Config, report } of facts.agents) {
      const itself = report?.Members?.find(({ Pool, Node }) => Pool === 'lan' && Node === name)
      const lan = Members.find(({ Pool, Node }) => Pool === 'lan' && Node === name)
      const wan = Members.find(({ Pool, Node }) => Pool === 'wan' && Node === `${name}.${Config.Datacenter}`)
      if (lan === undefined) yield { name, line: `${viewer} does not know ${name}` }
      else if (lan.Status !== 'alive') yield { name, line: `${viewer} lists ${name} as ${lan.Status}` }
      else if (itself !== undefined && lan.Address !== itself.Address)
        yield { name, line: `${viewer} lists ${name} at another address, ${lan.Address}` }
      if (isFederated && wan !== undefined && wan.Status !== 'alive')
        yield { name, line: `${viewer} lists ${name} as ${wan.Status} in the WAN` }
    }
  }
}

export const gossipViews: Check = function* (facts, explained) {
  const found = lasting(facts, gossipDifferences).filter(({ name }) => !explained.has(name))
  if (found.length === 0 || explained.has(THIS_AGENT)) return
  const names = found.map(({ name }) => name)
  yield {
    Severity: 'critical',
    Check: 'server-views',
    Summary: `Not all agents take ${listOf(names)} for a live member, although it runs.`,
    Evidence: firstLines(found.map(({ line }) => line)),
    Remedy:
      'Run "consul join ADDRESS" there with the address of a server, and with -wan for the WAN. If that does not help, check that its node_name is unique, and restart it.',
    Manual: GOSSIP,
    explains: names,
    mayPass: true,
  }
}

/** The agent has pinged the members that it takes for gone. */
export const departedMembers: Check = function* ({ agents: [own], later }, explained) {
  const returned = new Set(
    [...(later?.members ?? []), ...(later?.wanMembers ?? [])].filter(isAlive).map(({ Name }) => Name),
  )
  const found = own?.report?.Members?.filter(
    ({ Node, Responds }) => Responds && !explained.has(Node) && !returned.has(Node),
  )
  if (!found?.length) return
  const names = found.map(({ Node }) => Node)
  yield {
    Severity: 'warning',
    Check: 'server-views',
    Summary: `The cluster takes ${listOf(names)} for gone, although it runs and responds to gossip.`,
    Evidence: firstLines(
      found.map(
        ({ Node, Status, Address, Port }) =>
          `${Node} is listed as ${Status}, and responds at ${joinHostPort(Address, Port)}`,
      ),
    ),
    Remedy:
      'If it belongs here, run "consul join ADDRESS" on it, and set its retry_join. If that does not help, run this command there.',
    Manual: GOSSIP,
    explains: names,
    mayPass: true,
  }
}

/** Any server may handle a request, and any may become the leader. */
const OF_ALL_SERVERS: readonly ShownKey[] = [
  'acl.default_policy',
  'acl.enable_token_replication',
  'acl.enable_key_list_policy',
  'auto_encrypt.allow_tls',
  'connect.enabled',
  'connect.enable_mesh_gateway_wan_federation',
  'peering.enabled',
  'domain',
  'session_ttl_min',
  'limits.kv_max_value_size',
  'limits.txn_max_req_len',
]
/** A client agent applies these itself. */
const OF_ALL_AGENTS: readonly ShownKey[] = ['acl.default_policy', 'domain', 'limits.kv_max_value_size']

export const sharedSettings: Check = function* ({ agents }) {
  for (const key of OF_ALL_SERVERS) {
    const concerned = agents
      .filter((agent) => (agent.Config.Server || OF_ALL_AGENTS.includes(key)) && settingOf(agent, key) !== undefined)
      .filter(({ DebugConfig }) => DebugConfig.ACLsEnabled || !key.startsWith('acl.'))
    const groups = Map.groupBy(concerned, (agent) => settingOf(agent, key))
    if (groups.size < 2) continue
    yield {
      Severity: 'warning',
      Check: 'settings-differ',
      Summary: `The agents differ in ${key}, so the result of a request depends on which of them handles it.`,
      Evidence: Array.from(groups, ([value, some]) => `it is ${value} on ${listOf(some.map(({ name }) => name))}`),
      Remedy: 'Give them the same value, and restart those that you changed, one at a time.',
      Manual: 'reference/configuration.md',
    }
  }
}
