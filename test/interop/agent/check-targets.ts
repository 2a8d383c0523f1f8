/**
 * Legacy, unusual and broken check targets, one per check, and Consul's results for them. Run it with the path of a
 * Consul binary to record the results again:
 *
 *     node --conditions=proconsul-source test/interop/agent/check-targets.ts PATH
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { type OutgoingHttpHeaders, performServerHandshake } from 'node:http2'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { createServer as createTls, type TlsOptions } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { startAgentProcess } from '../../support/process.ts'
import { HTTP2_CASES } from './http2-targets.ts'

export interface Verdict {
  status: string
  output: string
}

/** A check definition, in which `AT` stands for the server's address and `PORT` for its port. */
export type Definition = Record<string, string | boolean | Record<string, string[]>>

export interface Case {
  check: Definition
  serve: (socket: Socket) => void
  tls?: TlsOptions
}

/** A dedicated address, so that checks cannot reach another test's server. */
const HOST = '127.0.0.86'
const OK = 'HTTP/1.1 200 OK\r\n'

/** Responds to the first bytes it receives with these bytes, and closes. */
function replyAndClose(response: string | Buffer): Case['serve'] {
  return (socket) => socket.once('data', () => socket.end(response, 'latin1'))
}

/** The same, but keeps the connection open. */
function replyAndStay(response: string): Case['serve'] {
  return (socket) => socket.once('data', () => socket.write(response, 'latin1'))
}

/** Echoes the request in its response. */
const echoes: Case['serve'] = (socket) => {
  let received = ''
  socket.on('data', (chunk) => {
    received += chunk.toString('latin1')
    const [head, body] = received.split('\r\n\r\n')
    if (body === undefined) return
    const [line, ...headers] = head!.split('\r\n')
    const echo = `${[line, ...headers.sort()].join('|')}|${body}`
    socket.end(`${OK}Content-Length: ${echo.length}\r\n\r\n${echo}`, 'latin1')
  })
}

const PEM = readFileSync(new URL('../../../src/host/testdata/tls/good.pem', import.meta.url))

/** An HTTPS target for a check that skips verification. */
const https = (serve: Case['serve'], tls: TlsOptions): Case => ({
  check: { HTTP: 'https://AT/', TLSSkipVerify: true },
  serve,
  tls: { key: PEM, cert: PEM, ...tls },
})

const OLD: TlsOptions = { minVersion: 'TLSv1', ciphers: 'DEFAULT@SECLEVEL=0' }

const speaksHttp2: Case['serve'] = (socket) => {
  const session = performServerHandshake(socket)
  session.on('error', () => {})
  session.on('stream', (stream, headers) => {
    const { ':method': method, ':path': path, ':authority': host, accept } = headers
    stream.respond({ ':status': 200, 'content-type': 'text/plain' })
    stream.end([method, path, host, accept, headers['user-agent'], headers['accept-encoding']].join('|'))
  })
}

/** A gRPC health service that responds with this message. */
function grpc(message: number[]): Case {
  const serve: Case['serve'] = (socket) => {
    performServerHandshake(socket)
      .on('error', () => {})
      .on('stream', (stream) => {
        stream.on('error', () => {})
        stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
        stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
        stream.end(Uint8Array.from([0, 0, 0, 0, message.length, ...message]))
      })
  }
  return { check: { GRPC: 'AT' }, serve }
}

/** A gRPC server that responds with only these headers. */
function grpcHeadersOnly(headers: OutgoingHttpHeaders): Case {
  const serve: Case['serve'] = (socket) => {
    performServerHandshake(socket)
      .on('error', () => {})
      .on('stream', (stream) => {
        stream.on('error', () => {})
        stream.respond(
          { ...('grpc-status' in headers && { 'content-type': 'application/grpc' }), ...headers },
          { endStream: true },
        )
      })
  }
  return { check: { GRPC: 'AT' }, serve }
}

const http = (serve: Case['serve'], extra: Definition = {}): Case => ({
  check: { HTTP: 'http://AT/', ...extra },
  serve,
})
const echoed = (url: string, extra: Definition = {}): Case => http(echoes, { HTTP: url, ...extra })

export const CASES: Record<string, Case> = {
  'a length': http(replyAndStay(`${OK}Content-Length: 5\r\n\r\nhello`)),
  'bare line feeds': http(replyAndStay('HTTP/1.1 200 OK\nContent-Type: text/plain\nContent-Length: 5\n\nhello')),
  'folded headers': http(replyAndStay(`${OK}X-Long: a,\r\n b\r\nContent-Length: 5\r\n\r\nhello`)),
  'a length beside chunks': http(
    replyAndStay(`${OK}Content-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n`),
  ),
  'the same length twice': http(replyAndStay(`${OK}Content-Length: 5\r\nContent-Length: 5\r\n\r\nhello`)),
  'two lengths': http(replyAndStay(`${OK}Content-Length: 5\r\nContent-Length: 6\r\n\r\nhello`)),
  'a length that is none': http(replyAndStay(`${OK}Content-Length: five\r\n\r\nhello`)),
  'until it hangs up': http(replyAndClose('HTTP/1.0 200 OK\r\n\r\nhello')),
  'less than promised': http(replyAndClose(`${OK}Content-Length: 50\r\n\r\nhello`)),
  'a code without a reason': http(replyAndStay('HTTP/1.1 200\r\nContent-Length: 0\r\n\r\n')),
  'a reason of its own': http(replyAndStay('HTTP/1.1 503 Not, today\r\nContent-Length: 0\r\n\r\n')),
  'a code of its own': http(replyAndStay('HTTP/1.1 299 Fine\r\nContent-Length: 0\r\n\r\n')),
  'an early hint': http(replyAndStay(`HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n${OK}Content-Length: 5\r\n\r\nhello`)),
  'a name before a blank': http(replyAndStay(`${OK}X-Odd : 1\r\nContent-Length: 5\r\n\r\nhello`)),
  'a header without a colon': http(replyAndStay(`${OK}nonsense\r\n\r\n`)),
  'a header with a control character': http(replyAndStay(`${OK}X: a\x01b\r\n\r\n`)),
  'Latin letters': http(replyAndStay(`${OK}Server: caf\xe9\r\nContent-Length: 1\r\n\r\n\xe9`)),
  'an encoding that nobody has': http(replyAndStay(`${OK}Transfer-Encoding: gzip\r\n\r\nhello`)),
  'broken chunks': http(replyAndClose(`${OK}Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\nzz\r\nllo`)),
  'another protocol': http(replyAndStay('SSH-2.0-OpenSSH_9.2\r\n')),
  'another version': http(replyAndStay('ICY 200 OK\r\n\r\n')),
  'small letters': http(replyAndStay('http/1.1 200 OK\r\n\r\n')),
  'an empty line first': http(replyAndStay(`\r\n${OK}Content-Length: 0\r\n\r\n`)),
  'half a line': http(replyAndClose('HTTP/1')),
  'half a head': http(replyAndClose(`${OK}Content-Length: 5\r\n`)),
  nothing: http(replyAndClose('')),
  'packed text': http(
    replyAndClose(Buffer.concat([Buffer.from(`${OK}Content-Encoding: gzip\r\n\r\n`), gzipSync('hello')])),
  ),
  'text that only says it is packed': http(replyAndClose(`${OK}Content-Encoding: gzip\r\n\r\nhello`)),
  'moved without saying where': http(replyAndStay('HTTP/1.1 302 Found\r\nContent-Length: 5\r\n\r\nhello')),
  'moved to nowhere': http(replyAndStay('HTTP/1.1 302 Found\r\nLocation: http://a b/\r\nContent-Length: 0\r\n\r\n')),
  'moved in a circle': http(replyAndStay('HTTP/1.1 307 Again\r\nLocation: /again\r\nContent-Length: 0\r\n\r\n')),
  'moved, and not followed': http(replyAndStay('HTTP/1.1 302 Found\r\nLocation: /x\r\nContent-Length: 0\r\n\r\n'), {
    DisableRedirects: true,
  }),
  'a switch of protocols': http(replyAndClose('HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n')),
  'no host': echoed('http://:PORT/'),
  'no host, and nobody there': echoed('http://:1/'),
  'any address of this machine': echoed('http://0.0.0.0:1/'),
  'a path as written': echoed('http://AT//a/../b/./%7euser/%2F/c;d=e?f=%20&&g|h#i'),
  'a path with blanks': echoed('http://AT/a b/é'),
  'a name and a password': echoed('http://me:p%40ss@AT/'),
  capitals: echoed('HTTP://AT?x'),
  'headers and a body': echoed('http://AT/', {
    Method: 'PUT',
    Body: 'hello',
    Header: { Host: ['a.example'], 'x-two': ['1', '2'], Accept: ['*/*'] },
  }),
  'a post without a body': echoed('http://AT/', { Method: 'POST' }),
  'a removal': echoed('http://AT/', { Method: 'DELETE' }),
  'a port with a name': echoed('http://127.0.0.86:http-alt/'),
  'no scheme': echoed('AT/'),
  'no host at all': echoed('http:///x'),
  'an address that is none': echoed('http://127.0.0.86:99999/'),
  'TLS 1.3': https(echoes, { minVersion: 'TLSv1.3' }),
  'TLS 1.2': https(echoes, { maxVersion: 'TLSv1.2' }),
  'TLS 1.2 with nothing that we have': https(echoes, { maxVersion: 'TLSv1.2', ciphers: 'PSK' }),
  'TLS 1.1': https(echoes, { ...OLD, maxVersion: 'TLSv1.1' }),
  'TLS 1.0': https(echoes, { ...OLD, maxVersion: 'TLSv1' }),
  'HTTP/2 alone': https(speaksHttp2, { ALPNProtocols: ['h2'] }),
  'no TLS': { check: { HTTP: 'https://AT/' }, serve: replyAndClose('HTTP/1.1 400 Bad Request\r\n\r\n') },
  'TLS where none is asked for': { ...http(echoes), tls: { key: PEM, cert: PEM } },
  'tcp: old TLS': {
    check: { TCP: 'AT', TCPUseTLS: true, TLSSkipVerify: true },
    serve: echoes,
    tls: { key: PEM, cert: PEM, ...OLD, maxVersion: 'TLSv1.1' },
  },
  'tcp: a port with a name': { check: { TCP: '127.0.0.86:tcpmux' }, serve: echoes },
  'tcp: a name that no port has': { check: { TCP: '127.0.0.86:no-such-port' }, serve: echoes },
  'tcp: no host': { check: { TCP: ':PORT' }, serve: echoes },
  'tcp: no host, and nobody there': { check: { TCP: ':1' }, serve: echoes },
  'tcp: port 0': { check: { TCP: '127.0.0.86:0' }, serve: echoes },
  'tcp: an empty port': { check: { TCP: '127.0.0.86:' }, serve: echoes },
  'udp: port 0': { check: { UDP: '127.0.0.86:0' }, serve: echoes },
  'http: port 0': echoed('http://127.0.0.86:0/'),
  'http: an empty port': echoed('http://127.0.0.86:/'),
  'tcp: IPv4 in brackets': { check: { TCP: '[127.0.0.86]:PORT' }, serve: echoes },
  'tcp: no port': { check: { TCP: '127.0.0.86' }, serve: echoes },
  'tcp: several colons': { check: { TCP: '::1:80' }, serve: echoes },
  'tcp: TLS that is not there': { check: { TCP: 'AT', TCPUseTLS: true }, serve: replyAndStay('hello\r\n') },
  'grpc: serves': grpc([8, 1]),
  'grpc: serves one of several': { ...grpc([8, 1]), check: { GRPC: 'AT/shop' } },
  'grpc: does not serve': grpc([8, 2]),
  'grpc: does not know': grpc([]),
  'grpc: nobody': { check: { GRPC: '127.0.0.86:1' }, serve: echoes },
  'grpc: a port that is none': { check: { GRPC: '127.0.0.86:no-such-port' }, serve: echoes },
  'grpc: no port': { check: { GRPC: '127.0.0.86' }, serve: echoes },
  'grpc: no such service': grpcHeadersOnly({
    ':status': 200,
    'grpc-status': '5',
    'grpc-message': 'unknown service %22x%22',
  }),
  'grpc: not built': grpcHeadersOnly({ ':status': 200, 'grpc-status': '12' }),
  'grpc: a number that nobody knows': grpcHeadersOnly({ ':status': 200, 'grpc-status': '99', 'grpc-message': 'a' }),
  'grpc: a page that is not there': grpcHeadersOnly({ ':status': 404, 'content-type': 'text/html' }),
  'grpc: too busy': grpcHeadersOnly({ ':status': 503, 'content-type': 'text/plain' }),
  'grpc: a web server': grpcHeadersOnly({ ':status': 200, 'content-type': 'text/html' }),
  'grpc: no trailers': grpcHeadersOnly({ ':status': 200, 'content-type': 'application/grpc+proto' }),
  'grpc: no type': grpcHeadersOnly({ ':status': 200 }),
  'grpc: another code': grpcHeadersOnly({ ':status': 500, 'content-type': 'application/grpc' }),
  'grpc: old HTTP': { check: { GRPC: 'AT' }, serve: replyAndClose(`${OK}Content-Length: 0\r\n\r\n`) },
  'grpc: hangs up': { check: { GRPC: 'AT' }, serve: (socket) => socket.end() },
  'h2ping: answers': { check: { H2PING: 'AT', H2PingUseTLS: false }, serve: speaksHttp2 },
  'h2ping: answers over TLS': {
    check: { H2PING: 'AT', TLSSkipVerify: true },
    serve: speaksHttp2,
    tls: { key: PEM, cert: PEM, ALPNProtocols: ['h2'] },
  },
  'udp: nobody': { check: { UDP: '127.0.0.86:1' }, serve: echoes },
  'h2ping: old HTTP': {
    check: { H2PING: 'AT', H2PingUseTLS: false },
    serve: replyAndClose(`${OK}\r\n`),
  },
  'h2ping: nobody': { check: { H2PING: '127.0.0.86:1', H2PingUseTLS: false }, serve: echoes },
  ...HTTP2_CASES,
}

/** Starts the server of each case. @returns the checks with their addresses, and a function that normalizes results */
export async function serveCases(cases: Record<string, Case>) {
  const servers: Server[] = []
  const sockets = new Set<Socket>()
  const checks: Record<string, Definition> = {}
  const ports = new Map<string, number>()
  for (const [name, { check, serve, tls }] of Object.entries(cases)) {
    const onConnection = (socket: Socket) => {
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket)).on('error', () => {})
      serve(socket)
    }
    const server = tls === undefined ? createServer(onConnection) : createTls(tls, onConnection)
    server.on('tlsClientError', () => {})
    // A check without a host connects to 127.0.0.1.
    const isNameless = /(?:\/\/|^):PORT/.test(String(check.HTTP ?? check.TCP ?? ''))
    await new Promise<void>((done) => server.listen(0, isNameless ? '127.0.0.1' : HOST, done))
    servers.push(server)
    const { port } = server.address() as AddressInfo
    ports.set(name, port)
    const text = JSON.stringify(check).replaceAll('AT', `${HOST}:${port}`).replaceAll('PORT', String(port))
    checks[name] = JSON.parse(text) as Definition
  }
  return {
    checks,
    comparable: (name: string, { status, output }: Verdict): Verdict => ({
      status,
      output: output
        .replaceAll(`:${ports.get(name)}`, ':PORT')
        // The client's own address varies.
        .replace(/(read|write) (tcp|udp) \S+->/g, '$1 $2 '),
    }),
    async stop() {
      for (const socket of sockets) socket.destroy()
      await Promise.all(servers.map((server) => new Promise((done) => server.close(done))))
    },
  }
}

/** Returns Consul's result for each case. */
export async function consulVerdicts(command: string, cases: Record<string, Case>): Promise<Record<string, Verdict>> {
  const { checks, comparable, stop } = await serveCases(cases)
  const settings = 'check_update_interval = "0s" ports { grpc_tls = -1 }'
  const args = ['-dev', '-node=x', '-log-level=err', `-hcl=${settings}`]
  const agent = await startAgentProcess(args, { command })
  try {
    const verdicts: Record<string, Verdict> = {}
    for (const [ID, check] of Object.entries(checks)) {
      const body = JSON.stringify({ ID, Name: ID, Interval: '1s', Timeout: '5s', ...check })
      const response = await agent.http('PUT', '/v1/agent/check/register', body)
      assert.equal(response.status, 200, `${ID}: ${response.body}`)
    }
    for (let index = '0'; Object.keys(verdicts).length < Object.keys(checks).length;) {
      const { body, headers } = await agent.http('GET', `/v1/health/node/x?index=${index}&wait=10s`)
      index = String(headers['x-consul-index'])
      for (const { CheckID, Status, Output } of JSON.parse(body) as Record<string, string>[]) {
        if (checks[CheckID!] === undefined || Output === '') continue
        verdicts[CheckID!] = comparable(CheckID!, { status: Status!, output: Output! })
      }
    }
    return Object.fromEntries(Object.keys(cases).map((name) => [name, verdicts[name]!]))
  } finally {
    await agent.kill()
    await stop()
  }
}

export const RECORDED = new URL('../testdata/checked-servers.json', import.meta.url)

if (import.meta.main) {
  const verdicts = await consulVerdicts(process.argv[2]!, CASES)
  writeFileSync(RECORDED, `${JSON.stringify(verdicts, null, 2)}\n`)
}
