/** What to do about a failed join. Its reasons travel as text, through gossip and the HTTP API, as in Consul. */

const RESET = 'An agent reads encrypt only at its first start: also rename serf/*.keyring in its data_dir'

export const OTHER_CLUSTER = 'belongs to another cluster'
/** The error of an RPC or a subscription, which has had no effect. */
export const SERVER_OF_OTHER_CLUSTER = `the server ${OTHER_CLUSTER}`
export const REFUSED_OTHER_CLUSTER = `refused an agent that ${OTHER_CLUSTER}`
const LOST_DISK_REMEDY =
  'if a server has lost its data and has started a cluster of its own while the other servers still run, stop it, move its data_dir away, and start it with -retry-join=ADDRESS of one of them'
const PARTING_REMEDY =
  'let the retry_join of each agent name one cluster only, and give each cluster its own gossip key. To move a client agent, change its retry_join and restart it. To move a server, save a snapshot of it, and start it on an empty data_dir'
export const CONTACT_REMEDY = `${LOST_DISK_REMEDY}. Otherwise, ${PARTING_REMEDY}`
export const WAITING_FOR_OWN_SERVERS = "none of this agent's servers responds, but it does not follow another cluster"
export const FOLLOW_REMEDY =
  'start its servers. If they are lost for good, run consul join with the address of a new server at this agent'
export const STAYING = "staying with this agent's servers, although its join addresses lead to another cluster"
export const MOVE_REMEDY =
  'if the agent should move there, stop it, and rename serf/identity.json and serf/local.snapshot in its data_dir'
export const WITHOUT_SERVER = 'it has no live server'

const REMEDIES: readonly [reason: string, remedy: string][] = [
  [
    WITHOUT_SERVER,
    "a join does not collect an agent that runs an outdated release, or that has known this cluster while its own servers ran. If those are lost for good, run consul join at that agent, with the address of one of this cluster's servers",
  ],
  [OTHER_CLUSTER, `two clusters cannot be merged: ${CONTACT_REMEDY}`],
  [
    'No installed keys could decrypt',
    `the gossip keys differ: stop the joining agent, and set its encrypt to the key that 'consul keyring -list' shows in the cluster. ${RESET}`,
  ],
  [
    'Remote state is encrypted',
    "the joining agent has no gossip key: set its encrypt to the key that 'consul keyring -list' shows in the cluster",
  ],
  ['remote state is not encrypted', 'only the joining agent has a gossip key: set the same encrypt on all agents'],
]

export function joinRemedy(error: string): string | undefined {
  return REMEDIES.find(([reason]) => error.includes(reason))?.[1]
}
