/** The public gRPC ports of a running agent: binding, TLS, Unix sockets, rate limits and the audit log. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { credentials, status } from '@grpc/grpc-js'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../support/certificates.ts'
import { startTestAgent } from '../../support/checked-agent.ts'
import { dnsQuery, grpcApi } from '../../support/grpc-api.ts'
import { freePorts } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-grpc-'))
after(() => rmSync(folder, { recursive: true, force: true }))
const until = makeUntil(60_000)

interface Self {
  xDS?: { Ports: { Plaintext: number; TLS: number } }
  Member: { Tags: Record<string, string> }
}

async function start(t: TestContext, config: Record<string, unknown>) {
  const logged: string[] = []
  const agent = await startTestAgent({
    config: { connect: { enabled: false }, ...config },
    log: ({ message, fields }) => void logged.push(`${message} ${fields.error ?? ''}`),
  })
  t.after(() => agent.stop())
  const self = (await (await fetch(`${agent.http}/v1/agent/self`)).json()) as Self
  return { agent, self, logged }
}

async function callOnce(...target: Parameters<typeof grpcApi>): Promise<void> {
  const api = grpcApi(...target)
  await api.call('features').finally(api.close)
}

test("a chosen port that is taken, or needed by the agent's own listener, fails the start", async (t) => {
  const other = createServer().listen(0, '127.0.0.1')
  await once(other, 'listening')
  t.after(() => other.close())
  const { http } = await freePorts()
  const taken = (other.address() as AddressInfo).port
  await assert.rejects(start(t, { ports: { http, grpc: http } }), /set ports\.grpc to .*another listener of this agent/)
  await assert.rejects(start(t, { ports: { grpc_tls: taken } }), /set ports\.grpc_tls to .*address already in use/)
})

test('a default port that cannot be bound is a warning and is not advertised', async (t) => {
  const missing = `unix://${join(folder, 'missing', 'grpc.sock')}`
  const { self, logged } = await start(t, {
    ports: { grpc: 8502, grpc_tls: 8503 },
    addresses: { grpc: missing, grpc_tls: `${missing}s` },
  })
  assert.deepEqual(
    [self.xDS, self.Member.Tags.grpc_port, self.Member.Tags.grpc_tls_port],
    [undefined, undefined, undefined],
  )
  assert.equal(logged.filter((line) => line.startsWith('gRPC port disabled')).length, 2)
})

test('TLS verifies clients, and a reload replaces the certificate', async (t) => {
  const [ca, laterCa] = await Promise.all([makeTestCa(), makeTestCa('Later')])
  const install = ({ cert, key }: Pair) => writeAll(folder, { ca: ca.cert, cert, key })
  const files = install(await ca.issue(serverNames()))
  const grpc = { ca_file: files.ca, cert_file: files.cert, key_file: files.key, verify_incoming: true }
  const { agent, self } = await start(t, { ports: { grpc_tls: 0 }, tls: { grpc } })
  assert.equal(self.Member.Tags.grpc_tls_port, String(self.xDS!.Ports.TLS))
  const target = `127.0.0.1:${self.xDS!.Ports.TLS}`
  const callWith = (trusted: Pair, own?: Pair) =>
    callOnce(
      target,
      credentials.createSsl(Buffer.from(trusted.cert), own && Buffer.from(own.key), own && Buffer.from(own.cert)),
    )
  const client = await ca.issue()
  const refused = { code: status.UNAVAILABLE }
  await callWith(ca, client)
  await assert.rejects(callWith(ca), refused)
  await assert.rejects(callWith(ca, await laterCa.issue()), refused)
  await assert.rejects(callOnce(target), refused)
  install(await laterCa.issue(serverNames()))
  await agent.reload()
  await callWith(laterCa, client)
  await assert.rejects(callWith(ca, client), refused)
})

test('a Unix socket serves DNS without a DNS port; calls are rate-limited and audited; TLS needs a certificate', async (t) => {
  const [socket, auditLog] = [join(folder, 'grpc.sock'), join(folder, 'audit.json')]
  const { self, logged } = await start(t, {
    ports: { grpc: 0, grpc_tls: 0, dns: -1 },
    addresses: { grpc: `unix://${socket}` },
    unix_sockets: { mode: '600' },
    limits: { request_limits: { mode: 'enforcing', write_rate: 1 } },
    audit: { enabled: true, sink: { file: { type: 'file', format: 'json', path: auditLog } } },
  })
  assert.equal(statSync(socket).mode & 0o777, 0o600)
  const api = grpcApi(`unix://${socket}`)
  t.after(api.close)
  const { message } = await api.call<{ message: Buffer }>('dns', {
    message: dnsQuery('consul.service.consul'),
    protocol: 2,
  })
  assert.equal(message.readUInt16BE(6), 1, 'the number of answers')
  await assert.rejects(api.watch('watchRoots')(), { code: status.FAILED_PRECONDITION })

  const codes = new Set<number>()
  while (!codes.has(status.UNAVAILABLE))
    await api.call('logout', { token: 'a-secret' }).catch(({ code }) => codes.add(code))
  assert.deepEqual([...codes], [status.FAILED_PRECONDITION, status.UNAVAILABLE])
  const audited = () => readFileSync(auditLog, 'utf8')
  await until('the audit event', async () => /ACLService\/Logout.*"status":"503"/.test(audited()))
  assert.doesNotMatch(audited(), /DNSService|a-secret/)

  await assert.rejects(callOnce(`127.0.0.1:${self.xDS!.Ports.TLS}`, credentials.createSsl()))
  assert.ok(logged.some((line) => line.includes('no certificate is configured for gRPC')))
})
