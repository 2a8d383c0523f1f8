/**
 * Compares the client agent cache of Proconsul and Consul once the servers are down: what is still served, as hit or
 * miss, and the errors for the rest. Exact ages differ, so they are compared only as old or new.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'

const real = realConsul()
const skip = NO_CONSUL

const POLL_MS = 100
const WAIT_MS = 120_000
/** Detects failures quickly, but tolerates short pauses on a busy machine. */
const GOSSIP = '-hcl=gossip_lan { probe_interval = "500ms" probe_timeout = "300ms" suspicion_mult = 8 }'

/** Refreshed by a background blocking query. */
const REFRESHED = ['health/service/cc-web', 'catalog/services', 'catalog/service/cc-web', 'discovery-chain/cc-web']
/** Fetched again when too old. */
const ON_DEMAND = ['catalog/datacenters', 'query/cc-query/execute']
const UNCACHED = ['health/service/never', 'catalog/service/never', 'query/never/execute', 'discovery-chain/never']
const NO_SERVERS = 'No known Consul servers'

interface Observation {
  status: number
  cache: string | undefined
  /** "old" means more than a second. */
  age: string | undefined
  text: string
}

async function observe({ http }: AgentProcess, path: string, control = ''): Promise<Observation> {
  const { status, headers, body } = await http('GET', `/v1/${path}`, undefined, { 'Cache-Control': control })
  const age = headers.age === undefined ? undefined : Number(headers.age) > 1 ? 'old' : 'new'
  const cache = headers['x-cache'] as string | undefined
  return { status, cache, age, text: status === 200 ? '' : body }
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const end = Date.now() + WAIT_MS; !(await holds()); await delay(POLL_MS)) {
    if (Date.now() > end) throw new Error(`timed out waiting until ${what}`)
  }
}

suite('a client agent’s cache without servers, compared with Consul', { skip, timeout: 400_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-cache-'))
  const servers: AgentProcess[] = []
  const clients: AgentProcess[] = []

  before(async () => {
    for (const [i, client] of [{}, { command: real! }].entries()) {
      const server = await startAgentProcess(['-dev', '-node=s', '-log-level=err', GOSSIP], { command: real! })
      servers.push(server)
      const join0 = `-retry-join=127.0.0.1:${server.ports.serfLan}`
      const args = [
        '-node=x',
        '-bind=127.0.0.1',
        `-data-dir=${join(folder, String(i))}`,
        join0,
        '-log-level=err',
        GOSSIP,
      ]
      clients.push(await startAgentProcess(args, client))
      const node = { Node: 'cc', Address: '10.7.0.1', Service: { Service: 'cc-web', Port: 80 } }
      await server.http('PUT', '/v1/catalog/register', JSON.stringify(node))
      await server.http('POST', '/v1/query', JSON.stringify({ Name: 'cc-query', Service: { Service: 'cc-web' } }))
    }
    for (const client of clients) {
      for (const path of [...REFRESHED, ...ON_DEMAND]) {
        assert.deepEqual(await observe(client, `${path}?cached`), {
          status: 200,
          cache: 'MISS',
          age: undefined,
          text: '',
        })
      }
    }
    await Promise.all(servers.map((server) => server.kill('SIGKILL')))
    for (const client of clients) {
      await until(
        'gossip has detected the failure',
        async () => (await observe(client, 'catalog/nodes')).text === NO_SERVERS,
      )
      for (const path of [...REFRESHED, ...ON_DEMAND]) {
        await until(`${path} is old`, async () => (await observe(client, `${path}?cached`)).age === 'old')
      }
    }
  })
  after(async () => {
    await Promise.all([...servers, ...clients].map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  const hit: Observation = { status: 200, cache: 'HIT', age: 'old', text: '' }
  const miss: Observation = { status: 200, cache: 'MISS', age: undefined, text: '' }
  const refused: Observation = { status: 500, cache: undefined, age: undefined, text: NO_SERVERS }

  async function both(path: string, control: string, expected: Observation): Promise<void> {
    const [ours, theirs] = await Promise.all(clients.map((client) => observe(client, path, control)))
    assert.deepEqual(theirs, expected, `theirs: ${path} ${control}`)
    assert.deepEqual(ours, expected, `ours: ${path} ${control}`)
  }

  test('background-refreshed entries are served regardless of Cache-Control, but blocking queries fail', async () => {
    for (const path of REFRESHED) {
      for (const control of ['', 'max-age=60', 'max-age=1', 'max-age=0', 'must-revalidate', 'no-cache']) {
        await both(`${path}?cached`, control, hit)
      }
      await both(`${path}?cached`, 'max-age=0, stale-if-error=60', hit)
      for (const control of ['', 'stale-if-error=3600']) {
        await both(`${path}?cached&index=1000000&wait=60s`, control, refused)
        await both(path, control, refused)
      }
    }
  })

  test('on-demand entries are served until too old; a failed revalidation counts as a miss', async () => {
    for (const path of ON_DEMAND) {
      for (const control of ['', 'max-age=3600', 'no-cache', 'stale-if-error=60'])
        await both(`${path}?cached`, control, hit)
      for (const control of [
        'max-age=0',
        'must-revalidate',
        'max-age=0, stale-if-error=60',
        'max-age=3600, must-revalidate',
      ]) {
        await both(`${path}?cached`, control, miss)
      }
      // stale-if-error is parsed, but has no effect.
      for (const control of ['max-age=1', 'max-age=1, stale-if-error=3600'])
        await both(`${path}?cached`, control, refused)
      await both(path, 'max-age=3600', refused)
    }
  })

  test('uncached requests fail', async () => {
    for (const path of UNCACHED) {
      for (const control of ['', 'stale-if-error=60', 'max-age=0']) await both(`${path}?cached`, control, refused)
      await both(`${path}?cached&wait=60s`, '', refused)
    }
    await both('health/service/cc-web?cached&dc=elsewhere', '', refused)
  })
})
