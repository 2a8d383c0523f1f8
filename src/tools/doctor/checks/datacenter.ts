/** Checks of the datacenter: gossip keys, backups, peerings, nodes and services. */

import { severityOfBackup, severityOfPeering } from '../../../api/overview/assess.ts'
import { isNewer, type TrustVersion, versionOf } from '../../../core/enrollment/versions.ts'
import { drainCheckId, drainIdOf } from '../../../model/catalog/drain-check.ts'
import { type Check, type Facts, hasFailed, isAlive, isServer } from '../facts.ts'
import { oneLine, shell } from '../finding.ts'
import { BACKUP, listOf, relativeTime } from '../wording.ts'

const EVIDENCE_MAX = 5

/** The newest version of the CAs and gossip keys that an enrolled server reports. */
function newestTrust({ members = [] }: Facts): TrustVersion | undefined {
  let newest: TrustVersion | undefined
  for (const { Tags: tags } of members.filter(isServer)) {
    const version = versionOf({ tags })
    if (newest === undefined || isNewer(version, newest)) newest = version
  }
  return newest
}

export const rotation: Check = function* (facts) {
  const newest = newestTrust(facts)
  if (newest === undefined) return
  const kind = /^(ca|gossip)-/.exec(newest.Step)?.[1]
  const lagging = (facts.members ?? []).filter((member) => {
    const version = versionOf({ tags: member.Tags })
    return isAlive(member) && version !== undefined && isNewer(newest, version)
  })
  if (kind === undefined && lagging.length === 0) return
  const Evidence = lagging.slice(0, EVIDENCE_MAX).map(({ Name }) => `${Name} has not fetched the latest step`)
  const aboutLagging =
    "An agent that lags logs the reason, such as a folder that it cannot write or a server's closed RPC port."
  yield {
    Severity: 'warning',
    Check: 'rotation',
    Summary:
      kind === undefined
        ? 'Some agents do not have the current CA and gossip key.'
        : `A rotation of the ${kind === 'ca' ? 'CA' : 'gossip key'} is unfinished.`,
    Evidence: kind === undefined ? Evidence : [`the servers are at the step ${newest.Step}`, ...Evidence],
    Remedy: kind === undefined ? aboutLagging : `Unless it is running now, continue it. ${aboutLagging}`,
    Commands: kind === undefined ? [] : [`consul cluster rotate -${kind}`],
    Manual: 'reference/enrollment.md#rotations',
  }
}

/** It counts keys, and never prints one. */
export const gossipKeys: Check = function* (facts) {
  if (newestTrust(facts)?.Step.startsWith('gossip')) return
  for (const { WAN, Keys, PrimaryKeys, NumNodes } of facts.keyring ?? []) {
    const counts = Object.values(Keys ?? {})
    const primaries = Object.keys(PrimaryKeys ?? {}).length
    const isUneven = primaries > 1 || counts.some((count) => count !== Math.max(counts[0]!, NumNodes))
    if (WAN || counts.length < 2) continue
    yield {
      Severity: isUneven ? 'warning' : 'info',
      Check: 'keyring',
      Summary: isUneven
        ? 'A rotation of the gossip key has reached only some agents.'
        : 'The agents still accept an old gossip key.',
      Evidence: [
        `of ${NumNodes} agents, ${counts.join(' and ')} have the ${counts.length} keys; ${primaries} are used to encrypt`,
      ],
      Remedy:
        'See "consul keyring -list". Finish the rotation with -install and -use of the new key, and -remove of the old one.',
      Manual: 'guides/tls.md#rotate-the-gossip-key',
    }
  }
}

export const notifications: Check = function* ({ history, nowMs }) {
  for (const { Name, Failures, LastError, FailingSince } of history?.Destinations ?? []) {
    if (FailingSince === null) continue
    yield {
      Severity: 'warning',
      Check: 'notifications',
      Summary: `Notifications to ${Name} fail on ${history!.Server}: ${oneLine(LastError)}`,
      Evidence: [`the first failure was ${relativeTime(FailingSince, nowMs)}`, `failed attempts: ${Failures}`],
      Remedy: 'Repair the receiver, or correct its URL or secret and reload. The events are kept, and delivered then.',
      Commands: [shell`consul notify test ${Name}`],
      Manual: 'guides/history.md#when-a-receiver-is-down',
    }
  }
}

export const backups: Check = function* ({ backups, nowMs, agents: [own] }) {
  const base = { Check: 'backups', Manual: 'guides/backups.md#monitoring' }
  if (own?.DebugConfig.DevMode) {
    const Summary = `${own.name} runs with -dev, so it loses all its data when it stops.`
    const Remedy = 'To keep the data, run it as a server with a data_dir instead.'
    yield { ...base, Severity: 'info', Summary, Evidence: [], Remedy, Manual: 'guides/secured-cluster.md' }
  } else if (backups?.length === 0) {
    const Remedy = 'Unless you take snapshots in another way, add the block proconsul.snapshot_agent to the servers.'
    yield {
      ...base,
      Severity: 'info',
      Summary: 'No backups are scheduled.',
      Evidence: [],
      Remedy,
      Manual: 'guides/backups.md#on-the-servers',
    }
  }
  for (const backup of backups ?? []) {
    const { Writer, LastSuccess, LastFailure, Failures } = backup
    const severity = severityOfBackup(backup, nowMs)
    if (severity === 'passing' || (LastSuccess === null && Failures === 0 && severity === 'warning')) continue
    yield {
      ...base,
      Severity: severity,
      Summary:
        Failures > 0 && LastFailure
          ? `Backups fail on ${Writer}: ${oneLine(LastFailure.Error)}`
          : 'The scheduled backups are overdue.',
      Evidence: [
        LastSuccess === null
          ? 'none has succeeded yet'
          : `the last good one was taken ${relativeTime(LastSuccess.Time, nowMs)}`,
      ],
      Remedy:
        Failures > 0
          ? 'Repair the destination, or its permissions. The next attempt follows by itself.'
          : `Check that ${Writer} runs.`,
    }
  }
}

export const peerings: Check = function* ({ peerings = [] }) {
  for (const peering of peerings) {
    const { Name, State, StreamStatus, PeerServerAddresses = [] } = peering
    const severity = severityOfPeering(peering)
    if (severity === 'passing') continue
    const isEnded = State === 'TERMINATED'
    yield {
      Severity: severity,
      Check: 'peering',
      Summary: isEnded
        ? `The peer ${Name} has deleted its side of the peering.`
        : `The peering with ${Name} is failing.`,
      Evidence: [StreamStatus?.LastError ?? [], PeerServerAddresses.map((address) => `it dials ${address}`)]
        .flat()
        .map(oneLine),
      Remedy: isEnded
        ? `First ${BACKUP.snapshot}, and then delete this side too. To peer again, start with a new token.`
        : "Check that the peer's servers run, and that the dialing side reaches their port grpc_tls.",
      Commands: isEnded ? [`${BACKUP.command} && ${shell`consul peering delete -name=${Name}`}`] : [],
      Manual: 'guides/peering.md#check-a-peering',
    }
  }
}

/** The second agent refuses to join, but the others admit it, and it takes the first one's place in the catalog. */
export const sharedNodeIds: Check = function* ({ members = [] }) {
  const byId = new Map<string, string[]>()
  for (const { Name, Tags } of members.filter(isAlive))
    if (Tags.id) byId.set(Tags.id, [...(byId.get(Tags.id) ?? []), Name])
  for (const [id, names] of byId) {
    if (names.length < 2) continue
    yield {
      Severity: 'critical',
      Check: 'node-conflict',
      Summary: `${listOf(names)} have the same node ID, so they replace each other in the catalog.`,
      Evidence: [`both have the ID ${id}, probably from a machine image that includes data_dir`],
      Remedy:
        'Stop the newer agent, rename the file node-id in its data_dir, and start it again. Then restart the other, which registers its services again.',
      Manual: 'guides/troubleshooting.md#joining-and-gossip',
      explains: names,
    }
  }
}

export const failedNodes: Check = function* ({ members = [] }, explained) {
  // The former name of a renamed agent stays listed as failed.
  const liveIds = new Set(members.filter(isAlive).flatMap(({ Tags }) => Tags.id || []))
  const failed = members.filter(
    (member) =>
      hasFailed(member) && !isServer(member) && !explained.has(member.Name) && !liveIds.has(member.Tags.id ?? ''),
  )
  if (failed.length === 0) return
  yield {
    Severity: 'warning',
    Check: 'failed-nodes',
    Summary: `The client ${failed.length === 1 ? 'agent' : 'agents'} ${listOf(failed.map(({ Name }) => Name))} failed, so ${failed.length === 1 ? 'its' : 'their'} services are out of discovery.`,
    Evidence: failed.slice(0, EVIDENCE_MAX).map(({ Name, Addr }) => `${Name} at ${Addr} does not respond to gossip`),
    Remedy:
      'Run this command on such a machine to see why. If it is gone for good, run "consul force-leave -prune NAME".',
    Manual: 'guides/operations.md#client-agents',
    explains: failed.map(({ Name }) => Name),
  }
}

/** Maintenance is deliberate, so only that of the examined agent's own node is a finding. */
export const maintenance: Check = function* ({ failing, agents: [own], nowMs }) {
  for (const { Node, CheckID, ServiceID, Time } of failing?.maintenance.planned.checks ?? []) {
    if (Node !== own?.name || drainIdOf(CheckID) !== undefined) continue
    yield {
      Severity: 'warning',
      Check: 'maintenance',
      Summary:
        ServiceID === ''
          ? `${Node} is in maintenance, so all its services are out of discovery.`
          : `${ServiceID} on ${Node} is in maintenance, and so out of discovery.`,
      Evidence:
        Time === undefined ? [] : [`it began ${relativeTime(Time, nowMs)} or earlier; "consul maint" shows the reason`],
      Remedy: 'End the maintenance if the work is done.',
      Commands: [ServiceID === '' ? 'consul maint -disable' : shell`consul maint -disable -service=${ServiceID}`],
      Manual: 'guides/services.md#take-an-instance-out-of-service',
    }
  }
}

/** A drain has an author and a reason, so even on the agent's own node it is only advice. */
export const drains: Check = function* ({ failing, agents: [own] }) {
  for (const { Node, CheckID, ServiceID, Output } of failing?.maintenance.planned.checks ?? []) {
    const id = drainIdOf(CheckID)
    if (Node !== own?.name || id === undefined || CheckID !== drainCheckId(id)) continue
    yield {
      Severity: 'info',
      Check: 'drain',
      Summary: `${ServiceID && `${ServiceID} on `}${Node} is drained, and so out of discovery.`,
      Evidence: [Output],
      Remedy: 'Stop the drain if the work is done.',
      Commands: [`consul drain stop ${id}`],
      Manual: 'guides/drains.md',
    }
  }
}
