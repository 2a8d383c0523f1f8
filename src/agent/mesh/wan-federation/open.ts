/**
 * WAN federation through mesh gateways (docs/guides/gateways.md). Servers of other datacenters are identified by name,
 * never by address: the networks need not be routable, and may overlap. Source: Consul's agent/consul/wanfed.
 */
import { type Disposables, stop } from '../../../base/disposables.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { gatewayRoutes, hasHealthyGateway } from '../../../core/mesh/gateway-routes.ts'
import { serverSni } from '../../../core/mesh/server-names.ts'
import { federationState } from '../../../core/store/mesh/federation-state.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import type { DiscoverDeps } from '../../network/discover/discover.ts'
import type { GossipTunnel } from '../../network/gossip/pool.ts'
import { GOSSIP_PACKETS, GOSSIP_STREAM, type RpcTunnel } from '../../network/rpc/protocols.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import { type GatewayDialer, makeGatewayDialer, type RemoteServer } from './dialer.ts'
import { makePacketSender } from './packets.ts'
import { makePrimaryGateways } from './primary-gateways.ts'

export interface FederationDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'connect' | 'dns'>
  host: DiscoverDeps['host'] & Pick<Host, 'dial' | 'log'>
  tls: Pick<AgentTls, 'secureNative'>
  disposables: Disposables
}

export interface Federation {
  gossip: GossipTunnel
  tunnel: RpcTunnel
  /** Gives a server of another datacenter the address that `tunnel` recognizes. */
  addressed(member: SerfMember): SerfMember
  /** True for the primary until it knows a healthy gateway of this datacenter, which takes an RPC to tell it. */
  isOneWay(datacenter: string): boolean
  /**
   * Follows the local gateways in the catalog. Their federation state cannot change while the primary is unreachable.
   */
  watchGateways(caller: Pick<Caller, 'call'>, token: string): Watch
}

/** Marks an RPC address whose host is a WAN member's name. It cannot occur in an IP address or host name. */
const BY_NAME = '@'

export function openFederation(agent: FederationDeps, store: Pick<Store, 'read'>): Federation {
  const { config, host, tls, disposables } = agent
  const { datacenter, primaryDatacenter } = config
  const log = host.log.named('server').named('gateway_locator')
  const published = (name: string) => store.read((txn) => federationState(txn, name)).State?.MeshGateways ?? []
  let registered: readonly CheckServiceNode[] | undefined
  const { gatewayFederation = { primaryGateways: [], retryIntervalMs: 0 } } = config.connect
  const primaryGateways = disposables.adopt(makePrimaryGateways(host, gatewayFederation), stop)

  function routes(to: string): string[] {
    const local = registered ?? published(datacenter)
    const primary = { gateways: published(to), configured: primaryGateways.addresses() }
    return gatewayRoutes({ local, ...(to === primaryDatacenter && { primary }) }, host.random)
  }

  /** @param member `NODE.DC`, or `*.DC` for any server */
  function serverOf(member: string): RemoteServer {
    const dot = member.lastIndexOf('.')
    const [node, dc] = [member.slice(0, dot), member.slice(dot + 1)]
    return { datacenter: dc, sni: serverSni(dc, config.dns.domain, node === '*' ? undefined : node) }
  }

  const isRemote = (member: string | undefined): member is string =>
    member?.includes('.') === true && !member.endsWith(`.${datacenter}`)
  const dialer = disposables.adopt(makeGatewayDialer({ host, tls, routes }), stop)
  const dial: GatewayDialer['dial'] = async (server, protocol, timeoutMs) => {
    try {
      return await dialer.dial(server, protocol, timeoutMs)
    } catch (error) {
      if (server.datacenter !== primaryDatacenter || !(await primaryGateways.refresh())) throw error
      return dialer.dial(server, protocol, timeoutMs)
    }
  }
  const packets = disposables.adopt(
    makePacketSender({ host, log, dial: (member) => dial(serverOf(member), GOSSIP_PACKETS) }),
    stop,
  )

  return {
    gossip: {
      carries: isRemote,
      send: packets.send,
      dial: (member, timeoutMs) => dial(serverOf(member), GOSSIP_STREAM, timeoutMs),
    },
    tunnel: ({ host: name }, protocol) =>
      name.startsWith(BY_NAME) ? dial(serverOf(name.slice(BY_NAME.length)), protocol) : undefined,
    addressed: (member) =>
      member.tags.dc !== datacenter && isRemote(member.name) ? { ...member, addr: BY_NAME + member.name } : member,
    isOneWay: (to) =>
      to === primaryDatacenter &&
      !(hasHealthyGateway(published(datacenter)) && hasHealthyGateway(registered ?? published(datacenter))),
    watchGateways: (caller, Token) =>
      watchQuery(host, POLICIES.background, {
        read(blocking, signal) {
          const args = { ...blocking, Datacenter: datacenter, Token, UseServiceKind: true }
          return caller.call('Internal.ServiceDump', { ...args, ServiceKind: 'mesh-gateway' }, { signal })
        },
        onReply({ Nodes }) {
          registered = Nodes ?? []
        },
        onError: (error) => log.debug('failed to read the local mesh gateways', { error: messageOf(error) }),
      }),
  }
}
