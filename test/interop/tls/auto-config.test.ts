/**
 * `auto_config`: client agents that have only a server address, a CA file and a signed intro token get the rest from
 * the servers, and persist it. Runs in both directions between Proconsul and Consul 1.8.7, and 1.16.4 if
 * REAL_CONSUL_1_16 is set.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { SignJWT } from 'jose'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import {
  type AgentProcess,
  CONSUL,
  freePorts,
  type Ports,
  realConsul,
  startAgentProcess,
} from '../../support/process.ts'
import { missingConsul } from '../../support/real-consul.ts'

const REAL = { 'Consul 1.8.7': realConsul(), 'Consul 1.16.4': process.env.REAL_CONSUL_1_16 || undefined }
const SECRET = '8f2b5a3e-6d0b-4b5f-9a57-0e6f3f1f7b11'
const KEY = 'pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvMwy7Cu5s='
const AUDIENCE = 'agents'

for (const [at, [name, real]] of Object.entries(REAL).entries()) {
  const skip = missingConsul(name)
  for (const [side, command] of [CONSUL, real].entries()) {
    suite(`agents configured by a ${side === 0 ? 'Proconsul' : name} server`, { skip, timeout: 300_000 }, () =>
      defineTests(command!, real!, `127.87.${30 + 2 * at + side}`),
    )
  }
}

function defineTests(serverCommand: string, real: string, network: string): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-config-'))
  const auth = { 'X-Consul-Token': SECRET }
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  let server: AgentProcess
  const clients: AgentProcess[] = []

  const sign = (claims: Record<string, string>) =>
    new SignJWT(claims)
      .setProtectedHeader({ alg: 'ES256' })
      .setAudience(AUDIENCE)
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(keys.privateKey)

  async function startClient(
    node: string,
    command: string,
    settings: object,
    extra: object = {},
    ports?: Ports,
  ): Promise<AgentProcess> {
    const path = join(folder, `${node}.json`)
    const all = {
      node_name: node,
      data_dir: join(folder, node),
      log_level: 'debug',
      ca_file: join(folder, 'ca.pem'),
      bind_addr: `${network}.${2 + clients.length}`,
      client_addr: '127.0.0.1',
      verify_outgoing: true,
      auto_config: { enabled: true, server_addresses: [`${network}.1:${server.ports.server}`], ...settings },
      ...extra,
    }
    writeFileSync(path, JSON.stringify(all))
    const client = await startAgentProcess([`-config-file=${path}`], { command, wait: false, ...(ports && { ports }) })
    clients.push(client)
    return client
  }

  /** Waits until the agent has registered itself with the token that it received. */
  async function joins(client: AgentProcess, node: string): Promise<void> {
    for (const end = Date.now() + 60_000; ; await new Promise((done) => setTimeout(done, 50))) {
      const { body } = await server.http('GET', `/v1/catalog/node/${node}`, undefined, auth)
      if (body.includes('consul-network-segment')) return
      assert.ok(Date.now() < end, `${node} is not in the catalog:\n${client.output().slice(-5000)}`)
    }
  }

  before(async () => {
    const authority = await makeTestCa()
    const { cert, key } = await authority.issue(serverNames())
    const files = writeAll(folder, { ca: authority.cert, cert, key })
    const management = serverCommand === realConsul() ? 'master' : 'initial_management'
    const settings = {
      node_name: 'server',
      server: true,
      bootstrap: true,
      data_dir: join(folder, 'server'),
      bind_addr: `${network}.1`,
      client_addr: '127.0.0.1',
      log_level: 'debug',
      encrypt: KEY,
      connect: { enabled: true },
      ...SHORT_TIMEOUTS,
      acl: { enabled: true, default_policy: 'deny', tokens: { [management]: SECRET, agent: SECRET } },
      ca_file: files.ca,
      cert_file: files.cert,
      key_file: files.key,
      verify_incoming: true,
      verify_outgoing: true,
      verify_server_hostname: true,
      auto_config: {
        authorization: {
          enabled: true,
          static: {
            jwt_validation_pub_keys: [String(keys.publicKey.export({ type: 'spki', format: 'pem' }))],
            bound_audiences: [AUDIENCE],
            claim_mappings: { host: 'host' },
            claim_assertions: [`value.host == "\${node}"`],
          },
        },
      },
    }
    const path = join(folder, 'server.json')
    writeFileSync(path, JSON.stringify(settings))
    server = await startAgentProcess([`-config-file=${path}`], { command: serverCommand, token: SECRET })
  })
  after(async () => {
    await Promise.all([...clients, server].map((agent) => agent?.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('join with encryption and a token, and restart from the persisted file as either kind', async () => {
    for (const [node, commands] of [
      ['ours', [CONSUL, real]],
      ['theirs', [real, CONSUL]],
    ] as const) {
      const [first, second] = commands
      const client = await startClient(node, first, { intro_token: await sign({ host: node }) })
      await joins(client, node)
      const persisted = JSON.parse(readFileSync(join(folder, node, 'auto-config.json'), 'utf8'))
      assert.equal(persisted.Config.Gossip.Encryption.Key, KEY)
      assert.match(persisted.Certificate.PrivateKeyPEM, /PRIVATE KEY/)
      await client.kill('SIGINT')
      // The intro token is not needed again.
      const again = await startClient(node, second, { intro_token: 'x' })
      await again.printed(/read persisted configuration/)
      await joins(again, node)
    }
  })

  test('are denied auto_encrypt by a server that allows only auto_config', async () => {
    const extra = { auto_config: {}, auto_encrypt: { tls: true }, retry_join: [`${network}.1`] }
    const ports = { ...(await freePorts()), server: server.ports.server }
    const client = await startClient('plain', CONSUL, {}, { ...extra, connect: { enabled: true } }, ports)
    await client.printed(/AutoEncrypt\.AllowTLS must be enabled in order to use this endpoint/)
  })

  test("are rejected with an invalid token or another node's, and keep retrying", async () => {
    const file = join(folder, 'token')
    writeFileSync(file, 'a.b.c')
    const client = await startClient('late', CONSUL, { intro_token_file: file })
    await client.printed(/Failed JWT authorization/)
    writeFileSync(file, await sign({ host: 'another' }))
    await client.printed(/Failed JWT claim assertion/)
    writeFileSync(file, await sign({ host: 'late' }))
    await joins(client, 'late')
  })
}
