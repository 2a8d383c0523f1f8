/**
 * Materializes the health of one service from a server's event stream, and fails over to the next server when the
 * stream ends. The old view is served until the next server has sent a complete snapshot, so callers never see an empty
 * or older list in between. If no server supports streaming, callers fall back to blocking queries. Source: Consul's
 * agent/submatview (rpc_materializer.go, materializer.go).
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, Instant, Millis } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Http2ClientCall } from '../../host/http2/client.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { SubscribeRequest } from '../../model/catalog/subscribe.ts'
import { errorFromText } from '../../model/errors.ts'
import { OUTDATED_INDEX_WAIT_MS } from '../../model/query.ts'
import type { CancelSignal } from '../../model/rpc.ts'
import { frame, GRPC, GRPC_HEADERS, makeUnframe } from '../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeEvent, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../wire/protobuf/protobuf.ts'
import type { Peers } from './peers.ts'
import type { Schedule } from './slices.ts'
import { View } from './view.ts'

/** Maximum event size. A Consul server puts all instances of a node into one event. */
const EVENT_BYTES_MAX = 64 << 20
/** Timeout for a server's first event. The server may first have to catch up with the requested index. */
const FIRST_EVENT_MS: Millis = 15_000
/** Minimum time that a caller waits for the first view before falling back to RPC. */
const FIRST_VIEW_MS: Millis = 1_000
/** Consecutive failures after which streaming is abandoned for now. */
const FAILURES_MAX = 4
/** Base of the exponential backoff, with full jitter. The first retry is immediate. */
const BACKOFF_MS: Millis = 200

/** The servers of this datacenter that support streaming. */
export interface Upstream {
  peers: Pick<Peers, 'at'>
  /** In order of preference. */
  servers(): readonly ServerInfo[]
  /** Moves the server to the end of the list. */
  failed(server: ServerInfo): void
  /** Records that the server does not support streaming. */
  unsupported(server: ServerInfo): void
  /** Whether the datacenter has a leader that has applied its log. */
  hasLeader(datacenter: string): Promise<boolean>
}

export interface MaterializerDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  begin: Schedule
  upstream: Upstream
  subject: Omit<SubscribeRequest, 'Index'>
  /** Stops when the first stream ends, instead of subscribing again. */
  once?: boolean
  log: Log
}

/** The current instances. The list is immutable. */
export interface ViewResult {
  index: Index
  instances: readonly CheckServiceNode[]
}

/**
 * Why a stream ended. `unserved`: the server does not support streaming. `denied`: it rejected the token. `reset`: it
 * asked for the view to be discarded. `behind`: its state is older than the view. `lost`: any other failure.
 */
type EndReason = 'unserved' | 'denied' | 'reset' | 'behind' | 'lost'

interface Waiter {
  index: Index
  settle(replaced: boolean): void
}

export class Materializer {
  readonly #deps: MaterializerDeps
  #view: View | undefined
  /**
   * True if the view was discarded. Waiting callers are then woken by the next view whatever its index, since their
   * indexes refer to the old one.
   */
  #replaced = false
  /** The highest index of the views that were replaced. */
  #replacedIndex: Index = 0
  #failures = 0
  /** Number of consecutive servers whose snapshot was older than the view. */
  #behind = 0
  readonly #waiters = new Set<Waiter>()
  #notifying = false
  #stream: Http2ClientCall | undefined
  /** When streaming was abandoned in favor of RPC; null while it is active. */
  stoppedAt: Instant | null = null
  /** Time of the last read. */
  lastReadAt: Instant = 0

  constructor(deps: MaterializerDeps) {
    this.#deps = deps
    void this.#run()
  }

  get watched(): boolean {
    return this.#waiters.size > 0
  }

  /** The view, unless a snapshot or a change is still incomplete. */
  get current(): ViewResult | undefined {
    return this.#view?.partial ? undefined : this.#view
  }

  /**
   * Returns the view once its index exceeds `above`, or at the deadline.
   * @returns undefined if the caller must fall back to RPC: no server supports streaming, or no snapshot arrived in
   *   time
   */
  async next(above: Index, until: Instant, signal: CancelSignal | undefined): Promise<ViewResult | undefined> {
    const { host } = this.#deps
    this.lastReadAt = host.now()
    let replaced = false
    if (this.#view === undefined) replaced = await this.#wait(0, Math.max(until, host.now() + FIRST_VIEW_MS), signal)
    if (!replaced && this.#view !== undefined && this.#view.index <= above) {
      const outdated = this.#view.index < above && above <= this.#replacedIndex
      await this.#wait(above, outdated ? Math.min(until, host.now() + OUTDATED_INDEX_WAIT_MS) : until, signal)
    }
    this.lastReadAt = host.now()
    if (this.#view === undefined) return undefined
    return { index: this.#view.index, instances: this.#view.instances }
  }

  stop(): void {
    this.stoppedAt ??= this.#deps.host.now()
    this.#view = undefined
    this.#stream?.cancel()
    for (const waiter of [...this.#waiters]) waiter.settle(false)
  }

  /** @returns whether the view was replaced during the wait */
  #wait(index: Index, until: Instant, signal: CancelSignal | undefined): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.stoppedAt !== null || signal?.aborted) return resolve(false)
      const giveUp = () => waiter.settle(false)
      const waiter: Waiter = {
        index,
        settle: (replaced) => {
          this.#waiters.delete(waiter)
          cancel()
          signal?.removeEventListener('abort', giveUp)
          resolve(replaced)
        },
      }
      const cancel = this.#deps.host.wake(until, giveUp)
      this.#waiters.add(waiter)
      signal?.addEventListener('abort', giveUp)
    })
  }

  async #run(): Promise<void> {
    const { host, upstream, log, subject } = this.#deps
    while (this.stoppedAt === null) {
      const [server] = upstream.servers()
      if (server === undefined || this.#failures > FAILURES_MAX) break
      const end = await this.#subscribe(server)
      if (this.stoppedAt !== null || end === 'denied') break
      log.debug('event stream ended', { service: subject.NamedSubject?.Key, server: server.name, end })
      if (end === 'unserved') upstream.unsupported(server)
      else if (end !== 'reset') upstream.failed(server)
      if (this.#deps.once) break
      // Consul's servers stream even the snapshot that they have restarted from, and only a leader can restore one.
      if (end === 'behind' && !(await upstream.hasLeader(subject.Datacenter))) this.#behind = 0
      if (end !== 'unserved') {
        this.#failures += 1
        const backoffMs = this.#failures === 1 ? 0 : host.random.float() * BACKOFF_MS * 2 ** (this.#failures - 1)
        if (backoffMs > 0) await new Promise<void>((done) => void host.wake(host.now() + backoffMs, done))
      }
    }
    this.stop()
  }

  /** Subscribes on one server and applies its events until the stream ends. */
  async #subscribe(server: ServerInfo): Promise<EndReason> {
    const { host, upstream, subject, log } = this.#deps
    const peer = await upstream.peers.at(server.address).catch((error: unknown) => {
      log.debug('failed to connect for streaming', { server: server.name, error: messageOf(error) })
    })
    if (peer === undefined || this.stoppedAt !== null) return 'lost'
    return new Promise((resolve) => {
      let cancelFirst: Cancel | undefined
      let ended = false
      const end = (reason: EndReason) => {
        if (ended) return
        ended = true
        cancelFirst?.()
        this.#stream?.cancel()
        this.#stream = undefined
        resolve(reason)
      }
      const onEvent = this.#eventHandler(end)
      const unframe = makeUnframe(EVENT_BYTES_MAX)
      const message = encode(subscribeRequest, { ...subject, Index: this.#view?.index ?? 0 })
      try {
        const stream = peer.call(SUBSCRIBE_PATH, { ...GRPC_HEADERS, te: 'trailers' }, frame(message), {
          data(chunk) {
            if (ended) return
            cancelFirst?.()
            try {
              for (const bytes of unframe(chunk)) if (!ended) onEvent(bytes)
            } catch (error) {
              log.error('failed to decode event stream', { server: server.name, error: messageOf(error) })
              end('lost')
            }
          },
          close: (trailers) =>
            end(trailers === undefined ? (peer.handshakeDone ? 'lost' : 'unserved') : this.#endOf(trailers)),
        })
        this.#stream = stream
        cancelFirst = host.wake(host.now() + FIRST_EVENT_MS, () => end('lost'))
      } catch {
        // The connection has just been closed.
        end(peer.handshakeDone ? 'lost' : 'unserved')
      }
    })
  }

  /** @returns the handler for the events of one stream */
  #eventHandler(end: (reason: EndReason) => void): (bytes: Uint8Array) => void {
    /** The snapshot being received, which is not served until it is complete. */
    let incoming = this.#view === undefined ? new View() : undefined
    return (bytes) => {
      const event = decode(subscribeEvent, bytes)
      if (event.NewSnapshotToFollow) {
        incoming = new View()
        return
      }
      const view = incoming ?? this.#view!
      if (!view.apply(event)) return
      if (incoming !== undefined) {
        const { index = 0 } = this.#view ?? {}
        // A snapshot older than the view suggests a lagging server, so try the next one. The index can also really go
        // down, after a restore or a deregistration, so accept the snapshot once all servers have been tried.
        if (incoming.index < index && this.#behind < this.#deps.upstream.servers().length) {
          this.#behind += 1
          end('behind')
          return
        }
        if (incoming.index < index) this.#discardView()
        this.#view = incoming
        incoming = undefined
        this.#behind = 0
      }
      this.#failures = 0
      this.#notify()
    }
  }

  #discardView(): void {
    this.#replacedIndex = Math.max(this.#replacedIndex, this.#view?.index ?? 0)
    this.#view = undefined
    this.#replaced = true
  }

  #endOf(trailers: Record<string, string>): EndReason {
    const status = Number(trailers['grpc-status'])
    if (status === GRPC.unimplemented) return 'unserved'
    if (status === GRPC.aborted) {
      this.#discardView()
      return 'reset'
    }
    const { code } = errorFromText(trailers['grpc-message'] ?? '')
    return code === 'acl-not-found' || code === 'permission-denied' ? 'denied' : 'lost'
  }

  /** Wakes the waiting callers in a time-sliced task, so that many of them do not block the event loop. */
  #notify(): void {
    if (!this.watched) this.#replaced = false
    if (this.#notifying || !this.watched) return
    this.#notifying = true
    this.#deps.begin(this.#wakeWaiters(), (error) =>
      this.#deps.log.error('failed to wake blocking queries; they return at their timeout', {
        error: messageOf(error),
      }),
    )
  }

  *#wakeWaiters(): Generator<void> {
    const replaced = this.#replaced
    this.#replaced = false
    this.#notifying = false
    for (const waiter of [...this.#waiters]) {
      if (this.#view === undefined) return
      if (!this.#waiters.has(waiter) || !(replaced || waiter.index < this.#view.index)) continue
      waiter.settle(replaced)
      yield
    }
  }
}
