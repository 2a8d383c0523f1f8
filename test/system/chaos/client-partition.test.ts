/**
 * Runs a client agent and three servers in separate network namespaces, and cuts the links between them in one or both
 * directions. The client must use the servers that it can reach, and sync its registrations once it is reconnected.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { CONSUL, type Launched, launchAgent } from '../../support/launch.ts'
import { makeNamespaces, type Namespaces, namespacesUnavailable } from '../../support/namespaces.ts'
import { LAN_PORT, type Quorum, startQuorum } from '../../support/quorum.ts'

/**
 * Gossip detects failures within seconds but tolerates a busy machine, since a client without known servers fails
 * requests at once.
 */
const SETTINGS = { gossip_lan: { probe_interval: '300ms', probe_timeout: '300ms', suspicion_mult: 6 } }
/** As in Consul, an unresponsive server is dropped only after a keepalive interval of 30 s and a timeout of 10 s. */
const REQUEST_TIMEOUT_MS = 120_000

suite('a client agent partitioned from its servers', {
  timeout: 400_000,
  skip: namespacesUnavailable() ?? false,
}, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-cut-'))
  let namespaces: Namespaces | undefined
  let quorum: Quorum | undefined
  let client: Launched | undefined
  after(async () => {
    await client?.kill()
    await quorum?.stop()
    namespaces?.remove()
    rmSync(folder, { recursive: true, force: true })
  })

  test('uses the reachable servers, and catches up afterwards', async () => {
    namespaces = makeNamespaces(4)
    const { network } = namespaces
    const host = `${network}.4`
    quorum = await startQuorum(['ours', 'ours', 'ours'], { network, within: namespaces.within, settings: SETTINGS })
    const settings = join(folder, 'settings.json')
    writeFileSync(settings, JSON.stringify(SETTINGS))
    const flags = [
      '-node=client',
      `-data-dir=${join(folder, 'data')}`,
      `-config-file=${settings}`,
      `-bind=${host}`,
      `-client=${host}`,
      ...quorum.servers.map((server) => `-retry-join=${server.host}:${LAN_PORT}`),
    ]
    client = launchAgent(CONSUL, flags, { within: namespaces.within.bind(namespaces, host) })
    const { hasExited, output } = client

    function callClient(method: string, path: string, body = ''): Promise<{ status: number; body: string }> {
      return new Promise((done, fail) => {
        const call = request(
          { host, port: 8500, method, path, agent: false, timeout: REQUEST_TIMEOUT_MS },
          (response) => {
            let text = ''
            response
              .on('data', (chunk) => (text += chunk))
              .on('end', () => done({ status: response.statusCode!, body: text }))
          },
        )
        call.on('error', (error) => {
          const message = hasExited() ? `the client agent has exited:\n${output().slice(-5000)}` : `${method} ${path}`
          fail(new Error(message, { cause: error }))
        })
        call.on('timeout', () => call.destroy(new Error(`${method} ${path}: timed out`)))
        call.end(body)
      })
    }
    const writable = () =>
      quorum!.until('the client writes', async () => (await callClient('PUT', '/v1/kv/a', 'x')).body.trim() === 'true')
    await writable()
    for (const server of quorum.servers) {
      await quorum.until('every server has it', async () => (await server.ask('GET', '/v1/kv/a?stale')).status === 200)
    }

    // Isolate the leader. The client fails over to another server for stale reads, and can write once there is a new
    // leader.
    const isolated = await quorum.leader()
    namespaces.unplug(isolated.host)
    const reads = await Promise.all(Array.from({ length: 20 }, () => callClient('GET', '/v1/kv/a?raw&stale')))
    for (const read of reads) assert.deepEqual(read, { status: 200, body: 'x' })
    await writable()
    namespaces.plug(isolated.host)
    const all = quorum
    await all.until('all servers are passing again', async () => {
      const { body } = await callClient('GET', '/v1/health/service/consul?passing')
      return (JSON.parse(body) as unknown[]).length === 3
    })

    // One-way partition from a server to the client. Gossip probes indirectly, and RPCs go to other servers.
    const [mute] = all.servers
    namespaces.block(mute!.host, host)
    for (let n = 0; n < 10; n++)
      assert.deepEqual(await callClient('GET', '/v1/kv/a?raw&stale'), { status: 200, body: 'x' })
    namespaces.unblock(mute!.host, host)

    // Isolate the client, then check that a registration reaches the catalog after it reconnects.
    namespaces.unplug(host)
    await all.until('it is found missing', async () => {
      const { body } = await all.servers[1]!.ask('GET', '/v1/health/node/client')
      return body.includes('critical')
    })
    namespaces.plug(host)
    // Retry, because a connection made right after reconnecting can be reset.
    await all.until('it registers a service', async () => {
      return (await callClient('PUT', '/v1/agent/service/register', '{"Name":"late"}')).status === 200
    })
    await all.until('its service is in the catalog', async () => {
      const { body } = await all.servers[1]!.ask('GET', '/v1/health/service/late?passing')
      return body.includes('"late"')
    })
    assert.equal(hasExited(), false, 'the client agent is still running')
  })
})
