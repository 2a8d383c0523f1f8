/** The list of checks, and the order of their findings. */
import type { Check, Facts } from '../facts.ts'
import type { Finding, Severity } from '../finding.ts'
import * as clusters from './clusters.ts'
import * as datacenter from './datacenter.ts'
import * as join from './join.ts'
import * as links from './links.ts'
import * as log from './log.ts'
import * as resources from './resources.ts'
import * as security from './security.ts'
import * as servers from './servers.ts'
import { setAsideStates } from './set-aside.ts'
import * as startup from './startup.ts'
import * as tokens from './tokens.ts'

/** Causes come before their symptoms, since a check leaves out the agents that an earlier one has explained. */
const CHECKS: readonly Check[] = [
  startup.ignoredFiles,
  startup.configuration,
  startup.obstacles,
  startup.agentProcess,
  startup.certificateFiles,
  startup.callerAddress,
  join.joinByConfiguration,
  join.issuedCertificate,
  startup.agentDown,
  clusters.otherClusters,
  join.joinByLog,
  startup.callerToken,
  datacenter.sharedNodeIds,
  resources.clocks,
  resources.certificates,
  resources.disks,
  resources.fileDescriptors,
  servers.movedServers,
  setAsideStates,
  log.stalledServers,
  links.serversDown,
  links.advertisedAddress,
  links.rpcPorts,
  links.gossipPorts,
  servers.bootstrap,
  servers.failedServers,
  servers.missingServers,
  servers.stalePeers,
  servers.noLeader,
  servers.replicas,
  resources.memory,
  resources.meshRoot,
  servers.unhealthyServers,
  servers.nonVoters,
  servers.primaryDatacenter,
  links.dnsPort,
  tokens.agentTokens,
  tokens.serviceTokens,
  tokens.dnsTokens,
  tokens.policies,
  links.wanGossipPorts,
  datacenter.federation,
  tokens.replicationTokens,
  datacenter.aclReplication,
  datacenter.peerings,
  datacenter.rotation,
  datacenter.gossipKeys,
  datacenter.backups,
  datacenter.notifications,
  log.loggedFailures,
  log.refusedAgents,
  log.reachedLimits,
  datacenter.failedNodes,
  datacenter.maintenance,
  datacenter.drains,
  datacenter.servicesDown,
  servers.serverSettings,
  security.privilegedDefaultToken,
  security.insecureSettings,
  servers.serverCount,
  tokens.expiringTokens,
]

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'info']

/** @returns the findings by severity, and within one severity in the order of the list */
export function runChecks(facts: Facts): Finding[] {
  const explained = new Set<string>()
  const findings: Finding[] = []
  for (const check of CHECKS) {
    for (const { explains = [], ...finding } of [...check(facts, explained)]) {
      findings.push(finding)
      for (const name of explains) explained.add(name)
    }
  }
  return findings.sort((a, b) => SEVERITIES.indexOf(a.Severity) - SEVERITIES.indexOf(b.Severity))
}
