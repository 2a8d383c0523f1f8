/**
 * An application's blocking queries on one of Proconsul's simulated agents, and that agent's HTTP/2 client. A generator
 * cannot decode and keep the instances of thousands of agents. So the client puts them into a checksum, and passes the
 * events on without them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Conn } from '../../../src/host/host.ts'
import type { Http2ClientCall, Http2Peer, ResponseHandler } from '../../../src/host/http2/client.ts'
import type { Caller } from '../../../src/model/rpc.ts'
import { eventFrame } from '../../../src/wire/grpc/event-frames.ts'
import { frame, PREFIX_BYTES } from '../../../src/wire/grpc/frames.ts'
import { subscribeEvent, subscribeRequest } from '../../../src/wire/grpc/subscribe.ts'
import { decode } from '../../../src/wire/protobuf/protobuf.ts'
import { counted, countNeed } from '../counts.ts'
import type { ClientDeps } from './client.ts'
import { GrpcConnection } from './grpc-connection.ts'
import { View } from './view.ts'

/** No event with an instance is this short. */
const MARKER_BYTES_MAX = 32
/** The application's pause after an error. */
const RETRY_MS = 1000
const NOTHING = new Uint8Array()

export interface WatchesDeps extends Omit<ClientDeps, 'agent'> {
  token: string
}

export class Watches {
  /** The latest complete view of each service, or an empty one. */
  readonly views: View[] = []
  readonly #deps: WatchesDeps
  /** By service. */
  readonly #watches = new Map<string, { position: number }>()
  #isStopped = false

  constructor(deps: WatchesDeps) {
    this.#deps = deps
  }

  async follow(agent: Pick<Caller, 'call'>, ServiceName: string): Promise<void> {
    this.#watches.set(ServiceName, { position: this.views.push(new View(ServiceName)) - 1 })
    const query = { Datacenter: 'dc1', Token: this.#deps.token, ServiceName, AllowStale: true }
    for (let MinQueryIndex = 1; !this.#isStopped;) {
      try {
        const { Index, Nodes, streamed } = await agent.call('Health.ServiceNodes', { ...query, MinQueryIndex })
        MinQueryIndex = Index
        if (streamed) continue
        counted.instances += Nodes?.length ?? 0
        countNeed('neededViews', this.#watches.get(ServiceName)!)
        this.#show(View.of(ServiceName, Index, Nodes ?? []))
      } catch (error) {
        if (!this.#isStopped) this.#deps.onError(error)
        await sleep(RETRY_MS)
      }
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  readonly openHttp2 = (conn: Conn): Http2Peer => {
    const connection = new GrpcConnection(conn)
    return {
      get closed() {
        return !connection.isOpen
      },
      get handshakeDone() {
        return connection.hasSettings
      },
      get calls() {
        return connection.calls
      },
      ping: () => connection.ping(),
      call: (path, _, body, handler) => this.#subscribe(connection, path, body.subarray(PREFIX_BYTES), handler),
      destroy: () => connection.close(),
    }
  }

  #subscribe(connection: GrpcConnection, path: string, request: Uint8Array, handler: ResponseHandler): Http2ClientCall {
    const { Index, NamedSubject } = decode(subscribeRequest, request)
    const service = NamedSubject!.Key
    const watch = this.#watches.get(service)!
    let view = Index === 0 ? new View(service) : this.views[watch.position]!
    const message = (event: Buffer) => {
      const isMarker = event.length <= MARKER_BYTES_MAX
      counted.streamBytes += event.length
      if (isMarker && decode(subscribeEvent, event).NewSnapshotToFollow) view = new View(service)
      const index = view.apply(event)
      const isComplete = view.checksum !== undefined
      if (isComplete) this.#show(view)
      if (isMarker) handler.data(frame(event))
      else handler.data(isComplete ? eventFrame({ Index: index }) : NOTHING)
    }
    counted.subscriptions += 1
    countNeed('neededViews', watch)
    const cancel = connection.call(path, request, { message, end: (_, trailers) => handler.close(trailers) })
    return { pause() {}, resume() {}, cancel }
  }

  #show(view: View): void {
    this.views[this.#watches.get(view.service)!.position] = view
    this.#deps.onUpdate(view)
  }
}
