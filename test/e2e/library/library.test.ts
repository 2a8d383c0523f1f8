/**
 * The package as a library, imported through its public entry points: in-process agents, the test agent and the typed
 * client. A program that stops its agents must exit on its own.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { type Agent, ConfigError, type LogRecord, startAgent } from 'proconsul'
import { ApiError, connect, follow } from 'proconsul/api'
import { startTestAgent } from 'proconsul/testing'
import { queryDns } from '../../support/dns-client.ts'
import { ROOT, runCommand } from '../../support/process.ts'

const FREE_PORTS = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0, grpc: -1 }

describe('startAgent', () => {
  test('runs several in one process, each with its own state', async () => {
    const names = ['one', 'two', 'three']
    const agents = await Promise.all(
      names.map((name) => startAgent({ config: { node_name: name, datacenter: `dc-${name}`, ports: FREE_PORTS } })),
    )
    try {
      await Promise.all(agents.map((agent) => agent.ready))
      assert.equal(new Set(agents.map((agent) => agent.nodeId)).size, 3)
      assert.equal(new Set(agents.map((agent) => agent.http)).size, 3)
      for (const agent of agents) {
        const consul = connect({ address: agent.http })
        await consul.kv.put('who', agent.nodeName)
        await consul.agent.registerService({ Name: `only-${agent.nodeName}` })
      }
      for (const agent of agents) {
        const consul = connect({ address: agent.http })
        const pairs = (await consul.kv.list('')).value
        assert.deepEqual(
          pairs.map(({ Key, Value }) => [Key, new TextDecoder().decode(Value)]),
          [['who', agent.nodeName]],
        )
        const nodes = (await consul.catalog.nodes()).value
        assert.deepEqual(
          nodes.map(({ Node, Datacenter }) => [Node, Datacenter]),
          [[agent.nodeName, `dc-${agent.nodeName}`]],
        )
        const [record] = (await queryDns(agent.dns!.port, `${agent.nodeName}.node.consul`)).answers ?? []
        assert.equal(record?.type, 'A')
        const other = names.find((name) => name !== agent.nodeName)
        assert.deepEqual((await queryDns(agent.dns!.port, `${other}.node.consul`)).answers, [])
      }
      // Stopping one does not affect the others.
      await agents[0]!.stop()
      assert.equal(await connect({ address: agents[1]!.http }).status.leader().then(Boolean), true)
      await assert.rejects(fetch(`${agents[0]!.http}/v1/status/leader`))
    } finally {
      await Promise.all(agents.map((agent) => agent.stop()))
    }
  })

  test('passes log records to the caller, and prints nothing', async () => {
    const records: LogRecord[] = []
    const agent = await startAgent({ config: { ports: FREE_PORTS }, log: (record) => records.push(record) })
    await agent.ready
    await agent.stop()
    const logged = records.map(({ name, message }) => `${name}: ${message}`)
    assert.ok(logged.includes('agent.server: cluster leadership acquired'))
    assert.equal(logged.at(-1), 'agent: shutdown complete')
  })

  test('persists its state if a data directory is configured', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-library-'))
    const config = { data_dir: folder, server: true, bootstrap: true, bind_addr: '127.0.0.1', ports: FREE_PORTS }
    try {
      let agent = await startAgent({ config })
      const id = agent.nodeId
      await agent.ready
      await connect({ address: agent.http }).kv.put('a', 'b')
      await assert.rejects(startAgent({ config }), /is in use/)
      await agent.stop()
      agent = await startAgent({ config })
      await agent.ready
      assert.equal(agent.nodeId, id)
      assert.equal(String((await connect({ address: agent.http }).kv.get('a')).value?.Key), 'a')
      await agent.stop()
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  })

  test('serves RPC calls without a listener', async () => {
    const agent = await startAgent({ config: { ports: { ...FREE_PORTS, http: -1, dns: -1 } } })
    try {
      assert.deepEqual([agent.http, agent.dns], ['', undefined])
      await agent.ready
      const { Nodes } = await agent.call('Catalog.ListNodes', {})
      assert.deepEqual(
        Nodes?.map(({ Node }) => Node),
        [agent.nodeName],
      )
    } finally {
      await agent.stop()
    }
  })

  test("accepts the configuration of Consul's own test server, and has a CA root", async () => {
    const cluster_id = '11111111-2222-3333-4444-555555555555'
    const mesh = { peering: { enabled: true }, connect: { enabled: true, ca_config: { cluster_id } } }
    const agent = await startAgent({ config: { ports: { ...FREE_PORTS, https: 8501 }, ...mesh } })
    try {
      const consul = connect({ address: agent.http })
      for (;;) {
        const roots = await consul.connect.agentRoots().catch(notYet)
        if (roots === undefined) continue
        assert.equal(roots.value.TrustDomain, `${cluster_id}.consul`)
        assert.equal(roots.value.Roots[0]?.ID, roots.value.ActiveRootID)
        break
      }
    } finally {
      await agent.stop()
    }
  })

  test('rejects an invalid configuration or a used port, and leaves nothing open', async () => {
    await assert.rejects(startAgent({ config: { node_name: 7 } }), ConfigError)
    await assert.rejects(startAgent({ dev: true, args: ['-no-such-flag'] }), ConfigError)
    const first = await startAgent({ config: { ports: FREE_PORTS } })
    const port = Number(new URL(first.http).port)
    try {
      const taken = { ...FREE_PORTS, http: port }
      await assert.rejects(startAgent({ config: { ports: taken } }), new RegExp(`127\\.0\\.0\\.1:${port}: bind`))
    } finally {
      await first.stop()
    }
  })

  test('can be stopped immediately, twice, and before it is ready', async () => {
    const agent = await startAgent({ config: { ports: FREE_PORTS } })
    await Promise.all([agent.stop(), agent.stop()])
    await agent.ended
    await assert.rejects(agent.ready)
    await assert.rejects(agent.call('Catalog.ListNodes', {}))
  })
})

describe('startTestAgent', () => {
  const agents: Agent[] = []
  after(() => Promise.all(agents.map((agent) => agent.stop())))

  test('becomes ready under default deny without an agent token', async () => {
    const token = '6a1c7e0b-2f55-4c5e-8d0a-93b1f7c2e4d6'
    const acl = { enabled: true, default_policy: 'deny' }
    const managed = await startTestAgent({ config: { acl: { ...acl, tokens: { initial_management: token } } } })
    agents.push(managed)
    const { value: nodes } = await connect({ address: managed.http, token }).catalog.nodes()
    assert.equal(nodes.length, 1)
    const unmanaged = await startTestAgent({ config: { acl } })
    agents.push(unmanaged)
    assert.match((await connect({ address: unmanaged.http }).acl.bootstrap()).SecretID, /^[\da-f-]{36}$/)
  })

  test("serves the typed client's first request", async () => {
    const agent = await startTestAgent({ config: { node_name: 'tested' } })
    agents.push(agent)
    const consul = connect({ address: agent.http })
    const { value, meta } = await consul.catalog.nodes()
    assert.deepEqual([value[0]?.Node, meta.knownLeader, meta.index > 0], ['tested', true, true])
    await assert.rejects(consul.kv.put('', 'x'), (error) => error instanceof ApiError && error.status === 400)

    await consul.agent.registerService({ Name: 'web', Port: 80, Check: { TTL: '1m' } })
    const statuses: (string | undefined)[] = []
    for await (const { value: found } of follow((options) => consul.health.service('web', options))) {
      const status = found[0]?.Checks.find(({ ServiceName }) => ServiceName === 'web')?.Status
      if (status !== undefined && statuses.at(-1) !== status) statuses.push(status)
      if (status === 'critical') await consul.agent.updateCheck('service:web', 'passing')
      if (status === 'passing') break
    }
    assert.deepEqual(statuses, ['critical', 'passing'])
  })

  test("keeps the caller's settings, and finds free ports for concurrent agents", async () => {
    const extra = await Promise.all(
      ['a', 'b', 'c'].map((name) => startTestAgent({ config: { node_name: name, ports: { dns: -1 } } })),
    )
    agents.push(...extra)
    assert.deepEqual(
      extra.map(({ nodeName, dns }) => [nodeName, dns]),
      [
        ['a', undefined],
        ['b', undefined],
        ['c', undefined],
      ],
    )
  })
})

describe('a program that uses the library', () => {
  const run = (program: string) =>
    runCommand(['--conditions=proconsul-source', '--input-type=module', '--eval', program], {
      command: process.execPath,
      cwd: ROOT,
    })

  test('exits on its own after stopping its agent', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-library-'))
    const durable = { data_dir: folder, server: true, bootstrap: true, bind_addr: '127.0.0.1', ports: FREE_PORTS }
    try {
      const [dev, persistent] = await Promise.all([
        run(`
          import { startTestAgent } from 'proconsul/testing'
          import { connect } from 'proconsul/api'
          const agent = await startTestAgent()
          const consul = connect({ address: agent.http })
          await consul.kv.put('a', 'b')
          const waiting = consul.kv.get('a', { index: 1e6, waitMs: 600000 })
          await consul.session.create({ TTL: '1h' })
          await agent.leave()
          await agent.stop()
          // A pending blocking query returns the current value, and does not keep the process alive.
          if (String(Buffer.from((await waiting).value.Value)) === 'b') console.log('stopped')
        `),
        run(`
          import { startAgent } from 'proconsul'
          const agent = await startAgent({ config: ${JSON.stringify(durable)} })
          await agent.ready
          await agent.stop()
          console.log('stopped')
        `),
      ])
      for (const result of [dev, persistent]) assert.deepEqual(result, { code: 0, stdout: 'stopped\n', stderr: '' })
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  })

  test('exits on its own if its agent failed to start', async () => {
    const { code, stdout } = await run(`
      import { startAgent } from 'proconsul'
      import { createServer } from 'node:net'
      const taken = createServer().listen(0, '127.0.0.1')
      await new Promise((done) => taken.once('listening', done))
      const ports = { ...${JSON.stringify(FREE_PORTS)}, http: taken.address().port }
      await startAgent({ config: { ports } }).catch((error) => console.log(error.message))
      taken.close()
    `)
    assert.equal(code, 0)
    assert.match(stdout, /^listen tcp 127\.0\.0\.1:\d+: bind: address already in use\n$/)
  })
})

async function notYet(error: unknown): Promise<undefined> {
  if (!(error instanceof ApiError) || !error.message.includes('not finished initializing')) throw error
  await new Promise((done) => setTimeout(done, 50))
}
