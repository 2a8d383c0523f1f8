/**
 * What a server answers from itself rather than from the replicated state: who leads, which servers there are, where they
 * stand, and what only runs on the leader. What is an operator's business is in operator.ts.
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import { type Instant, NANOS_PER_MS } from '../../base/units.ts'
import { datacenterMaps, datacentersByDistance } from '../../core/gossip/servers.ts'
import { coordinateUpdate } from '../../core/methods/coordinate.ts'
import { demand } from '../../core/methods/refuse.ts'
import { renewal } from '../../core/methods/session.ts'
import type { Server } from '../../core/raft/messages.ts'
import type { RaftStatus } from '../../core/raft/raft.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { NodeCoordinate } from '../../model/coordinate.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { Session } from '../../model/session.ts'
import type { AclActs } from '../acl/acts.ts'
import type { Authorize } from '../acl/rights.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import { fireUserEvent } from '../gossip/user-events.ts'
import type { LoginActs } from '../login/acts.ts'
import type { Replica } from '../raft/replica.ts'
import { authorityActs, type LeadersAuthority } from './authority-acts.ts'
import type { FirstActs } from './first-acts.ts'
import { keyringOperation } from './keyring-acts.ts'
import type { OperatorActs } from './operator.ts'
import type { Acts } from './places.ts'

function contactText({ role, lastContact }: RaftStatus, now: Instant): string {
  if (role === 'leader') return '0'
  return lastContact === null ? 'never' : formatGoDuration(Math.round((now - lastContact) * NANOS_PER_MS))
}

export interface ActsParts {
  /** Begins a session's time anew. */
  renew(session: Session): void
  /** Writes the coordinate by and by, while this server leads. */
  gather(coordinate: NodeCoordinate): void
  operator: OperatorActs
  acl: AclActs
  login: LoginActs
  first: FirstActs
  authority(): LeadersAuthority
  authorize: Authorize
  config: RuntimeConfig
  host: Host
  replica: Replica
  store: Store
  pools: Pools
  /** All that have servers in the WAN. */
  datacenters(): string[]
  /** Asks this server, or another datacenter's. */
  call: Caller['call']
}

export function serverActs(parts: ActsParts): Acts {
  const {
    config,
    host,
    replica,
    store,
    renew,
    gather,
    pools,
    operator,
    acl,
    login,
    first,
    authorize,
    datacenters,
    call,
  } = parts
  const places = pools.wan === undefined ? [pools.lan.serf] : [pools.lan.serf, pools.wan.serf]
  return {
    ...operator,
    ...acl,
    ...login,
    ...first,
    ...authorityActs(parts),
    'Status.Ping': () => ({}),
    'Status.Leader': () => replica.role().leader?.address ?? '',
    'Status.Peers': () => replica.status().configuration.servers.map(({ address }: Server) => address),
    'Status.RaftStats'() {
      // By this autopilot tells who is well.
      const stall = replica.stalled()
      if (stall !== undefined) throw new ConsulError('refused', `this server stands aside: ${stall.message}`)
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
      demand(await authorize(Token), 'event', 'write', Name)
      await fireUserEvent(pools, Name, Payload ?? new Uint8Array(0))
      return { Index: 0, LastContact: 0, KnownLeader: replica.role().leader !== null }
    },
    async 'Internal.KeyringOperation'(args) {
      const at = { datacenter: config.datacenter, pools, datacenters, call }
      return keyringOperation(at, args, await authorize(args.Token))
    },
    async 'Coordinate.Update'(args) {
      const can = await authorize(args.Token)
      gather(store.read((txn) => coordinateUpdate(txn, args, pools.coordinate(), can)))
      return {}
    },
    'Catalog.ListDatacenters': () => datacentersByDistance(config.datacenter, places),
    'Coordinate.ListDatacenters': () =>
      datacenterMaps({ wan: pools.wan?.serf }, `${config.nodeName}.${config.datacenter}`),
    async 'Session.Renew'(args) {
      const can = await authorize(args.Token)
      const found = store.read((txn) => renewal(txn, args, can))
      for (const session of found.Sessions ?? []) renew(session)
      // Consul's does not fill in who leads.
      return { ...found, LastContact: 0, KnownLeader: false }
    },
  }
}
