/** The typed RPC interface, used for all calls: local or remote, in any datacenter. */

import type { Activity } from '../base/activity.ts'
import type { AclMethods } from './acl-methods.ts'
import type { AutoConfigMethods } from './auto-config.ts'
import type { AutoEncryptMethods } from './auto-encrypt.ts'
import type { CatalogMethods } from './catalog.ts'
import type { ConfigEntryMethods } from './config-entries/config-entry.ts'
import type { ConnectCaMethods } from './connect-ca.ts'
import type { CoordinateMethods } from './coordinate.ts'
import type { DiscoveryChainMethods } from './discovery-chain.ts'
import type { EventMethods } from './event.ts'
import type { ExportedServicesMethods } from './exported-services.ts'
import type { FederationStateMethods } from './federation-state.ts'
import type { GatewayMethods } from './gateway.ts'
import type { HealthMethods } from './health-methods.ts'
import type { IntentionMethods } from './intention.ts'
import type { InternalMethods } from './internal.ts'
import type { KeyringMethods } from './keyring.ts'
import type { KVMethods } from './kv.ts'
import type { KVHistoryMethods } from './kv-history.ts'
import type { KVPageMethods } from './kv-page.ts'
import type { OperatorMethods } from './operator.ts'
import type { PeeringMethods } from './peering.ts'
import type { PreparedQueryMethods } from './prepared-query.ts'
import type { ProxyQueryMethods } from './proxy-queries.ts'
import type { SessionMethods } from './session.ts'
import type { StatusMethods } from './status.ts'
import type { TxnMethods } from './txn.ts'
import type { VirtualIpMethods } from './virtual-ip.ts'

export interface Methods
  extends AclMethods,
    KVMethods,
    KVHistoryMethods,
    KVPageMethods,
    CatalogMethods,
    HealthMethods,
    SessionMethods,
    StatusMethods,
    EventMethods,
    ConfigEntryMethods,
    IntentionMethods,
    ConnectCaMethods,
    AutoEncryptMethods,
    AutoConfigMethods,
    DiscoveryChainMethods,
    FederationStateMethods,
    GatewayMethods,
    KeyringMethods,
    CoordinateMethods,
    OperatorMethods,
    TxnMethods,
    PreparedQueryMethods,
    PeeringMethods,
    ExportedServicesMethods,
    InternalMethods,
    ProxyQueryMethods,
    VirtualIpMethods {}

export type Method = keyof Methods
export type Args<M extends Method> = Methods[M]['args']
export type Reply<M extends Method> = Methods[M]['reply']

/**
 * The subset of AbortSignal that calls use. A full AbortSignal allocates many objects, and thousands of calls may be
 * blocked.
 */
export interface CancelSignal {
  readonly aborted: boolean
  addEventListener(type: 'abort', run: () => void): void
  removeEventListener(type: 'abort', run: () => void): void
}

export interface CallContext {
  /** Aborted when the caller disconnects, so that a blocking query frees its resources. */
  signal?: CancelSignal
  /** The request that causes the call, to which a stall is attributed. */
  activity?: Activity | undefined
}

export interface Caller {
  /** Rejects with a `ConsulError`. */
  call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>>
  /**
   * Serves a read synchronously from local state. Returns undefined if that is not possible (a write, a query that must
   * block, no leader, or a required quorum check); use `call` then.
   */
  peek<M extends Method>(method: M, args: Args<M>): Reply<M> | undefined
}
