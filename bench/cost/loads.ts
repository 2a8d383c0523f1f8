/** Clients that make an agent hold memory: tiny chunks, unfinished requests, and responses that nobody reads. */
import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from './cluster.ts'
import { TOKENS } from './data.ts'
import { formatBytes, MB, PAUSE_MS_MAX } from './findings.ts'
import { XDS_PATH } from './protocols/grpc.ts'
import { dialServerPort } from './protocols/server-port.ts'
import { RETAINED_BYTES_MAX, SMALL_MEMORY_LIMIT_MB } from './retention.ts'
import type { Session } from './session.ts'

/** Connected clients must not take the server to where it refuses writes. */
const HELD_BYTES_MAX = SMALL_MEMORY_LIMIT_MB * 0.7 * MB
/** Below the limits of connections from one address. */
const HTTP_CONNECTIONS = 190
const RPC_CONNECTIONS = 20
const STREAMS = 250
const SETTLE_MS = 300
const RELEASE_POLLS = 20

interface Connection {
  destroy(): void
}

export interface Load {
  id: string
  /** Stores what the load reads. */
  prepare?(cluster: Cluster): Promise<void>
  open(cluster: Cluster): Promise<Connection[]>
}

const XDS_HEADERS = { ':method': 'POST', ':path': XDS_PATH, 'content-type': 'application/grpc' }
const filler = Buffer.alloc(MB, ' ')
const times = <T>(count: number, make: (n: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, n) => make(n)))
const head = (line: string, ...headers: string[]) => [`${line} HTTP/1.1`, 'Host: a', ...headers, '', ''].join('\r\n')

/** Sends the parts, and reads nothing. */
async function http1({ ports }: Cluster, ...parts: (string | Uint8Array)[]): Promise<Socket> {
  const socket = connect(ports.server.http, '127.0.0.1').on('error', () => {})
  await once(socket.pause(), 'connect')
  for (const part of parts) socket.write(part)
  return socket
}

/** Opens all streams of one connection, sends `body` on each without ending it, and reads nothing. */
async function http2(
  cluster: Cluster,
  port: 'https' | 'grpc',
  headers: (n: number) => object,
  body?: Uint8Array,
): Promise<Connection> {
  const origin = `${port === 'https' ? 'https' : 'http'}://127.0.0.1:${cluster.ports.server[port]}`
  const session = connectHttp2(origin, { ...cluster.tls, maxSessionMemory: 4000 }).on('error', () => {})
  await once(session, 'connect')
  for (let n = 0; n < STREAMS; n++) {
    const stream = session.request({ ...headers(n) }).on('error', () => {})
    if (body !== undefined) stream.write(body)
  }
  return session
}

async function storeValues(cluster: Cluster): Promise<void> {
  for (let n = 0; n < 12; n++) await cluster.must('server', 'PUT', `/v1/kv/app/${n}`, filler.subarray(0, MB / 2))
}

/**
 * The first connection makes an agent load its gRPC server, and the first stream its xDS server: pauses of their own.
 */
async function loadGrpcServer({ ports }: Cluster): Promise<void> {
  const session = connectHttp2(`http://127.0.0.1:${ports.server.grpc}`)
  await once(session.request(XDS_HEADERS), 'response')
  session.destroy()
}

/** Each differs, so that the responses share no memory. */
const listing = (n: number) => `/v1/kv/app/?recurse&page-size=${100 + n}`
const REGISTER = '/v1/catalog/register'

export const LOADS: readonly Load[] = [
  {
    id: 'load tiny chunks',
    open: (cluster) =>
      times(1, () =>
        http1(cluster, head(`PUT ${REGISTER}`, 'Transfer-Encoding: chunked'), '1\r\n \r\n'.repeat(4_700_000)),
      ),
  },
  {
    id: 'load unfinished headers',
    open: (cluster) =>
      times(HTTP_CONNECTIONS, () => http1(cluster, 'GET /v1/kv/a HTTP/1.1\r\nA: a', filler.subarray(0, MB / 2))),
  },
  {
    id: 'load unfinished HTTP/1.1 bodies',
    open: (cluster) =>
      times(HTTP_CONNECTIONS, () =>
        http1(cluster, head(`PUT ${REGISTER}`, `Content-Length: ${MB}`), filler.subarray(1)),
      ),
  },
  {
    id: 'load unfinished HTTP/2 bodies',
    open: (cluster) =>
      times(2, () => http2(cluster, 'https', () => ({ ':method': 'PUT', ':path': REGISTER }), filler.subarray(1))),
  },
  {
    id: 'load unfinished gRPC messages',
    prepare: loadGrpcServer,
    open(cluster) {
      const message = Buffer.concat([Buffer.of(0, 0, 0x10, 0, 0), filler.subarray(1)])
      return times(2, () => http2(cluster, 'grpc', () => XDS_HEADERS, message))
    },
  },
  {
    id: 'load unfinished RPC arguments',
    open: (cluster) =>
      times(RPC_CONNECTIONS, async () => {
        const socket = await dialServerPort(cluster, 'rpc')
        // A header, and the start of a string of 32 MiB.
        socket.write(Buffer.from('\x82\xa3Seq\x01\xadServiceMethod\xb0Catalog.Register\xdb\x02\0\0\0', 'latin1'))
        for (let n = 0; n < 15; n++) socket.write(filler)
        return socket
      }),
  },
  {
    id: 'load unread HTTP/1.1 responses',
    prepare: storeValues,
    open: (cluster) => times(60, (n) => http1(cluster, head(`GET ${listing(n)}`, `X-Consul-Token: ${TOKENS.narrow}`))),
  },
  {
    id: 'load unread HTTP/2 responses',
    prepare: storeValues,
    open: (cluster) =>
      times(4, (c) =>
        http2(cluster, 'https', (n) => ({ ':path': listing(c * STREAMS + n), 'x-consul-token': TOKENS.narrow })),
      ),
  },
]

/** @param timed whether to report pauses too */
export async function runLoad(session: Session, { id, prepare, open }: Load, timed: boolean): Promise<void> {
  await session.survive(
    () => id,
    async () => {
      await prepare?.(session.cluster)
      const serverBytes = async () => (await session.liveBytes())[0]!
      const start = await serverBytes()
      // A load is not repeated, so its only run is profiled.
      const server = session.cluster.agents[0]!
      if (timed) await server.ask('startProfile')
      const connections = await open(session.cluster)
      try {
        const [, { pauseMs }] = await session.measure(() => untilIdle(session))
        const stacks = timed ? await server.ask('stopProfile') : []
        const held = (await serverBytes()) - start
        if (held > HELD_BYTES_MAX) session.report({ kind: 'held', id, detail: `${formatBytes(held)} on the server` })
        if (timed && pauseMs > PAUSE_MS_MAX)
          session.report({ kind: 'pause', id, detail: [`${Math.round(pauseMs)} ms`, ...stacks].join('\n') })
      } finally {
        for (const connection of connections) connection.destroy()
      }
      let kept = Number.POSITIVE_INFINITY
      for (let n = 0; n < RELEASE_POLLS && kept > RETAINED_BYTES_MAX; n++) {
        await untilIdle(session)
        kept = (await serverBytes()) - start
      }
      if (kept > RETAINED_BYTES_MAX)
        session.report({ kind: 'retained', id, detail: `${formatBytes(kept)} stay on the server` })
      session.reportExceptions(id)
      await session.cluster.must('server', 'PUT', '/v1/kv/operator', id)
      await session.reset()
    },
  )
}

/** Waits until the server has taken all that it will. */
async function untilIdle(session: Session): Promise<void> {
  const [server] = session.cluster.agents
  for (let before = Number.NEGATIVE_INFINITY; server!.cpuMs() - before > SETTLE_MS / 15;) {
    before = server!.cpuMs()
    await delay(SETTLE_MS)
    await server!.ask('ping')
  }
}
