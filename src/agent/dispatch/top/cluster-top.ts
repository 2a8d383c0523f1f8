/** `Operator.Top`: merges the reports of a datacenter's servers. It needs no leader. */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type ServerInfo, serverInfo } from '../../../core/gossip/servers.ts'
import { TOP_LIMIT_MAX, type TopReport, type TopRequest } from '../../../model/cluster/top.ts'
import { kindOf } from '../../../model/errors.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { type AgentTopDeps, agentTop } from './agent-top.ts'
import { addUsage, noUsage, rank, roundTimes } from './ranking.ts'

const SERVER_WAIT_MS: Millis = 5000

export interface ClusterTopDeps extends AgentTopDeps {
  pool: Pick<Pool, 'call'>
  /** The servers in the LAN pool. */
  servers(): readonly SerfMember[]
}

export async function clusterTop(deps: ClusterTopDeps, request: TopRequest): Promise<TopReport> {
  if (request.Local) return agentTop(deps, request)
  requirePermission((await deps.resolveToken(request.Token ?? '')).authorizer, 'operator', 'read', '')
  const servers = deps
    .servers()
    .filter(({ name, status }) => status !== 'left' && (request.Node === '' || name === request.Node))
    .flatMap((member) => serverInfo(member) ?? [])
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  if (servers.length === 0) return notReporting(request.Node, 'not a server of this datacenter')
  // A caller that is spread over the servers may be beyond the limit on each of them.
  const ofOne = { ...request, Local: true, Limit: TOP_LIMIT_MAX }
  const reports = await Promise.all(servers.map((server) => serverTop(deps, server, ofOne)))
  const { Callers } = await deps.host.scheduler.run(
    rank(
      reports.flatMap(({ Callers }) => Callers),
      request,
    ),
  )
  const Total = noUsage()
  for (const report of reports) addUsage(Total, report.Total)
  roundTimes(Total)
  return { Callers, Total, Agents: reports.flatMap(({ Agents }) => Agents) }
}

async function serverTop(deps: ClusterTopDeps, server: ServerInfo, request: TopRequest): Promise<TopReport> {
  const { host, pool } = deps
  const { name, address } = server
  if (name === deps.nodeName) return agentTop(deps, request)
  if (server.failed) return notReporting(name, 'gossip has marked it as failed')
  if (!server.proconsul) return notReporting(name, 'it runs Consul, which does not record its callers')
  return new Promise((resolve) => {
    // The timeout of a call does not cover connecting.
    const cancel = host.wake(host.now() + SERVER_WAIT_MS, () =>
      resolve(notReporting(name, 'it did not respond in time')),
    )
    const failed = (error: unknown) =>
      notReporting(
        name,
        kindOf(error) === 'unknown-method' ? 'its version does not record its callers' : messageOf(error),
      )
    void pool
      .call(address, 'Operator.Top', request, { timeoutMs: SERVER_WAIT_MS })
      .catch(failed)
      .then(resolve)
      .then(cancel)
  })
}

function notReporting(Node: string, reason: string): TopReport {
  return { Callers: [], Total: noUsage(), Agents: [{ Node, WindowSeconds: 0, Error: reason }] }
}
