/**
 * The interface that the HTTP and DNS handlers need from an agent: RPC (`call`, and `peek` for reads that can be served
 * synchronously) and the agent's local operations. Servers and client agents implement it identically.
 */

import type { Log } from '../base/logging/log.ts'
import type { Callers } from '../base/metrics/callers.ts'
import type { Metrics, Registry } from '../base/metrics/metrics.ts'
import type { Random } from '../base/random.ts'
import type { Index, Instant, Millis, WallMs } from '../base/text/units.ts'
import type { Authorizer } from '../core/acl/authorizer.ts'
import type { Profiler } from '../host/host.ts'
import type { Scheduler } from '../host/scheduler.ts'
import type { DenialSink } from '../model/acl/denial-sink.ts'
import type { AclDenials, DenialsQuery } from '../model/acl/denials.ts'
import type { NodeService } from '../model/catalog/catalog.ts'
import type { CheckSettings, ExposedCheck } from '../model/catalog/check-settings.ts'
import type { ConditionalTagState } from '../model/catalog/conditional-tag-state.ts'
import type { ConditionalTag } from '../model/catalog/conditional-tags.ts'
import type { HealthCheck } from '../model/catalog/health.ts'
import type { Origin } from '../model/catalog/origin.ts'
import type { CertificateReport } from '../model/cluster/certificates.ts'
import type { Diagnostician, Rivalry } from '../model/cluster/diagnostics.ts'
import type { UserEvent } from '../model/cluster/event.ts'
import type { Member } from '../model/cluster/member.ts'
import type { RestartRequest, RestartStatus } from '../model/cluster/restart.ts'
import type { SnapshotCaller } from '../model/cluster/snapshot.ts'
import type { TopQuery, TopReport } from '../model/cluster/top.ts'
import type { UseSink } from '../model/cluster/use-sink.ts'
import type { IssuedCert } from '../model/mesh/connect-ca.ts'
import type { PortRange } from '../model/mesh/sidecar.ts'
import type {
  Args,
  CallContext,
  Caller,
  CancelSignal,
  LargeWriteGate,
  Method,
  Reply,
  WriteOrder,
} from '../model/rpc.ts'
import type { LastKnownAnswers } from './last-known.ts'
import type { OwnInstances } from './own-instances.ts'

export type { Member }

/** A service in the agent's local state. */
export interface LocalService {
  service: NodeService
  token: string
  /** Set on a restored or configured proxy or gateway until the servers have sent its central configuration. */
  awaitingDefaults?: true
  /** Set if the configuration files define it. */
  configured?: true
}

export interface LocalCheck {
  check: HealthCheck
  token: string
}

/** A decoded and validated `PUT /v1/agent/service/register` request. */
export interface ServiceRegistration {
  service: NodeService
  checks: CheckRegistration[]
  token: string
  replaceExistingChecks: boolean
  /** If they are omitted, the service keeps those that it has. */
  conditionalTags?: readonly ConditionalTag[] | undefined
  /** For a sidecar that inherits its tags: the ID of its service. */
  tagsFrom?: string | undefined
}

/** A check registration: the check and how to run it. */
export interface CheckRegistration {
  check: HealthCheck
  run: CheckSettings
  token: string
}

/** The agent's own tokens, by Consul's token type names; "" if not set. */
export interface OwnTokens {
  get(kind: 'default' | 'dns'): string
  set(kind: string, secret: string): Promise<void>
}

export interface Self {
  nodeName: string
  nodeId: string
  datacenter: string
  /** The advertised LAN address. */
  advertiseAddress: string
  /** Dev mode: responses are pretty-printed by default. */
  dev: boolean
  /** The DNS domain, lower case, with trailing dot: `consul.` */
  domain: string
  /** The alternative DNS domain in the same form, or "". */
  altDomain?: string
  /** The `default_intention_policy` in effect, if any. */
  intentionPolicy?(): 'allow' | 'deny' | undefined
  /**
   * `GET /v1/agent/self`, as JSON-ready objects: Config, DebugConfig, Coord, Member, Stats, Meta.
   * @param only the other parts, which take milliseconds, may be left out
   */
  describe(only?: 'Config'): Record<string, unknown>
  members(pool: 'lan' | 'wan'): Member[]
  /** Whether the agent is in the WAN pool, which only some servers are. */
  inWan: boolean
  /** Error message for an unknown network segment, which differs between Consul servers and clients. */
  noSegment(name: string): string
  services(): LocalService[]
  /** Set if several instances use this service ID. */
  rivalryOf?(id: string): Rivalry | undefined
  checks(): LocalCheck[]
  /** Undefined unless this is the ID of a TTL check. */
  ttlOf?(checkId: string): Millis | undefined
  /** The agent's checks, and those of the drains that it has last heard of, with their mirrors. */
  shownChecks(): HealthCheck[]
  /** Waits briefly if the agent has only just asked the servers for its drains. */
  whenDrainsKnown?(): Promise<unknown> | undefined
  conditionalTags(): ConditionalTagState[]
  /** The HTTP and gRPC checks of a service that its proxy exposes, by check ID. */
  exposedChecks(serviceId: string): ExposedCheck[]
  /** Port range for sidecars that do not specify a port. */
  sidecarPorts: PortRange
  /**
   * Resolves once the service is in the local state and persisted; anti-entropy then syncs it to the catalog. If it
   * rejects, neither the service nor its sidecar is registered.
   * @param confirm runs right before the local state changes, which may be after waiting for the servers. It throws to
   *   deny, and returns the sidecar with a port that is still free
   */
  registerService(
    registration: ServiceRegistration,
    sidecar?: ServiceRegistration,
    confirm?: () => ServiceRegistration | undefined,
  ): Promise<void>
  /** Throws `ConsulError` (not-found: unknown service). */
  deregisterService(id: string, origin?: Origin): Promise<void>
  registerCheck(registration: CheckRegistration): Promise<void>
  deregisterCheck(id: string, origin?: Origin): Promise<void>
  /** Sets the status of a TTL check. Throws `ConsulError`. @param token of the request, which has been authorized */
  updateCheck(id: string, status: string, output: string, token?: string): Promise<void>
  /**
   * Keeps a TTL check from expiring for a short time, while an update waits for the lookup of its token.
   * @returns a function that ends this
   */
  delayExpiry(id: string): () => void
  /** Resolves to true when local services or checks may have changed, or false on timeout or abort. */
  nextChange(timeoutMs: Millis, signal: AbortSignal): Promise<boolean>
  /**
   * Enables or disables maintenance mode, a critical check, for a local service, or for the node if `service` is "".
   * Throws `ConsulError` for an unknown service.
   */
  maintain(request: { service: string; enable: boolean; reason: string; token: string; origin?: Origin }): Promise<void>
  /** Reloads the configuration and applies the reloadable settings. If it is invalid, throws and changes nothing. */
  reload(): Promise<void>
  restarts: {
    status(): Promise<RestartStatus>
    /** Resolves with the status before the restart, when that is certain to follow. Otherwise nothing changes. */
    restart(request: RestartRequest, caller?: CancelSignal): Promise<RestartStatus>
  }
  leave(): Promise<void>
  /** Joins the agents at the address. Throws `ConsulError` if none responds. */
  join(address: string, pool: 'lan' | 'wan'): Promise<void>
  /**
   * Marks a failed member as left; `prune` removes it from the member list. Without `pool`, applies to all of the
   * agent's pools. Throws `ConsulError` for an unknown name.
   */
  forceLeave(name: string, prune: boolean, pool?: 'wan'): Promise<void>
  /** Fires a user event in a datacenter. Throws `ConsulError` if it is invalid or too large. */
  fireEvent(
    request: Pick<UserEvent, 'Name' | 'Payload' | 'NodeFilter' | 'ServiceFilter' | 'TagFilter'> & {
      Datacenter?: string
      Token?: string
    },
  ): Promise<UserEvent>
  /** Recent user events accepted by this agent, oldest first. */
  events(): readonly UserEvent[]
  /** Resolves on the next user event, on timeout or on abort. */
  nextEvent(timeoutMs: Millis, signal: AbortSignal): Promise<void>
  /** Host information as JSON-ready objects: Memory, CPU, Host, Disk, CollectionTime, Errors. */
  hostInfo(): Promise<Record<string, unknown>>
  /** The expiry of the certificates that the agent knows; undefined if certificate telemetry is disabled. */
  certificates(): Promise<CertificateReport | undefined>
  /** The agent's heaviest callers. Rejects unless the query's token has `operator:read`. */
  top(query: TopQuery): Promise<TopReport>
  /** What ACLs have refused here. Rejects unless the query's token has `agent:read` on this agent. */
  denials(query: DenialsQuery): Promise<AclDenials>
  /** Brings the record of use up to date with what this agent has served. Never rejects, and waits only briefly. */
  reportUse(): Promise<void>
  /** What this agent and the servers observe about themselves. */
  diagnostics: Diagnostician
  /** Sections of `consul info`. */
  stats(): Record<string, Record<string, string>>
}

/** RPC methods that the agent cache supports. */
export type CachedMethod =
  | 'Catalog.ListDatacenters'
  | 'Catalog.ListServices'
  | 'Catalog.NodeServices'
  | 'Catalog.ServiceNodes'
  | 'ConnectCA.Roots'
  | 'DiscoveryChain.Get'
  | 'Health.ServiceNodes'
  | 'Intention.Match'
  | 'PreparedQuery.Execute'

/** A request for a leaf certificate. */
export interface LeafRequest {
  service: string
  /** Set instead of `service` to request an agent certificate: the client agent's node name. */
  agent?: string
  /** Set instead of `service` to request the certificate of the datacenter's mesh gateways. */
  meshGateway?: boolean
  /** The datacenter that signs it and that its identity names; the agent's own by default. */
  datacenter?: string
  /** Additional DNS and IP subject alternative names. */
  names: { type: 'dns' | 'ip'; value: string }[]
  token: string
  /** Block until the certificate's index exceeds this; 0 returns the current one. */
  index: Index
  /** Maximum blocking time; 0 for the default. */
  waitMs: Millis
}

export interface CachedReply<M extends Method> {
  reply: Reply<M>
  /** Whether this was a cache hit. */
  hit: boolean
  /** Time since the result was last known to be current. */
  ageMs: Millis
}

export interface ResolvedToken {
  readonly authorizer: Authorizer
  /**
   * Calls back once when the token has to be resolved again because it changed, expired or was deleted.
   * @returns a function that unsubscribes
   */
  onRevoke(run: () => void): () => void
}

/** The part of `Backend` that needs no local state of the agent. It is all that a read worker has. */
export interface RpcBackend extends Caller {
  self: Pick<Self, 'nodeName' | 'nodeId' | 'datacenter' | 'dev' | 'domain'>
  now(): Instant
  date(): WallMs
  /** Aborted when the agent stops serving requests, which ends streams and blocking queries. */
  stopping: AbortSignal
  scheduler: Scheduler
  random: Random
  log: Log
  registry: Metrics
  writeOrder?: WriteOrder
  /** Set together with `writeOrder`. */
  largeWrites?: LargeWriteGate
  /** Where requests are charged. */
  callers?: Callers | undefined
  /** Where the refusals of ACLs are recorded. */
  denials?: DenialSink | undefined
  /** Where reads are noted for the record of use. */
  uses?: UseSink | undefined
  /** Reads through the agent cache. Rejects like `call`. */
  cached<M extends CachedMethod>(method: M, args: Args<M>, context?: CallContext): Promise<CachedReply<M>>
  /** The synchronous part of `cached`. @returns undefined unless the cache has a result that may be served */
  peekCached?<M extends CachedMethod>(method: M, args: Args<M>): CachedReply<M> | undefined
  /** Only on client agents: a server answers stale reads from its own state. */
  lastKnown?: LastKnownAnswers
  /** Absent in a read worker, which leaves its reads to the main thread while its server is cut off. */
  ownInstances?: OwnInstances
  /** Returns the token's authorizer. Rejects with a `ConsulError` for an unknown token. */
  authorize(token: string): Authorizer | Promise<Authorizer>
  /**
   * Like `authorize`, but also reports when the token changes, which long-lived responses need. Absent if permissions
   * never change.
   */
  resolveToken?(token: string): ResolvedToken | Promise<ResolvedToken>
  /** Absent if the agent has no tokens of its own. */
  tokens?: Pick<OwnTokens, 'get'>
}

export interface Backend extends RpcBackend {
  self: Self
  snapshot: SnapshotCaller
  registry: Registry
  /** Absent if the host cannot profile. */
  profiler?: Profiler
  /** Returns a service's leaf certificate, which is cached and renewed automatically. Rejects like `call`. */
  leaf(request: LeafRequest, context?: CallContext): Promise<{ issued: IssuedCert; hit: boolean }>
  tokens?: OwnTokens
}
