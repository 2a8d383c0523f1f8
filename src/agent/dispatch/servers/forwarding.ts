/** A server's connections to other servers, and its calls to other datacenters. */

import type { Disposables } from '../../../base/disposables.ts'
import { stop } from '../../../base/disposables.ts'
import { secretsEqual } from '../../../base/logging/secrets.ts'
import { LogThrottle } from '../../../base/logging/throttle.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Results } from '../../../core/live/results.ts'
import type { Env } from '../../../core/methods/table.ts'
import type { Host } from '../../../host/host.ts'
import { refused } from '../../../model/errors.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import { serverManagementToken } from '../../acl/resolver.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import { TOKEN_KINDS } from '../../config/blocks/acl.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import { withGrpcMethods } from '../../network/rpc/grpc-calls.ts'
import { makePool, type Pool, SERVER_POOL } from '../../network/rpc/pool.ts'
import type { RpcTunnel } from '../../network/rpc/protocols.ts'
import { withSharedCalls } from '../../network/rpc/shared-calls.ts'
import { withBootstrapCalls } from '../../network/tls/bootstrap-call.ts'
import { peersHost } from '../../network/tls/dial.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import type { RaftState } from '../../raft/open.ts'
import type { SupportedFeatures } from '../supported-features.ts'
import { IdentifiedWrites } from '../writes/identified-writes.ts'
import type { LocalTokens } from './local-tokens.ts'
import { makeLocalTokens } from './local-tokens.ts'
import { callDatacenter } from './remote.ts'
import type { GatewayRouting, Router } from './router.ts'
import { runRouter } from './router.ts'

export interface Forwarding {
  /** A host whose `dial` reaches the servers of any datacenter, with TLS and through mesh gateways as configured. */
  dialer: Host
  pool: Pool
  /** `pool` for forwarded RPCs: it shares identical reads, and can call without a certificate. */
  calls: Pick<Pool, 'call'>
  /** Selects servers in other datacenters. */
  router: Router
  localTokens: LocalTokens
  /** Absent in dev mode, whose one server has no successor. */
  writes: IdentifiedWrites | undefined
  /** Which tokens this datacenter may write. */
  writableTokens(): NonNullable<Env['tokens']>
  callRemote<M extends Method>(datacenter: string, method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>>
}

export interface ForwardingDeps {
  config: Pick<
    RuntimeConfig,
    | 'acl'
    | 'dev'
    | 'bindAddr'
    | 'datacenter'
    | 'primaryDatacenter'
    | 'defaultQueryTime'
    | 'maxQueryTime'
    | 'rpcHoldTimeout'
  >
  host: Host
  tls: Pick<AgentTls, 'secure' | 'secureBootstrap' | 'clientSettings'>
  tokens: Pick<AgentTokens, 'get'>
  disposables: Disposables
}

interface ForwardingServer {
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pools
  results: Results
  features: Pick<SupportedFeatures, 'lacking'>
  /** Set if other datacenters are reached through mesh gateways. */
  federation: (GatewayRouting & { tunnel: RpcTunnel }) | undefined
}

export function openForwarding(
  { config, host, tls, tokens, disposables }: ForwardingDeps,
  { raft: { store, replica }, pools, results, features, federation: gateways }: ForwardingServer,
): Forwarding {
  const { datacenter, primaryDatacenter, acl, bindAddr } = config
  // With federation through gateways, only this datacenter's servers are dialed directly.
  const members = () => (gateways === undefined ? (pools.wan?.serf.members() ?? []) : [])
  const dialer = { ...peersHost({ host, tls, datacenter, bindAddr, members }), tunnel: gateways?.tunnel }
  const pool = disposables.adopt(withGrpcMethods(makePool(dialer, SERVER_POOL, pools.cluster), dialer), stop)
  const log = host.log.named('router').named('manager')
  const [rpcLog, failures] = [host.log.named('server').named('rpc'), new LogThrottle()]
  const router = disposables.adopt(
    runRouter({ host, pools, area: 'wan', datacenter, holdMs: config.rpcHoldTimeout, pool, gateways, log }),
    stop,
  )
  const bootstrapping = withBootstrapCalls(pool, { host, tls, datacenter, bindAddr })
  const calls = withSharedCalls(bootstrapping, { host, config, results })

  function writableTokens() {
    if (datacenter === primaryDatacenter) return 'all'
    return acl.tokenReplication && tokens.get('replication') !== '' ? 'local' : 'none'
  }
  // A server that lacks the replication token creates no local tokens, but the other servers may.
  const hasReplicatedTokens = () => acl.tokenReplication && store.read((txn) => txn.tableIndex('acl-tokens')) > 0
  const enabled = () => acl.enabled && (writableTokens() !== 'none' || hasReplicatedTokens())
  function isOwn(secret: string): boolean {
    const own = [...TOKEN_KINDS.map((kind) => tokens.get(kind)), acl.initialManagement, serverManagementToken(store)]
    return own.some((each) => secretsEqual(each, secret))
  }
  const localTokens = makeLocalTokens({ datacenter, store, replica, pool, enabled, isOwn })

  const writes = config.dev ? undefined : new IdentifiedWrites(host, features)

  const callRemote: Forwarding['callRemote'] = async (target, method, args, context = {}) => {
    // Only known datacenters are counted: the name comes from the caller and becomes a metric label.
    if (router.of(target).length > 0) host.metrics.counter('rpc.cross-dc', { datacenter: target }).add(1)
    // The sender of a write does not know the versions of another datacenter's servers.
    if (context.writeId !== undefined && features.lacking('exactly-once', target) !== undefined)
      throw refused(
        `a server of ${target} runs a version without Proconsul.Write: upgrade the servers`,
        'unknown-method',
      )
    const outgoing = await localTokens.outgoingArgs(method, args)
    function onFailure({ address: server }: ServerInfo, error: unknown): void {
      const fields = { server, datacenter: target, method, error: messageOf(error) }
      if (failures.allows(host.now(), server)) rpcLog.error('RPC failed to server in DC', fields)
    }
    return callDatacenter({ host, config, router, pool: calls, writes, onFailure }, target, method, outgoing, context)
  }
  return { dialer, pool, calls, router, localTokens, writableTokens, writes, callRemote }
}
