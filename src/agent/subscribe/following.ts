/**
 * A service that this agent follows by a stream of changes from one server, and from the next when that ends. What was
 * known goes on being shown until another server has told all that there is: nobody sees an empty list, or an older one,
 * in between. Where no server streams, whoever waits is told to ask otherwise.
 * Source: Consul's agent/submatview (rpc_materializer.go, materializer.go).
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, Instant, Millis } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Http2Answer } from '../../host/http2/client.ts'
import { errorFromText } from '../../model/errors.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import { OUTDATED_INDEX_WAIT_MS } from '../../model/query.ts'
import type { Gone } from '../../model/rpc.ts'
import type { SubscribeRequest } from '../../model/subscribe.ts'
import { frame, GRPC, GRPC_HEADERS, makeUnframe } from '../../wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeEvent, subscribeRequest } from '../../wire/grpc/subscribe.ts'
import { decode, encode } from '../../wire/protobuf/protobuf.ts'
import type { Peers } from './peers.ts'
import type { Begin } from './slices.ts'
import { View } from './view.ts'

/** A server of Consul puts all instances of a node into one event. */
const EVENT_BYTES_MAX = 64 << 20
/** By then a server must have said something: it may first have to catch up with what was seen elsewhere. */
const FIRST_EVENT_MS: Millis = 15_000
/** Who wants an answer sooner gets it by other means after this. */
const FIRST_VIEW_MS: Millis = 1_000
/** After so many failures in a row nothing is expected of streams for now. */
const FAILURES_MAX = 4
/** The first failure is made good at once, later ones after a doubling pause, each a random part of it. */
const PAUSE_MS: Millis = 200

/** The servers of this agent's datacenter, as far as they serve streams. */
export interface Upstream {
  peers: Pick<Peers, 'at'>
  /** In the order in which they are to be asked. */
  servers(): readonly ServerInfo[]
  /** Others go first from now on. */
  failed(server: ServerInfo): void
  /** It serves no streams. */
  refuses(server: ServerInfo): void
}

export interface FollowingParts {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  begin: Begin
  upstream: Upstream
  subject: Omit<SubscribeRequest, 'Index'>
  log: Log
}

/** What there is, by a list that is never changed. */
export interface Shown {
  index: Index
  instances: readonly CheckServiceNode[]
}

/**
 * How a stream ended: the server does not serve any; it refuses the token; it wants all to be forgotten; it knows less than
 * is known here; anything else.
 */
type End = 'unserved' | 'denied' | 'reset' | 'behind' | 'lost'

interface Waiting {
  index: Index
  settle(anew: boolean): void
}

export class Following {
  readonly #parts: FollowingParts
  #view: View | undefined
  /** Those who wait have seen another state than that which is shown next: its index says nothing to them. */
  #anew = false
  /** The highest index of the views that were replaced. */
  #replacedIndex: Index = 0
  #failures = 0
  /** So many servers in a row knew less than is shown. */
  #behind = 0
  readonly #waiting = new Set<Waiting>()
  #telling = false
  #answer: Http2Answer | undefined
  /** When it was given up, and is to be asked for otherwise; null while something may come of it. */
  overSince: Instant | null = null
  /** When somebody last wanted to know. */
  askedAt: Instant = 0

  constructor(parts: FollowingParts) {
    this.#parts = parts
    void this.#follow()
  }

  get watched(): boolean {
    return this.#waiting.size > 0
  }

  /**
   * What there is once its index is above that, or when the time is up.
   * @returns undefined when it is to be asked for otherwise: no server streams, or none has said all in time
   */
  async next(above: Index, until: Instant, signal: Gone | undefined): Promise<Shown | undefined> {
    const { host } = this.#parts
    this.askedAt = host.now()
    let anew = false
    if (this.#view === undefined) anew = await this.#wait(0, Math.max(until, host.now() + FIRST_VIEW_MS), signal)
    if (!anew && this.#view !== undefined && this.#view.index <= above) {
      const outdated = this.#view.index < above && above <= this.#replacedIndex
      await this.#wait(above, outdated ? Math.min(until, host.now() + OUTDATED_INDEX_WAIT_MS) : until, signal)
    }
    this.askedAt = host.now()
    if (this.#view === undefined) return undefined
    return { index: this.#view.index, instances: this.#view.instances }
  }

  stop(): void {
    this.overSince ??= this.#parts.host.now()
    this.#view = undefined
    this.#answer?.cancel()
    for (const waiting of [...this.#waiting]) waiting.settle(false)
  }

  /** @returns whether another state was shown than that of which the index was */
  #wait(index: Index, until: Instant, signal: Gone | undefined): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.overSince !== null || signal?.aborted) return resolve(false)
      const leave = () => waiting.settle(false)
      const waiting: Waiting = {
        index,
        settle: (anew) => {
          this.#waiting.delete(waiting)
          cancel()
          signal?.removeEventListener('abort', leave)
          resolve(anew)
        },
      }
      const cancel = this.#parts.host.wake(until, leave)
      this.#waiting.add(waiting)
      signal?.addEventListener('abort', leave)
    })
  }

  async #follow(): Promise<void> {
    const { host, upstream, log, subject } = this.#parts
    while (this.overSince === null) {
      const [server] = upstream.servers()
      if (server === undefined || this.#failures > FAILURES_MAX) break
      const end = await this.#listen(server)
      if (this.overSince !== null || end === 'denied') break
      log.debug('a stream of changes has ended', { service: subject.NamedSubject?.Key, server: server.name, end })
      if (end === 'unserved') upstream.refuses(server)
      else {
        if (end !== 'reset') upstream.failed(server)
        this.#failures += 1
        const pause = this.#failures === 1 ? 0 : host.random.float() * PAUSE_MS * 2 ** (this.#failures - 1)
        if (pause > 0) await new Promise<void>((done) => void host.wake(host.now() + pause, done))
      }
    }
    this.stop()
  }

  /** Takes in what a server says, until it says no more. */
  async #listen(server: ServerInfo): Promise<End> {
    const { host, upstream, subject, log } = this.#parts
    const peer = await upstream.peers.at(server.address).catch((error: unknown) => {
      log.debug('no connection for streams', { server: server.name, error: messageOf(error) })
    })
    if (peer === undefined || this.overSince !== null) return 'lost'
    return new Promise((resolve) => {
      let cancelFirst: Cancel | undefined
      let ended = false
      const end = (how: End) => {
        if (ended) return
        ended = true
        cancelFirst?.()
        this.#answer?.cancel()
        this.#answer = undefined
        resolve(how)
      }
      const take = this.#taking(end)
      const unframe = makeUnframe(EVENT_BYTES_MAX)
      const message = encode(subscribeRequest, { ...subject, Index: this.#view?.index ?? 0 })
      try {
        const answer = peer.call(SUBSCRIBE_PATH, { ...GRPC_HEADERS, te: 'trailers' }, frame(message), {
          data(chunk) {
            if (ended) return
            cancelFirst?.()
            try {
              for (const bytes of unframe(chunk)) if (!ended) take(bytes)
            } catch (error) {
              log.error('a stream of changes cannot be read', { server: server.name, error: messageOf(error) })
              end('lost')
            }
          },
          close: (trailers) =>
            end(trailers === undefined ? (peer.greeted ? 'lost' : 'unserved') : this.#endOf(trailers)),
        })
        this.#answer = answer
        cancelFirst = host.wake(host.now() + FIRST_EVENT_MS, () => end('lost'))
      } catch {
        // The connection was closed just now.
        end(peer.greeted ? 'lost' : 'unserved')
      }
    })
  }

  /** @returns takes in event after event of one stream */
  #taking(end: (how: End) => void): (bytes: Uint8Array) => void {
    /** What is not yet shown, since more belongs to it. */
    let coming = this.#view === undefined ? new View() : undefined
    return (bytes) => {
      const event = decode(subscribeEvent, bytes)
      if (event.NewSnapshotToFollow) {
        coming = new View()
        return
      }
      const view = coming ?? this.#view!
      if (!view.take(event)) return
      if (coming !== undefined) {
        const { index = 0 } = this.#view ?? {}
        // A state that was restored, or a service that is gone, may have a lower index; then all servers say so.
        if (coming.index < index && this.#behind < this.#parts.upstream.servers().length) {
          this.#behind += 1
          end('behind')
          return
        }
        if (coming.index < index) this.#forgetView()
        this.#view = coming
        coming = undefined
        this.#behind = 0
      }
      this.#failures = 0
      this.#tell()
    }
  }

  #forgetView(): void {
    this.#replacedIndex = Math.max(this.#replacedIndex, this.#view?.index ?? 0)
    this.#view = undefined
    this.#anew = true
  }

  #endOf(trailers: Record<string, string>): End {
    const status = Number(trailers['grpc-status'])
    if (status === GRPC.unimplemented) return 'unserved'
    if (status === GRPC.aborted) {
      this.#forgetView()
      return 'reset'
    }
    const { code } = errorFromText(trailers['grpc-message'] ?? '')
    return code === 'acl-not-found' || code === 'permission-denied' ? 'denied' : 'lost'
  }

  /** One after another, so that many do not hold up the rest. */
  #tell(): void {
    if (!this.watched) this.#anew = false
    if (this.#telling || !this.watched) return
    this.#telling = true
    this.#parts.begin(this.#tellAll())
  }

  *#tellAll(): Generator<void> {
    const anew = this.#anew
    this.#anew = false
    this.#telling = false
    for (const waiting of [...this.#waiting]) {
      if (this.#view === undefined) return
      if (!this.#waiting.has(waiting) || !(anew || waiting.index < this.#view.index)) continue
      waiting.settle(anew)
      yield
    }
  }
}
