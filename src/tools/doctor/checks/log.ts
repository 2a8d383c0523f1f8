/** Checks of what the agents have logged. They cover the features that have no state to examine. */

import { withoutLikelySecrets } from '../../../agent/config/input/secrets.ts'
import type { LoggedProblem } from '../../../api/index.ts'
import { errorFromText } from '../../../model/errors.ts'
import { type Check, RECENT_MINUTES, REPLICATION, reportsOf } from '../facts.ts'
import { oneLine } from '../finding.ts'
import { BACKUP, spanOf } from '../wording.ts'
import { isOfReplication } from './federation.ts'

/** A failure that lasts is logged again within this time. After it, the trouble may be over. */
export const CURRENT_MS = 45_000
/** A failed handshake is logged only once a minute. */
const HANDSHAKE_LOG_MS = 90_000

/** By a record's message: the check, what fails, the remedy, and the page of the manual. */
export const FAILURES: readonly [message: RegExp, check: string, what: string, remedy: string, manual: string][] = [
  [
    /failed to write the raft log|failed to take snapshot|failed to write to the data directory/,
    'disk',
    'cannot write to its data directory',
    'Free space there, or repair the disk.',
    'guides/recovery.md#full-and-damaged-disks',
  ],
  [
    /failed to renew or save the certificate/,
    'enrollment',
    'cannot renew or save its certificate',
    "Let the agent's user write to the folder cluster in its configuration directory. If the CA has expired, no certificate can be renewed.",
    'reference/enrollment.md#files',
  ],
  [
    /agent token of this enrolled node has been deleted/,
    'enrollment',
    'has lost its agent token',
    `First ${BACKUP.snapshot}. Run "consul cluster remove" for it, move the files of its join away, and join it again.`,
    'reference/enrollment.md#removing-a-machine',
  ],
  [
    /the servers withhold new CAs|withheld secrets from a caller|lacks the node's current key/,
    'enrollment',
    "reports an agent that runs on an outdated copy of a node's files",
    'If that machine is genuine, run "consul cluster code" on it, and pass the output to "consul cluster confirm". If it is not genuine, the files have leaked.',
    'reference/enrollment.md#copies-and-leaks',
  ],
  [
    /skipped a notification/,
    'notifications',
    'has skipped a notification, because the receiver refuses its content',
    '"consul notify list" shows the reason, and "consul history" the event.',
    'reference/history.md#refusals',
  ],
  [
    /failed to store the history/,
    'history',
    'cannot store the history of the catalog',
    'Free space in its data directory, or repair the disk. The latest events are kept in memory until then.',
    'reference/history.md#storage',
  ],
  [
    /is reserved by node/,
    'node-conflict',
    'cannot register a node, because a live node has its name and another ID',
    'If the old agent is gone, run "consul force-leave -prune NAME". Otherwise set a unique node_name.',
    'guides/troubleshooting.md#joining-and-gossip',
  ],
  [
    /Name conflict for|name conflicts with another node|conflicting node ID/,
    'node-conflict',
    'sees two agents with the same name or node ID',
    'Stop the newer of the two. If it is a copy, set it up again with its own node_name and data_dir.',
    'guides/troubleshooting.md#joining-and-gossip',
  ],
  [
    /Failed to initialize Connect CA|error renewing intermediate|failed to get an intermediate|token for Vault provider|Vault token is no longer valid/,
    'mesh-ca',
    "cannot run the mesh's CA",
    'Correct the CA\'s configuration or its provider; "consul connect ca get-config" shows it.',
    'reference/ca-providers.md',
  ],
  [
    /failed to renew the agent certificate/,
    'certificate',
    'cannot renew its certificate',
    "Check its agent token, and the servers' CA.",
    'guides/tls.md#certificates-for-client-agents',
  ],
  [
    /^replication of .* failed/,
    'federation',
    'cannot replicate from the primary datacenter',
    "Check the replication token's permissions, and the path to the primary.",
    'guides/datacenters.md#what-is-replicated',
  ],
  [
    /^recurse failed/,
    'recursors',
    'gets no answer from its DNS recursors',
    'Correct "recursors", and reload the agent.',
    'reference/dns.md',
  ],
  [
    /Cannot discover address/,
    'join-address',
    'cannot look up the addresses in retry_join',
    "Check the provider's settings and credentials.",
    'reference/cloud-auto-join.md',
  ],
  [
    /^a stored query template cannot be executed/,
    'query-templates',
    'cannot execute a stored query template',
    'Correct the template with PUT /v1/query/ID.',
    'guides/prepared-queries.md#one-query-for-many-services',
  ],
  [
    /^prepared query cannot fail over with a local token/,
    'query-failover',
    'finds no instances in other datacenters for a prepared query, because the token is local',
    'Store a global token in the field Token of the query, or give its callers one.',
    'guides/prepared-queries.md#queries-belong-to-one-datacenter',
  ],
  [
    /auth method/,
    'auth-method',
    "cannot use an auth method's provider",
    "Check the method's configuration, and that the servers reach the provider.",
    'reference/auth-methods.md',
  ],
  [
    /^Watch errored|Failed to run watch|watch handler/,
    'watches',
    'cannot run a watch or its handler',
    "Correct the watch's token or handler, and reload the agent.",
    'reference/configuration.md',
  ],
  [
    /proxy is not registered with this agent|failed to (?:watch|generate) proxy configuration/,
    'mesh',
    'cannot configure a proxy',
    "Check that the proxy's ID is registered with that agent, and its token and config entries.",
    'guides/envoy.md',
  ],
  [
    /failed to write the bootstrap config entries/,
    'config',
    'cannot store config_entries.bootstrap',
    'Correct the entries, and reload the servers.',
    'reference/configuration.md',
  ],
  [
    /Audit events are being lost/,
    'audit',
    'loses audit events',
    "Repair the sink's file or disk.",
    'guides/audit-log.md',
  ],
  [
    /failed to export metrics|metrics sink|connecting to statsite/,
    'telemetry',
    'cannot send its metrics',
    'Check the address in "telemetry", and the collector.',
    'reference/telemetry.md',
  ],
]

const pathOf = (url: string) => withoutLikelySecrets(url.split('?')[0]!)

export function evidenceOf({ Message, Fields, Count, AgeMs }: LoggedProblem): string {
  const shown = Fields.url === undefined ? Fields : { ...Fields, url: pathOf(Fields.url) }
  const fields = Object.entries(shown).map(([name, value]) => ` ${name}=${value}`)
  return `${oneLine(Message + fields.join(''))} (${Count === 1 ? '' : `${Count} times, last `}${spanOf(AgeMs)} ago)`
}

/** A server logs this once, and stays stalled until an operator acts. */
export const stalledServers: Check = function* (facts) {
  for (const { name, report, Stats } of reportsOf(facts)) {
    const stall = report.Log.find(({ Message }) => /^this server .* has stalled/.test(Message))
    if (stall === undefined || Stats.raft?.applied_index === Stats.raft?.commit_index) continue
    const Summary = `${name} has stalled, because it cannot apply an entry of its log.`
    const Remedy = 'Follow the advice in that message.'
    yield {
      Severity: 'critical',
      Check: 'stalled',
      Summary,
      Evidence: [evidenceOf(stall)],
      Remedy,
      Manual: 'guides/recovery.md#a-stalled-server',
      explains: [name],
    }
  }
}

const isFailedLanJoin = ({ Message, Fields }: LoggedProblem) =>
  Message === "(LAN) couldn't join" || (Message.startsWith('Join cluster failed') && Fields.cluster === 'LAN')

/** A datacenter that is unreachable now is a finding of its own. */
const isBeforeWanJoin = ({ Fields }: LoggedProblem) =>
  errorFromText(Fields.error ?? '').code === 'no-path-to-datacenter'

export const loggedFailures: Check = function* (facts, explained) {
  const knowsReplication = explained.has(REPLICATION) || (facts.federation !== undefined && !facts.federation.isPartial)
  for (const { name, report, Stats } of reportsOf(facts)) {
    if (explained.has(name)) continue
    const hasJoined = Number(Stats.serf_lan?.members) > 1
    const hasJoinedWan = Number(Stats.consul?.known_datacenters) > 1
    const isOver = (logged: LoggedProblem) =>
      (hasJoined && isFailedLanJoin(logged)) ||
      (hasJoinedWan && isBeforeWanJoin(logged)) ||
      (knowsReplication && isOfReplication(logged))
    // The error of a request can quote whatever its caller has sent.
    const log = report.Log.filter((logged) => logged.Message !== REQUEST_ERROR && !isOver(logged))
    for (const [pattern, Check, what, Remedy, Manual] of FAILURES) {
      const logged = log.find(({ Message, Fields }) => pattern.test(`${Message} ${Fields.error}`))
      if (logged === undefined) continue
      const isCurrent = logged.AgeMs < CURRENT_MS
      const Summary = `${isCurrent ? '' : 'By its log of the last hour, '}${name} ${what}.`
      yield { Severity: isCurrent ? 'warning' : 'info', Check, Summary, Evidence: [evidenceOf(logged)], Remedy, Manual }
    }
  }
}

/** The logged failures that can keep servers from electing a leader. */
export const leaderlessFailures: Check = function* (facts, explained) {
  if (facts.leader || explained.size > 0) return
  for (const finding of loggedFailures(facts, explained)) {
    const isCause = finding.Severity === 'warning' && ['disk', 'node-conflict'].includes(finding.Check)
    if (isCause) yield { ...finding, Severity: 'critical', explains: facts.agents.map(({ name }) => name) }
  }
}

/** The agent that was refused cannot be examined from here, and may be gone or repaired by now. */
export const refusedAgents: Check = function* (facts, explained) {
  const refusals = reportsOf(facts).flatMap(({ name, report }) => {
    const logged = report.Log.find(({ Message }) => Message === 'TLS handshake failed')
    const { protocol, conn = '', error = '' } = logged?.Fields ?? {}
    const isRefusal = protocol === 'RPC' && conn.startsWith('from=') && /x509|certificate/.test(error)
    return logged !== undefined && isRefusal && logged.AgeMs < HANDSHAKE_LOG_MS ? `${name}: ${evidenceOf(logged)}` : []
  })
  if (refusals.length === 0 || explained.size > 0) return
  yield {
    Severity: 'info',
    Check: 'tls',
    Summary: 'The servers have just refused the certificate of another agent.',
    Evidence: refusals,
    Remedy: 'Run "sudo consul doctor" on the machine whose address is in "conn".',
    Manual: 'guides/troubleshooting.md#tls',
  }
}

export const reachedLimits: Check = function* (facts) {
  for (const { name, report } of reportsOf(facts)) {
    for (const logged of report.Log) {
      const { limit } = logged.Fields
      if (!/^[a-z][\w.]*$/.test(limit ?? '') || logged.Fields.count === undefined) continue
      // A peer that was paused or lost runs into a timeout once, which is nothing to act on.
      if (/timeout/.test(limit!) && logged.Count < 3) continue
      const isCurrent = logged.AgeMs < CURRENT_MS
      yield {
        Severity: isCurrent ? 'warning' : 'info',
        Check: 'limits',
        Summary: `${name} ${isCurrent ? 'has reached' : 'reached'} the limit ${limit}${isCurrent ? '' : ' within the last hour'}.`,
        Evidence: [evidenceOf(logged)],
        Remedy: 'Find the caller with "consul operator top" and slow it down, or raise the limit.',
        Manual: 'reference/limits.md#what-a-refusal-means',
      }
    }
  }
}

export const REQUEST_ERROR = 'Request error'
/** This command's own reads of features that are switched off. */
const OWN_READS = /^\/v1\/(?:connect\/ca\/roots|connect\/intentions|peerings|history|operator\/history)$/

/** A caller's mistake does not make the cluster unwell, so it is advice. */
export const failedRequests: Check = function* ({ agents: [own] }) {
  const logged = own?.report?.Log.find(
    ({ Message, AgeMs }) => Message === REQUEST_ERROR && AgeMs < RECENT_MINUTES * 60_000,
  )
  const { method, url = '', from, error = '' } = logged?.Fields ?? {}
  const path = pathOf(url)
  if (logged === undefined || (method === 'GET' && OWN_READS.test(path))) return
  const isDenied = /Permission denied|ACL not found/.test(error)
  // denials.ts reports it.
  if (isDenied) return
  yield {
    Severity: 'info',
    Check: 'requests',
    Summary: `The latest request that failed at ${own?.name} was ${method} ${path}: ${oneLine(error)}`,
    Evidence: [`it came from ${from}, ${spanOf(logged.AgeMs)} ago`],
    Remedy: isDenied
      ? 'Give that caller a token that exists and has the permission. "consul acl explain" shows which rule decides.'
      : 'If that is the trouble, look the message up in the manual.',
    Manual: isDenied ? 'guides/troubleshooting.md#acls' : 'guides/troubleshooting.md#messages',
  }
}
