/** Expiring keys and fencing tokens with three durable servers, TLS and default deny, through a client agent. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type Consul, connect } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { type Mesh, startMesh } from '../../support/envoy.ts'
import { runCommand } from '../../support/process.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT } from '../../support/secured.ts'
import { VIEW_METRICS, viewCount } from '../../support/views.ts'

const RULES =
  'key_prefix "app/" { policy = "write" }\nsession_prefix "" { policy = "write" }\nagent_prefix "" { policy = "read" }'

suite('expiring keys and fencing tokens in a secured cluster', { timeout: 400_000 }, () => {
  let mesh: Mesh
  let consul: Consul
  let env: Record<string, string>
  before(async () => {
    mesh = await startMesh({ servers: 3, clientSettings: VIEW_METRICS })
    const token = await mesh.token({ rules: RULES })
    env = { ...mesh.client.env, CONSUL_HTTP_TOKEN: token }
    consul = connect({ address: `http://127.0.0.1:${mesh.client.ports.http}`, token })
  })
  after(() => mesh?.stop())

  async function cli(args: string[], stdin?: string): Promise<string> {
    const { code, out, err } = await run(args, { env, stdin })
    assert.equal(code, 0, err)
    return out
  }

  /** Waits with blocking queries until the key is gone. */
  async function expired(key: string): Promise<void> {
    let index = 0
    await mesh.until(`${key} to expire`, async () => {
      const { value, meta } = await consul.kv.get(key, { index, waitMs: 20_000 })
      index = meta.index
      return value === null
    })
  }

  test('a key expires on all servers, not before its time, and history has one version per write', async () => {
    await mesh.client.must('PUT', '/v1/kv-retention/app/short?versions=10')
    await assert.rejects(consul.kv.put('other', 'v', { expireAfter: '1s' }), { status: 403 })
    await consul.kv.put('app/short', 'v', { expireAfter: '1h' })
    const sentAt = performance.now()
    await cli(['kv', 'put', '-expire-after=500ms', 'app/short', 'v'])
    await expired('app/short')
    assert.ok(performance.now() - sentAt >= 500)
    for (const server of mesh.servers) {
      await mesh.until(server.name, async () => (await server.request('GET', '/v1/kv/app/short?stale')).status === 404)
    }
    const versions = await mesh.client.must<Record<string, unknown>[]>('GET', '/v1/kv/app/short?history')
    assert.deepEqual(
      versions.map(({ Deleted, Flags, Value, AccessorID, Time }) => [
        Deleted,
        Flags,
        Value,
        AccessorID !== '',
        Time !== null,
      ]),
      [
        [true, 0, null, false, true],
        [false, 0, 'dg==', true, true],
        [false, 0, 'dg==', true, true],
      ],
    )
  })

  test("a client agent's view follows a renewal, a clearing and the expiry", async () => {
    const hits = () => viewCount(mesh.client.ports.http, 'hit', MANAGEMENT)
    for (const query of ['expire-after=1h', 'expire-after=2h', '', 'expire-after=1ms']) {
      await mesh.servers[0]!.must('PUT', `/v1/kv/app/viewed?${query}`, 'v')
      if (query.endsWith('1ms')) await expired('app/viewed')
      const { value: current } = await consul.kv.get('app/viewed')
      assert.equal(current?.ExpiresAt !== undefined, query.endsWith('h'))
      await mesh.until(`the view after "${query}"`, async () => {
        const earlier = await hits()
        assert.deepEqual((await consul.kv.get('app/viewed', { stale: true })).value, current)
        return current === null || (await hits()) > earlier
      })
    }
  })

  test('export and import keep the time of expiry', async () => {
    await consul.txn([
      { KV: { Verb: 'set', Key: 'app/tree/expiring', Value: 'v', ExpireAfter: '1h' } },
      { KV: { Verb: 'set', Key: 'app/tree/plain', Value: 'v' } },
    ])
    const { ExpiresAt } = (await consul.kv.get('app/tree/expiring')).value!
    assert.ok((await cli(['kv', 'get', '-detailed', 'app/tree/expiring'])).includes(`ExpiresAt        ${ExpiresAt}\n`))
    const exported = JSON.parse(await cli(['kv', 'export', 'app/tree/']))
    assert.deepEqual(exported, [
      { key: 'app/tree/expiring', flags: 0, value: 'dg==', expires_at: ExpiresAt },
      { key: 'app/tree/plain', flags: 0, value: 'dg==' },
    ])
    const data = JSON.stringify([...exported, { key: 'past', expires_at: '2020-01-01T00:00:00Z' }])
    assert.match(await cli(['kv', 'import', '-prefix=app/copy', '-'], data), /Skipped, expired: app\/copy\/past\n$/)
    const [expiring, plain, ...others] = (await consul.kv.list('app/copy/')).value
    const laterMs = Date.parse(expiring!.ExpiresAt!) - Date.parse(ExpiresAt!)
    assert.ok(laterMs > -5 && laterMs < 60_000, String(laterMs))
    assert.deepEqual([plain!.ExpiresAt, others], [undefined, []])
  })

  test('tokens rise and keys expire across an election and a restore', async () => {
    const tokens: number[] = []
    async function lockOnce(): Promise<void> {
      let stdout = ''
      await mesh.until('the child of consul lock to run', async () => {
        stdout = (await runCommand(['lock', 'app/lock', 'echo $CONSUL_LOCK_FENCING_TOKEN'], { env })).stdout
        return stdout !== ''
      })
      assert.ok(Number(stdout) > (tokens.at(-1) ?? 0), `${stdout} after ${tokens}`)
      tokens.push(Number(stdout))
    }
    const asOperator = [`-token=${MANAGEMENT}`, join(mesh.folder, 'backup.snap')]
    await consul.kv.put('app/long', 'v', { expireAfter: '1h' })
    const { value: long } = await consul.kv.get('app/long')
    await consul.kv.put('app/saved', 'v', { expireAfter: '1s' })
    await cli(['snapshot', 'save', ...asOperator])
    await lockOnce()

    const first = await mesh.leader()
    await consul.kv.put('app/handed-over', 'v', { expireAfter: '1s' })
    await mesh.until('another leader', async () => {
      if ((await mesh.leader()) !== first) return true
      await first.request('POST', '/v1/operator/raft/transfer-leader')
      return false
    })
    await expired('app/handed-over')
    await lockOnce()

    await consul.kv.put('app/long', 'v')
    await cli(['snapshot', 'restore', ...asOperator])
    await expired('app/saved')
    assert.deepEqual((await consul.kv.get('app/long')).value, long)
    await lockOnce()
  })
})

test('a read worker serves the expiry of keys from before and after its start', { timeout: 200_000 }, async (t) => {
  const server = await startWorkerServer({ min: 0, max: 1 })
  t.after(() => server.stop())
  await server.put('/v1/kv/k/copied?expire-after=1h', 'v')
  await server.reload({ proconsul: { read_workers: { min: 1, max: 1 } } })
  await server.serving(1)
  const viaWorker = server.connection()
  for (const query of ['expire-after=1h', 'expire-after=2h', '']) {
    await server.put(`/v1/kv/k/applied?${query}`, 'v')
    const { body } = await viaWorker('GET', '/v1/kv/k/?recurse')
    assert.equal(body, (await server.main('GET', '/v1/kv/k/?recurse')).body)
    assert.equal(body.match(/ExpiresAt/g)?.length, query === '' ? 1 : 2)
  }
  await server.put('/v1/kv/k/applied?expire-after=1ms', 'v')
  await server.until('the key expires', async () => (await viaWorker('GET', '/v1/kv/k/applied')).status === 404)
  assert.equal(await server.metric('kvs_expiring'), 1)
})
