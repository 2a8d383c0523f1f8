/**
 * Keeps an agent's views subscribed over one gRPC connection, with the backoff and the failover of Consul's client
 * agent.
 */
import { makeConn } from '../../../src/host/net/stream.ts'
import { SERVICE_HEALTH } from '../../../src/model/catalog/subscribe.ts'
import { GRPC } from '../../../src/wire/grpc/frames.ts'
import { SUBSCRIBE_PATH, subscribeRequest } from '../../../src/wire/grpc/subscribe.ts'
import { encode } from '../../../src/wire/protobuf/protobuf.ts'
import { counted, countNeed } from '../counts.ts'
import { GrpcConnection } from './grpc-connection.ts'
import type { ServerList } from './server-list.ts'
import { jitter } from './timing.ts'
import { View } from './view.ts'

const GRPC_BYTE = 8
const BACKOFF_MS = 200
const BACKOFF_MS_MAX = 60_000
/** Another server would refuse too. Any other status, even "aborted", moves the agent to the next server. */
const KEEPS_SERVER: number[] = [GRPC.invalidArgument, GRPC.notFound, GRPC.permissionDenied, GRPC.unauthenticated]

export interface SubscriptionsDeps {
  token: string
  servers: ServerList
  /** Called after each event that leaves the view complete. */
  onUpdate(view: View): void
  onError(error: unknown): void
}

interface Dialed {
  port: number
  /** Resolves to undefined if the dial fails. */
  dialing: Promise<GrpcConnection | undefined>
  connection?: GrpcConnection
}

export class Subscriptions {
  readonly views: View[] = []
  readonly #deps: SubscriptionsDeps
  /** Those with calls, among them retired ones. */
  readonly #connections = new Map<View, GrpcConnection>()
  #current: Dialed | undefined
  #isStopped = false

  constructor(deps: SubscriptionsDeps) {
    this.#deps = deps
  }

  add(service: string): void {
    const view = new View(service)
    this.views.push(view)
    void this.#follow(view, 0)
  }

  stop(): void {
    this.#isStopped = true
    for (const connection of this.#connections.values()) connection.close()
  }

  async #follow(view: View, failures: number): Promise<void> {
    if (this.#isStopped) return
    const { token, servers, onUpdate, onError } = this.#deps
    const dialed = this.#dial()
    const end = (status: number) => {
      this.#connections.delete(view)
      if (status === GRPC.aborted || view.checksum === undefined) view.reset()
      if (status !== GRPC.aborted && !this.#isStopped) onError(`subscription ended with gRPC status ${status}`)
      if (!KEEPS_SERVER.includes(status)) servers.failed(dialed.port)
      const waitMs = failures === 0 ? 0 : Math.min(BACKOFF_MS * 2 ** (failures - 1), BACKOFF_MS_MAX)
      setTimeout(() => this.#follow(view, failures + 1), waitMs + jitter(waitMs))
    }
    const connection = await dialed.dialing
    if (this.#isStopped) return connection?.close()
    if (connection === undefined) return end(GRPC.unavailable)
    this.#connections.set(view, connection)
    const request = encode(subscribeRequest, {
      Topic: SERVICE_HEALTH,
      Key: '',
      Token: token,
      Index: view.index,
      Datacenter: 'dc1',
      PeerName: '',
      WildcardSubject: false,
      NamedSubject: { Key: view.service, Namespace: '', Partition: '', PeerName: '' },
    })
    const message = (event: Buffer) => {
      counted.streamBytes += event.length
      view.apply(event)
      if (view.checksum === undefined) return
      failures = 0
      onUpdate(view)
    }
    counted.subscriptions += 1
    countNeed('neededViews', view)
    connection.call(SUBSCRIBE_PATH, request, { message, end })
  }

  #dial(): Dialed {
    const { servers } = this.#deps
    const used = this.#current
    if (used?.port === servers.first && used.connection?.isOpen !== false) return used
    void used?.dialing.then((connection) => connection?.retire())
    const dialed: Dialed = {
      port: servers.first,
      dialing: servers.dial(GRPC_BYTE).then(
        (socket) => {
          dialed.connection = new GrpcConnection(makeConn(socket))
          return dialed.connection
        },
        () => {
          if (this.#current === dialed) this.#current = undefined
          return undefined
        },
      ),
    }
    this.#current = dialed
    return dialed
  }
}
