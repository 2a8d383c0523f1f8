/**
 * Runs a client agent and three servers as processes, and kills, pauses and restarts servers while the client serves
 * requests. Idempotent requests must succeed, and registrations must survive.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 60_000
/** Serf member statuses. */
const LEFT = 3
const FAILED = 4

const SETTINGS = {
  // Elections can be slow on a busy machine, so hold RPCs long enough to outlast one.
  performance: { rpc_hold_timeout: '30s' },
  retry_interval: '500ms',
  // Detects failures quickly, but tolerates a busy machine.
  gossip_lan: { probe_interval: '300ms', probe_timeout: '300ms', suspicion_mult: 4 },
}

const until = makeUntil(WAIT_MS)

suite('a client agent whose servers fail', { timeout: 400_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-client-'))
  const settings = join(folder, 'settings.json')
  const ports: Ports[] = []
  const servers: AgentProcess[] = []
  let client: AgentProcess

  function start(name: string, own: Ports, more: string[]) {
    return startAgentProcess(
      [
        `-node=${name}`,
        '-bind=127.0.0.1',
        '-log-level=warn',
        `-data-dir=${join(folder, name)}`,
        `-config-file=${settings}`,
        ...ports.slice(0, 3).map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
        ...more,
      ],
      { ports: own, wait: false },
    )
  }
  const startServer = (at: number) =>
    start(`s${at}`, ports[at]!, ['-server', '-bootstrap-expect=3', '-hcl=autopilot { cleanup_dead_servers = false }'])
  const startClient = () => start('c', ports[3]!, [])
  const request = (method: string, path: string, body?: string) => client.http(method, path, body)

  async function leader(): Promise<number> {
    let at = -1
    await until('a leader', async () => {
      const { status, body } = await request('GET', '/v1/status/leader')
      at = ports.findIndex(({ server }) => body.includes(`:${server}"`))
      return status === 200 && at >= 0 && (await request('PUT', '/v1/kv/led', 'x')).body.trim() === 'true'
    })
    return at
  }

  before(async () => {
    writeFileSync(settings, JSON.stringify(SETTINGS))
    for (let at = 0; at < 4; at++) ports.push(await freePorts())
    servers.push(...(await Promise.all([0, 1, 2].map(startServer))))
    client = await startClient()
    await leader()
    await request('PUT', '/v1/agent/service/register', JSON.stringify({ Name: 'web', ID: 'web', Port: 80 }))
    await until('it is in the catalog', async () =>
      (await request('GET', '/v1/health/service/web?passing')).body.includes('"web"'),
    )
  })
  after(async () => {
    for (const agent of [...servers, client]) agent?.child.kill('SIGCONT')
    await Promise.all([...servers, client].map((agent) => agent?.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  /**
   * Reads continuously.
   * @returns a function that stops reading and reports the failures and the number of successes
   */
  function startReading() {
    const failed: string[] = []
    let succeeded = 0
    let running = true
    const finished = (async () => {
      while (running) {
        const { status, body } = await request('GET', '/v1/health/service/web?passing')
        if (status === 200 && body.includes('"web"')) succeeded += 1
        else failed.push(`${status} ${body}`)
      }
    })()
    return async () => {
      running = false
      await finished
      return { failed, well: succeeded }
    }
  }

  test('reads and blocking queries survive the death of the leader', async () => {
    const at = await leader()
    const { headers } = await request('GET', '/v1/kv/watched')
    const waiting = request('GET', `/v1/kv/watched?raw&index=${headers['x-consul-index']}`)
    const reads = startReading()
    await servers[at]!.kill()
    await leader()
    await until('it is written', async () => (await request('PUT', '/v1/kv/watched', 'woken')).body.trim() === 'true')
    assert.equal((await waiting).body, 'woken')
    const { failed, well: succeeded } = await reads()
    assert.deepEqual(failed, [])
    assert.ok(succeeded > 0)
    servers[at] = await startServer(at)
    await until('three servers again', async () => {
      const { body } = await request('GET', '/v1/health/service/consul?passing')
      return (JSON.parse(body) as unknown[]).length === 3
    })
  })

  test('fails over from a paused leader once gossip detects it', async () => {
    const at = await leader()
    const reads = startReading()
    servers[at]!.child.kill('SIGSTOP')
    await until('another leads', async () => {
      const other = servers[(at + 1) % 3]!
      const { body } = await other.http('GET', '/v1/status/leader')
      return body.length > 4 && !body.includes(`:${ports[at]!.server}"`)
    })
    await leader()
    servers[at]!.child.kill('SIGCONT')
    const { failed, well: succeeded } = await reads()
    assert.deepEqual(failed, [])
    assert.ok(succeeded > 0)
  })

  test('requests fail fast once gossip detects that all servers are paused', async () => {
    for (const { child } of servers) child.kill('SIGSTOP')
    await until('all have failed', async () => {
      const members = JSON.parse((await request('GET', '/v1/agent/members')).body) as { Name: string; Status: number }[]
      return members.filter(({ Status }) => Status === FAILED).length === 3
    })
    const responses = await Promise.all([request('GET', '/v1/kv/led?index=1'), request('PUT', '/v1/kv/led', 'y')])
    for (const { status, body } of responses) assert.deepEqual([status, body.trim()], [500, 'No known Consul servers'])
    for (const { child } of servers) child.kill('SIGCONT')
    await leader()
  })

  test('a killed client restores its services and syncs them to the catalog', async () => {
    await client.kill()
    // Deregister its service from the catalog meanwhile.
    await until('it is gone', async () => {
      const body = JSON.stringify({ Node: 'c', ServiceID: 'web' })
      const { status } = await servers[0]!.http('PUT', '/v1/catalog/deregister', body)
      return status === 200 && !(await servers[0]!.http('GET', '/v1/catalog/service/web')).body.includes('"web"')
    })
    client = await startClient()
    await until('it is back', async () =>
      (await servers[0]!.http('GET', '/v1/health/service/web?passing')).body.includes('"web"'),
    )
    assert.match((await request('GET', '/v1/agent/services')).body, /"web"/)
  })

  test('on SIGTERM it leaves, and its node is removed from the catalog', async () => {
    client.child.kill('SIGTERM')
    assert.equal(await client.exited, 0)
    await until('it is gone', async () => (await servers[0]!.http('GET', '/v1/catalog/node/c')).body.trim() === 'null')
    // The leader may have learned of the leave before this server.
    await until('it has left', async () => {
      const { body } = await servers[0]!.http('GET', '/v1/agent/members')
      const members = JSON.parse(body) as { Name: string; Status: number }[]
      return members.find(({ Name }) => Name === 'c')?.Status === LEFT
    })
  })
})
