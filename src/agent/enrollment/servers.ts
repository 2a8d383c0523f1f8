/** What gossip says about the servers, and the call to their leader that both a joining and an enrolled node make. */
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import type { SerfMember } from '../../core/gossip/roster.ts'
import { serverInfo } from '../../core/gossip/servers.ts'
import type { Host } from '../../host/host.ts'
import { untilAborted } from '../../host/sleep.ts'
import type {
  EnrollmentMethods,
  Grant,
  JoinRequest,
  ServerAddresses,
  WanServer,
} from '../../model/cluster/enrollment.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../network/gossip/pools.ts'
import { ConnectionLost, parseHostPort } from '../network/rpc/pool.ts'
import { type BootstrapCallDeps, bootstrapCall } from '../network/tls/bootstrap-call.ts'

/** A server that is silent for this long is given up for the next one. */
const CALL_MS: Millis = 5_000

type NodeMethod = Extract<keyof EnrollmentMethods, `Enrollment.${string}`>

export type CallDeps = BootstrapCallDeps & { host: Pick<Host, 'wake'>; signal?: AbortSignal }

/** The servers that have not left, sorted by name. */
export function addressesOf(servers: readonly SerfMember[]): ServerAddresses[] {
  return servers
    .flatMap((member) => {
      const RPC = serverInfo(member)?.address
      if (RPC === undefined || member.status === 'left') return []
      return { Node: member.name, RPC, Gossip: joinHostPort(member.addr, member.port) }
    })
    .sort((a, b) => (a.Node < b.Node ? -1 : 1))
}

export function ownAddresses({ nodeName, advertiseAddr, ports }: RuntimeConfig): ServerAddresses {
  return {
    Node: nodeName,
    RPC: joinHostPort(advertiseAddr, ports.server),
    Gossip: joinHostPort(advertiseAddr, ports.serfLan),
  }
}

/** The members of the WAN pool, and the remembered servers of datacenters that have no live one there. */
export function wanServers({ wan }: Pick<Pools, 'wan'>, remembered: readonly WanServer[] = []): WanServer[] {
  const members = wan?.serf.members() ?? []
  const live = new Set(members.flatMap(({ tags, status }) => (status === 'alive' ? tags.dc : [])))
  const current = members.flatMap((member) =>
    addressesOf([member]).map((each) => ({ ...each, Datacenter: member.tags.dc ?? '' })),
  )
  const all = [...current, ...remembered.filter(({ Datacenter }) => !live.has(Datacenter))]
  return [...new Map(all.map((each) => [each.Node, each])).values()].sort((a, b) => (a.Node < b.Node ? -1 : 1))
}

/** Rejects with `ConsulError` for an error response, and with `ConnectionLost` if there is none in time. */
export async function callServer<M extends NodeMethod>(
  deps: CallDeps,
  address: string,
  method: M,
  args: Args<M>,
): Promise<Reply<M>> {
  const ended = new AbortController()
  const end = () => ended.abort(new ConnectionLost(`no response within ${CALL_MS / 1000} s`, true))
  const cancel = deps.host.wake(deps.host.now() + CALL_MS, end)
  deps.signal?.addEventListener('abort', end)
  try {
    return await untilAborted(bootstrapCall(deps, parseHostPort(address), method, args, ended.signal), ended.signal)
  } finally {
    cancel()
    deps.signal?.removeEventListener('abort', end)
  }
}

/**
 * A follower names the leader instead of forwarding the request, so that the leader sees the caller's address.
 * The request can be repeated.
 */
export async function joinThrough(deps: CallDeps, address: string, request: JoinRequest): Promise<Grant> {
  const first = await callServer(deps, address, 'Enrollment.Join', request)
  const { Grant } = first.Leader === '' ? first : await callServer(deps, first.Leader, 'Enrollment.Join', request)
  if (Grant === null) throw new ConsulError('no-leader')
  return Grant
}
