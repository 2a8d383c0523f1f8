/**
 * A client agent's subscriptions to service health, as sources of live queries. A stream belongs to one server and
 * never retries. Source: Consul's agent/submatview (rpc_materializer.go, materializer.go).
 *
 * After a wipe or a rollback of the servers, a view's index may mean another state. So a view is resumed only by a
 * server of the same cluster that was already running while the view was served.
 */
import { unpooled } from '../../../base/bytes/unpooled.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Http2ClientCall, Http2Peer } from '../../../host/http2/client.ts'
import { IDLE_PROBE_MS } from '../../../host/net/watchdog.ts'
import { ageOf } from '../../../host/wall-steps.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { SERVICE_HEALTH, SERVICE_HEALTH_CONNECT, type SubscribeEvent } from '../../../model/catalog/subscribe.ts'
import { errorFromText, GRPC_STOPPING, isAclError } from '../../../model/errors.ts'
import type { AgeSource, StreamMark, WatchAge } from '../../../model/watch-age.ts'
import { frame, GRPC, GRPC_HEADERS, makeUnframe } from '../../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeEvent, subscribeRequest } from '../../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../../wire/protobuf/protobuf.ts'
import type { Router } from '../../dispatch/servers/router.ts'
import type { ServerMonitor } from '../../dispatch/servers/server-monitor.ts'
import type { OwnCluster } from '../../network/rpc/call-stream.ts'
import type { Peers } from '../../network/rpc/peers.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { View } from './stream-view.ts'

/** Maximum event size. A Consul server puts all instances of a node into one event. */
const EVENT_BYTES_MAX = 64 << 20
/** A larger event takes milliseconds to decode, and all streams of its node or service may get one in the same tick. */
const IMMEDIATE_EVENT_BYTES_MAX = 32 << 10
/** Timeout for a server's first event. The server may first have to catch up with the requested index. */
const FIRST_EVENT_MS: Millis = 15_000
/** A server without streaming is tried again after this long, or sooner if there is a gossip event about it. */
const UNSUPPORTED_MS: Millis = 60_000
/** What one agent may make its server hold. Further watches and views use blocking queries. */
const STREAMS_MAX = 9_900
/**
 * Of a stream whose events lag behind the probes. Beyond this, newer ones are ignored, which only overstates the age.
 */
const MARKS_MAX = 8
const NEVER = Number.NEGATIVE_INFINITY
const HEADERS = { ...GRPC_HEADERS, te: 'trailers' }

/** All instances of a service that the token may read. The list is never modified. */
export interface StreamedInstances {
  Index: Index
  Nodes: readonly CheckServiceNode[]
  /** The service has a failover, whose instances no stream carries. */
  hasFailover?: boolean | undefined
}

/**
 * Why a stream ended. `unserved`: the server does not support streaming. `denied`: it rejected the token. `reset`: it
 * asked for the view to be discarded. `behind`: its state is older than the result. `closed`: it is no longer needed.
 * `unproven`: it has resumed the view, but may have another history. `lost`: any other failure.
 */
export type EndReason = 'unserved' | 'denied' | 'reset' | 'behind' | 'closed' | 'unproven' | 'lost'

export class StreamEnded extends Error {
  readonly reason: EndReason

  constructor(reason: EndReason) {
    super(`event stream ended: ${reason}`)
    this.reason = reason
  }
}

export interface HealthStreamsDeps {
  host: Pick<Host, 'now' | 'scheduler' | 'wake' | 'random' | 'wallSteps'>
  datacenter: string
  peers: Peers
  cluster?: Pick<OwnCluster, 'qualifiedId'>
  pool: Pick<Pool, 'watchStream'>
  router: Pick<Router, 'of' | 'failed' | 'contact'> & {
    monitor: Pick<ServerMonitor, 'statusOf' | 'onSubscribe' | 'probe'>
  }
  log: Log
}

export class HealthStreams {
  readonly #deps: HealthStreamsDeps
  /** Servers without streaming, by name, with the time until which they are skipped. */
  readonly #unsupportedUntil = new Map<string, Instant>()
  #open = 0
  #changedClusterAt: Instant = NEVER

  constructor(deps: HealthStreamsDeps) {
    this.#deps = deps
  }

  /** False if the server is known to lack streaming, or no further stream fits. */
  accepts({ name, failed }: ServerInfo): boolean {
    return !failed && this.#open < STREAMS_MAX && (this.#unsupportedUntil.get(name) ?? 0) <= this.#deps.host.now()
  }

  /** The first server in the router's order that accepts a stream. */
  preferred(): ServerInfo | undefined {
    const { router, datacenter } = this.#deps
    if (router.contact.actionFor('new-watch') === 'refuse') return undefined
    return router.of(datacenter).find((server) => this.accepts(server))
  }

  /** @param earlier the view of an earlier stream, which spares the server a snapshot if it has the changes since */
  open(server: ServerInfo, args: ServiceSpecificRequest, earlier?: View): HealthStream {
    const { host, datacenter, router, log } = this.#deps
    // A Consul server resumes any view with a matching index, and does not tell its uptime.
    const mayResume = server.proconsul === true && earlier !== undefined && earlier.servedAt > this.#changedClusterAt
    const resumed = mayResume ? earlier : undefined
    const id = 1 + host.random.int(Number.MAX_SAFE_INTEGER)
    const isLocal = (args.Datacenter || datacenter) === datacenter
    const request = { id, isLocal, encode: () => this.#request(args, resumed, id) }
    this.#open += 1
    return new HealthStream(this.#deps, server, request, resumed, (end) => {
      this.#open -= 1
      if (end === 'closed' || end === 'denied') return
      log.debug('event stream ended', { service: args.ServiceName, server: server.name, end })
      if (end === 'unserved') this.#onUnsupported(server)
      else if (end !== 'reset' && end !== 'unproven') router.failed(server)
    })
  }

  knowsLeader(server: ServerInfo): boolean {
    return this.#deps.router.monitor.statusOf(server)?.knownLeader === true
  }

  /** Reports a gossip event about a server. @param gone whether the server has failed or left */
  onServerEvent({ name, address }: ServerInfo, gone: boolean): void {
    this.#unsupportedUntil.delete(name)
    if (gone) this.#deps.peers.evict(address)
  }

  /** Reports that a server belongs to another cluster than this agent, as all do when it changes its cluster. */
  onForeignServer(): void {
    this.#changedClusterAt = this.#deps.host.now()
  }

  #onUnsupported({ name }: ServerInfo): void {
    const { host, log } = this.#deps
    if (!this.#unsupportedUntil.has(name))
      log.info('server does not support streaming, falling back to blocking queries', { server: name })
    this.#unsupportedUntil.set(name, host.now() + UNSUPPORTED_MS)
  }

  #request(args: ServiceSpecificRequest, resumed: View | undefined, WatchID: number): Uint8Array {
    const { ServiceName, Token = '', Connect, PeerName = '' } = args
    const Topic = Connect ? SERVICE_HEALTH_CONNECT : SERVICE_HEALTH
    const Datacenter = args.Datacenter || this.#deps.datacenter
    const NamedSubject = { Key: ServiceName, Namespace: '', Partition: '', PeerName }
    const unused = { WildcardSubject: false, Key: '', PeerName: '' }
    const ViewAgeMs = resumed && Math.min(Math.ceil(ageOf(this.#deps.host, resumed.servedAt)), Number.MAX_SAFE_INTEGER)
    const ours = { WatchID, Cluster: this.#deps.cluster?.qualifiedId() ?? '', ViewAgeMs: ViewAgeMs ?? 0 }
    const request = { Topic, Token, Datacenter, Index: resumed?.index ?? 0, NamedSubject, ...ours, ...unused }
    return unpooled(frame(encode(subscribeRequest, request)))
  }
}

interface StreamRequest {
  id: number
  /** False if the server forwards it to another datacenter. */
  isLocal: boolean
  /** Called when it is sent, which may be long after the stream was opened. */
  encode(): Uint8Array
}

export class HealthStream implements AgeSource {
  /** The last complete snapshot with the changes since. */
  view: View | undefined
  ended: EndReason | undefined
  readonly server: ServerInfo
  /** Resolves once the server's status is recent, or a probe has failed. */
  readonly whenStatusKnown: Promise<void>
  /** Whether the view follows the server's state. */
  isCurrent = false
  readonly #openedAt: Instant
  /** The view that is to be resumed, until the server's first event. */
  #offered: View | undefined
  /** When the server began to send the changes since the view that it resumes; undefined after a snapshot. */
  #resumedAt: Instant | undefined
  readonly #deps: HealthStreamsDeps
  readonly #stopProbing: Cancel
  /** What probes have told of indexes that the reader may not have yet. */
  #marks: StreamMark[] = []
  /** Whether the server tells the ages of single streams; undefined until it has told anything. */
  #isProbed: boolean | undefined
  #freshAt: Instant = NEVER
  /** The index of the last state that `next` has returned, and of the last that the reader has processed. */
  #deliveredIndex: Index = 0
  #readIndex: Index = 0
  readonly #onEnd: (reason: EndReason) => void
  /** The snapshot being received. */
  #incoming: View | undefined
  /** Whether the view has changed since `next` last returned it. */
  #changed = false
  /** A large event and those after it, which are applied in time slices. The call is paused meanwhile. */
  readonly #backlog: Uint8Array[] = []
  #reader: PromiseWithResolvers<StreamedInstances> | undefined
  #call: Http2ClientCall | undefined
  #cancelTimeout: Cancel | undefined

  constructor(
    deps: HealthStreamsDeps,
    server: ServerInfo,
    request: StreamRequest,
    resumed: View | undefined,
    onEnd: (reason: EndReason) => void,
  ) {
    this.view = resumed
    this.server = server
    this.#openedAt = deps.host.now()
    this.#offered = resumed
    this.#incoming = resumed === undefined ? new View() : undefined
    this.#resumedAt = resumed && deps.host.now()
    this.#deps = deps
    // A snapshot has all that the server had applied before.
    const status = deps.router.monitor.statusOf(server)
    const isRecent = status !== undefined && deps.host.now() - status.sentAt <= IDLE_PROBE_MS
    if (resumed === undefined && request.isLocal && isRecent) this.#marks.push({ index: 1, freshAt: status.freshAt })
    this.#stopProbing = deps.pool.watchStream(server.address, request.id, (mark) => this.#onProbe(mark))
    this.#onEnd = onEnd
    this.whenStatusKnown = deps.router.monitor.onSubscribe(server)
    deps.peers.at(server).then(
      (peer) => this.#subscribe(deps, server, peer, request),
      (error: unknown) => {
        deps.log.debug('failed to connect for streaming', { server: server.name, error: messageOf(error) })
        this.close('lost')
      },
    )
  }

  /** Call after the first state. Resolves once the age of that is known too, or a probe has failed. */
  async whenAgeKnown(): Promise<void> {
    const hasAge = () => this.#isProbed !== undefined || this.#marks.length > 0 || this.#freshAt > NEVER
    await this.whenStatusKnown
    // The first probe may be one that was sent before the stream began.
    for (let probes = 0; probes < 2 && !hasAge(); probes++)
      if ((await this.#deps.router.monitor.probe(this.server.address)).status === undefined) return
  }

  /** That of the state which the reader had when it last called `next`. */
  freshAt(): Instant {
    if (this.#marks.some(({ index }) => index <= this.#readIndex)) {
      for (const { index, freshAt } of this.#marks)
        if (index <= this.#readIndex) this.#freshAt = Math.max(this.#freshAt, freshAt)
      this.#marks = this.#marks.filter(({ index }) => index > this.#readIndex)
    }
    if (this.#isProbed === false) this.#freshAt = Math.max(this.#freshAt, this.#freshAtByStatus())
    return this.#freshAt
  }

  /**
   * Resolves with the next complete state, so never with part of a snapshot or of a change.
   * @param age that of the reader's result
   * @throws StreamEnded
   */
  next(age?: WatchAge): Promise<StreamedInstances> {
    this.#readIndex = this.#deliveredIndex
    age?.follow(this)
    this.#reader = Promise.withResolvers()
    const { promise } = this.#reader
    this.#deliver()
    return promise
  }

  close(reason: EndReason = 'closed'): void {
    if (this.ended !== undefined) return
    this.freshAt()
    this.#stopProbing()
    this.ended = reason
    if (reason !== 'lost' && reason !== 'unserved') this.view = undefined
    if (this.view !== undefined && this.isCurrent) this.view.servedAt = Math.max(this.#openedAt, this.#freshAt)
    this.#cancelTimeout?.()
    this.#call?.cancel()
    this.#onEnd(reason)
    this.#deliver()
  }

  #onProbe(mark: StreamMark | undefined): void {
    this.#isProbed = mark !== undefined
    this.freshAt()
    if (mark !== undefined && this.#marks.length < MARKS_MAX) this.#marks.push(mark)
  }

  /**
   * Consul reports only its state. That is taken to hold for the stream if its connection has
   * delivered anything since. A stream that has resumed has the changes that it missed by the time of a later poll.
   */
  #freshAtByStatus(): Instant {
    const { peers, router } = this.#deps
    const status = router.monitor.statusOf(this.server)
    const hasAll = this.ended === undefined && this.isCurrent && !this.#changed && this.#backlog.length === 0
    if (status === undefined || !hasAll || this.#readIndex !== this.#deliveredIndex) return NEVER
    const wasDelivering = (peers.watchedAt(this.server.address) ?? NEVER) >= status.sentAt
    return wasDelivering && status.sentAt > (this.#resumedAt ?? NEVER) ? status.freshAt : NEVER
  }

  #subscribe(
    { host, router, log }: HealthStreamsDeps,
    server: ServerInfo,
    peer: Pick<Http2Peer, 'call' | 'handshakeDone'>,
    request: StreamRequest,
  ): void {
    if (this.ended !== undefined) return
    const unframe = makeUnframe(EVENT_BYTES_MAX)
    const onLost = () => this.close(peer.handshakeDone ? 'lost' : 'unserved')
    const onError = (error: unknown) => {
      log.error('failed to decode event stream', { server: server.name, error: messageOf(error) })
      this.close('lost')
    }
    const data = (chunk: Uint8Array) => {
      if (this.ended !== undefined) return
      if (request.isLocal && !router.contact.admitResult()) return this.close('lost')
      if (this.#cancelTimeout !== undefined) this.#resumedAt &&= host.now()
      this.#cancelTimeout?.()
      this.#cancelTimeout = undefined
      try {
        for (const bytes of unframe(chunk)) {
          if (this.#backlog.length === 0 && bytes.length <= IMMEDIATE_EVENT_BYTES_MAX) {
            this.#apply(decode(subscribeEvent, bytes))
          } else if (this.#backlog.push(bytes) === 1) {
            this.#call?.pause()
            host.scheduler.start('streams', this.#applyBacklog(), onError)
          }
        }
        this.#deliver()
      } catch (error) {
        onError(error)
      }
    }
    this.#cancelTimeout = host.wake(host.now() + FIRST_EVENT_MS, () => this.close('lost'))
    try {
      this.#call = peer.call(SUBSCRIBE_PATH, HEADERS, request.encode(), {
        data,
        close: (trailers) => (trailers === undefined ? onLost() : this.close(reasonOf(trailers))),
      })
    } catch {
      // The connection has just been closed.
      onLost()
    }
  }

  /** What is left when the stream ends is dropped, like events that were still on their way. */
  *#applyBacklog(): Slices<void> {
    try {
      for (const bytes of this.#backlog) {
        if (this.ended !== undefined) return
        const event = decode(subscribeEvent, bytes)
        yield
        if (this.ended !== undefined) return
        this.#apply(event)
        yield
      }
      this.#deliver()
    } finally {
      this.#backlog.length = 0
      this.#call?.resume()
    }
  }

  #apply(event: SubscribeEvent): void {
    if (this.ended !== undefined) return
    const offered = this.#offered
    this.#offered = undefined
    if (event.NewSnapshotToFollow) {
      this.#incoming = new View()
      this.#resumedAt = undefined
    } else if (offered !== undefined && !this.#wasRunningWith(offered, event)) this.close('unproven')
    else if ((this.#incoming ?? this.view!).apply(event)) {
      this.view = this.#incoming ?? this.view
      this.#incoming = undefined
      this.#changed = true
    }
  }

  /** Consul reports no uptime. */
  #wasRunningWith(view: View, { UptimeMs = 0 }: SubscribeEvent): boolean {
    return UptimeMs > ageOf(this.#deps.host, view.servedAt)
  }

  #deliver(): void {
    const [reader, view] = [this.#reader, this.view]
    if (reader === undefined) return
    if (this.#changed && view !== undefined && !view.partial) {
      this.#changed = false
      this.isCurrent = true
      this.#deliveredIndex = view.index
      reader.resolve({ Index: view.index, Nodes: view.instances, ...(view.hasFailover && { hasFailover: true }) })
    } else if (this.ended !== undefined) reader.reject(new StreamEnded(this.ended))
    else return
    this.#reader = undefined
  }
}

function reasonOf(trailers: Record<string, string>): EndReason {
  const status = Number(trailers['grpc-status'])
  if (status === GRPC.unimplemented) return 'unserved'
  if (status === GRPC.aborted) return trailers['grpc-message'] === GRPC_STOPPING ? 'lost' : 'reset'
  return isAclError(errorFromText(trailers['grpc-message'] ?? '').code) ? 'denied' : 'lost'
}
