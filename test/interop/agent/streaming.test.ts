/**
 * With default settings, Consul 1.16.4 client agents serve blocking and cached health queries from a subscription to
 * one server. With Proconsul servers they must reflect the catalog whatever happens to those servers: a stale instance
 * makes a load balancer send traffic nowhere.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { LAN_PORT, type Quorum, startQuorum } from '../../support/quorum.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const newer = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

/** Maximum delay between an acknowledged change and its appearance; mostly an allowance for a busy machine. */
const SHOWN_MS = 15_000

suite('a 1.16.4 client agent with Proconsul servers', { skip, timeout: 580_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-streams-'))
  let quorum: Quorum
  let client: AgentProcess
  before(async () => {
    quorum = await startQuorum(['ours', 'ours', 'ours'])
    const network = quorum.servers[0]!.host.replace(/\.\d+$/, '')
    client = await startAgentProcess(
      [
        '-node=client',
        `-data-dir=${join(folder, 'client')}`,
        `-bind=${network}.100`,
        '-client=127.0.0.1',
        '-log-level=debug',
        `-config-file=${settings()}`,
        ...quorum.servers.map(({ host }) => `-retry-join=${host}:${LAN_PORT}`),
      ],
      { command: newer! },
    )
  })
  after(async () => {
    await client?.kill()
    await quorum?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  function settings(): string {
    const path = join(folder, 'client.json')
    writeFileSync(path, JSON.stringify({ dns_config: { use_cache: true } }))
    return path
  }

  async function ok(method: string, path: string, body?: unknown): Promise<string> {
    const response = await client.http(method, path, body === undefined ? undefined : JSON.stringify(body))
    assert.equal(response.status, 200, `${method} ${path}: ${response.status} ${response.body}`)
    return response.body
  }

  /** Retries until it succeeds, since the client agent does not retry a write whose server has died. */
  const write = (path: string, body: unknown) =>
    quorum.until(`${path} is done`, async () => (await client.http('PUT', path, JSON.stringify(body))).status === 200)
  const register = (id: string, name = 'web') =>
    write('/v1/catalog/register', { Node: `n-${id}`, Address: '10.0.0.1', Service: { ID: id, Service: name } })
  const deregister = (id: string) => write('/v1/catalog/deregister', { Node: `n-${id}` })

  /** Watches a service and keeps the latest result. */
  function watch(name = 'web') {
    const watching = { shown: [] as string[], failures: [] as string[], running: true, done: Promise.resolve() }
    watching.done = (async () => {
      for (let index = 1; watching.running;) {
        const response = await client.http('GET', `/v1/health/service/${name}?index=${index}&wait=2s`)
        if (response.status !== 200) {
          watching.failures.push(`${response.status} ${response.body}`)
          index = 1
          await new Promise((done) => setTimeout(done, 100))
          continue
        }
        watching.shown = ids(response.body)
        index = Math.max(1, Number(response.headers['x-consul-index']))
      }
    })()
    return watching
  }

  const ids = (body: string) =>
    (JSON.parse(body) as { Service: { ID: string } }[]).map(({ Service }) => Service.ID).sort()

  async function shows(watching: { shown: string[] }, expected: string[]): Promise<void> {
    await quorum.until(
      `the watch shows ${expected}`,
      () => JSON.stringify(watching.shown) === JSON.stringify(expected),
      SHOWN_MS,
    )
  }

  test('reflects registrations and deregistrations', async () => {
    const watching = watch()
    await register('a')
    await register('b')
    await shows(watching, ['a', 'b'])
    await deregister('a')
    await shows(watching, ['b'])
    assert.deepEqual(ids(await ok('GET', '/v1/health/service/web?cached')), ['b'])
    const { answers } = await queryDns(client.ports.dns, 'web.service.consul')
    assert.equal(answers?.length, 1)
    watching.running = false
    await watching.done
    assert.deepEqual(watching.failures, [])
  })

  test('stays correct while each server in turn is killed and restarted', async () => {
    await register('0')
    await deregister('b')
    const watching = watch()
    await shows(watching, ['0'])
    for (const [at, server] of quorum.servers.entries()) {
      await server.kill()
      await quorum.leader()
      await register(String(at + 1))
      await deregister(String(at))
      await shows(watching, [String(at + 1)])
      server.start()
      await quorum.leader()
    }
    watching.running = false
    await watching.done
  })

  test('accepts the confirmation of its view from another server', async () => {
    await register('q1', 'quiet')
    const watching = watch('quiet')
    await shows(watching, ['q1'])
    for (const server of quorum.servers) {
      await server.kill()
      await quorum.leader()
      server.start()
      await quorum.leader()
    }
    await register('q2', 'quiet')
    await shows(watching, ['q1', 'q2'])
    watching.running = false
    await watching.done
    assert.doesNotMatch(client.output(), /unexpected event type/)
  })

  test('reflects the proxies of a service', async () => {
    const named = { ID: 'db-proxy', Service: 'db-proxy', Kind: 'connect-proxy', Port: 1 }
    const Service = { ...named, Proxy: { DestinationServiceName: 'db' } }
    const proxyIds = async () => ids(await ok('GET', '/v1/health/connect/db?index=1&wait=1s'))
    await write('/v1/catalog/register', { Node: 'n-db', Address: '10.0.0.1', Service })
    await quorum.until('the proxy is shown', async () => (await proxyIds()).join() === 'db-proxy', SHOWN_MS)
    await write('/v1/catalog/deregister', { Node: 'n-db' })
    await quorum.until('the proxy is gone', async () => (await proxyIds()).length === 0, SHOWN_MS)
  })
})
