/**
 * Client agents that know a server's address, a CA file and a token that somebody has signed: all else they have from the
 * servers, and keep it. Both ways between Proconsul and Consul 1.8.7, and 1.16.4 where REAL_CONSUL_1_16 names it.
 */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { SignJWT } from 'jose'
import { makeAuthority, serverNames, writeAll } from '../../support/certificates.ts'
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
    suite(`agents configured by a server of ${side === 0 ? 'Proconsul' : name}`, { skip, timeout: 300_000 }, () =>
      configured(command!, real!, `127.87.${30 + 2 * at + side}`),
    )
  }
}

function configured(serverCommand: string, real: string, network: string): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-auto-config-'))
  const shown = { 'X-Consul-Token': SECRET }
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
    more: object = {},
    ports?: Ports,
  ): Promise<AgentProcess> {
    const path = join(folder, `${node}.json`)
    const all = {
      ...{ node_name: node, data_dir: join(folder, node), log_level: 'debug', ca_file: join(folder, 'ca.pem') },
      ...{ bind_addr: `${network}.${2 + clients.length}`, client_addr: '127.0.0.1', verify_outgoing: true },
      auto_config: { enabled: true, server_addresses: [`${network}.1:${server.ports.server}`], ...settings },
      ...more,
    }
    writeFileSync(path, JSON.stringify(all))
    const client = await startAgentProcess([`-config-file=${path}`], {
      ...{ command, wait: false },
      ...(ports && { ports }),
    })
    clients.push(client)
    return client
  }

  /** The token that it was given lets it into the catalog. */
  async function joins(client: AgentProcess, node: string): Promise<void> {
    for (const end = Date.now() + 60_000; ; await new Promise((done) => setTimeout(done, 50))) {
      const { body } = await server.http('GET', `/v1/catalog/node/${node}`, undefined, shown)
      if (body.includes('consul-network-segment')) return
      assert.ok(Date.now() < end, `${node} is not in the catalog:\n${client.output().slice(-5000)}`)
    }
  }

  before(async () => {
    const authority = await makeAuthority()
    const { cert, key } = await authority.issue(serverNames())
    const files = writeAll(folder, { ca: authority.cert, cert, key })
    const management = serverCommand === realConsul() ? 'master' : 'initial_management'
    const settings = {
      ...{ node_name: 'server', server: true, bootstrap: true, data_dir: join(folder, 'server') },
      ...{ bind_addr: `${network}.1`, client_addr: '127.0.0.1', log_level: 'debug', encrypt: KEY },
      ...{ connect: { enabled: true }, performance: { raft_multiplier: 1 } },
      acl: { enabled: true, default_policy: 'deny', tokens: { [management]: SECRET, agent: SECRET } },
      ...{ ca_file: files.ca, cert_file: files.cert, key_file: files.key },
      ...{ verify_incoming: true, verify_outgoing: true, verify_server_hostname: true },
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

  test('join, speak in secret and have a token; and start again, as the other kind too, from what they have kept', async () => {
    for (const [node, commands] of [
      ['ours', [CONSUL, real]],
      ['theirs', [real, CONSUL]],
    ] as const) {
      const [first, second] = commands
      const client = await startClient(node, first, { intro_token: await sign({ host: node }) })
      await joins(client, node)
      const kept = JSON.parse(readFileSync(join(folder, node, 'auto-config.json'), 'utf8'))
      assert.equal(kept.Config.Gossip.Encryption.Key, KEY)
      assert.match(kept.Certificate.PrivateKeyPEM, /PRIVATE KEY/)
      await client.kill('SIGINT')
      // The token is of no use any more, and nobody asks for it.
      const again = await startClient(node, second, { intro_token: 'x' })
      await again.printed(/read persisted configuration/)
      await joins(again, node)
    }
  })

  test('are told that this server signs for nobody who brings no token', async () => {
    const more = { auto_config: {}, auto_encrypt: { tls: true }, retry_join: [`${network}.1`] }
    const ports = { ...(await freePorts()), server: server.ports.server }
    const client = await startClient('plain', CONSUL, {}, { ...more, connect: { enabled: true } }, ports)
    await client.printed(/AutoEncrypt\.AllowTLS must be enabled in order to use this endpoint/)
  })

  test('are refused as others than the token says, and with none that is good; and go on trying', async () => {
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
