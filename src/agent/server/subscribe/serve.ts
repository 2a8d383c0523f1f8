/**
 * Serves gRPC on the server port (protocol byte 8). Client agents since Consul 1.10 use it to subscribe to service
 * health (docs/internals/consul-versions.md) and to read peerings (unary.ts); the other topics are in topics.ts. Each
 * server responds from its own state, after catching up with the subscriber's index.
 */

import { setNewest } from '../../../base/data/recent.ts'
import { limitReporter } from '../../../base/limits/limits.ts'
import { RPC_STREAMS_MAX, WATCHES_MAX } from '../../../base/limits/table.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { startActivity } from '../../../base/metrics/activity.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { HealthSubject } from '../../../core/store/catalog/health-updates.ts'
import type { Store } from '../../../core/store/store.ts'
import { HANDSHAKES } from '../../../host/admission.ts'
import type { Cancel, Conn, ConnHandler, Drainable, Host } from '../../../host/host.ts'
import {
  type HealthTopic,
  SERVICE_HEALTH,
  SERVICE_HEALTH_CONNECT,
  type SubscribeRequest,
} from '../../../model/catalog/subscribe.ts'
import { SERVER_OF_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { GRPC_STOPPING } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { StreamMark } from '../../../model/watch-age.ts'
import type { FramedCall, GrpcMethod, GrpcMethods } from '../../../serve/grpc/call.ts'
import { lazyGrpcServer } from '../../../serve/grpc/lazy-server.ts'
import { DEFAULT_LIMITS, type GrpcLimits } from '../../../serve/grpc/limits.ts'
import { oneRequest, type ResponseListener } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeRequest } from '../../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../../wire/protobuf/protobuf.ts'
import { changesGrants } from '../../acl/new-tokens.ts'
import { type ResolvedToken, type ResolveToken, UNRESTRICTED } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { trackRestores } from '../../dispatch/reads/blocking-queries.ts'
import { stateFreshAt } from '../../dispatch/reads/freshness.ts'
import type { LocalTokens } from '../../dispatch/servers/local-tokens.ts'
import type { Router } from '../../dispatch/servers/router.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'
import { grpcMeters } from '../../telemetry/meters.ts'
import { BEHIND, CatchUp } from './catch-up.ts'
import { makeForwarding, type Probed } from './forward.ts'
import { guardPermissions } from './permission-guard.ts'
import { type Access, Publisher } from './publisher.ts'
import { Subscriber } from './subscriber.ts'
import type { TopicPublisher } from './topic-publisher.ts'
import { unaryMethodAt } from './unary.ts'
import { seesSame } from './visibility.ts'

/** Maximum request size. A request holds only a name and a token. */
const REQUEST_BYTES_MAX = 64 << 10
const LIMITS: GrpcLimits = {
  ...DEFAULT_LIMITS,
  callsMax: WATCHES_MAX,
  streamsMax: RPC_STREAMS_MAX,
  stallMs: 300_000,
  // The defaults of grpc-go. Client agents ping, and TCP keepalive detects dead ones.
  keepalive: { intervalMs: 7_200_000, timeoutMs: 20_000 },
}

/** Maximum number of tokens whose last ACL change is tracked. */
const ACL_CHANGES_MAX = 65_536

const RESET = new GrpcError(GRPC.aborted, 'subscription reset: a snapshot restore replaced the state, subscribe again')
const ACL_CHANGED = new GrpcError(
  GRPC.aborted,
  'subscription reset: the permissions of the token changed, subscribe again',
)
const STOPPING = new GrpcError(GRPC.unknown, 'subscription closed: this server is shutting down')
/** Only after this status does a Consul agent subscribe again without failing its watches. It also drops its view. */
const RESTARTING = new GrpcError(GRPC.aborted, GRPC_STOPPING)
const OTHER_CLUSTER = new GrpcError(GRPC.unavailable, SERVER_OF_OTHER_CLUSTER)
const STREAMING_OFF = new GrpcError(GRPC.unimplemented, 'streaming is disabled on this server: rpc.enable_streaming')

interface Source {
  subscribe(access: Access, subscriber: Subscriber, index: Index): Cancel
  /** @returns whether the subscription continues, with the second permissions in place of the first */
  adapt(subscriber: Subscriber, before: Authorizer, after: Authorizer): boolean
}

export interface SubscribeDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler' | 'dial' | 'metrics' | 'uses'>
  config: Pick<RuntimeConfig, 'datacenter' | 'rpcHoldTimeout' | 'streaming'>
  store: Store
  replica: Pick<Replica, 'role' | 'status' | 'stalled' | 'onStalled' | 'isCaughtUp' | 'freshUntil' | 'awaitCommitsOf'>
  pool: Pick<Pool, 'call' | 'watchStream'>
  /** Selects servers in other datacenters. */
  router: Pick<Router, 'of' | 'failed' | 'monitor'>
  localTokens: Pick<LocalTokens, 'outgoingToken'>
  resolveToken: ResolveToken
  /** Whether a subscriber with this qualified cluster ID is refused. */
  isOtherCluster?(callerId: string): boolean
  /** Handles unary calls, subject to the request limits. */
  limited: Caller
  /** Loads the public methods that Consul's servers forward to this port. */
  forwardedMethods(): Promise<GrpcMethods>
  log: Log
}

export interface Subscriptions extends Drainable {
  /** Takes over a connection. @returns the handler for its events */
  accept(conn: Conn, isFromServer: boolean): ConnHandler
  /** What is known of the subscription with this `WatchID` (rpc/watch-probes.ts). */
  markOf(id: number): StreamMark | undefined
  /** Ends all subscriptions with a shutdown error and resolves once that is sent. Idempotent. */
  stop(): Promise<void>
}

export function serveSubscriptions(deps: SubscribeDeps): Subscriptions {
  const { host, config, store, replica, log } = deps
  const { scheduler } = host
  const publisher = new Publisher(host, store, scheduler, () => stateFreshAt(host, replica))
  /** By `WatchID`. */
  const probed = new Map<number, Probed>()
  let topics: TopicPublisher | undefined
  const forwarding = makeForwarding(host, deps.router, deps.pool)
  const catchUp = new CatchUp(deps)
  const meters = grpcMeters(host.metrics, 'internal')
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const aclChanges = new Map<string, Index>()
  let stopped = false
  let isRestarting = false
  /** No later snapshot has a lower index: Consul's agents ignore a view whose index a restore has lowered. */
  const restoredAt = trackRestores(store)
  store.onReplace(() => endAll(RESET))
  // If this server stalls on a log entry that it cannot apply, end all subscriptions so that the subscribers move to
  // servers that are further ahead.
  replica.onStalled((entry) => {
    if (entry !== undefined) endAll(BEHIND)
  })
  replica.awaitCommitsOf((entry) => publisher.awaits(entry) || changesGrants(entry))

  function endAll(reason: GrpcError): void {
    publisher.endAll(reason)
    topics?.endAll(reason)
  }

  /** @throws GrpcError if the topic or subject is invalid */
  async function sourceOf(request: SubscribeRequest): Promise<Source> {
    if (request.Topic === SERVICE_HEALTH || request.Topic === SERVICE_HEALTH_CONNECT) {
      const subject = healthSubjectOf(request.Topic, request)
      return {
        subscribe: (...rest) => publisher.subscribe(subject, ...rest),
        adapt: (subscriber, before, after) =>
          seesSame(before, after, subject) || publisher.reauthorize(subject, subscriber, after),
      }
    }
    const { makeTopicPublisher } = await import('./topic-publisher.ts')
    topics ??= makeTopicPublisher(store, scheduler)
    const { subjectOf, subscribe } = topics
    const subject = subjectOf(request)
    return {
      subscribe: (access, subscriber, index) => subscribe(subject, access, subscriber, index > 0),
      adapt: () => false,
    }
  }

  /**
   * Records the index of an ACL change. The token's subscribers will resubscribe and need a later index than the one
   * they have.
   */
  function recordAclChange(token: string): void {
    setNewest(aclChanges, token, store.applied, ACL_CHANGES_MAX)
  }

  async function resolveToken(secret: string): Promise<ResolvedToken> {
    try {
      return await deps.resolveToken(secret)
    } catch (error) {
      // As in Consul, whose agents go by the text of this error.
      throw new GrpcError(GRPC.unknown, messageOf(error))
    }
  }

  async function subscribe(call: FramedCall, message: Uint8Array): Promise<ResponseListener> {
    if (!config.streaming) throw STREAMING_OFF
    const request = decode(subscribeRequest, message)
    const listener = await open(call, request, message)
    const { WatchID: id = 0 } = request
    if (id === 0 || probed.has(id)) return listener
    probed.set(id, listener)
    return {
      ...listener,
      close() {
        probed.delete(id)
        listener.close()
      },
    }
  }

  async function open(call: FramedCall, request: SubscribeRequest, message: Uint8Array): Promise<Probed> {
    const { Datacenter: datacenter, Index: clientIndex, Token: token } = request
    call.activity?.identify(token)
    if (deps.isOtherCluster?.(request.Cluster ?? '')) throw OTHER_CLUSTER
    if (datacenter !== '' && datacenter !== config.datacenter) {
      const Token = await deps.localTokens.outgoingToken(token).catch((error: unknown) => {
        throw new GrpcError(GRPC.unknown, messageOf(error))
      })
      const outgoing = Token === token ? message : encode(subscribeRequest, { ...request, Token })
      return forwarding.forward(call, request, outgoing)
    }
    const servedAt = request.ViewAgeMs ? host.now() - request.ViewAgeMs : undefined
    const source = await sourceOf(request)
    await catchUp.reach(clientIndex)
    log.trace('new subscription', {
      topic: request.Topic,
      key: request.NamedSubject?.Key || request.Key,
      index: clientIndex,
    })
    // Thousands arrive at once after the failure of a server, each with a token to compile.
    await scheduler.turn('reconnects')
    startActivity(call.activity)
    const resolved = await resolveToken(token)
    if (stopped) throw STOPPING
    if (replica.stalled() !== undefined) throw BEHIND
    recordUse(call, request)
    const subscriber = new Subscriber(call, scheduler, reportLimit)
    const since = Math.max(aclChanges.get(token) ?? 0, restoredAt() ?? 0)
    const access = {
      authorizer: resolved.authorizer,
      since,
      isConsulAgent: !request.WatchID,
      unchangedSince: unchangedSince(resolved, store),
      servedAt,
    }
    const unsubscribe = source.subscribe(access, subscriber, clientIndex)
    const stopWatchingToken = guardPermissions(resolved, subscriber, {
      scheduler,
      resolve: () => deps.resolveToken(token),
      adapt: (before, after) => source.adapt(subscriber, before, after),
      onChange() {
        recordAclChange(token)
        subscriber.end(ACL_CHANGED)
      },
    })
    return {
      mark: () => subscriber.mark?.(),
      drain: () => subscriber.drained(),
      close() {
        stopWatchingToken()
        unsubscribe()
        subscriber.gone()
      },
    }
  }

  function recordUse({ activity }: FramedCall, request: SubscribeRequest): void {
    const { Topic, Token } = request
    if (activity === undefined || (Topic !== SERVICE_HEALTH && Topic !== SERVICE_HEALTH_CONNECT)) return
    const { service, peer } = healthSubjectOf(Topic, request)
    if (peer) return
    activity.noteReads = () => host.uses?.follows('rpc', activity.address, Token, service)
    activity.noteReads()
  }

  async function loadOptions() {
    const methods = new Map<string, GrpcMethod<FramedCall>>(Object.entries(await deps.forwardedMethods()))
    methods.set(SUBSCRIBE_PATH, oneRequest(REQUEST_BYTES_MAX, subscribe))
    return {
      host,
      meters,
      limits: LIMITS,
      methodAt: (path: string) => methods.get(path) ?? unaryMethodAt(path, deps.limited),
    }
  }

  // A connection that has had its handshake must not wait again: its agent would take that for silence.
  const server = lazyGrpcServer(host, log, loadOptions, HANDSHAKES.slots)
  return {
    accept: server.accept,
    markOf: (id) => probed.get(id)?.mark(),
    async drain() {
      isRestarting = true
    },
    stop() {
      stopped = true
      if (isRestarting) void server.stop(RESTARTING)
      catchUp.stop(STOPPING)
      publisher.stop(STOPPING)
      topics?.endAll(STOPPING)
      forwarding.stop()
      return server.stop()
    },
  }
}

/** With ACLs disabled, a view may still have been filtered, unless they were never in use. */
function unchangedSince(resolved: ResolvedToken, store: Store): Index | undefined {
  if (resolved !== UNRESTRICTED) return resolved.changedAt
  return store.read((txn) => txn.tableIndex('acl-tokens')) === 0 ? 0 : undefined
}

/** @throws GrpcError */
function healthSubjectOf(topic: HealthTopic, request: SubscribeRequest): HealthSubject {
  const { NamedSubject: named, WildcardSubject: all } = request
  const service = named?.Key || request.Key
  if (all) throw new GrpcError(GRPC.invalidArgument, 'wildcard subscriptions are not supported for service health')
  if (service === '') throw new GrpcError(GRPC.invalidArgument, 'missing service name')
  return { topic, service, peer: named?.PeerName || request.PeerName }
}
