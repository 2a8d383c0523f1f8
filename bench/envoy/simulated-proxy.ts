/**
 * The xDS side of an Envoy, light enough to run hundreds in one process: a connection of its own with one delta stream,
 * which subscribes to what its resources refer to and acknowledges every response.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2'
import { TYPE_URLS } from '../../src/model/envoy/discovery.ts'
import { RESOURCE_TYPES, type ResourceType } from '../../src/model/envoy/resources.ts'
import { frame, makeUnframe } from '../../src/wire/grpc/frames.ts'
import * as pb from '../../src/wire/protobuf/protobuf.ts'
import { type Reference, referencesOf } from './references.ts'

const ADS_PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources'

interface Request {
  node?: { id: string; metadata: Record<string, unknown> | null }
  typeUrl: string
  subscribe?: string[] | null
  nonce?: string
}

interface Resource {
  version: string
  any: Uint8Array
  name: string
}

/** A submessage, left encoded. */
const encoded = (number: number): pb.Field<Uint8Array> => ({
  number,
  write() {},
  read(r) {
    const inner = r.message()
    const { at } = inner
    while (!inner.done) inner.skip(inner.tag() & 7)
    return inner.since(at)
  },
  zero: () => new Uint8Array(),
})

const REQUEST = pb.message<Request>({
  node: pb.maybe(1, pb.message<NonNullable<Request['node']>>({ id: pb.text(1), metadata: pb.json(3) })),
  typeUrl: pb.text(2),
  subscribe: pb.texts(3),
  nonce: pb.text(6),
})
const RESPONSE = pb.message<{ resources: Resource[]; typeUrl: string; nonce: string }>({
  resources: pb.messages(2, pb.message<Resource>({ version: pb.text(1), any: encoded(2), name: pb.text(3) })),
  typeUrl: pb.text(4),
  nonce: pb.text(5),
})

const referencesByVersion = new Map<string, Reference[]>()

export interface ProxyOptions {
  host?: string
  port: number
  serviceId: string
  /** Only for a catalog proxy. */
  nodeName: string | undefined
  token: string
  /** Called after each response, and with the error if the stream ends. */
  onEvent(error?: Error): void
}

export class SimulatedProxy {
  /** The version of each resource that has arrived, by type and name. */
  readonly versions = Object.fromEntries(RESOURCE_TYPES.map((type) => [type, new Map()])) as Record<
    ResourceType,
    Map<string, string>
  >
  receivedBytes = 0
  readonly #subscribed = new Set<string>()
  readonly #awaited = new Set<string>()
  readonly #session: ClientHttp2Session
  readonly #stream: ClientHttp2Stream
  #listenersRequested = false

  constructor({ host = '127.0.0.1', port, serviceId, nodeName, token, onEvent }: ProxyOptions) {
    this.#session = connect(`https://${host}:${port}`, { rejectUnauthorized: false }).on('error', onEvent)
    const headers = { ':method': 'POST', ':path': ADS_PATH, 'content-type': 'application/grpc', te: 'trailers' }
    this.#stream = this.#session.request({ ...headers, 'x-consul-token': token })
    const unframe = makeUnframe(1 << 26)
    const onStatus = (fields: Record<string, unknown>) => {
      if ('grpc-status' in fields)
        onEvent(new Error(`${serviceId}: ${fields['grpc-status']} ${fields['grpc-message']}`))
    }
    this.#stream.on('response', onStatus).on('trailers', onStatus).on('error', onEvent)
    this.#stream.on('data', (chunk: Uint8Array) => {
      this.receivedBytes += chunk.length
      for (const message of unframe(chunk)) this.#receive(message)
      onEvent()
    })
    const metadata = nodeName === undefined ? null : { node_name: nodeName }
    this.#send({ node: { id: serviceId, metadata }, typeUrl: TYPE_URLS.clusters })
  }

  /** Whether it has its listeners, and everything that any resource refers to. */
  get isConfigured(): boolean {
    return this.versions.listeners.size > 0 && this.#awaited.size === 0
  }

  stop(): void {
    this.#stream.removeAllListeners().on('error', () => {})
    this.#session.destroy()
  }

  #receive(message: Uint8Array): void {
    const { resources, typeUrl, nonce } = pb.decode(RESPONSE, message)
    const type = RESOURCE_TYPES.find((each) => TYPE_URLS[each] === typeUrl)!
    const wanted: Reference[] = []
    for (const { name, version, any } of resources) {
      this.versions[type].set(name, version)
      this.#awaited.delete(`${type} ${name}`)
      if (type !== 'clusters' && type !== 'listeners') continue
      if (!referencesByVersion.has(version)) referencesByVersion.set(version, referencesOf(any))
      for (const reference of referencesByVersion.get(version)!) {
        const key = `${reference.type} ${reference.name}`
        if (this.#subscribed.has(key)) continue
        this.#subscribed.add(key)
        this.#awaited.add(key)
        wanted.push(reference)
      }
    }
    for (const [childType, references] of Map.groupBy(wanted, (each) => each.type)) {
      this.#send({ typeUrl: TYPE_URLS[childType], subscribe: references.map(({ name }) => name) })
    }
    this.#send({ typeUrl, nonce })
    if (!this.#listenersRequested && this.#awaited.size === 0) {
      this.#listenersRequested = true
      this.#send({ typeUrl: TYPE_URLS.listeners })
    }
  }

  #send(request: Request): void {
    this.#stream.write(frame(pb.encode(REQUEST, request)))
  }
}
