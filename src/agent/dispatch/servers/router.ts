/**
 * The one place that chooses a server, for calls, views and subscriptions. It keeps the server list
 * (core/gossip/servers.ts) in sync with a gossip pool, and passes what gossip and the connections report to the monitor
 * of each server's health, and to that of the agent's contact with all of them. core/servers/server-rules.ts says which
 * servers are passed over, demoted or left.
 *
 * It drops the connections to a server that gossip marks as failed. That leaves the outcome of writes in flight
 * unknown, so a server that can still respond keeps its connection.
 */

import { InFlightSet } from '../../../base/data/in-flight.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import {
  makeServers,
  type ServerInfo,
  type Servers,
  type ServersInput,
  serverInfo,
} from '../../../core/gossip/servers.ts'
import { withoutStrays } from '../../../core/gossip/stray-servers.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { QueryMeta, QueryOptions, ToDatacenter } from '../../../model/query.ts'
import type { CallContext } from '../../../model/rpc.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { ConnectionLost, type Pool } from '../../network/rpc/pool.ts'
import type { QuorumGuard } from './call.ts'
import { type LocalServers, ServerContact } from './contact.ts'
import { isWaitingRead } from './hold.ts'
import { type ProbeResult, ServerMonitor } from './server-monitor.ts'
import { strayReview } from './stray-review.ts'

/** How long a call waits for the probe of a server that gossip has marked as failed. */
const FAILED_PROBE_MS: Millis = 1_000

export type SilenceListener = (address: string, stage: 'stalled' | 'suspect') => void

export interface Router extends Pick<Servers, 'of' | 'failed' | 'datacenters'> {
  readonly monitor: ServerMonitor
  readonly contact: ServerContact
  /** Like `of`, for the next call: a server that is silent at this moment comes after those that are not. */
  responsive(datacenter: string): readonly ServerInfo[]
  /** Whether the server has stopped responding. It is then probed, since no call may come to notice its return. */
  checkSilent(server: ServerInfo): boolean
  /** Whether gossip has marked the server as failed, or had lost all servers until a moment ago. */
  needsProbe(server: ServerInfo): boolean
  /** Resolves when a call may go to a server that `needsProbe`. @throws ConnectionLost */
  requireResponse(server: ServerInfo): Promise<void>
  /** The hedged calls in flight. They learn of each server that falls silent, and on a client agent of stalls too. */
  readonly silenceListeners: InFlightSet<SilenceListener>
  /** The servers that may get a further copy of such a call, the best first. */
  hedgeTargets(datacenter: string): readonly ServerInfo[]
  /**
   * @param datacenter that of the servers which are called
   * @returns undefined unless the call is a blocking read that is not stale
   */
  guardRead(datacenter: string, args: QueryOptions & ToDatacenter, context: CallContext): QuorumGuard | undefined
  onReply(server: ServerInfo, reply: unknown): void
  stop(): void
}

export interface RouterDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler' | 'random'>
  pools: Pick<Pools, 'onMember' | PoolName>
  /** The pool whose servers are listed: LAN on a client agent, WAN on a server. */
  area: PoolName
  datacenter: string
  /** The RPC hold timeout. */
  holdMs: Millis
  pool: Omit<Pool, 'stop'>
  /** Set if other datacenters are reached through mesh gateways. */
  gateways?: GatewayRouting | undefined
  log: Log
}

export interface GatewayRouting {
  /** Replaces a member's address with the one by which it is dialed. */
  addressed(member: SerfMember): SerfMember
  /** Whether a datacenter can be called although its gossip cannot reach this one. */
  isOneWay(datacenter: string): boolean
}

export function runRouter({ host, pools, area, datacenter, holdMs, pool, gateways, log }: RouterDeps): Router {
  const addressed = (member: SerfMember) => gateways?.addressed(member) ?? member
  const servers = makeServers({ random: host.random })
  const driven = drive<ServersInput, { server: ServerInfo }>(servers, host, ({ server }) => {
    const report = ({ status }: ProbeResult) => driven.send({ kind: 'pinged', server, alive: status?.degraded === '' })
    void monitor.probe(server.address).then(report)
  })
  for (const member of pools[area]?.serf.members() ?? [])
    driven.send({ kind: 'member', event: 'join', member: addressed(member) })
  const local: LocalServers = {
    lan: pools.lan,
    addresses: () => responsive(datacenter).map(({ address }) => address),
    hasLive: () => servers.of(datacenter).some(({ failed }) => !failed),
    heardAt: (address) => pool.link(address)?.heardAt,
    probe: async (address) => (await monitor.probe(address)).status,
  }
  const contact = new ServerContact(host, datacenter, area === 'lan' && pools.lan ? local : undefined)
  const holdsCalls = () => contact.actionFor('call') === 'probe-and-hold'
  const needsProbe = (server: ServerInfo) => server.failed || holdsCalls()
  pools.onMember(area, (event, member) => {
    contact.onMember(event, member)
    driven.send({ kind: 'member', event, member: addressed(member) })
    driven.send({ kind: 'cluster-size', nodes: pools[area]?.serf.roster.upCount ?? 0 })
  })
  followServers({ pools, pool, datacenter }, addressed)

  const isUnreachable = (server: ServerInfo) => monitor.decide('reach', server) === 'unreachable'

  function of(wanted: string): readonly ServerInfo[] {
    const known = area === 'wan' ? withoutStrays(servers.of(wanted), isUnreachable) : servers.of(wanted)
    // A server whose refutations cannot arrive may only seem to have failed.
    const isDoubtful = gateways !== undefined && known.at(-1)?.failed === true && gateways.isOneWay(wanted)
    return isDoubtful ? known.map((server) => ({ ...server, failed: false })) : known
  }

  const strays = strayReview({ host, datacenter, servers, isUnreachable, pool })
  if (area === 'wan') pools.onMember(area, strays.soon)

  function failed(server: ServerInfo): void {
    servers.failed(server)
    log.debug('cycled away from server', { server: server.name })
  }

  // Within its datacenter, a server calls only the leader.
  const chosen = () => servers.datacenters().flatMap((each) => (area === 'wan' && each === datacenter ? [] : of(each)))
  const monitor: ServerMonitor = new ServerMonitor({
    host,
    pool,
    datacenter,
    all: chosen,
    of,
    holdsCalls,
    failed,
    holdMs,
    log,
  })
  const responsive = monitor.responsive.bind(monitor)
  pool.onOldWatch((address) => monitor.send({ kind: 'old-watch', address }))
  pool.onQueued((address, hasCalls) => monitor.actionForDial(address, hasCalls))

  const silenceListeners = new InFlightSet<SilenceListener>()
  pool.onSuspect((address, stage) => {
    if (stage === 'stalled') {
      if (area === 'lan') for (const listener of silenceListeners) listener(address, stage)
      return
    }
    const server = chosen().find((each) => each.address === address)
    if (server === undefined) return
    monitor.send({ kind: 'suspect', server })
    for (const listener of silenceListeners) listener(address, stage)
    contact.onSilence()
    for (const each of monitor.forgotten(server.datacenter)) pool.redial(each.address)
  })

  return {
    of,
    responsive,
    failed,
    datacenters: servers.datacenters,
    monitor,
    contact,
    needsProbe,
    checkSilent({ address }) {
      const isSilent = pool.isSilent(address)
      if (isSilent) monitor.send({ kind: 'probe', address, toleratedMs: FAILED_PROBE_MS })
      return isSilent
    },
    requireResponse: ({ address }) => requireResponse(host, monitor.probe(address), contact),
    silenceListeners,
    hedgeTargets: (wanted) => (holdsCalls() ? [] : responsive(wanted).filter((each) => !each.failed)),
    guardRead(via, args, context) {
      if (!isWaitingRead(args) || of(via).length === 0) return undefined
      // A read for another datacenter needs no leader in this one.
      const needsLeader = (args.Datacenter || via) === via
      return monitor.guardRead({ datacenter: via, needsLeader, isConsistent: args.RequireConsistent === true }, context)
    },
    onReply(server, reply) {
      contact.onResponse()
      monitor.onReply(server, reply as Partial<QueryMeta>)
    },
    stop() {
      strays.stop()
      contact.stop()
      driven.stop()
      monitor.stop()
    },
  }
}

/** Resolves when a call may go to a server that needs a probe. */
async function requireResponse(
  host: RouterDeps['host'],
  probe: Promise<ProbeResult>,
  contact: ServerContact,
): Promise<void> {
  const result = (await settledWithin(host, FAILED_PROBE_MS, probe)) ? await probe : undefined
  if (result?.status === undefined) {
    contact.send({ kind: 'server-failed' })
    throw new ConnectionLost(result ? messageOf(result.error) : 'i/o timeout', false, { cause: result?.error })
  }
  contact.onResponse()
  await contact.reconnected()
}

/**
 * Closes the connections to each server that fails, or turns out to be of another cluster, and repeats a pending dial
 * to one that returns.
 */
function followServers(
  { pools, pool, datacenter }: Pick<RouterDeps, 'pools' | 'pool' | 'datacenter'>,
  addressed: GatewayRouting['addressed'],
): void {
  for (const each of ['lan', 'wan'] as const) {
    pools.onMember(each, (event, member) => {
      // A server that is leaving responds to its calls before it exits.
      const hasFailed = event === 'failed' && !member.missedLeaveIntent
      const isLost = hasFailed || member.foreign !== undefined
      if (!isLost && event !== 'join') return
      const server = serverInfo(addressed(member))
      // This datacenter's servers are judged by the LAN alone: their WAN ports may be blocked.
      if (server === undefined || (each === 'wan' && server.datacenter === datacenter)) return
      if (isLost) pool.drop(server.address)
      else pool.repeatDial(server.address)
    })
  }
}
