/** The list of checks, and the order of their findings. */
import type { Check, Diagnosis, Facts } from '../facts.ts'
import type { Severity } from '../finding.ts'
import * as catalog from './catalog.ts'
import * as clusters from './clusters.ts'
import { stoppedSync } from './containers.ts'
import { replicatedKeys } from './copies.ts'
import * as datacenter from './datacenter.ts'
import * as denials from './denials.ts'
import * as federation from './federation.ts'
import * as files from './files.ts'
import * as intentions from './intentions.ts'
import * as join from './join.ts'
import * as links from './links.ts'
import * as log from './log.ts'
import * as mistakes from './mistakes.ts'
import { preparedServers } from './prepared.ts'
import * as raft from './raft.ts'
import { recurringRecords } from './recurring.ts'
import * as resources from './resources.ts'
import * as security from './security.ts'
import * as servers from './servers.ts'
import * as services from './services.ts'
import { setAsideStates } from './set-aside.ts'
import * as startup from './startup.ts'
import * as tokens from './tokens.ts'
import { doubts } from './unknown.ts'
import { unsyncedAgents } from './unsynced.ts'
import * as views from './views.ts'

/** Causes come before their symptoms, since a check leaves out the agents that an earlier one has explained. */
const CHECKS: readonly Check[] = [
  files.ignoredFiles,
  startup.configuration,
  startup.obstacles,
  startup.agentProcess,
  startup.certificateFiles,
  startup.callerAddress,
  files.changedFiles,
  join.joinByConfiguration,
  join.issuedCertificate,
  startup.agentDown,
  clusters.otherClusters,
  join.joinByLog,
  join.loneLeader,
  startup.callerToken,
  datacenter.sharedNodeIds,
  resources.clocks,
  resources.certificates,
  resources.disks,
  resources.fileDescriptors,
  preparedServers,
  views.separateClusters,
  raft.movedServer,
  raft.changedPeers,
  raft.replacedMajority,
  setAsideStates,
  log.stalledServers,
  links.serversDown,
  links.advertisedAddress,
  mistakes.loopbackBind,
  links.unreachedAddress,
  links.rpcPorts,
  links.gossipPorts,
  views.gossipViews,
  views.departedMembers,
  raft.absentPeers,
  raft.movedPeers,
  raft.outsiders,
  views.raftViews,
  servers.bootstrap,
  servers.missingServers,
  log.leaderlessFailures,
  servers.noLeader,
  servers.outdatedAgents,
  servers.replicas,
  resources.memory,
  resources.meshRoot,
  servers.unhealthyServers,
  servers.nonVoters,
  servers.primaryDatacenter,
  files.givenFiles,
  views.sharedSettings,
  links.dnsPort,
  mistakes.ownRecursors,
  tokens.agentTokens,
  tokens.serviceTokens,
  tokens.dnsTokens,
  denials.refusedJobs,
  tokens.policies,
  links.unreachedWanAddress,
  federation.replicationTokens,
  federation.federation,
  links.wanGossipPorts,
  federation.tokenReplication,
  datacenter.peerings,
  replicatedKeys,
  datacenter.rotation,
  datacenter.gossipKeys,
  datacenter.backups,
  datacenter.notifications,
  log.loggedFailures,
  log.refusedAgents,
  log.reachedLimits,
  datacenter.failedNodes,
  unsyncedAgents,
  catalog.nodes,
  catalog.registrations,
  datacenter.maintenance,
  datacenter.drains,
  stoppedSync,
  mistakes.sharedServiceIds,
  mistakes.misplacedChecks,
  mistakes.dottedNames,
  services.proxies,
  denials.refusedHeartbeats,
  services.failingChecks,
  services.upstreams,
  intentions.unknownNames,
  catalog.undoneChanges,
  files.idleSettings,
  files.overriddenSettings,
  denials.otherDenials,
  log.failedRequests,
  catalog.flapping,
  services.loopbackAddresses,
  servers.serverSettings,
  tokens.expiringTokens,
]

/** What they find may do harm one day, but is not the cause of a present malfunction. */
const RISKS: readonly Check[] = [security.privilegedDefaultToken, security.insecureSettings, servers.serverCount]

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'info']

/** @returns the malfunctions and then the risks, each by severity, and within one severity in the order of the list */
export function runChecks(facts: Facts): Diagnosis[] {
  const explained = new Set<string>()
  const run = (checks: readonly Check[]) =>
    checks
      .flatMap((check) => {
        const found = [...check(facts, explained)]
        for (const name of found.flatMap(({ explains = [] }) => explains)) explained.add(name)
        return found
      })
      .sort((a, b) => SEVERITIES.indexOf(a.Severity) - SEVERITIES.indexOf(b.Severity))
  const found = run(CHECKS)
  const hasCause = found.some(({ Severity }) => Severity !== 'info')
  const logged = recurringRecords(facts, found)
  const leading = hasCause ? [] : [...doubts(facts), ...logged.filter(({ isSymptom }) => !isSymptom)]
  return [...leading, ...found, ...logged.filter((each) => !leading.includes(each)), ...run(RISKS)]
}
