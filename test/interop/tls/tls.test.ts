/**
 * Tests datacenters that require mutual TLS, with Consul and Proconsul agents: servers in one quorum, led by each
 * implementation in turn, and client agents of both. Runs against Consul 1.8.7, and against 1.16.4 if REAL_CONSUL_1_16
 * is set.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, serverNames, type TestCa, writeAll } from '../../support/certificates.ts'
import { type AgentProcess, CONSUL, realConsul, startAgentProcess } from '../../support/process.ts'
import { LAN_PORT, type Quorum, RESPONSE_TIMEOUT_MS, startQuorum } from '../../support/quorum.ts'
import { missingConsul } from '../../support/real-consul.ts'
import { switchOver } from '../../support/tls-switch.ts'

const REAL = { 'Consul 1.8.7': realConsul(), 'Consul 1.16.4': process.env.REAL_CONSUL_1_16 }

for (const [at, [name, real]] of Object.entries(REAL).entries()) {
  suite(`mutual TLS with ${name}`, { skip: missingConsul(name), timeout: 300_000 }, () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-secured-'))
    const network = `127.86.${10 + at}`
    let ca: TestCa
    let quorum: Quorum
    const clients: AgentProcess[] = []

    /** Uses the configuration keys that both Consul versions support. */
    async function tlsSettings(who: string, names: object): Promise<Record<string, unknown>> {
      const pair = await ca.issue(names)
      const files = writeAll(join(folder, who), { ca: ca.cert, cert: pair.cert, key: pair.key })
      const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
      return { ca_file: files.ca, cert_file: files.cert, key_file: files.key, ...verify }
    }

    before(async () => {
      ca = await makeTestCa()
      quorum = await startQuorum(['ours', 'real', 'ours'], {
        network,
        settings: { ...(await tlsSettings('server', serverNames())), log_level: 'debug' },
        within: (_, command, args) => ({ command: command === CONSUL ? command : real!, args }),
      })
    })
    after(async () => {
      await Promise.all(clients.map((client) => client.kill()))
      await quorum?.stop()
      rmSync(folder, { recursive: true, force: true })
    })

    async function startClient(name: string, command: string, settings: object, wait = true): Promise<AgentProcess> {
      const path = join(folder, `${name}.json`)
      writeFileSync(path, JSON.stringify(settings))
      const client = await startAgentProcess(
        [
          ...[`-node=${name}`, `-data-dir=${join(folder, `data-${name}`)}`, `-config-file=${path}`],
          ...[`-bind=${network}.${100 + clients.length}`, '-client=127.0.0.1', `-retry-join=${network}.1:${LAN_PORT}`],
        ],
        { command, wait },
      )
      clients.push(client)
      return client
    }

    test('replicates writes under a leader of either implementation', async () => {
      for (const kind of ['real', 'ours'] as const) {
        await quorum.elect(kind)
        for (const server of quorum.servers) {
          const key = `/v1/kv/led-by-${kind}/${server.name}`
          await quorum.until(`${server.name} takes a write`, async () => {
            const { body } = await server.ask('PUT', key, 'x'.repeat(100_000), RESPONSE_TIMEOUT_MS)
            return body.trim() === 'true'
          })
          for (const other of quorum.servers) {
            await quorum.until('all have it', async () => {
              const { body } = await other.ask('GET', `${key}?stale&raw`, undefined, RESPONSE_TIMEOUT_MS)
              return body.length === 100_000
            })
          }
        }
      }
    })

    test('serves client agents of both implementations, including snapshots and blocking queries', async () => {
      for (const [who, command] of [
        ['ours', CONSUL],
        ['theirs', real!],
      ] as const) {
        const client = await startClient(who, command, await tlsSettings(who, { names: ['client.dc1.consul'] }))
        const registered = await client.http('PUT', '/v1/agent/service/register', JSON.stringify({ Name: `of-${who}` }))
        assert.equal(registered.status, 200)
        const path = `/v1/health/service/of-${who}`
        await quorum.until('it is in the catalog', async () => (await client.http('GET', path)).body.includes(who))
        const index = (await client.http('GET', path)).headers['x-consul-index']
        const waiting = client.http('GET', `${path}?index=${index}`)
        await client.http('PUT', `/v1/agent/service/deregister/of-${who}`)
        assert.equal((await waiting).body.trim(), '[]')
        // Snapshot connections rely on half-close.
        const url = `http://127.0.0.1:${client.ports.http}/v1/snapshot`
        const archive = new Uint8Array(await (await fetch(url)).arrayBuffer())
        assert.ok(archive.length > 1000)
        assert.equal((await client.http('PUT', '/v1/kv/after-the-archive', 'x')).body.trim(), 'true')
        const restored = await fetch(url, { method: 'PUT', body: archive })
        assert.deepEqual([restored.status, await restored.text()], [200, ''])
        for (const server of quorum.servers) {
          await quorum.until('every server has the old state', async () => {
            return (await server.ask('GET', '/v1/kv/after-the-archive?stale')).status === 404
          })
        }
      }
    })

    test('rejects agents without a certificate', async () => {
      const plain = await startClient('plain', CONSUL, { performance: { rpc_hold_timeout: '300ms' } }, false)
      await quorum.until('it is refused', () =>
        quorum.servers.some(({ output }) => /Non-TLS connection attempted with VerifyIncoming set/.test(output())),
      )
      assert.notEqual((await plain.http('GET', '/v1/catalog/nodes').catch(() => ({ status: 0 }))).status, 200)
    })
  })

  test(`cross-datacenter RPC with ${name} works over TLS`, { skip: missingConsul(name), timeout: 200_000 }, () =>
    testCrossDatacenter(real!),
  )

  test(
    `a mixed quorum with ${name} switches to TLS and back, one server at a time`,
    { skip: missingConsul(name) },
    () => switchOver(['ours', 'real', 'ours'], `127.86.${20 + at}`, real),
  )
}

/** Each server verifies that its peer's certificate names the peer's datacenter. */
async function testCrossDatacenter(real: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-datacenters-'))
  const ca = await makeTestCa()
  const start = async (datacenter: string, command: string, names = serverNames(datacenter)) => {
    const pair = await ca.issue(names)
    const files = writeAll(join(folder, datacenter), { ca: ca.cert, cert: pair.cert, key: pair.key })
    const path = join(folder, `${datacenter}.json`)
    const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
    const tlsFiles = { ca_file: files.ca, cert_file: files.cert, key_file: files.key }
    // Dev mode declares a member failed after a third of a second, which is too short on a busy machine.
    const gossip_wan = { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 }
    writeFileSync(path, JSON.stringify({ ...tlsFiles, ...verify, gossip_wan, gossip_lan: gossip_wan }))
    const args = ['-dev', `-datacenter=${datacenter}`, '-bind=127.0.0.1', `-node=${datacenter}`, `-config-file=${path}`]
    return startAgentProcess(args, { command })
  }
  const agents = await Promise.all([
    start('ours', CONSUL),
    start('theirs', real),
    // Its certificate names another datacenter, so only this server itself accepts it.
    start('strange', CONSUL, serverNames('other')),
  ])
  try {
    const [ours, theirs, strange] = agents
    for (const { ports } of [theirs!, strange!]) {
      await ours!.http('PUT', `/v1/agent/join/127.0.0.1:${ports.serfWan}?wan=1`)
    }
    const until = async (what: string, condition: () => Promise<boolean>) => {
      for (const end = Date.now() + 60_000; !(await condition()); await new Promise((done) => setTimeout(done, 100))) {
        assert.ok(Date.now() < end, `timed out waiting for: ${what}\n${ours!.output().slice(-3000)}`)
      }
    }
    for (const [from, to] of [
      [ours!, 'theirs'],
      [theirs!, 'ours'],
    ] as const) {
      await until(`a write in ${to}`, async () => {
        return (await from.http('PUT', `/v1/kv/a?dc=${to}`, to)).body.trim() === 'true'
      })
      assert.equal((await from.http('GET', `/v1/kv/a?raw&dc=${to}`)).body, to)
    }
    await until('the third is known', async () =>
      (await ours!.http('GET', '/v1/catalog/datacenters')).body.includes('strange'),
    )
    const refused = await ours!.http('PUT', '/v1/kv/a?dc=strange', 'x')
    assert.equal(refused.status, 500)
    assert.equal((await strange!.http('GET', '/v1/kv/a')).status, 404)
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
}
