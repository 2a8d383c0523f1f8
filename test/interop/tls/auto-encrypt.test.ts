/**
 * `auto_encrypt`: client agents with a CA file but no certificate, and servers that require one, with ACLs. Runs in
 * both directions between Proconsul and Consul 1.8.7, and 1.16.4 if REAL_CONSUL_1_16 is set.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { makeTestCa, serverNames, type TestCa, writeAll } from '../../support/certificates.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { type AgentProcess, CONSUL, freePorts, realConsul, startAgentProcess } from '../../support/process.ts'
import { LAN_PORT, type Quorum, SERVER_PORT, startQuorum } from '../../support/quorum.ts'
import { missingConsul, NO_CONSUL } from '../../support/real-consul.ts'

const REAL = { 'Consul 1.8.7': realConsul(), 'Consul 1.16.4': process.env.REAL_CONSUL_1_16 || undefined }
const SECRET = '8f2b5a3e-6d0b-4b5f-9a57-0e6f3f1f7b11'
const KEY = 'pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvMwy7Cu5s='
const VERIFY = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }

for (const [at, [name, real]] of Object.entries(REAL).entries()) {
  const skip = missingConsul(name)
  for (const [side, server, client] of [
    [0, CONSUL, real],
    [1, real, CONSUL],
    [2, CONSUL, CONSUL],
  ] as const) {
    const who = (command: string | undefined) => (command === CONSUL ? 'Proconsul' : name)
    if (side === 2 && at > 0) continue
    suite(`a ${who(client)} client agent with a ${who(server)} server`, { skip, timeout: 300_000 }, () =>
      defineTests(server!, client!, `127.87.${10 + 3 * at + side}`),
    )
  }
}

suite('a follower', { skip: NO_CONSUL, timeout: 300_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-encrypt-'))
  const network = '127.87.20'
  let quorum: Quorum
  const clients: AgentProcess[] = []
  before(async () => {
    const authority = await makeTestCa()
    const { cert, key } = await authority.issue(serverNames())
    const files = writeAll(folder, { ca: authority.cert, cert, key })
    const tlsSettings = { ca_file: files.ca, cert_file: files.cert, key_file: files.key, ...VERIFY }
    const settings = { ...tlsSettings, connect: { enabled: true }, auto_encrypt: { allow_tls: true } }
    quorum = await startQuorum(['ours', 'real', 'ours'], { network, settings })
  })
  after(async () => {
    await Promise.all(clients.map((client) => client.kill()))
    await quorum?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  test('forwards signing to a leader of either kind, and the certificate also serves HTTPS', async () => {
    for (const kind of ['real', 'ours'] as const) {
      const leader = await quorum.elect(kind)
      const follower = quorum.servers.find(
        (server) => server !== leader && (kind === 'ours' || server.kind === 'ours'),
      )!
      const path = join(folder, `${kind}.json`)
      const ports = { ...(await freePorts()), server: SERVER_PORT }
      const https = (await freePorts()).http
      const settings = {
        node_name: `of-${kind}`,
        data_dir: join(folder, kind),
        ca_file: join(folder, 'ca.pem'),
        bind_addr: `${network}.${100 + clients.length}`,
        client_addr: '127.0.0.1',
        log_level: 'debug',
        ports: { https },
        verify_outgoing: true,
        auto_encrypt: { tls: true, dns_san: ['agent.test'] },
        retry_join: [`${follower.host}:${LAN_PORT}`],
      }
      writeFileSync(path, JSON.stringify(settings))
      const client = await startAgentProcess([`-config-file=${path}`], { ports })
      clients.push(client)
      assert.match(client.output(), /automatically upgraded to TLS/)
      const { body } = await client.http('GET', '/v1/connect/ca/roots')
      const { Roots } = JSON.parse(body) as { Roots: { RootCert: string }[] }
      const socket = connectTls({
        host: '127.0.0.1',
        port: https,
        servername: 'agent.test',
        ca: Roots.map(({ RootCert }) => RootCert),
      })
      await once(socket, 'secureConnect')
      socket.destroy()
    }
  })
})

function defineTests(serverCommand: string, clientCommand: string, network: string): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-encrypt-'))
  const auth = { 'X-Consul-Token': SECRET }
  let authority: TestCa
  let server: AgentProcess
  const clients: AgentProcess[] = []

  const write = (file: string, settings: object) => {
    const path = join(folder, file)
    writeFileSync(path, JSON.stringify(settings))
    return path
  }

  async function until(what: string, holds: () => Promise<boolean> | boolean, agent = server): Promise<void> {
    for (const end = Date.now() + 60_000; !(await holds()); await new Promise((done) => setTimeout(done, 50))) {
      assert.ok(Date.now() < end, `timed out waiting until ${what}\n${agent.output().slice(-5000)}`)
    }
  }

  /** The join address has the server's gossip port; its RPC port comes from the client's `ports.server`. */
  async function startClient(node: string, settings: object, wait = false): Promise<AgentProcess> {
    const ports = { ...(await freePorts()), server: server.ports.server }
    const ca = join(folder, 'ca.pem')
    const common = {
      node_name: node,
      data_dir: join(folder, node),
      bind_addr: `${network}.${2 + clients.length}`,
      client_addr: '127.0.0.1',
      log_level: 'debug',
      ca_file: ca,
      encrypt: KEY,
      connect: { enabled: true },
      retry_join: [`${network}.1:${server.ports.serfLan}`],
      retry_interval: '300ms',
      acl: { enabled: true, default_policy: 'deny', tokens: { agent: SECRET, default: SECRET } },
      auto_encrypt: { tls: true },
      verify_outgoing: true,
    }
    const path = write(`${node}.json`, { ...common, ...settings })
    const client = await startAgentProcess([`-config-file=${path}`], { command: clientCommand, ports, wait })
    clients.push(client)
    return client
  }

  before(async () => {
    authority = await makeTestCa()
    const { cert, key } = await authority.issue(serverNames())
    const files = writeAll(folder, { ca: authority.cert, cert, key })
    const management = serverCommand === realConsul() ? 'master' : 'initial_management'
    const path = write('server.json', {
      node_name: 'server',
      server: true,
      bootstrap: true,
      data_dir: join(folder, 'server'),
      bind_addr: `${network}.1`,
      client_addr: '127.0.0.1',
      log_level: 'debug',
      encrypt: KEY,
      connect: { enabled: true },
      auto_encrypt: { allow_tls: true },
      ...SHORT_TIMEOUTS,
      acl: { enabled: true, default_policy: 'deny', tokens: { [management]: SECRET, agent: SECRET } },
      ca_file: files.ca,
      cert_file: files.cert,
      key_file: files.key,
      ...VERIFY,
    })
    server = await startAgentProcess([`-config-file=${path}`], { command: serverCommand, token: SECRET })
  })
  after(async () => {
    await Promise.all([...clients, server].map((agent) => agent?.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('gets a certificate from the server and uses it for RPC', async () => {
    const client = await startClient('first', VERIFY)
    await client.printed(/automatically upgraded to TLS/)
    const write = async () => (await client.http('PUT', '/v1/kv/a', 'x', auth).catch(() => undefined))?.status === 200
    await until('it writes', write, client)
    const node = async () => (await server.http('GET', '/v1/catalog/node/first', undefined, auth)).body
    await until('it is in the catalog', async () => (await node()).includes('"first"'), client)
  })

  test('keeps working after a root rotation', async () => {
    const client = clients[0]!
    const before = client.output().length
    const PrivateKey = generateKeyPairSync('ec', {
      namedCurve: 'P-256',
      privateKeyEncoding: { type: 'sec1', format: 'pem' },
      publicKeyEncoding: { type: 'spki', format: 'pem' },
    }).privateKey
    const Config = { LeafCertTTL: '72h', PrivateKey }
    const body = JSON.stringify({ Provider: 'consul', Config })
    const changed = await server.http('PUT', '/v1/connect/ca/configuration', body, auth)
    assert.equal(changed.status, 200, changed.body)
    await until(
      'it has another certificate',
      () => /leaf certificate watch fired/.test(client.output().slice(before)),
      client,
    )
    const { status } = await client.http('PUT', '/v1/kv/b', 'x', auth)
    assert.equal(status, 200)
  })

  test('logs why it gets no certificate, retries, and exits on SIGINT', async () => {
    const wrong = await makeTestCa('Another Authority')
    const { strange } = writeAll(folder, { strange: wrong.cert })
    const cases: [string, object, RegExp][] = [
      [
        'elsewhere',
        { datacenter: 'dc2', verify_server_hostname: false },
        /mismatched datacenter \(client_dc='dc2' server_dc='dc1'\)|No path to datacenter/,
      ],
      ['distrustful', { ca_file: strange }, /x509: certificate signed by unknown authority/],
      ['lonely', { retry_join: [`${network}.99`] }, /connection refused/],
      ['nobody', { acl: { enabled: true, default_policy: 'deny' } }, /Permission denied/],
    ]
    for (const [node, settings, reason] of cases) {
      const client = await startClient(node, settings)
      await client.printed(reason)
      await client.printed(
        /No servers successfully responded to the auto-encrypt request[\s\S]*AutoEncrypt\.Sign RPC failed/,
      )
      client.child.kill('SIGINT')
      assert.equal(await client.exited, 1, client.output())
    }
  })
}
