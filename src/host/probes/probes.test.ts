/** Every kind of probe against real sockets and programs, checking status and output. */

import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttp, type Server } from 'node:http'
import { createServer as createHttp2, type Http2Server, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, createServer as createTcp, type Socket, type Server as TcpServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { createServer as createTls } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { IMITATED_MAC } from '../../../test/support/system-features.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { frame, rstStream, settings, uint32 } from '../../wire/http2/client.testing.ts'
import { ERROR } from '../../wire/http2/errors.ts'
import { FRAME } from '../../wire/http2/frames.ts'
import { runProbe } from './probes.ts'

const NEVER = new AbortController().signal
const TLS = { skipVerify: false, serverName: '' }
/** Timeout for probes that should finish on their own, even on a busy machine. */
const LONG_TIMEOUT_MS = 60_000

type HttpProbe = Probe & { kind: 'http' }
type ScriptProbe = Probe & { kind: 'script' }

function run(probe: Probe, signal = NEVER): Promise<ProbeResult> {
  return runProbe(probe, signal)
}

async function listening(server: Server | TcpServer | Http2Server): Promise<string> {
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A closed port: privileged, unused, and never assigned to another test. */
const CLOSED_ADDRESS = '127.0.0.1:1'

suite('HTTP probes', () => {
  const server = createHttp((request, response) => {
    const { url, method, headers } = request
    if (url === '/slow') return
    if (url === '/compressed' || url === '/compressed-cut') {
      const compressed = gzipSync('a line of the output\n'.repeat(3_000), { level: 0 })
      response.writeHead(200, { 'content-encoding': 'gzip', 'content-length': compressed.length })
      if (url === '/compressed') return void response.end(compressed)
      response.write(compressed.subarray(0, 50_000), () => response.destroy())
      return
    }
    if (url === '/long-header') {
      return void response.writeHead(200, { 'x-long': 'x'.repeat(100_000) }).end('a line of the output\n')
    }
    if (url === '/stall') return void response.write('half')
    if (url === '/cut') {
      response.writeHead(200, { 'content-length': 100 })
      response.write('part', () => response.destroy())
      return
    }
    if (url === '/loop' || url === '/redirect') {
      response.writeHead(302, { location: url === '/loop' ? '/loop' : '/echo' })
      return void response.end('moved')
    }
    const status = Number(url?.slice(1))
    if (status > 0) response.statusCode = status
    if (url === '/big') return void response.end(`${'x'.repeat(100_000)}END`)
    if (url !== '/echo') return void response.end('hello')
    let body = ''
    request.on('data', (chunk) => {
      body += chunk
    })
    request.on('end', () => response.end(JSON.stringify({ method, headers, body })))
  })
  let base = ''
  before(async () => {
    base = `http://${await listening(server)}`
  })
  after(() => {
    server.closeAllConnections()
    server.close()
  })

  const http = (path: string, overrides: Partial<HttpProbe> = {}): HttpProbe => ({
    kind: 'http',
    url: base + path,
    method: 'GET',
    headers: {},
    body: '',
    redirects: true,
    tls: TLS,
    timeout: LONG_TIMEOUT_MS,
    outputMax: 4096,
    ...overrides,
  })

  test('the response status decides, and the output includes the body', async () => {
    for (const [path, status] of [
      ['/200', 'passing'],
      ['/299', 'passing'],
      ['/429', 'warning'],
      ['/404', 'critical'],
      ['/500', 'critical'],
    ] as const) {
      assert.equal((await run(http(path))).status, status, path)
    }
    assert.equal((await run(http('/500'))).output, `HTTP GET ${base}/500: 500 Internal Server Error Output: hello`)
  })

  test('sends the configured method, headers and body, plus default headers', async () => {
    const headers = { 'X-Two': ['1', '2'], Host: ['a.example'], Accept: ['text/x'] }
    const { output } = await run(http('/echo', { method: 'POST', headers, body: 'hi' }))
    const received = JSON.parse(output.slice(output.indexOf('{')))
    assert.equal(received.method, 'POST')
    assert.equal(received.body, 'hi')
    const { host, accept, 'x-two': two, 'user-agent': agent, 'content-length': length } = received.headers
    assert.deepEqual([host, accept, two, agent, length], ['a.example', 'text/x', '1, 2', 'Consul Health Check', '2'])
  })

  test('keeps the tail of a long body', async () => {
    const { output } = await run(http('/big', { outputMax: 10 }))
    assert.equal(output, `HTTP GET ${base}/big: 200 OK Output: xxxxxxxEND`)
  })

  test('follows up to ten redirects, unless they are disabled', async () => {
    const followed = await run(http('/redirect', { method: 'POST', body: 'x' }))
    assert.equal(followed.status, 'passing')
    assert.match(followed.output, /"method":"GET".*"body":""/)
    const loop = await run(http('/loop'))
    assert.deepEqual(loop, { status: 'critical', output: 'Get "/loop": stopped after 10 redirects' })
    assert.match((await run(http('/redirect', { redirects: false }))).output, /: 302 Found Output: moved$/)
  })

  test('a truncated or stalled response is judged by its status', async () => {
    assert.equal((await run(http('/cut'))).output, `HTTP GET ${base}/cut: 200 OK Output: part`)
    const stalled = await run(http('/stall', { timeout: 3_000 }))
    assert.deepEqual(stalled, { status: 'passing', output: `HTTP GET ${base}/stall: 200 OK Output: half` })
  })

  test('reads compressed responses, even truncated ones, and accepts long headers', async () => {
    const text = 'a line of the output\n'
    for (const path of ['/compressed', '/compressed-cut', '/long-header']) {
      const { status, output } = await run(http(path, { outputMax: 100_000 }))
      assert.equal(status, 'passing', path)
      assert.ok(output.startsWith(`HTTP GET ${base}${path}: 200 OK Output: ${text}`), output.slice(0, 200))
    }
    const requested = { 'Accept-Encoding': ['gzip, br'] }
    const { output } = await run(http('/compressed', { headers: requested, outputMax: 100_000 }))
    assert.ok(output.includes('Output: \x1f'), output.slice(0, 200))
    assert.doesNotMatch((await run(http('/echo', { method: 'HEAD' }))).output, /accept-encoding/)
  })

  test('failures are critical and report the cause', async () => {
    const nowhere = CLOSED_ADDRESS
    const outputs = [
      [
        http('/slow', { timeout: 1_000 }),
        `Get "${base}/slow": context deadline exceeded (Client.Timeout exceeded while awaiting headers)`,
      ],
      [
        http('', { url: `http://${nowhere}/` }),
        `Get "http://${nowhere}/": dial tcp ${nowhere}: connect: connection refused`,
      ],
      [http('', { url: 'nonsense' }), 'Get "nonsense": unsupported protocol scheme ""'],
      [http('', { url: 'ftp://x/' }), 'Get "ftp://x/": unsupported protocol scheme "ftp"'],
      [
        http('', { url: base.replace('http', 'https') }),
        `Get "${base.replace('http', 'https')}": http: server gave HTTP response to HTTPS client`,
      ],
    ] as const
    for (const [probe, output] of outputs) assert.deepEqual(await run(probe), { status: 'critical', output })
    const odd: [Partial<HttpProbe>, string][] = [
      [{ method: 'A B' }, 'net/http: invalid method "A B"'],
      [{ headers: { 'a b': ['c'] } }, `Get "${base}/200": net/http: invalid header field name "a b"`],
      [{ headers: { a: ['b', 'c\n'] } }, `Get "${base}/200": net/http: invalid header field value for "a"`],
    ]
    for (const [overrides, output] of odd) {
      assert.deepEqual(await run(http('/200', overrides)), { status: 'critical', output })
    }
    assert.equal((await run(http('', { url: 'http://[::1' }))).status, 'critical')
  })

  test("the output has no password from the check's URL", async () => {
    for (const address of [`${base}/200`, `${base}/500`, `http://${CLOSED_ADDRESS}/`]) {
      const { output } = await run(http('', { url: address.replace('//', '//user:s3cret@') }))
      assert.match(output, /\/\/user:(hidden|\*\*\*)@/)
      assert.doesNotMatch(output, /s3cret/)
    }
  })

  test('a TLS alert in place of a response is reported as malformed HTTP', async () => {
    const alert = createTcp((socket) => {
      socket.on('error', () => {})
      socket.once('data', () => socket.end(Buffer.from('15030100020216', 'hex')))
    })
    const url = `http://${await listening(alert)}/`
    const { output } = await run(http('', { url }))
    alert.close()
    const source = 'net/http: HTTP/1.x transport connection broken: malformed HTTP response'
    assert.equal(output, `Get "${url}": ${source} "\\x15\\x03\\x01\\x00\\x02\\x02\\x16"`)
  })

  test('aborting ends the probe', async () => {
    const controller = new AbortController()
    const requested = new Promise((done) => server.once('request', done))
    const result = run(http('/slow'), controller.signal)
    await requested
    controller.abort()
    assert.equal((await result).status, 'critical')
  })
})

suite('scripts', () => {
  test('can write to /dev/stdout and /dev/stderr, and output keeps its order', { skip: IMITATED_MAC }, async () => {
    const source = 'echo 1; echo 2 >/dev/stderr; echo 3 >&2; echo 4 >/dev/stdout; cat /dev/stdin'
    assert.deepEqual(await run(script(source)), { status: 'passing', output: '1\n2\n3\n4\n' })
    // Output does not leak between concurrent or consecutive scripts.
    for (let round = 0; round < 3; round++) {
      const many = await Promise.all(Array.from({ length: 40 }, (_, n) => run(script(`echo ${n}; exit ${n % 3}`))))
      assert.deepEqual(
        many.map(({ output }) => output),
        Array.from({ length: 40 }, (_, n) => `${n}\n`),
      )
    }
  })

  const script = (code: string, overrides: Partial<ScriptProbe> = {}): ScriptProbe => ({
    kind: 'script',
    args: ['/bin/sh', '-c', code],
    timeout: LONG_TIMEOUT_MS,
    outputMax: 4096,
    ...overrides,
  })

  test('the exit code decides', async () => {
    assert.deepEqual(await run(script('echo fine')), { status: 'passing', output: 'fine\n' })
    assert.deepEqual(await run(script('echo hm >&2; exit 1')), { status: 'warning', output: 'hm\n' })
    assert.deepEqual(await run(script('exit 2')), { status: 'critical', output: '' })
    assert.equal((await run(script('kill -9 $$'))).status, 'critical')
  })

  test('long output is truncated to its tail, with a note', async () => {
    const { output } = await run(script('seq 1 3000', { outputMax: 15 }))
    assert.equal(output, 'Captured 15 of 13893 bytes\n...\n2998\n2999\n3000\n')
  })

  test('a script that times out is killed with all its children', async () => {
    const result = await run(script('echo begin; sleep 1000 & echo $!; wait', { timeout: 4_000 }))
    const [prefix, child] = /^(Timed out \(4s\) running check\n\nbegin\n)(\d+)\n$/.exec(result.output)!.slice(1)
    assert.equal(prefix, 'Timed out (4s) running check\n\nbegin\n')
    assert.deepEqual([result.status, result.final], ['critical', true])
    // The process may outlive the signal briefly.
    while (isAlive(Number(child))) await new Promise((done) => setImmediate(done))
  })

  test('a child that left the process group does not block the check', async () => {
    const { status } = await run(script("perl -e 'setpgrp; sleep 10' & exit 0", { timeout: 300 }))
    assert.equal(status, 'critical')
  })

  test('a script that cannot be started fails immediately', async () => {
    const none = await run(script('', { args: ['/nope/x'] }))
    assert.deepEqual(none, {
      status: 'critical',
      output: 'fork/exec /nope/x: no such file or directory',
      final: true,
    })
    const empty = join(mkdtempSync(join(tmpdir(), 'probes-')), 'empty')
    writeFileSync(empty, '', { mode: 0o755 })
    assert.equal((await run(script('', { args: [empty] }))).output, `fork/exec ${empty}: exec format error`)
    rmSync(join(empty, '..'), { recursive: true })
    const unknown = await run(script('', { args: ['no-such-command'] }))
    assert.equal(unknown.output, 'exec: "no-such-command": executable file not found in $PATH')
    assert.equal((await run(script('', { args: ['/tmp'] }))).output, 'fork/exec /tmp: permission denied')
    assert.equal((await run(script('', { args: ['a\0b'] }))).final, true)
  })

  test('a file on the PATH that is not executable counts as not found', async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'probes-'))
    writeFileSync(join(folder, 'plain-file'), '')
    const { PATH } = process.env
    process.env.PATH = folder
    t.after(() => {
      process.env.PATH = PATH
      rmSync(folder, { recursive: true })
    })
    const { output } = await run(script('', { args: ['plain-file'] }))
    assert.equal(output, 'exec: "plain-file": executable file not found in $PATH')
  })
})

/** An unreaped zombie does not count as alive. */
function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return process.platform !== 'linux' || !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'))
  } catch {
    return false
  }
}

suite('sockets', () => {
  test('TCP passes if the port accepts connections', async () => {
    const server = createTcp((socket) => socket.destroy())
    const address = await listening(server)
    const passed = await run({ kind: 'tcp', address, tls: null, timeout: LONG_TIMEOUT_MS })
    assert.deepEqual(passed, { status: 'passing', output: `TCP connect ${address}: Success` })
    server.close()
    const nowhere = CLOSED_ADDRESS
    const refused = await run({ kind: 'tcp', address: nowhere, tls: null, timeout: LONG_TIMEOUT_MS })
    assert.deepEqual(refused, { status: 'critical', output: `dial tcp ${nowhere}: connect: connection refused` })
    for (const [bad, output] of [
      ['nonsense', 'dial tcp: address nonsense: missing port in address'],
      ['1:2:3', 'dial tcp: address 1:2:3: too many colons in address'],
      ['127.0.0.1:99999', 'dial tcp: address 99999: invalid port'],
      ['127.0.0.1:no-such', 'dial tcp: address tcp/no-such: unknown port'],
    ] as const) {
      assert.deepEqual(await run({ kind: 'tcp', address: bad, tls: null, timeout: LONG_TIMEOUT_MS }), {
        status: 'critical',
        output,
      })
    }
  })

  test('UDP passes on a reply or a timeout, and fails on a closed port', async () => {
    const socket = createSocket('udp4')
    await new Promise<void>((done) => socket.bind(0, '127.0.0.1', done))
    const address = `127.0.0.1:${socket.address().port}`
    const silent = await run({ kind: 'udp', address, timeout: 100 })
    assert.deepEqual(silent, { status: 'passing', output: `UDP connect ${address}: Success` })
    socket.on('message', (_, { port, address: from }) => socket.send('pong', port, from))
    assert.equal((await run({ kind: 'udp', address, timeout: LONG_TIMEOUT_MS })).status, 'passing')
    await new Promise<void>((done) => socket.close(done))
    assert.equal((await run({ kind: 'udp', address, timeout: LONG_TIMEOUT_MS })).status, 'critical')
  })
})

suite('HTTP/2', () => {
  const server = createHttp2()
  let address = ''
  /** Responds to the next call. */
  let respond: (stream: ServerHttp2Stream) => void = () => {}
  const requested: string[] = []
  before(async () => {
    server.on('stream', (stream, headers) => {
      const chunks: Buffer[] = []
      stream.on('data', (chunk: Buffer) => chunks.push(chunk))
      stream.on('end', () => {
        requested.push(`${headers[':path']} ${Buffer.concat(chunks).toString('hex')}`)
        respond(stream as ServerHttp2Stream)
      })
    })
    address = await listening(server)
  })
  after(() => server.close())

  const respondWith = (reply: number[], status = '0', message = '') => {
    respond = (stream) => {
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status, 'grpc-message': message }))
      stream.end(Buffer.from(reply))
    }
  }
  const grpc = (overrides: Partial<Probe & { kind: 'grpc' }> = {}) =>
    run({ kind: 'grpc', target: address, tls: null, timeout: LONG_TIMEOUT_MS, ...overrides })

  test('gRPC passes on SERVING', async () => {
    respondWith([0, 0, 0, 0, 2, 8, 1])
    assert.deepEqual(await grpc(), { status: 'passing', output: `gRPC check ${address}: success` })
    const target = `${address}/shop`
    assert.deepEqual(await grpc({ target }), { status: 'passing', output: `gRPC check ${target}: success` })
    assert.deepEqual(requested, [
      '/grpc.health.v1.Health/Check 0000000000',
      '/grpc.health.v1.Health/Check 00000000060a0473686f70',
    ])
  })

  test('gRPC is critical on any other response', async () => {
    for (const [status, ...replies] of [
      ['UNKNOWN', [0, 0, 0, 0, 0]],
      ['NOT_SERVING', [0, 0, 0, 0, 2, 8, 2]],
      ['SERVICE_UNKNOWN', [0, 0, 0, 0, 2, 8, 3]],
    ] as [string, ...number[][]][]) {
      for (const reply of replies) {
        respondWith(reply)
        assert.deepEqual(await grpc(), { status: 'critical', output: `gRPC ${address} serving status: ${status}` })
      }
    }
    for (const [reason, reply] of [
      [/has no message$/, []],
      [/Decompressor is not installed/, [1, 0, 0, 0, 2, 8, 1]],
      [/unexpected EOF$/, [0, 0, 0, 9, 9, 8, 1]],
      [/failed to unmarshal/, [0, 0, 0, 0, 1, 8]],
      [/ResourceExhausted/, [0, 9, 9, 9, 9]],
    ] as [RegExp, number[]][]) {
      respondWith(reply)
      const { status, output } = await grpc()
      assert.deepEqual([status, reason.test(output)], ['critical', true], output)
    }
    respondWith([], '5', 'unknown%20service')
    assert.equal((await grpc()).output, 'rpc error: code = NotFound desc = unknown service')
    respond = (stream) => {
      stream.respond({ ':status': 503 })
      stream.end()
    }
    assert.match((await grpc()).output, /Unavailable desc = unexpected HTTP status code received from server: 503/)
    respond = () => {}
    assert.match((await grpc({ timeout: 1_000 })).output, /code = DeadlineExceeded/)
    const nowhere = CLOSED_ADDRESS
    assert.match((await grpc({ target: nowhere })).output, /Unavailable.*dial tcp .*: connect: connection refused/)
  })

  test('gRPC connects again, a few times, to a server that starts with a GOAWAY', async (t) => {
    let draining = 0
    const listener = createTcp((socket) => {
      const goaway = frame(FRAME.goaway, 0, 0, new Uint8Array(8))
      if (draining-- > 0) socket.resume().end(Buffer.concat([settings(), goaway]))
      else server.emit('connection', socket)
    })
    const target = await listening(listener)
    t.after(() => listener.close())
    respondWith([0, 0, 0, 0, 2, 8, 1])
    draining = 2
    assert.equal((await grpc({ target })).status, 'passing')
    draining = 100
    assert.match((await grpc({ target })).output, /Unavailable desc = the connection is draining$/)
    assert.equal(draining, 96)
  })

  test('gRPC dials a Unix socket', async (t) => {
    const [folder, cwd] = [mkdtempSync(join(tmpdir(), 'proconsul-grpc-')), process.cwd()]
    process.chdir(folder)
    t.after(() => {
      process.chdir(cwd)
      rmSync(folder, { recursive: true })
    })
    const path = join(folder, 'g.sock')
    const listener = createTcp((socket) => server.emit('connection', socket))
    await new Promise<void>((done) => listener.listen(path, done))
    t.after(() => listener.close())
    respondWith([0, 0, 0, 0, 2, 8, 1])
    const [whole, shop] = ['0000000000', '00000000060a0473686f70']
    for (const [target, request] of [
      ['unix:g.sock', whole],
      ['unix:g.sock/shop', shop],
      [`unix:${encodeURIComponent(path)}/shop`, shop],
      [`unix:${path}`, whole],
      [`unix://${path}`, whole],
    ] as const) {
      assert.deepEqual(await grpc({ target }), { status: 'passing', output: `gRPC check ${target}: success` })
      assert.equal(requested.at(-1), `/grpc.health.v1.Health/Check ${request}`)
    }
    assert.match((await grpc({ target: 'unix:none' })).output, /dial unix none: connect: no such file or directory/)
    assert.match((await grpc({ target: 'unix:' })).output, /dial unix.*missing address/)
  })

  test('an HTTPS check falls back to HTTP/1.1 if the server cannot serve it over HTTP/2', async (t) => {
    const pem = readFileSync(new URL('../testdata/tls/good.pem', import.meta.url))
    const page = 'HTTP/1.1 200 OK\r\n\r\n'
    let overHttp2: string | Buffer = ''
    const secure = createTls({ key: pem, cert: pem, ALPNProtocols: ['h2', 'http/1.1'] }, (socket) => {
      socket.on('error', () => {}).once('data', () => socket.end(socket.alpnProtocol === 'h2' ? overHttp2 : page))
    })
    const url = `https://${await listening(secure)}`
    t.after(() => secure.close())
    const check = (headers = {}) => {
      const request = { url, method: 'GET', headers, body: '', redirects: true, outputMax: 9 }
      return run({ kind: 'http', ...request, tls: { ...TLS, skipVerify: true }, timeout: LONG_TIMEOUT_MS })
    }
    const goaway = frame(FRAME.goaway, 0, 0, Buffer.concat([uint32(0), uint32(ERROR.inadequateSecurity)]))
    for (overHttp2 of [
      page,
      ...[goaway, rstStream(1, ERROR.http1Required)].map((each) => Buffer.concat([settings(), each])),
    ]) {
      assert.equal((await check()).status, 'passing')
    }
    overHttp2 = Buffer.concat([settings(), rstStream(1, ERROR.internal)])
    assert.equal((await check()).status, 'critical')
    assert.equal((await check({ Upgrade: ['websocket'] })).status, 'passing')
  })

  test('H2PING passes only for an HTTP/2 server', async () => {
    const ping = (at: string) => run({ kind: 'h2ping', address: at, tls: null, timeout: LONG_TIMEOUT_MS })
    assert.deepEqual(await ping(address), { status: 'passing', output: 'HTTP2 ping was successful' })
    const old = createHttp((_, response) => response.end())
    assert.equal((await ping(await listening(old))).status, 'critical')
    old.closeAllConnections()
    old.close()
    assert.match((await ping(CLOSED_ADDRESS)).output, /^Failed to dial to \S+: dial tcp .*refused$/)
  })
})

suite('Docker', () => {
  test("runs the command in the container through the engine's socket", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-docker-'))
    const socket = join(folder, 'docker.sock')
    const calls: string[] = []
    let exitCode = 0
    const engine = createHttp((request, response) => {
      let body = ''
      request.on('data', (chunk) => {
        body += chunk
      })
      request.on('end', () => {
        calls.push(`${request.method} ${request.url} ${body}`.trim())
        if (request.url?.startsWith('/containers/gone/')) {
          response.statusCode = 404
          return void response.end('no such container')
        }
        if (request.url?.endsWith('/start')) return void response.end('printed')
        if (request.method === 'POST') response.statusCode = 201
        response.end(JSON.stringify(request.method === 'POST' ? { Id: 'e1' } : { ExitCode: exitCode }))
      })
    })
    await new Promise<void>((done) => engine.listen(socket, done))
    const before = process.env.DOCKER_HOST
    process.env.DOCKER_HOST = `unix://${socket}`
    t.after(() => {
      engine.close()
      rmSync(folder, { recursive: true })
      if (before === undefined) delete process.env.DOCKER_HOST
      else process.env.DOCKER_HOST = before
    })
    const docker = (container: string) =>
      run({ kind: 'docker', container, args: ['check', 'me'], timeout: LONG_TIMEOUT_MS, outputMax: 100 })
    assert.deepEqual(await docker('c1'), { status: 'passing', output: 'printed' })
    assert.deepEqual(calls, [
      'POST /containers/c1/exec {"AttachStdin":false,"AttachStdout":true,"AttachStderr":true,"Tty":false,"Cmd":["check","me"]}',
      'POST /exec/e1/start {"Detach":false,"Tty":true}',
      'GET /exec/e1/json',
    ])
    exitCode = 1
    assert.equal((await docker('c1')).status, 'warning')
    exitCode = 2
    assert.equal((await docker('c1')).status, 'critical')
    assert.deepEqual(await docker('gone'), {
      status: 'critical',
      output: 'create exec failed for container gone: unknown container gone or exec',
    })
    const remote = createHttp((request, response) => engine.emit('request', request, response))
    process.env.DOCKER_HOST = `tcp://${(await listening(remote)).replace('127.0.0.1', 'localhost')}`
    exitCode = 0
    assert.deepEqual(await docker('c1'), { status: 'passing', output: 'printed' })
    remote.close()
    process.env.DOCKER_HOST = 'tcp://[127.0.0.1]:1'
    assert.match((await docker('c1')).output, /exec: dial tcp 127.0.0.1:1: connect: connection refused$/)
    process.env.DOCKER_HOST = `unix://${folder}/nobody`
    assert.match((await docker('c1')).output, /dial unix .*nobody: connect: no such file or directory$/)
    process.env.DOCKER_HOST = 'nonsense'
    assert.equal((await docker('c1')).output, 'unable to parse docker host `nonsense`')
  })

  test('the exit code decides although the engine resets the connection after the output', async (t) => {
    let streaming: Socket | undefined
    const engine = createHttp((request, response) => {
      if (request.url?.endsWith('/start')) {
        streaming = request.socket
        return void streaming.write('HTTP/1.1 200 OK\r\n\r\nprinted')
      }
      response.statusCode = request.method === 'POST' ? 201 : 200
      response.end(JSON.stringify({ Id: 'e1', ExitCode: 0 }))
    })
    // A reset discards what the client has not read yet, so wait until it has the response.
    const resetOnce = () => {
      streaming?.resetAndDestroy()
      streaming = undefined
    }
    subscribe('http.client.response.finish', resetOnce)
    const before = process.env.DOCKER_HOST
    process.env.DOCKER_HOST = `tcp://${await listening(engine)}`
    t.after(() => {
      unsubscribe('http.client.response.finish', resetOnce)
      engine.close()
      if (before === undefined) delete process.env.DOCKER_HOST
      else process.env.DOCKER_HOST = before
    })
    const result = await run({ kind: 'docker', container: 'c', args: ['x'], timeout: LONG_TIMEOUT_MS, outputMax: 100 })
    assert.deepEqual(result, { status: 'passing', output: 'printed' })
  })
})
