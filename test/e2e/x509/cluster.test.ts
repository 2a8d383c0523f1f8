/** Tests servers and the service mesh with certificate chains like those that organizations issue. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect as connectTls, createServer } from 'node:tls'
import { connect } from 'proconsul/api'
import { joinMesh } from 'proconsul/connect'
import { startTestAgent } from 'proconsul/testing'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { startQuorum } from '../../support/quorum.ts'
import { build, keyPem, toPem } from './build.ts'
import { LEAF, MIDDLE } from './cases.ts'

const HOST = '127.0.0.1'

test('servers with auto_encrypt, an intermediate in ca_file and an unordered chain elect a second leader', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-chains-'))
  const root = await makeTestCa('root')
  const anchor = await root.intermediate('anchor')
  const issuer = await anchor.intermediate('issuer')
  const { cert, key } = await issuer.issue(serverNames())
  const files = writeAll(folder, { ca: anchor.cert, cert: cert + root.cert + issuer.cert, key })
  const defaults = {
    ca_file: files.ca,
    cert_file: files.cert,
    key_file: files.key,
    verify_incoming: true,
    verify_outgoing: true,
  }
  const tls = { defaults, internal_rpc: { verify_server_hostname: true } }
  const settings = { tls, ports: { grpc_tls: -1 }, connect: { enabled: true }, auto_encrypt: { allow_tls: true } }
  const quorum = await startQuorum(['ours', 'ours', 'ours'], { settings })
  t.after(async () => {
    await quorum.stop()
    rmSync(folder, { recursive: true })
  })
  const first = await quorum.leader()
  for (const server of quorum.servers) {
    // Once it has the roots, the server also trusts the mesh CA.
    const hasRoots = async () => (await server.ask('GET', '/v1/connect/ca/roots?stale')).body.includes('CERTIFICATE')
    await quorum.until('the roots of the mesh', hasRoots)
  }
  await first.kill()
  assert.notEqual(await quorum.leader(), first)
})

test('the mesh works with an intermediate as its root, and rejects certificates of other CAs', async (t) => {
  const pem = (spec: typeof LEAF) => toPem([build(spec, Date.now())])
  const config = { private_key: keyPem(MIDDLE.key), root_cert: pem({ ...MIDDLE, keyIds: true }) }
  const agent = await startTestAgent({ config: { connect: { enabled: true, ca_config: config } } })
  const errors: string[] = []
  const member = (name: string) =>
    joinMesh(name, { agent: { address: agent.http }, onError: ({ message }) => errors.push(message) })
  const [web, db] = await Promise.all([member('web'), member('db')])
  const consul = connect({ address: agent.http })
  const { Roots, TrustDomain } = (await consul.connect.agentRoots()).value
  assert.equal(Roots[0]!.RootCert, config.root_cert)
  const names = [`uri:spiffe://${TrustDomain}/ns/default/dc/dc1/svc/fake`]
  const forged = { cert: pem({ ...LEAF, names, issuer: { ...MIDDLE, key: 'P-256 other' } }), key: keyPem(LEAF.key) }
  const servers = {
    db: db.createServer((socket) => socket.end(`${socket.peerService} ${socket.authorized}`)),
    fake: createServer(forged, (socket) => socket.on('error', () => {}).end()),
  }
  t.after(async () => {
    for (const server of Object.values(servers)) server.close()
    await Promise.all([web.leave(), db.leave()])
    await agent.stop()
  })
  for (const [Name, server] of Object.entries(servers)) {
    await once(server.listen(0, HOST), 'listening')
    const { port } = server.address() as AddressInfo
    await consul.agent.registerService({ Name, Port: port, Address: HOST, Connect: { Native: true } })
  }

  assert.equal(await text(await web.connect('db')), 'web true')
  await assert.rejects(web.connect('fake'), /unknown authority/)
  for (const [credentials, reason] of [
    [forged, /unknown authority/],
    [{}, /no certificate presented/],
  ] as const) {
    const { port } = servers.db.address() as AddressInfo
    const socket = connectTls({ host: HOST, port, rejectUnauthorized: false, ...credentials })
    assert.equal(await text(socket).catch(() => ''), '')
    assert.match(errors.at(-1)!, reason)
  }
})
