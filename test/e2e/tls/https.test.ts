/**
 * One agent process with TLS: HTTPS over both HTTP versions, client certificates, plaintext and stalled clients,
 * certificate reloads, and an RPC port that rejects plaintext.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { createServer, request } from 'node:https'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import { promisify } from 'node:util'
import { makeTestCa, type Pair, serverNames, type TestCa, writeAll } from '../../support/certificates.ts'
import { type AgentProcess, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'

const HOST = '127.0.0.1'

suite('an agent with TLS', { timeout: 120_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-tls-'))
  let authority: TestCa
  let serverCert: Pair
  let agent: AgentProcess
  let https = 0
  before(async () => {
    authority = await makeTestCa()
    serverCert = await authority.issue(serverNames())
    const { ca, cert, key } = writeAll(folder, { ca: authority.cert, cert: serverCert.cert, key: serverCert.key })
    https = (await freePorts()).http
    const settings = {
      data_dir: folder,
      addresses: { https: `127.0.0.1 unix://${join(folder, 'https.sock')}` },
      ports: { https, grpc_tls: -1 },
      // These also end the handshakes of well-behaved clients, so they must outlast a stall of a busy machine.
      limits: { https_handshake_timeout: '4s', rpc_handshake_timeout: '4s' },
      tls: {
        defaults: { ca_file: ca, cert_file: cert, key_file: key, verify_incoming: true, verify_outgoing: true },
        https: { verify_incoming: false },
        internal_rpc: { verify_server_hostname: true },
      },
      enable_agent_tls_for_checks: true,
      server_name: 'checked.example',
    }
    writeFileSync(join(folder, 'agent.json'), JSON.stringify(settings))
    agent = await startAgentProcess(['-dev', '-node=x', `-config-file=${join(folder, 'agent.json')}`])
  })
  after(async () => {
    await agent?.kill()
    rmSync(folder, { recursive: true })
  })

  const trusting = (extra: object = {}) => ({ host: HOST, port: https, ca: authority.cert, ...extra })

  /** Sends a request over HTTP/1.1 on a new connection. */
  function http1(method: string, path: string, body?: Uint8Array): Promise<{ status: number; body: string }> {
    return new Promise((done, fail) => {
      const call = request({ ...trusting(), method, path, agent: false }, (response) => {
        text(response).then((body) => done({ status: response.statusCode!, body }), fail)
      })
      call.on('error', fail).end(body)
    })
  }

  test('serves HTTP/2 and HTTP/1.1', async () => {
    const big = Buffer.alloc(500_000, 'x')
    const session = connectHttp2(`https://${HOST}:${https}`, { ca: authority.cert })
    const call = async (method: string, path: string, body?: Uint8Array) => {
      const stream = session.request({ ':method': method, ':path': path })
      let status = 0
      stream.on('response', (headers) => {
        status = Number(headers[':status'])
      })
      stream.end(body)
      const response = await text(stream)
      return { status, body: response }
    }
    try {
      assert.deepEqual(await call('PUT', '/v1/kv/a', big), { status: 200, body: 'true\n' })
      assert.equal((await http1('GET', '/v1/kv/a?raw')).body, String(big))
      assert.deepEqual(await http1('PUT', '/v1/kv/b', Buffer.from('b')), { status: 200, body: 'true\n' })
      const responses = await Promise.all(Array.from({ length: 100 }, () => call('GET', '/v1/kv/b?raw')))
      assert.ok(responses.every(({ status, body }) => status === 200 && body === 'b'))
      assert.equal((await call('PUT', '/v1/kv/c', Buffer.alloc(600_000))).status, 413)
      assert.equal((await call('GET', '/v1/kv/c')).status, 404)
      // A blocking query does not hold up other streams on the connection.
      const { ModifyIndex } = (JSON.parse((await call('GET', '/v1/kv/b')).body) as [{ ModifyIndex: number }])[0]
      const waiting = call('GET', `/v1/kv/b?raw&index=${ModifyIndex}`)
      await call('PUT', '/v1/kv/b', Buffer.from('changed'))
      assert.equal((await waiting).body, 'changed')
    } finally {
      session.destroy()
    }
  })

  test('serves HTTPS on a Unix socket', async () => {
    const plain = connect(join(folder, 'https.sock'))
    const socket = connectTls({ socket: plain, ca: authority.cert, servername: 'localhost' })
    socket.write('GET /v1/status/leader HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n')
    assert.match(await text(socket), /^HTTP\/1\.1 200 OK[\s\S]*"127\.0\.0\.1:\d+"/)
  })

  test('responds to plaintext clients with a 400, and closes stalled connections', async () => {
    const exchange = async (port: number, payload: string) => {
      const socket = connect(port, HOST).on('error', () => {})
      socket.write(payload)
      return text(socket).catch(() => '')
    }
    assert.match(
      await exchange(https, 'GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n'),
      /^HTTP\/1\.0 400 .*HTTPS server\.\n$/s,
    )
    const hanging = await Promise.all([
      exchange(https, ''),
      exchange(https, '\x16\x03\x01'),
      exchange(agent.ports.server, '\x03\x16\x03\x01'),
      // A complete handshake without a request times out too.
      text(connectTls(trusting()).on('error', () => {})),
    ])
    assert.deepEqual(hanging, ['', '', '', ''])
    assert.equal((await http1('GET', '/v1/status/leader')).status, 200)
  })

  /**
   * Sends these bytes and then a ping to the RPC port. @returns the response; '' if the server closes the connection
   */
  async function sendPing(first: number[], tls?: ConnectionOptions): Promise<string> {
    const plain = connect(agent.ports.server, HOST).on('error', () => {})
    let socket: Socket = plain
    if (tls !== undefined) {
      if (first.length > 0) plain.write(Uint8Array.from(first))
      socket = connectTls({ ca: authority.cert, servername: 'server.dc1.consul', ...tls, socket: plain })
      socket.on('error', () => {})
      plain.on('close', () => socket.destroy())
    }
    const ping = Buffer.from('\x00\x82\xadServiceMethod\xabStatus.Ping\xa3Seq\x01\x80', 'latin1')
    socket.write(tls?.ALPNProtocols === undefined ? ping : ping.subarray(1))
    return new Promise((done) => {
      socket.once('data', (data) => {
        plain.destroy()
        done(String(data))
      })
      socket.once('close', () => done(''))
    })
  }

  test('the RPC port accepts certificates from its CA, with both the TLS byte and native TLS', async () => {
    const { cert, key } = await authority.issue({ names: ['client.dc1.consul'] })
    assert.equal(await sendPing([]), '')
    assert.match(agent.output(), /Non-TLS connection attempted with VerifyIncoming set/)
    assert.match(await sendPing([3], { cert, key }), /Status\.Ping/)
    assert.match(await sendPing([], { cert, key, ALPNProtocols: ['consul/rpc-single'] }), /Status\.Ping/)
    assert.equal(await sendPing([3], {}), '')
    const untrusted = await (await makeTestCa()).issue()
    assert.equal(await sendPing([3], untrusted), '')
    await agent.printed(/TLS handshake failed: protocol=RPC conn=.*peer did not return a certificate/)
    await agent.printed(/TLS handshake failed: protocol=RPC conn=.*unknown authority.* subject=somebody issuer=/)
  })

  test('logs why an HTTPS handshake failed', async () => {
    const socket = connectTls(trusting({ ALPNProtocols: ['unknown'] }))
    await assert.rejects(text(socket))
    await agent.printed(/TLS handshake failed: protocol=HTTPS conn=.*from=127\.0\.0\.1.*no application protocol/)
  })

  test("checks present the agent's certificate and trust its CAs", async () => {
    const checked = await authority.issue({ names: ['checked.example'], uses: ['server'] })
    const server = createServer({ ...checked, ca: authority.cert, requestCert: true }, (call, response) => {
      response.end((call.socket as TLSSocket).getPeerX509Certificate()?.serialNumber ?? 'nobody')
    })
    await new Promise<void>((done) => server.listen(0, HOST, done))
    const { port } = server.address() as AddressInfo
    try {
      const check = { ID: 'tls', Name: 'tls', HTTP: `https://${HOST}:${port}/`, Interval: '50ms' }
      assert.equal((await agent.http('PUT', '/v1/agent/check/register', JSON.stringify(check))).status, 200)
      const output = async () => {
        const checks = JSON.parse((await agent.http('GET', '/v1/agent/checks')).body) as Record<
          string,
          { Output: string }
        >
        return checks.tls!.Output
      }
      while ((await output()) === '') await new Promise((done) => setTimeout(done, 20))
      assert.match(await output(), new RegExp(`200 OK Output: ${new X509Certificate(serverCert.cert).serialNumber}$`))
    } finally {
      server.close()
    }
  })

  test('works with curl and openssl, if installed', async (t) => {
    const run = promisify(execFile)
    const ca = join(folder, 'ca.pem')
    const { stdout } = await run('curl', ['-sS', '--cacert', ca, `https://${HOST}:${https}/v1/status/leader`]).catch(
      (error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error
        t.skip('curl is not installed')
        return { stdout: '' }
      },
    )
    if (stdout === '') return
    assert.equal(JSON.parse(stdout), `${HOST}:${agent.ports.server}`)
    const args = ['s_client', '-connect', `${HOST}:${https}`, '-CAfile', ca, '-verify_return_error', '-alpn', 'h2']
    const shown = run('openssl', args)
    shown.child.stdin?.end()
    assert.match((await shown).stdout, /ALPN protocol: h2[\s\S]*Verify(?: return code|cation): (?:0 )?\(?[oO][kK]/)
  })

  test('a reload applies a renewed certificate to new connections only, and rejects an invalid one', async () => {
    const serial = async () => {
      const socket = connectTls(trusting())
      await new Promise((done, fail) => socket.once('secureConnect', done).once('error', fail))
      const { serialNumber } = socket.getPeerX509Certificate()!
      return { socket, serialNumber }
    }
    const session = connectHttp2(`https://${HOST}:${https}`, { ca: authority.cert })
    const leader = () => text(session.request({ ':path': '/v1/status/leader' }))
    await leader()
    const before = await serial()
    const renewed = await authority.issue(serverNames())
    writeAll(folder, { cert: renewed.cert })
    const refused = await agent.http('PUT', '/v1/agent/reload')
    const { code, stderr } = await runCommand(['validate', join(folder, 'agent.json')])
    assert.equal(code, 1)
    assert.match(stderr, /key\.pem: the key does not match the certificate in /)
    assert.match(`${refused.status} ${refused.body}`, /^500 .*key\.pem: the key does not match the certificate in /s)
    const same = await serial()
    assert.equal(same.serialNumber, before.serialNumber)
    writeAll(folder, { key: renewed.key })
    assert.equal((await agent.http('PUT', '/v1/agent/reload')).status, 200)
    const after = await serial()
    assert.notEqual(after.serialNumber, before.serialNumber)
    assert.match(await leader(), /127/)
    session.destroy()
    for (const { socket } of [before, same, after]) socket.destroy()
  })
})
