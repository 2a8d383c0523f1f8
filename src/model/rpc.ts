/** The typed RPC interface, used for all calls: local or remote, in any datacenter. */

import type { Activity } from '../base/metrics/activity.ts'
import type { AclMethods } from './acl/methods.ts'
import type { AgentlessMethods } from './catalog/agentless.ts'
import type { CatalogMethods } from './catalog/catalog.ts'
import type { CoordinateMethods } from './catalog/coordinate.ts'
import type { DrainMethods } from './catalog/drain.ts'
import type { HealthMethods } from './catalog/health-methods.ts'
import type { HistoryMethods } from './catalog/history.ts'
import type { InternalMethods } from './catalog/internal.ts'
import type { PreparedQueryMethods } from './catalog/prepared-query.ts'
import type { SharedNodeMethods } from './catalog/shared-node.ts'
import type { AutoConfigMethods } from './cluster/auto-config.ts'
import type { AutoEncryptMethods } from './cluster/auto-encrypt.ts'
import type { EnrollmentMethods } from './cluster/enrollment.ts'
import type { EventMethods } from './cluster/event.ts'
import type { KeyringMethods } from './cluster/keyring.ts'
import type { OperatorMethods } from './cluster/operator.ts'
import type { StatusMethods } from './cluster/status.ts'
import type { UseMethods } from './cluster/use.ts'
import type { ConfigEntryMethods } from './config-entries/config-entry.ts'
import type { KVHistoryMethods } from './kv/history.ts'
import type { KVMethods } from './kv/kv.ts'
import type { KVPageMethods } from './kv/page.ts'
import type { SessionMethods } from './kv/session.ts'
import type { ConnectCaMethods } from './mesh/connect-ca.ts'
import type { DiscoveryChainMethods } from './mesh/discovery-chain.ts'
import type { FederationStateMethods } from './mesh/federation-state.ts'
import type { GatewayMethods } from './mesh/gateway.ts'
import type { IntentionMethods } from './mesh/intention.ts'
import type { ProxyQueryMethods } from './mesh/proxy-queries.ts'
import type { VirtualIpMethods } from './mesh/virtual-ip.ts'
import type { ExportedServicesMethods } from './peering/exported-services.ts'
import type { PeeringMethods } from './peering/peering.ts'
import type { DeclarationMethods } from './sites/declarations.ts'
import type { FailoverMethods } from './sites/failover.ts'
import type { KVReplicationMethods } from './sites/kv-replication.ts'
import type { TxnMethods } from './txn.ts'
import type { WatchAge } from './watch-age.ts'
import type { WriteId } from './write-id.ts'

export interface Methods
  extends AclMethods,
    KVMethods,
    KVHistoryMethods,
    KVPageMethods,
    CatalogMethods,
    AgentlessMethods,
    HealthMethods,
    SharedNodeMethods,
    DrainMethods,
    DeclarationMethods,
    FailoverMethods,
    HistoryMethods,
    SessionMethods,
    KVReplicationMethods,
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
    UseMethods,
    EnrollmentMethods,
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
  /** The caller is another agent, which can try another server. */
  isRemote?: boolean
  /** For a blocking query: learns until when the result with its `MinQueryIndex` has been current. */
  age?: WatchAge | undefined
  /** Set for a write that goes on when its client leaves. */
  client?: WriteClient
  /** A simpler form of `client`: aborted when the caller of a write that goes on disconnects. */
  callerLeft?: CancelSignal
  /** The identity that another hop has given this write. */
  writeId?: WriteId | undefined
}

/** The application that has sent a write to this agent. */
export interface WriteClient {
  readonly bodyBytes: number
  /** That of the call. */
  readonly signal: CancelSignal
  /** Calls `run`, perhaps twice, if the client disconnects or half-closes. */
  onLeft(run: () => void): void
  /** Whether its token is known to have no right to the write. */
  isFutile(): Promise<boolean>
  /** Aborts `signal`. */
  giveUp(): void
}

/** Orders the writes that cannot call at once, because their bodies are decoded in time slices. */
export interface WriteOrder {
  /** Whether a change of the agent's own services or checks may have to wait for an abandoned one. */
  readonly hasAbandonedLocal: boolean
  /**
   * Gives a write its place as of now. The first call with this client takes it over.
   * @param isLocal whether it changes the agent's own services or checks
   */
  reserve(client: WriteClient, token: string, isLocal: boolean): WriteReservation
}

export interface WriteReservation {
  /** Set if a local write must wait before it starts. */
  readonly turn: Promise<void> | undefined
  /** Frees the place, unless a call has taken it over. */
  release(): void
}

/** Admits the writes with large bodies before they are decoded. */
export interface LargeWriteGate {
  /** Gives a write room, perhaps after a wait. Rejects if the write is refused, or given up. */
  enter(flow: WriteFlow, client: WriteClient, activity: Activity | undefined): WriteRoom | Promise<WriteRoom>
  /** Whether a write must be refused before its body is read. If so, it counts as refused. */
  refuses(flow: WriteFlow): boolean
}

export interface WriteFlow {
  /** The writes with the same name share their room. */
  readonly name: string
  /** The client's address. Addresses take turns. */
  readonly source: string
}

/** Either call frees it. */
export interface WriteRoom {
  onAnswered(): void
  onFailed(error: unknown): void
}

export interface Caller {
  /** Rejects with a `ConsulError`. */
  call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>>
  /**
   * Serves a read, or the renewal of a lease, synchronously from local state. Returns undefined if that is not
   * possible (a write, a query that must block, no leader, or a required quorum check); use `call` then.
   */
  peek<M extends Method>(method: M, args: Args<M>): Reply<M> | undefined
}
