/**
 * Tests that every kind of connection reaches the same verdict on the same chain, in real handshakes with peers that
 * verify nothing.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttps } from 'node:https'
import { type AddressInfo, connect as connectTcp, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { type AgentTls, openTls } from '../../../src/agent/network/tls/tls.ts'
import { connect } from '../../../src/client/index.ts'
import { sendRequest } from '../../../src/host/http-client/outbound-request.ts'
import { makeConn } from '../../../src/host/net/stream.ts'
import { runProbe } from '../../../src/host/probes/probes.ts'
import { writeAll } from '../../support/certificates.ts'
import { build, keyPem, type Spec, toPem } from './build.ts'
import { ACCEPTED, type Case, LEAF, MIDDLE, REJECTED, ROOT } from './cases.ts'

const HOST = '127.0.0.1'
const NOW = Date.now()
const NOTHING = new Uint8Array(0)
/** Lets the peer load weak certificates. */
const LAX = { ciphers: 'DEFAULT:@SECLEVEL=0', rejectUnauthorized: false }
const folder = mkdtempSync(join(tmpdir(), 'proconsul-handshakes-'))
after(() => rmSync(folder, { recursive: true }))

function pemsOf({ chain, anchors }: Case) {
  const built = new Map([...chain, ...anchors].map((spec) => [spec, build(spec, NOW)]))
  const pem = (specs: Spec[]) => toPem(specs.map((spec) => built.get(spec)!))
  return { ca: pem(anchors), cert: pem(chain), key: keyPem(chain[0]!.key) }
}

const OWN = pemsOf({
  chain: [{ ...LEAF, name: 'own', issuer: undefined }],
  anchors: [{ name: 'mesh', key: 'P-256 mesh', ca: true }],
})

/** A server that verifies everything and also trusts the mesh CA, as with auto_encrypt. */
async function agentTls(ca: string, failed?: Parameters<typeof openTls>[1]): Promise<AgentTls> {
  const use = { options: { ...OWN, ca: [ca], minVersion: 'TLSv1.2', ciphers: [] }, verifyIncoming: true }
  const config = {
    tls: { internalRpc: { ...use, verifyOutgoing: true, verifyServerHostname: true }, https: use },
    ports: { https: 0 },
    datacenter: 'dc1',
    dns: { domain: 'consul.' },
    autoConfig: { client: undefined },
  }
  const tls = await openTls(config as unknown as Parameters<typeof openTls>[0], failed)
  await tls.updateAutoTls({ roots: [OWN.ca] })
  return tls
}

async function listen(t: TestContext, server: Server): Promise<number> {
  server.on('connection', (socket) => t.after(() => void socket.destroy()))
  t.after(() => void server.close())
  await once(server.listen(0, HOST), 'listening')
  return (server.address() as AddressInfo).port
}

/** Both ends of a TCP connection. */
async function socketPair(t: TestContext): Promise<[client: Socket, server: Socket]> {
  const server = createServer()
  const client = connectTcp(await listen(t, server), HOST).on('error', () => {})
  t.after(() => void client.destroy())
  const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
  return [client, accepted]
}

/** "ok" or the error, by kind of connection. */
async function verdicts(t: TestContext, { ca, cert, key }: ReturnType<typeof pemsOf>): Promise<Record<string, string>> {
  let requests = 0
  const peer = createHttps({ cert, key, ...LAX }, (_, response) => response.end(`["dc${++requests}"]`))
  const url = `https://${HOST}:${await listen(t, peer)}`
  const tls = await agentTls(ca)
  const inbound = async () => {
    const [client, server] = await socketPair(t)
    connectTls({ socket: client, cert, key, ...LAX }).on('error', () => {})
    return server
  }
  const kinds: Record<string, () => Promise<unknown>> = {
    'inbound Raft': async () =>
      assert.ok(tls.port.mayBeServer(await tls.port.accept(makeConn(await inbound()), NOTHING))),
    'inbound HTTPS': async () => tls.https().accept(await inbound()),
    async 'outbound RPC'() {
      const [client, server] = await socketPair(t)
      server.once('readable', () => server.read(1) && peer.emit('connection', server))
      return tls.secure(makeConn(client), 'dc1')
    },
    'API client': () =>
      connect({ env: { CONSUL_HTTP_ADDR: url, CONSUL_CACERT: writeAll(folder, { ca }).ca } }).catalog.datacenters(),
    'outbound HTTP with a CA': () => sendRequest({ method: 'GET', url, headers: {}, body: '', timeoutMs: 60_000, ca }),
    async 'HTTPS check'() {
      const http = {
        kind: 'http',
        url,
        method: 'GET',
        headers: {},
        body: '',
        redirects: true,
        outputMax: 4096,
      } as const
      const probe = {
        ...http,
        tls: { skipVerify: false, serverName: '', credentials: tls.credentials() },
        timeout: 60_000,
      }
      const { status, output } = await runProbe(probe, t.signal)
      if (status !== 'passing') throw new Error(output)
    },
  }
  const found: Record<string, string> = {}
  for (const [kind, run] of Object.entries(kinds)) {
    found[kind] = await run().then(
      () => 'ok',
      (error: Error) => error.message,
    )
  }
  if (!Object.values(found).includes('ok')) assert.equal(requests, 0, 'no request reaches a refused server')
  return found
}

for (const [name, each] of Object.entries(ACCEPTED)) {
  test(`accepts ${name}`, async (t) => {
    const refused = Object.entries(await verdicts(t, pemsOf(each))).filter(([, verdict]) => verdict !== 'ok')
    assert.deepEqual(refused, [])
  })
}

for (const [name, [each, reason]] of Object.entries(REJECTED)) {
  test(`rejects ${name}`, async (t) => {
    for (const [kind, verdict] of Object.entries(await verdicts(t, pemsOf(each)))) assert.match(verdict, reason, kind)
  })
}

/** Connects to the HTTPS server. @returns the session, and whether it was resumed or why it was rejected */
async function visit(t: TestContext, tls: AgentTls, options: object): Promise<{ session: Buffer; outcome: string }> {
  const [client, server] = await socketPair(t)
  const socket = connectTls({ socket: client, ...LAX, ...options }).on('error', () => {})
  const issued = new Promise<Buffer>((done) => socket.resume().once('session', done).once('close', done))
  const outcome = await tls
    .https()
    .accept(server)
    .then(
      (accepted) => (accepted.isSessionReused() ? 'resumed' : 'new'),
      (error: Error) => error.message,
    )
  if (outcome === 'resumed') socket.destroy()
  return { session: await issued, outcome }
}

for (const maxVersion of ['TLSv1.2', 'TLSv1.3']) {
  test(`a resumed ${maxVersion} session is verified again`, async (t) => {
    const { ca, cert, key } = pemsOf({ chain: [LEAF, { ...MIDDLE, days: [-1, 1 / 24] }], anchors: [ROOT] })
    const tls = await agentTls(ca)
    const { session, outcome } = await visit(t, tls, { cert, key, maxVersion })
    assert.equal(outcome, 'new')
    assert.equal((await visit(t, tls, { session, maxVersion })).outcome, 'resumed')
    // Intermediates cached for resumption must not complete the chain of a new session.
    const alone = pemsOf({ chain: [LEAF], anchors: [] })
    assert.match((await visit(t, tls, { cert: alone.cert, key, maxVersion })).outcome, /unknown authority/)
    t.mock.method(Date, 'now', () => NOW + 7_200_000)
    assert.match((await visit(t, tls, { session, maxVersion })).outcome, /has expired.*"middle"/)
  })
}

test('clients fall back to a full handshake when the intermediate cache is full', async (t) => {
  const tls = await agentTls(pemsOf({ chain: [LEAF], anchors: [ROOT] }).ca)
  const outcomes = new Set<string>()
  for (let count = 0; count < 34; count++) {
    const issuer = { ...MIDDLE, name: `middle ${count}` }
    const { cert, key } = pemsOf({ chain: [{ ...LEAF, issuer }, issuer], anchors: [] })
    const { session } = await visit(t, tls, { cert, key })
    outcomes.add((await visit(t, tls, { cert, key, session })).outcome)
  }
  assert.deepEqual([...outcomes], ['resumed', 'new'])
})

for (const [refuser, expected] of [
  ['client', { to: /unknown authority/, from: /may not trust this agent's certificate/ }],
  ['server', { to: /may have rejected this agent's certificate/, from: /unknown authority/ }],
] as const) {
  test(`both sides report a handshake that the ${refuser} rejects`, { timeout: 60_000 }, async (t) => {
    const reports = { to: Promise.withResolvers<string>(), from: Promise.withResolvers<string>() }
    const side = (name: string) =>
      agentTls(name === refuser ? OWN.ca : OWN.cert, (_, direction, peer, error) => {
        reports[direction].resolve(`${peer.host} ${error.message}`)
      })
    const [dialer, listener, [client, server]] = await Promise.all([side('client'), side('server'), socketPair(t)])
    const ignored = { data() {}, end() {}, close() {} }
    server.once('data', (chunk: Buffer) => {
      listener.port.accept(makeConn(server), chunk.subarray(1)).then(
        (conn) => conn.open(ignored),
        () => {},
      )
    })
    dialer.secure(makeConn(client), 'dc1').then(
      (conn) => conn.open(ignored),
      () => {},
    )
    for (const direction of ['to', 'from'] as const) {
      const report = await reports[direction].promise
      assert.match(report, expected[direction])
      assert.ok(report.startsWith(HOST))
    }
  })
}
