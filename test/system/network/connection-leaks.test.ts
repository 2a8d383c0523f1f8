/**
 * Every listener and dialer meets FIN, RST and silence at each stage of a connection. FIN and RST must free the
 * descriptor. Silence must free it by a timeout, unless the protocol allows idling there: then TCP keepalive must be
 * on.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { TLSSocket } from 'node:tls'
import { withGrpcMethods } from '../../../src/agent/network/rpc/grpc-calls.ts'
import { makePeers } from '../../../src/agent/network/rpc/peers.ts'
import { makePool } from '../../../src/agent/network/rpc/pool.ts'
import { requestSnapshot } from '../../../src/agent/network/rpc/snapshot-stream.ts'
import { makeChannel } from '../../../src/agent/raft/channel.ts'
import { sendStream } from '../../../src/agent/telemetry/statsd.ts'
import { silentLog } from '../../../src/base/logging/log.ts'
import { Registry } from '../../../src/base/metrics/metrics.ts'
import { PathTiming } from '../../../src/host/net/paths.ts'
import { nodeHost } from '../../../src/host/node.ts'
import type { Probe } from '../../../src/model/catalog/check-settings.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../support/certificates.ts'
import { acceptOne, ENDINGS, handshake, LOCAL, NO_PROC, Peer, receive, type Step } from '../../support/peer-socket.ts'
import { freePorts } from '../../support/process.ts'

/** `idle`: silence is legal. `timeout`: it must end the connection. */
type Stage = [name: string, silence: 'idle' | 'timeout', ...steps: Step[]]

const PART_OF_HELLO = '\x16\x03\x01\x02\x00\x01'
const GET = 'GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n'
const BLOCKING = '/v1/kv/none?index=999999'
const YAMUX_PING = '\0\x02\0\x01\0\0\0\0\0\0\0\x01'

function h2Frame(type: number, flags: number, stream: number, payload = ''): string {
  return String.fromCharCode(0, 0, payload.length, type, flags, 0, 0, 0, stream) + payload
}
const SETTINGS = h2Frame(4, 0, 0)
const PREFACE = `PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n${SETTINGS}`
const GOAWAY = h2Frame(7, 0, 0, '\0'.repeat(8))

/** HPACK literals without indexing. */
function h2Request(method: string, path: string, endStream: boolean): string {
  const literal = (text: string) => String.fromCharCode(text.length) + text
  const fields = Object.entries({ ':method': method, ':scheme': 'https', ':authority': 'a', ':path': path })
  return h2Frame(1, endStream ? 5 : 4, 1, fields.map(([name, value]) => `\0${literal(name)}${literal(value)}`).join(''))
}

const tls = (...ALPNProtocols: string[]) => handshake(() => ({ ALPNProtocols }))
const within = (label: string, first: Step[], stages: Stage[]) =>
  stages.map(([name, silence, ...steps]): Stage => [`${label}, ${name}`, silence, ...first, ...steps])

const HTTP1: Stage[] = [
  ['within the headers', 'idle', GET, receive, 'GET / HT'],
  ['within the body', 'idle', 'PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nabc'],
  ['in a blocking query', 'idle', `GET ${BLOCKING} HTTP/1.1\r\nHost: a\r\n\r\n`],
  ['in a streamed response', 'idle', 'GET /v1/agent/monitor HTTP/1.1\r\nHost: a\r\n\r\n', receive],
  ['between requests', 'idle', GET, receive],
  ['after the last response', 'timeout', 'GET /v1/status/leader HTTP/1.0\r\n\r\n', receive],
  ['after a malformed request', 'timeout', 'nonsense\r\n', receive],
]
const HTTP2: Stage[] = [
  ['before the preface', 'timeout'],
  ['within the preface', 'timeout', 'PRI * HT'],
  ['after the preface', 'idle', PREFACE, receive],
  ['within a body', 'idle', PREFACE, h2Request('PUT', '/v1/kv/a', false)],
  ['after GOAWAY', 'timeout', PREFACE, receive, GOAWAY],
  ['after a protocol error', 'timeout', PREFACE, receive, h2Frame(0, 0, 0, 'x')],
]
const RPC: Stage[] = [
  ['before the type byte', 'timeout'],
  ['after an unknown type byte', 'timeout', '\x02'],
  ['within a call', 'idle', '\x00\x82'],
  ['within a Raft request', 'idle', '\x01\x00\x87'],
  ['within a yamux frame', 'idle', '\x04\0\x02'],
  ['in a yamux session', 'idle', '\x04', YAMUX_PING, receive],
  ['within a snapshot request', 'idle', '\x05\x82'],
  ...within('gRPC', ['\x08'], HTTP2),
]

const LISTENERS = {
  http: [['before the first byte', 'idle'], ...HTTP1],
  https: [
    ['before the handshake', 'timeout'],
    ['within the handshake', 'timeout', PART_OF_HELLO],
    ['after plain HTTP', 'timeout', GET, receive],
    ['after the handshake', 'timeout', tls('http/1.1')],
    ...within('HTTP/1.1', [tls('http/1.1')], HTTP1),
    ...within('HTTP/2', [tls('h2')], HTTP2),
    ['HTTP/2, in a blocking query', 'idle', tls('h2'), PREFACE, h2Request('GET', BLOCKING, true)],
    ['HTTP/2, in a streamed response', 'idle', tls('h2'), PREFACE, h2Request('GET', '/v1/agent/monitor', true)],
  ],
  server: [
    ...RPC,
    ['before the TLS handshake', 'timeout', '\x03'],
    ['within the TLS handshake', 'timeout', `\x03${PART_OF_HELLO}`],
    ...within('TLS', ['\x03', tls()], RPC),
  ],
  grpc: HTTP2,
  grpc_tls: [
    ['before the handshake', 'timeout'],
    ['within the handshake', 'timeout', PART_OF_HELLO],
    ...within('TLS', [tls('h2')], HTTP2),
  ],
  serf_lan: [
    ['before the first byte', 'timeout'],
    ['within a message', 'timeout', '\x06\x83'],
    ['after an error response', 'timeout', '\x63\x63', receive],
  ],
  dns: [
    ['before the first byte', 'timeout'],
    ['within a query', 'timeout', '\0\x20\0'],
    ['after a response', 'timeout', '\0\x18\0\x01\0\0\0\x01\0\0\0\0\0\0\x06consul\0\0\x06\0\x01', receive],
  ],
} satisfies Record<string, Stage[]>

const OPTIONS = { skip: NO_PROC, concurrency: true, timeout: 180_000 }

suite('connections free their descriptors', OPTIONS, () => {
  let folder: string
  let own: Pair
  /** Only `strict` has handshake timeouts that can expire, so that they cannot hide a missed FIN or RST. */
  let agents: Record<'strict' | 'lenient', { agent: Agent; ports: Record<string, number> }>

  async function start(timeout: string) {
    const [{ http, dns, server, serfLan, grpc, grpcTls }, { http: https }] = [await freePorts(), await freePorts()]
    const ports = { http, https, dns, server, serf_lan: serfLan, grpc, grpc_tls: grpcTls }
    const files = writeAll(folder, { cert_file: own.cert, key_file: own.key, ca_file: own.cert })
    const limits = { https_handshake_timeout: timeout, rpc_handshake_timeout: timeout, rpc_max_conns_per_client: 500 }
    return { ports, agent: await startTestAgent({ config: { ports, limits, tls: { defaults: files } } }) }
  }
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-leaks-'))
    own = await (await makeTestCa()).issue(serverNames())
    agents = { strict: await start('5s'), lenient: await start('1h') }
  })
  after(async () => {
    await Promise.all(Object.values(agents).map(({ agent }) => agent.stop()))
    rmSync(folder, { recursive: true })
  })

  for (const [listener, stages] of Object.entries<Stage[]>(LISTENERS)) {
    for (const [name, silence, ...steps] of stages) {
      for (const ending of ENDINGS) {
        test(`${listener} listener, ${name}: ${ending}`, async (t) => {
          const expires = ending === 'silence' && silence === 'timeout'
          const peer = await Peer.connect(agents[expires ? 'strict' : 'lenient'].ports[listener]!)
          t.after(() => peer.destroy())
          await peer.run(steps)
          peer.end(ending)
          await (ending === 'silence' && !expires ? peer.keptAlive() : peer.released())
        })
      }
    }
  }

  const host = nodeHost(silentLog)
  const never = new AbortController().signal
  const lax = { skipVerify: true, serverName: '' }
  const probe = (given: Probe) => host.probe(given, never)
  const httpProbe = (url: string, timeout: number) =>
    probe({
      kind: 'http',
      url,
      method: 'GET',
      headers: {},
      body: '',
      redirects: true,
      tls: lax,
      timeout,
      outputMax: 99,
    })
  const acceptTls: Step = (peer) => {
    peer.socket = new TLSSocket(peer.tcp, { isServer: true, ...own, ALPNProtocols: ['h2', 'http/1.1'] })
    return new Promise((done) => peer.socket.on('error', done).once('secure', done).once('end', done).resume())
  }
  const responding = (silence: Stage[1], part: string): Stage[] => [
    ['before the response', silence, receive],
    ['within the response', silence, receive, part],
  ]
  const httpServer: Stage[] = [
    ...responding('timeout', 'HTTP/1.1 20'),
    ['within the body', 'timeout', receive, 'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc'],
  ]
  const h2Server = (silence: Stage[1]): Stage[] => [
    ['before SETTINGS', silence, receive],
    ['after SETTINGS', silence, receive, SETTINGS],
    ['after GOAWAY', 'timeout', receive, SETTINGS + GOAWAY],
  ]
  const tlsServer = (stages: Stage[]) => [
    ...within('TLS handshake', [], responding('timeout', '\x16\x03\x03\x00\x50\x02')),
    ...within('TLS', [acceptTls], stages),
  ]
  async function* nothing() {}

  /** Each dials `at` and settles when it has given up; `atEnd` registers the cleanup of a long-lived client. */
  type Dial = (at: string, timeoutMs: number, atEnd: (stop: () => void) => void) => Promise<unknown>
  const portOf = (at: string) => Number(at.split(':')[1])
  const DIALERS: Record<string, [Stage[], Dial]> = {
    'HTTP check': [httpServer, (at, timeout) => httpProbe(`http://${at}/`, timeout)],
    'HTTPS check': [tlsServer([]), (at, timeout) => httpProbe(`https://${at}/`, timeout)],
    'TCP check': [
      tlsServer([['after the handshake', 'timeout']]),
      (address, timeout) => probe({ kind: 'tcp', address, tls: lax, timeout }),
    ],
    'gRPC check': [h2Server('timeout'), (target, timeout) => probe({ kind: 'grpc', target, tls: null, timeout })],
    'H2PING check': [
      tlsServer(h2Server('timeout')),
      (address, timeout) => probe({ kind: 'h2ping', address, tls: lax, timeout }),
    ],
    'DNS recursor': [
      responding('timeout', '\0\x20\0'),
      (at, timeout) => host.exchange!('tcp', { host: LOCAL, port: portOf(at) }, new Uint8Array(12), timeout),
    ],
    'outbound HTTP': [
      httpServer,
      (at, timeoutMs) => host.fetch!({ method: 'GET', url: `http://${at}/`, headers: {}, body: '', timeoutMs }),
    ],
    'metrics proxy': [
      httpServer,
      async (at, timeoutMs) => {
        const { body } = await host.relay!({
          url: `http://${at}/`,
          headers: [],
          timeoutMs,
          bodyBytesMax: 99,
          signal: never,
        })
        await buffer(body as AsyncIterable<Uint8Array>)
      },
    ],
    'RPC pool': [
      responding('idle', '\0\x02'),
      (at, timeoutMs, atEnd) => {
        const pool = makePool(host)
        atEnd(pool.stop)
        return pool.call(at, 'Status.RaftStats', {}, { timeoutMs })
      },
    ],
    'gRPC call': [
      h2Server('timeout'),
      (at, timeoutMs) => withGrpcMethods(makePool(host), host).call(at, 'Peering.List', {} as never, { timeoutMs }),
    ],
    'gRPC subscriptions': [
      h2Server('idle'),
      async (at, _, atEnd) => {
        const peers = makePeers(host)
        atEnd(peers.stop)
        await peers.at({ address: at })
      },
    ],
    snapshot: [
      responding('idle', '\x82'),
      (at) => requestSnapshot(host, at, { Op: 'save', Datacenter: '', Token: '', AllowStale: false }, nothing()),
    ],
    Raft: [
      [['after the type byte', 'idle', receive]],
      (at, _, atEnd) =>
        new Promise<void>((onClose) =>
          atEnd(makeChannel(host, at, new PathTiming(), { onResponse() {}, lost() {}, onClose }).close),
        ),
    ],
    'gossip join': [
      responding('timeout', '\x06\x83'),
      async (at) => (await fetch(`${agents.lenient.agent.http}/v1/agent/join/${at}`, { method: 'PUT' })).text(),
    ],
    statsite: [
      [['after connecting', 'idle']],
      async (at, _, atEnd) => {
        const registry = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
        atEnd(sendStream(registry, host, at))
        registry.counter('a').add(1)
      },
    ],
  }

  for (const [dialer, [stages, dial]] of Object.entries(DIALERS)) {
    for (const [name, silence, ...steps] of stages) {
      for (const ending of ENDINGS) {
        test(`${dialer}, ${name}: ${ending}`, async (t) => {
          const { port, accepted } = await acceptOne()
          const timeoutMs = ending === 'silence' ? 8_000 : 600_000
          const settled = dial(`${LOCAL}:${port}`, timeoutMs, (stop) => t.after(stop)).catch(String)
          const peer = await accepted
          t.after(() => peer.destroy())
          await peer.run(steps)
          peer.end(ending)
          if (ending === 'silence' && silence === 'idle') return peer.keptAlive()
          await peer.released()
          await settled
        })
      }
    }
  }
})
