/** A sidecar with the upstream `web`, which follows its clusters and endpoints over delta xDS. */
import { openHttp2 } from '../../../src/host/http2/client.ts'
import { TYPE_URLS } from '../../../src/model/envoy/discovery.ts'
import { frame, GRPC, GRPC_HEADERS, makeUnframe } from '../../../src/wire/grpc/frames.ts'
import { BYTES, Reader } from '../../../src/wire/protobuf/reader.ts'
import type { Consumer } from './consumer.ts'
import { itemsIn } from './history.ts'
import { RETRY_MS } from './http.ts'

const PATH = '/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources'
const PROXY = 'app-proxy'
const HEALTHY = 1
const DENIALS: number[] = [GRPC.permissionDenied, GRPC.unauthenticated]

export async function xdsStream(consumer: Consumer): Promise<void> {
  const { cluster, spec } = consumer
  const registration = {
    Kind: 'connect-proxy',
    Name: PROXY,
    Port: 21_000,
    Proxy: { DestinationServiceName: 'app', Upstreams: [{ DestinationName: 'web', LocalBindPort: 9000 }] },
  }
  // The agent watches the proxy's upstreams with the token of its registration.
  await cluster.send(spec.at, 'PUT', '/v1/agent/service/register', registration, spec.token.secret)
  for (; ; await cluster.sleep(RETRY_MS)) {
    const conn = await cluster.network.dial(spec.at.ip, { host: spec.at.ip, port: 8502 }).catch(() => undefined)
    if (conn === undefined) continue
    const peer = openHttp2({ now: () => cluster.world.now, wake: (at, run) => cluster.world.at(at, run) }, conn)
    const ended = Promise.withResolvers<Record<string, string> | undefined>()
    const unframe = makeUnframe(1 << 20)
    const send = (...fields: Uint8Array[]) => stream.write(frame(Buffer.concat(fields)))
    const headers = { ...GRPC_HEADERS, 'x-consul-token': spec.token.secret }
    const stream = peer.stream(PATH, headers, {
      data(chunk) {
        for (const response of unframe(chunk)) {
          const [type] = texts(response, 4)
          send(field(2, type!), field(6, texts(response, 5)[0]!))
          const names = texts(response, 2, 3).filter((name) => name.startsWith('web.'))
          if (names.length === 0) continue
          if (type === TYPE_URLS.clusters) send(field(2, TYPE_URLS.endpoints), field(3, names[0]!))
          else consumer.see(itemsIn(healthyAddresses(response).join(' ')))
        }
      },
      close: ended.resolve,
    })
    send(field(1, field(1, PROXY)), field(2, TYPE_URLS.clusters))
    if (DENIALS.includes(Number((await ended.promise)?.['grpc-status']))) consumer.see('denied')
    peer.destroy()
  }
}

/** The path is resources, resource, value, endpoints, lb_endpoints; then endpoint, address, socket_address, address. */
function healthyAddresses(response: Uint8Array): string[] {
  return select(response, [2, 2, 2, 2, 2])
    .filter((endpoint) => select(endpoint, [2])[0]?.[0] === HEALTHY)
    .flatMap((endpoint) => texts(endpoint, 1, 1, 1, 2))
}

/** The encoded values at a path of field numbers. */
function select(message: Uint8Array, [number, ...rest]: number[]): Uint8Array[] {
  if (number === undefined) return [message]
  const found: Uint8Array[] = []
  for (const reader = new Reader(message); !reader.done;) {
    const tag = reader.tag()
    const start = reader.at
    const value = (tag & 7) === BYTES ? reader.bytes() : void reader.skip(tag & 7)
    if (tag >> 3 === number) found.push(...select(value ?? reader.since(start), rest))
  }
  return found
}

function texts(message: Uint8Array, ...path: number[]): string[] {
  return select(message, path).map((bytes) => String(Buffer.from(bytes)))
}

/** A length-delimited field of less than 128 bytes. */
function field(number: number, value: string | Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.of(number * 8 + BYTES, value.length), Buffer.from(value)])
}
