/**
 * RPC handlers that use the server's runtime state instead of only the state store: Raft status, datacenters,
 * coordinates, events, keyring and session renewal. Operator handlers are in operator.ts.
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import { type Instant, NANOS_PER_MS } from '../../base/units.ts'
import { datacenterMaps, datacentersByDistance } from '../../core/gossip/servers.ts'
import { coordinateUpdate } from '../../core/methods/catalog/coordinate.ts'
import { requirePermission } from '../../core/methods/errors.ts'
import { renewal } from '../../core/methods/kv/session.ts'
import type { Server } from '../../core/raft/messages.ts'
import type { RaftStatus } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { NodeCoordinate } from '../../model/catalog/coordinate.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Session } from '../../model/kv/session.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AclHandlers } from '../acl/handlers.ts'
import type { Authorize } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import { fireUserEvent } from '../gossip/user-events.ts'
import type { LoginHandlers } from '../login/handlers.ts'
import type { Replica } from '../raft/replica.ts'
import type { BootstrapHandlers } from './bootstrap-handlers.ts'
import { caHandlers, type LeaderCa } from './ca-handlers.ts'
import { keyringOperation } from './keyring-handlers.ts'
import type { OperatorHandlers } from './operator.ts'
import type { Handlers } from './routing.ts'

/** The `LastContact` of `Status.RaftStats`. */
export function contactText({ role, lastContact }: RaftStatus, now: Instant): string {
  if (role === 'leader') return '0'
  return lastContact === null ? 'never' : formatGoDuration(Math.round((now - lastContact) * NANOS_PER_MS))
}

export type PeeringHandlers = Pick<Handlers, 'Peering.GenerateToken' | 'Peering.Establish'>

export interface HandlersDeps {
  restoreKeys: Handlers['KVS.Restore']
  /** Resets the session's TTL timer. */
  renewSession(session: Session): void
  /** Queues a coordinate for the leader's next batch update. */
  queueCoordinate(coordinate: NodeCoordinate): void
  operator: OperatorHandlers
  acl: AclHandlers
  login: LoginHandlers
  bootstrap: BootstrapHandlers
  ca(): LeaderCa
  peering(): PeeringHandlers
  authorize: Authorize
  config: RuntimeConfig
  host: Host
  replica: Replica
  store: Store
  pools: Pools
  /** All datacenters with servers in the WAN pool. */
  datacenters(): string[]
  /** Calls this server or a server of another datacenter. */
  call: Caller['call']
}

export function serverHandlers(deps: HandlersDeps): Handlers {
  const {
    config,
    host,
    replica,
    store,
    renewSession,
    queueCoordinate,
    pools,
    operator,
    acl,
    login,
    bootstrap,
    authorize,
    datacenters,
    call,
  } = deps
  const gossipPools = pools.wan === undefined ? [pools.lan.serf] : [pools.lan.serf, pools.wan.serf]
  return {
    ...operator,
    ...acl,
    ...login,
    ...bootstrap,
    ...caHandlers(deps),
    'Peering.GenerateToken': (args) => deps.peering()['Peering.GenerateToken'](args),
    'Peering.Establish': (args) => deps.peering()['Peering.Establish'](args),
    'KVS.Restore': deps.restoreKeys,
    'Status.Ping': () => ({}),
    'Status.Leader': () => replica.role().leader?.address ?? '',
    'Status.Peers': () => replica.status().configuration.servers.map(({ address }: Server) => address),
    'Status.RaftStats'() {
      // Autopilot uses this RPC to judge server health, so a stalled server fails it.
      const stall = replica.stalled()
      if (stall !== undefined) throw new ConsulError('refused', `this server is stalled: ${stall.message}`)
      const status = replica.status()
      const { lastIndex, lastTerm } = status
      return {
        LastContact: contactText(status, host.now()),
        LastIndex: lastIndex,
        LastTerm: lastTerm,
        DiskError: replica.diskError(),
      }
    },
    async 'Internal.EventFire'({ Name, Payload, Token }) {
      requirePermission(await authorize(Token), 'event', 'write', Name)
      await fireUserEvent(pools, Name, Payload ?? new Uint8Array(0))
      return { Index: 0, LastContact: 0, KnownLeader: replica.role().leader !== null }
    },
    async 'Internal.KeyringOperation'(args) {
      const keyringDeps = { datacenter: config.datacenter, pools, datacenters, call }
      return keyringOperation(keyringDeps, args, await authorize(args.Token))
    },
    async 'Coordinate.Update'(args) {
      const authorizer = await authorize(args.Token)
      queueCoordinate(store.read((txn) => coordinateUpdate(txn, args, pools.coordinate(), authorizer)))
      return {}
    },
    'Catalog.ListDatacenters': () => datacentersByDistance(config.datacenter, gossipPools),
    'Coordinate.ListDatacenters': () =>
      datacenterMaps({ wan: pools.wan?.serf }, `${config.nodeName}.${config.datacenter}`),
    async 'Session.Renew'(args) {
      const authorizer = await authorize(args.Token)
      const found = store.read((txn) => renewal(txn, args, authorizer))
      for (const session of found.Sessions ?? []) renewSession(session)
      // Consul leaves the leader metadata empty in this response.
      return { ...found, LastContact: 0, KnownLeader: false }
    },
  }
}
