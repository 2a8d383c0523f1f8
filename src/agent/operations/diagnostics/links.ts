/** Tests an agent's links to the servers, and to the agent that asks. It contacts only members of its gossip pools. */
import { withoutFormerNames } from '../../../core/gossip/former-names.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import type { Host } from '../../../host/host.ts'
import { dialFrom } from '../../../host/net/source-address.ts'
import type { LinkReport } from '../../../model/cluster/diagnostics.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import { errorOf, gossipExchange, NO_RESPONSE, PROBE_MS, pingRpcPort } from './probes.ts'

/** Of each pool. Failed servers come last, since replaced ones stay listed for days. */
const SERVERS_MAX = 16

export interface LinksDeps {
  config: RuntimeConfig
  host: Host
  tls: Pick<AgentTls, 'secure'>
  pools: Pick<Pools, 'lan' | 'wan' | 'lanServers'>
}

/** The servers that have not left, apart from this agent. */
export function otherServers({ config, pools }: LinksDeps): SerfMember[] {
  return firstServers(pools.lanServers().filter(({ name }) => name !== config.nodeName))
}

function firstServers(members: readonly SerfMember[]): SerfMember[] {
  const withStatus = (wanted: string) => members.filter(({ tags, status }) => status === wanted && isServer(tags))
  return [...withStatus('alive'), ...withStatus('failed')].slice(0, SERVERS_MAX)
}

/** @returns a function that tests all links. Concurrent calls share the test of each link. */
export function linkTester(deps: LinksDeps): (caller: string) => Promise<LinkReport[]> {
  const { config, pools } = deps
  const running = new Map<string, Promise<LinkReport>>()

  function shared(pool: PoolName, member: SerfMember): Promise<LinkReport> {
    const key = `${pool}/${member.name}`
    const test = running.get(key) ?? testLink(deps, pool, member).finally(() => running.delete(key))
    running.set(key, test)
    return test
  }

  return (callerName) => {
    const caller = callerName === config.nodeName ? undefined : pools.lan.serf.member(callerName)
    const lan = [...otherServers(deps), ...(caller === undefined || isServer(caller.tags) ? [] : [caller])]
    // Through mesh gateways, servers are not meant to reach each other directly.
    const remote = config.connect.gatewayFederation ? [] : (pools.wan?.serf.roster.servers() ?? [])
    const wan = firstServers(withoutFormerNames(remote).filter(({ tags }) => tags.dc !== config.datacenter))
    return Promise.all([...lan.map((member) => shared('lan', member)), ...wan.map((member) => shared('wan', member))])
  }
}

async function testLink(
  { config, host, tls, pools }: LinksDeps,
  name: PoolName,
  member: SerfMember,
): Promise<LinkReport> {
  const { datacenter, bindAddr } = config
  const pool = pools[name]!
  const gossip = { host: member.addr, port: member.port }
  const RpcPort = name === 'lan' && isServer(member.tags) ? Number(member.tags.port) : 0
  const ping = { type: 'ping', SeqNo: 1, Node: member.name, SourceAddr: '', SourcePort: 0, SourceNode: '' } as const
  const dialer = name === 'lan' ? { ...host, dial: dialFrom(host, bindAddr) } : host
  const [GossipTcp, isAcked, Rpc] = await Promise.all([
    errorOf(gossipExchange(dialer, pool.encryption(), gossip, ping)),
    pool.ping({ ...gossip, name: member.name }, PROBE_MS),
    RpcPort === 0 ? '' : errorOf(pingRpcPort({ host, tls, datacenter, bindAddr }, { ...gossip, port: RpcPort })),
  ])
  const GossipUdp = isAcked ? '' : NO_RESPONSE
  return {
    Node: member.name,
    Pool: name,
    Address: member.addr,
    GossipPort: member.port,
    GossipTcp,
    GossipUdp,
    RpcPort,
    Rpc,
  }
}
