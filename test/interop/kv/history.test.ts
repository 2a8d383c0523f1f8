/** The KV history on durable servers with default deny, and next to servers that do not have it. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { makeOpenApiValidator } from '../../support/openapi-responses.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

interface Version {
  Value: string | null
  ModifyIndex: number
  Deleted: boolean
  Time: string | null
  AccessorID: string
}

const base64 = (text: string) => Buffer.from(text).toString('base64')
const versionsOf = (agent: SecuredAgent, key: string) => agent.must<Version[]>('GET', `/v1/kv/${key}?history`)
const indexOf = async (agent: SecuredAgent, key: string) => (await versionsOf(agent, key))[0]!.ModifyIndex
const timeout = 300_000

async function startServer(cluster: Secured, options: Partial<Parameters<Secured['start']>[0]> = {}) {
  const server = await cluster.start({ kind: 'ours', name: 'ours', server: true, settings: PATIENT_GOSSIP, ...options })
  await cluster.until('the server leads', async () => (await server.request('GET', '/v1/kv/none')).status === 404)
  return server
}

async function saveSnapshot({ ports }: SecuredAgent): Promise<Uint8Array> {
  const response = await fetch(`http://127.0.0.1:${ports.http}/v1/snapshot`, {
    headers: { 'X-Consul-Token': MANAGEMENT },
  })
  return new Uint8Array(await response.arrayBuffer())
}

async function restoreSnapshot({ agent }: SecuredAgent, snapshot: Uint8Array): Promise<void> {
  const { status, body } = await agent.http('PUT', '/v1/snapshot', snapshot, { 'X-Consul-Token': MANAGEMENT })
  assert.equal(status, 200, body)
}

/** Leaves in the log a purge and a restore in several chunks. */
async function deleteAndRestore(agent: SecuredAgent): Promise<void> {
  await agent.must('PUT', '/v1/kv-retention/?versions=10')
  for (const key of ['a', 'b', 'c', 'd']) await agent.must('PUT', `/v1/kv/big/${key}?flags=3`, key.repeat(200_000))
  const good = await indexOf(agent, 'big/d')
  await agent.must('DELETE', '/v1/kv/big/?recurse')
  await agent.must('PUT', '/v1/kv/big/later', 'v')
  const { Created, Deleted } = await agent.must<Record<string, number>>('PUT', `/v1/kv-restore/big/?recurse&at=${good}`)
  assert.deepEqual([Created, Deleted], [4, 1])
  await agent.must('DELETE', '/v1/kv-history/big/later')
}

suite('through a client agent', { timeout }, () => {
  const cluster = secured()
  let server: SecuredAgent
  let client: SecuredAgent
  let token: { AccessorID: string; SecretID: string }

  before(async () => {
    server = await startServer(cluster)
    client = await cluster.start({ kind: 'ours', name: 'client', lan: [server], settings: PATIENT_GOSSIP })
    await cluster.until('the client is served', async () => (await client.request('GET', '/v1/kv/none')).status === 404)
    await client.must('PUT', '/v1/acl/policy', { Name: 'app', Rules: 'key_prefix "app/" { policy = "write" }' })
    token = await client.must('PUT', '/v1/acl/token', { Policies: [{ Name: 'app' }] })
  })
  after(cluster.stop)

  test('is off until an operator sets a rule', async () => {
    await client.must('PUT', '/v1/kv/app/a', 'before')
    assert.deepEqual(await client.must('GET', '/v1/kv-retention'), [])
    assert.equal((await client.request('GET', '/v1/kv/app/?recurse&at=1')).status, 410)
    assert.equal((await client.request('PUT', '/v1/kv-retention/app/?age=1h', undefined, token.SecretID)).status, 403)
    await client.must('PUT', '/v1/kv-retention/app/?age=1h&versions=5')
    const [{ Prefix, Versions, Age, Bytes }] = await client.must<[Record<string, unknown>]>('GET', '/v1/kv-retention')
    assert.deepEqual([Prefix, Versions, Age, Bytes], ['app/', 5, '1h0m0s', 256 << 20])
  })

  test('shows who deleted a tree, and undoes it', async () => {
    const as = <T>(method: string, path: string, body?: string) => client.must<T>(method, path, body, token.SecretID)
    await as('PUT', '/v1/kv/app/a', 'good')
    const [good] = await versionsOf(client, 'app/a')
    // Each time must name one state.
    await cluster.until('the clock has advanced', async () => Date.now() > Date.parse(good!.Time!))
    await as('DELETE', '/v1/kv/app/?recurse')
    const versions = await as<Version[]>('GET', '/v1/kv/app/a?history')
    assert.deepEqual(
      versions.map(({ Value, Deleted, Time, AccessorID }) => [Value, Deleted, Time !== null, AccessorID]),
      [
        [null, true, true, token.AccessorID],
        [base64('good'), false, true, token.AccessorID],
        [base64('before'), false, false, ''],
      ],
    )
    for (const at of [good!.ModifyIndex, good!.Time]) {
      assert.equal((await client.request('GET', `/v1/kv/app/a?raw&at=${at}`, undefined, token.SecretID)).body, 'good')
    }
    const path = `/v1/kv-restore/app/?recurse&at=${good!.Time}`
    const report = { Index: 0, Created: 1, Updated: 0, Deleted: 0, Changes: [{ Key: 'app/a', Action: 'create' }] }
    assert.deepEqual(await as('PUT', `${path}&dry-run`), report)
    assert.equal((await client.request('GET', '/v1/kv/app/a')).status, 404)
    assert.equal((await client.request('PUT', path, undefined, '')).status, 403)
    const { Index } = await as<{ Index: number }>('PUT', path)
    const [{ Value, ModifyIndex, AccessorID }] = (await versionsOf(client, 'app/a')) as [Version]
    assert.deepEqual([Value, ModifyIndex, AccessorID], [base64('good'), Index, token.AccessorID])
  })

  test('records an expiry, and wakes a blocking query', async () => {
    await client.must('PUT', '/v1/kv/app/brief?expire-after=1s', 'v')
    const { ModifyIndex } = (await versionsOf(client, 'app/brief')).at(-1)!
    const versions = await client.must<Version[]>('GET', `/v1/kv/app/brief?history&index=${ModifyIndex}`)
    assert.deepEqual(
      versions.map(({ Deleted, Time, AccessorID }) => [Deleted, Time !== null, AccessorID !== '']),
      [
        [true, true, false],
        [false, true, true],
      ],
    )
  })

  test('takes keys with empty path segments as they are', async () => {
    for (const value of ['1', '2']) await client.must('PUT', '/v1/kv/app//odd', value)
    const first = (await versionsOf(client, 'app//odd')).at(-1)!.ModifyIndex
    assert.equal((await client.must<{ Updated: number }>('PUT', `/v1/kv-restore/app//odd?at=${first}`)).Updated, 1)
    assert.deepEqual(await client.must('DELETE', '/v1/kv-history/app//odd'), { Purged: 2 })
  })

  test('responds as the OpenAPI description says', async () => {
    const described = makeOpenApiValidator(openApi(ROUTES))
    const index = await indexOf(client, 'app/a')
    for (const [method, url, expected] of [
      ['GET', '/v1/kv/app/a?history', 200],
      ['GET', `/v1/kv/app/a?at=${index}`, 200],
      ['GET', '/v1/kv/app/?recurse&at=1', 410],
      ['PUT', `/v1/kv-restore/app/?recurse&dry-run&at=${await indexOf(client, 'app//odd')}`, 200],
      ['PUT', '/v1/kv-restore/app/?recurse&at=1', 410],
      ['DELETE', '/v1/kv-history/app/none', 200],
      ['PUT', '/v1/kv-retention/other/?bytes=1000', 200],
      ['GET', '/v1/kv-retention', 200],
      ['DELETE', '/v1/kv-retention/other/', 200],
    ] as const) {
      const { status, headers, body } = await client.request(method, url)
      const pairs = Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)])
      assert.deepEqual(
        [status, described.responseError({ method, url, status, headers: pairs, body })],
        [expected, undefined],
        url,
      )
    }
  })

  test('refuses bad requests', async () => {
    for (const [method, path] of [
      ...['at=', 'at=-1', 'at=yesterday', 'at=99999999', 'at=1&page-size=1', 'history&recurse', 'history&limit=x'].map(
        (query) => ['GET', `/v1/kv/app/a?${query}`],
      ),
      ...['?at=1', 'app/a', 'app/a?at=1&dry-run=maybe'].map((rest) => ['PUT', `/v1/kv-restore/${rest}`]),
      ...['', '?versions=-1', '?age=soon', '?bytes=1e9'].map((query) => ['PUT', `/v1/kv-retention/app/${query}`]),
      ['DELETE', '/v1/kv-history/'],
    ] as [string, string][]) {
      assert.equal((await client.request(method, path)).status, 400, `${method} ${path}`)
    }
  })

  test('survives a restart and a snapshot restore, and admits the gap', async () => {
    const versions = await versionsOf(server, 'app/a')
    const snapshot = await saveSnapshot(server)
    await server.must('PUT', '/v1/kv/app/a', 'lost')
    const lost = await indexOf(server, 'app/a')
    await restoreSnapshot(server, snapshot)
    await server.agent.kill()
    server = await startServer(cluster, { after: server })
    assert.deepEqual(await versionsOf(server, 'app/a'), versions)
    const { status, headers } = await server.request('GET', `/v1/kv/app/a?at=${lost}`)
    assert.equal(status, 410)
    const [entry] = await server.must<Version[]>('GET', `/v1/kv/app/a?at=${headers['x-consul-oldest-index']}`)
    assert.equal(entry!.Value, base64('good'))
    const now = () => server.request('GET', `/v1/kv/app/a?raw&at=${new Date().toISOString()}`)
    await cluster.until('the present can be read by time', async () => (await now()).body === 'good')
  })
})

test('worker threads have the same history', { timeout }, async (t) => {
  const server = await startWorkerServer({ min: 1, max: 1 })
  t.after(server.stop)
  await server.put('/v1/kv-retention/?versions=3')
  for (const value of ['1', '2', '3']) await server.put('/v1/kv/a', value)
  const { ModifyIndex } = JSON.parse((await server.main('GET', '/v1/kv/a')).body)[0]
  await server.main('DELETE', '/v1/kv/?recurse')
  await server.put(`/v1/kv-restore/a?at=${ModifyIndex}`)
  const { body } = await server.main('GET', '/v1/kv/a?history')
  assert.equal(JSON.parse(body).length, 3)
  // New connections go to each thread in turn.
  for (let request = 0; request < 4; request++) assert.equal((await server.fresh('GET', '/v1/kv/a?history')).body, body)
})

test('Consul 1.16.4 joins later, leads, and is replaced', { skip: missing('1.16.4'), timeout }, async (t) => {
  const cluster = secured()
  t.after(cluster.stop)
  const ours = await startServer(cluster)
  await deleteAndRestore(ours)
  const older = await cluster.start({
    kind: '1.16.4',
    name: 'older',
    server: true,
    expect: 0,
    lan: [ours],
    settings: { ...PATIENT_GOSSIP, raft_snapshot_threshold: 1, raft_snapshot_interval: '200ms' },
  })
  const servers = async () => {
    type Servers = { Servers: { ID: string; Node: string; Voter: boolean; Leader: boolean }[] }
    const { Servers } = await ours.must<Servers>('GET', '/v1/operator/raft/configuration')
    return Object.fromEntries(Servers.map((server) => [server.Node, server]))
  }
  const lead = (name: string) =>
    cluster.until(`${name} leads`, async () => {
      const { ID, Voter, Leader } = (await servers())[name]!
      if (Voter && !Leader) await ours.request('POST', `/v1/operator/raft/transfer-leader?id=${ID}`)
      return Leader
    })
  await lead('older')
  const all = (agent: SecuredAgent) => agent.must('GET', '/v1/kv/?recurse&stale')
  await cluster.until('both have the same keys', async () => {
    assert.deepEqual(await all(older), await all(ours))
    return true
  })
  for (const [method, path] of [
    ['GET', '/v1/kv/big/a?history&stale'],
    ['PUT', '/v1/kv-restore/big/a?at=1'],
  ] as const) {
    assert.match((await ours.request(method, path)).body, /KV versions cannot be used yet: server "older" runs/)
  }
  await ours.agent.printed(/stored data uses KV versions/)
  const term = async () =>
    (await ours.must<{ Stats: { raft: { term: string } } }>('GET', '/v1/agent/self')).Stats.raft.term
  let attempts = 0
  await cluster.until('it has led a write', async () => {
    const before = await term()
    await lead('older')
    await older.must('PUT', '/v1/kv/big/e', String(++attempts))
    return (await term()) === before
  })
  const { ID } = (await servers()).older!

  await older.agent.printed(/snapshot complete/)
  await older.agent.kill()
  // Consul's directory cannot be opened, so its log is sent again.
  const settings = { ...PATIENT_GOSSIP, node_id: ID }
  const upgraded = await cluster.start({
    kind: 'ours',
    name: 'older',
    server: true,
    expect: 0,
    lan: [ours],
    after: older,
    home: 'replaced',
    settings,
  })
  await lead('ours')
  await cluster.until('the upgraded server has the rules', async () => {
    const { body } = await upgraded.request('GET', '/v1/kv-retention?stale')
    return body.includes('"Versions":10')
  })
  await cluster.until(
    'history can be used',
    async () => (await ours.request('GET', '/v1/kv/big/a?history&stale')).status === 200,
  )
  const [unstamped] = await ours.must<[Version]>('GET', '/v1/kv/big/e?history&stale')
  const [restored] = await ours.must<[Version]>('GET', '/v1/kv/big/a?history&stale')
  assert.deepEqual([unstamped.Value, unstamped.Time, restored.Time !== null], [base64(String(attempts)), null, true])
  const past = `/v1/kv/big/?recurse&stale&at=${restored.ModifyIndex}`
  await cluster.until('the upgraded server has applied the log', async () => {
    return (await upgraded.request('GET', '/v1/kv/big/e?stale')).status === 200
  })
  const [expected, found] = [await ours.request('GET', past), await upgraded.request('GET', past)]
  assert.equal(expected.status, 200)
  assert.ok(
    found.status === 410 || found.body === expected.body,
    'the upgraded server is exact, or says that it is not',
  )
})

for (const kind of ['1.16.4', '1.8.7'] as const) {
  test(`a snapshot with history restores in Consul ${kind}`, { skip: missing(kind), timeout }, async (t) => {
    const cluster = secured()
    t.after(cluster.stop)
    // With Connect enabled, the state contains virtual IPs, which 1.8 cannot read.
    const settings = { ...PATIENT_GOSSIP, connect: { enabled: false } }
    const [consul, ours] = await Promise.all([
      startServer(cluster, { kind, name: 'consul', settings }),
      startServer(cluster, { settings }),
    ])
    await deleteAndRestore(ours)
    await restoreSnapshot(consul, await saveSnapshot(ours))
    assert.deepEqual(await consul.must('GET', '/v1/kv/?recurse'), await ours.must('GET', '/v1/kv/?recurse'))
  })
}

test('a purged value leaves the disk with the following snapshots', { timeout }, async (t) => {
  const cluster = secured()
  t.after(cluster.stop)
  const snapshots = { raft_snapshot_threshold: 1, raft_trailing_logs: 0, raft_snapshot_interval: '50ms' }
  const server = await startServer(cluster, { settings: { ...PATIENT_GOSSIP, ...snapshots } })
  const SECRET = 'the leaked secret'
  const folder = join(cluster.folder, 'ours-ours/raft')
  /** @throws if a file is deleted meanwhile */
  const filesWithSecret = () =>
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((file) => file.isFile() && readFileSync(join(file.parentPath, file.name)).includes(SECRET))
      .map(({ name }) => name)
  const writeUntil = (what: string, condition: () => boolean) =>
    cluster.until(what, async () => {
      await server.must('PUT', '/v1/kv/scratch', 'x'.repeat(400_000))
      return condition()
    })
  await server.must('PUT', '/v1/kv-retention/secrets/?versions=5')
  for (const value of [SECRET, 'rotated']) await server.must('PUT', '/v1/kv/secrets/a', value)
  await writeUntil('only the history has it', () => filesWithSecret().join() === 'state.bin,state.bin')
  assert.deepEqual(await server.must('DELETE', '/v1/kv-history/secrets/a'), { Purged: 1 })
  await writeUntil('no file has it', () => filesWithSecret().length === 0)
})
