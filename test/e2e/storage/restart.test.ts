/**
 * What survives a restart of `consul agent -server -bootstrap -data-dir=DIR`, however it exited, and the errors for a
 * data directory that is in use, foreign or damaged.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, beforeEach, describe, test } from 'node:test'
import { corruptLog } from '../../support/corrupt-log.ts'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'

let root: string
let ports: Ports
const running: AgentProcess[] = []
let folders = 0

before(async () => {
  root = mkdtempSync(join(tmpdir(), 'proconsul-durable-'))
})
beforeEach(async () => {
  ports = await freePorts()
})
after(async () => {
  await Promise.all(running.map((agent) => agent.kill()))
  rmSync(root, { recursive: true, force: true })
})

function folder(): string {
  return join(root, String(++folders))
}

function args(dataDir: string, settings: Record<string, unknown> = {}): string[] {
  const file = `${dataDir}.json`
  writeFileSync(file, JSON.stringify(settings))
  return ['-server', '-bootstrap', '-bind=127.0.0.1', '-node=lasting', `-data-dir=${dataDir}`, `-config-file=${file}`]
}

async function start(dataDir: string, settings?: Record<string, unknown>): Promise<AgentProcess> {
  const agent = await startAgentProcess(args(dataDir, settings), { ports })
  running.push(agent)
  return agent
}

/** Starts an agent that is expected to fail. @returns its output */
async function startFailing(dataDir: string): Promise<string> {
  const agent = await startAgentProcess(args(dataDir), { ports: await freePorts(), wait: false })
  running.push(agent)
  assert.equal(await agent.exited, 1)
  return agent.output()
}

async function put(agent: AgentProcess, path: string, body: unknown = ''): Promise<string> {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  const response = await agent.http('PUT', path, text)
  assert.equal(response.status, 200, `${path}: ${response.body}`)
  return response.body.trim()
}

async function get(agent: AgentProcess, path: string) {
  const { status, body } = await agent.http('GET', path)
  assert.equal(status, 200, `${path}: ${body}`)
  return JSON.parse(body)
}

const READS = [
  '/v1/kv/?recurse',
  '/v1/kv/gone/?recurse',
  '/v1/catalog/nodes',
  '/v1/catalog/services',
  '/v1/catalog/service/web',
  '/v1/catalog/service/db',
  '/v1/health/service/web',
  '/v1/health/node/outside',
  '/v1/session/list',
]

interface Seen {
  status: number
  body: string
  index: number
}

async function readAll(agent: AgentProcess): Promise<Map<string, Seen>> {
  const seen = new Map<string, Seen>()
  for (const path of READS) {
    const { status, body, headers } = await agent.http('GET', path)
    seen.set(path, { status, body, index: Number(headers['x-consul-index']) })
  }
  return seen
}

/** Asserts the same content and no lower index, so that existing blocking queries keep working. */
function assertPreserved(before: Map<string, Seen>, after: Map<string, Seen>): void {
  for (const [path, { status, body, index }] of before) {
    const now = after.get(path)!
    assert.deepEqual([path, now.status, now.body], [path, status, body])
    assert.ok(now.index >= index, `${path}: index ${now.index} after ${index}`)
  }
}

/** Fills every persistent part of the state. @returns the session ID */
async function fill(agent: AgentProcess): Promise<string> {
  for (let n = 0; n < 20; n++) await put(agent, `/v1/kv/app/${n}?flags=${n}`, `value ${n}`)
  await put(agent, '/v1/kv/gone/a', 'x')
  await agent.http('DELETE', '/v1/kv/gone/?recurse')
  const Service = { ID: 'db-1', Service: 'db', Port: 5432, Tags: ['primary'], Meta: { version: '9' } }
  const Check = { CheckID: 'db-alive', Name: 'alive', Status: 'warning', ServiceID: 'db-1' }
  await put(agent, '/v1/catalog/register', { Node: 'outside', Address: '10.1.2.3', Service, Check })
  await put(agent, '/v1/agent/service/register', { Name: 'web', Port: 80, Check: { TTL: '10m' } })
  await put(agent, '/v1/agent/check/pass/service:web?note=all+is+well')
  const { ID } = JSON.parse(await put(agent, '/v1/session/create', { Name: 'lasting', LockDelay: '0s', TTL: '1h' }))
  assert.equal(await put(agent, `/v1/kv/lock?acquire=${ID}`, 'mine'), 'true')
  await synced(agent, 'web', 'passing')
  return ID
}

/** Resolves once the service's check has this status in the catalog. */
async function synced(agent: AgentProcess, service: string, status: string): Promise<void> {
  for (let index = 0; ;) {
    const { body, headers } = await agent.http('GET', `/v1/health/checks/${service}?index=${index}&wait=10s`)
    if (JSON.parse(body)[0]?.Status === status) return
    index = Number(headers['x-consul-index'])
  }
}

describe('a durable server', () => {
  test('keeps its node ID and state after SIGTERM and after SIGKILL', async () => {
    const dataDir = folder()
    let agent = await start(dataDir)
    const { Config } = await get(agent, '/v1/agent/self')
    const session = await fill(agent)
    let seen = await readAll(agent)
    for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
      assert.equal(await agent.kill(signal), signal === 'SIGTERM' ? 1 : 'SIGKILL')
      agent = await start(dataDir)
      assert.equal((await get(agent, '/v1/agent/self')).Config.NodeID, Config.NodeID)
      const now = await readAll(agent)
      assertPreserved(seen, now)
      seen = now
      const { web } = await get(agent, '/v1/agent/services')
      assert.deepEqual([web.Service, web.Port], ['web', 80])
      const check = (await get(agent, '/v1/agent/checks'))['service:web']
      assert.deepEqual([check.Status, check.Output], ['passing', 'all is well'])
      // The lock is still held: only its holder can acquire it.
      const other = JSON.parse(await put(agent, '/v1/session/create')).ID
      assert.equal(await put(agent, `/v1/kv/lock?acquire=${other}`, 'stolen'), 'false')
      assert.equal(await put(agent, `/v1/session/destroy/${other}`), 'true')
      assert.equal(await put(agent, `/v1/kv/lock?acquire=${session}`, 'mine'), 'true')
      // The TTL check still accepts updates.
      await put(agent, '/v1/agent/check/fail/service:web')
      await synced(agent, 'web', 'critical')
      await put(agent, '/v1/agent/check/pass/service:web?note=all+is+well')
      await synced(agent, 'web', 'passing')
      seen = await readAll(agent)
    }
    assert.equal(await agent.kill('SIGTERM'), 1)
  })

  test('keeps deregistrations and deletions', async () => {
    const dataDir = folder()
    let agent = await start(dataDir)
    await fill(agent)
    await put(agent, '/v1/agent/service/deregister/web')
    await put(agent, '/v1/catalog/deregister', { Node: 'outside' })
    await agent.http('DELETE', '/v1/kv/app/?recurse')
    await agent.kill('SIGKILL')
    agent = await start(dataDir)
    assert.deepEqual(Object.keys(await get(agent, '/v1/agent/services')), [])
    // If the agent was killed before it synced the catalog, it does so now.
    for (let index = 0; (await get(agent, '/v1/catalog/service/web')).length > 0;) {
      const { headers } = await agent.http('GET', `/v1/catalog/service/web?index=${index}&wait=10s`)
      index = Number(headers['x-consul-index'])
    }
    assert.deepEqual(await get(agent, '/v1/catalog/service/db'), [])
    assert.equal((await agent.http('GET', '/v1/kv/app/?recurse')).status, 404)
    await agent.kill()
  })

  describe('takes snapshots', () => {
    const OFTEN = { raft_snapshot_threshold: 15, raft_snapshot_interval: '10ms' }
    const NEVER = { raft_snapshot_threshold: 1_000_000 }
    const snapshots = (dataDir: string) => join(dataDir, 'raft', 'snapshots')

    /** Leaves two snapshots on disk, and later writes only in the log. */
    async function filled(dataDir: string): Promise<Map<string, Seen>> {
      const agent = await start(dataDir, OFTEN)
      await fill(agent)
      while (readdirSync(snapshots(dataDir)).filter((name) => !name.includes('.')).length < 2) {
        await put(agent, '/v1/kv/counter', `${Math.random()}`)
      }
      await agent.kill('SIGTERM')
      const second = await start(dataDir, NEVER)
      for (let n = 0; n < 5; n++) await put(second, `/v1/kv/tail/${n}`, 'after the snapshots')
      const seen = await readAll(second)
      await second.kill('SIGKILL')
      return seen
    }

    test('and restarts from the newest snapshot and the log after it', async () => {
      const dataDir = folder()
      const seen = await filled(dataDir)
      const agent = await start(dataDir, NEVER)
      await agent.printed(/restored from snapshot: id=\S+ index=\d+/)
      assertPreserved(seen, await readAll(agent))
      const info = await get(agent, '/v1/agent/self')
      assert.ok(Number(info.Stats.raft.last_snapshot_index) > 0)
      await agent.kill()
    })

    test('and falls back to the previous snapshot if the newest is damaged', async () => {
      const dataDir = folder()
      const seen = await filled(dataDir)
      const [newest] = newestFirst(snapshots(dataDir))
      truncateSync(join(snapshots(dataDir), newest!, 'state.bin'), 10)
      const agent = await start(dataDir, NEVER)
      await agent.printed(new RegExp(`skipping a snapshot that cannot be used: path=\\S*${newest}`))
      assertPreserved(seen, await readAll(agent))
      await agent.kill()
    })

    test('and refuses to start with a gap in its history if both are damaged', async () => {
      const dataDir = folder()
      await filled(dataDir)
      for (const name of newestFirst(snapshots(dataDir))) rmSync(join(snapshots(dataDir), name, 'meta'))
      const output = await startFailing(dataDir)
      assert.match(
        output,
        /incomplete: no snapshot can be used, and the raft log begins with entry \d+\. Copy the data/,
      )
    })

    /** Excludes a snapshot that was left half-written when the agent exited. */
    function newestFirst(path: string): string[] {
      const index = (name: string) => Number(name.split('-')[1])
      const complete = readdirSync(path).filter((name) => !name.includes('.'))
      return complete.sort((a, b) => index(b) - index(a))
    }
  })
})

describe('a data directory is rejected', () => {
  test('while another process uses it', async () => {
    const dataDir = folder()
    const agent = await start(dataDir)
    assert.match(
      await startFailing(dataDir),
      new RegExp(`data directory "${dataDir}" is in use by process ${agent.child.pid}`),
    )
    await put(agent, '/v1/kv/still', 'served')
    await agent.kill()
  })

  test('when it belongs to HashiCorp Consul', async () => {
    const dataDir = folder()
    mkdirSync(join(dataDir, 'raft'), { recursive: true })
    writeFileSync(join(dataDir, 'raft', 'raft.db'), 'bolt')
    assert.match(await startFailing(dataDir), /belongs to a HashiCorp Consul server/)
    assert.deepEqual([readdirSync(dataDir), readdirSync(join(dataDir, 'raft'))], [['raft'], ['raft.db']])
  })

  test('when it is a file', async () => {
    const dataDir = folder()
    writeFileSync(dataDir, '')
    assert.match(await startFailing(dataDir), new RegExp(`data_dir "${dataDir}" is not a directory`))
  })

  test('when its newest written segment is missing', async () => {
    const dataDir = folder()
    const agent = await start(dataDir)
    // The fifth value does not fit into the first segment.
    for (let n = 0; n < 5; n++) await put(agent, `/v1/kv/n${n}`, 'x'.repeat(500_000))
    await agent.kill('SIGKILL')
    rmSync(join(dataDir, 'raft', 'log', '0000000002.log'))
    assert.match(
      await startFailing(dataDir),
      /0000000002\.log": the segment is missing\. Entries from \d+ on are lost.*Copy the data/,
    )
  })

  test('when the end of its log is corrupt', async () => {
    const dataDir = folder()
    const agent = await start(dataDir)
    for (let n = 0; n < 10; n++) await put(agent, `/v1/kv/n${n}`, `distinctive ${n}`)
    await agent.kill('SIGKILL')
    const path = corruptLog(join(dataDir, 'raft', 'log'), 'distinctive 9')
    assert.match(await startFailing(dataDir), new RegExp(`raft log "${path}", at byte \\d+: checksum mismatch`))
    // With peers.json, the operator can continue with the intact part.
    const id = readFileSync(join(dataDir, 'node-id'), 'utf8').trim()
    const peers = [{ id, address: `127.0.0.1:${ports.server}` }]
    writeFileSync(join(dataDir, 'raft', 'peers.json'), JSON.stringify(peers))
    const again = await start(dataDir)
    assert.deepEqual(
      await get(again, '/v1/kv/?keys'),
      Array.from({ length: 9 }, (_, n) => `n${n}`),
    )
    await put(again, '/v1/kv/n9', 'once more')
    await again.kill()
  })
})
