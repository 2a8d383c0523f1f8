/** A served snapshot: who may read it, that it is frozen, and the backup guide's recovery of a prefix and a policy. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type ServedSnapshot, serveSnapshot } from '../../../src/agent/frozen/open.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { queryDns } from '../../support/dns-client.ts'
import { httpRequest, ROOT } from '../../support/process.ts'

const [MANAGEMENT, EXPIRING] = [randomUUID(), randomUUID()]
const RULES = 'key_prefix "app/" { policy = "read" }'
const OPERATIONS = ROUTES.flatMap(operationsOf).map(({ method, path }) => [method, path.replace(/{.*}/, 'x')] as const)
const folder = mkdtempSync(join(tmpdir(), 'proconsul-serve-'))
const file = join(folder, 'backup.snap')

type Target = Pick<ServedSnapshot, 'http' | 'token'>
let agent: Agent
let live: Target
let served: ServedSnapshot

function send({ http, token }: Target, method: string, path: string, body?: unknown, headers = {}) {
  return httpRequest(Number(new URL(http).port), method, path, JSON.stringify(body), {
    'X-Consul-Token': token,
    ...headers,
  })
}

async function json(target: Target, method: string, path: string, body?: unknown) {
  const response = await send(target, method, `/v1/${path}`, body)
  assert.equal(response.status, 200, `${path}: ${response.body}`)
  return JSON.parse(response.body)
}

async function consul({ http, token }: Target, line: string, stdin = '') {
  const result = await run(line.split(' '), { env: { CONSUL_HTTP_ADDR: http, CONSUL_HTTP_TOKEN: token }, stdin })
  assert.equal(result.code, 0, result.err)
  return result
}

before(async () => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  agent = await startTestAgent({ config: { datacenter: 'east', acl } })
  live = { http: agent.http, token: MANAGEMENT }
  for (const key of ['app/a', 'app/b', 'app2/c', 'brief?expire-after=1h']) await json(live, 'PUT', `kv/${key}`, key)
  await json(live, 'PUT', 'acl/policy', { Name: 'web', Description: 'The shop', Rules: RULES })
  await json(live, 'PUT', 'acl/token', { SecretID: EXPIRING, ExpirationTTL: '1h', Policies: [{ Name: 'web' }] })
  await json(live, 'PUT', 'catalog/register', { Node: 'n1', Address: '127.0.0.9', Service: { Service: 'web' } })
  await json(live, 'PUT', 'session/create', { TTL: '1h' })
  await json(live, 'POST', 'query', { Name: 'own', Token: MANAGEMENT, Service: { Service: 'web' } })
  await json(live, 'POST', 'query', { Name: 'far', Service: { Service: 'db', Failover: { Datacenters: ['west'] } } })
  await consul(live, `snapshot save ${file}`)
  served = await serveSnapshot(createReadStream(file), { name: 'backup.snap', dns: true })
})

after(async () => {
  await served?.close()
  await agent?.stop()
  rmSync(folder, { recursive: true })
})

test('it answers as the cluster did, however much later', async (t) => {
  const paths = [
    ...['kv/?recurse&consistent', 'health/service/web?cached', 'catalog/datacenters', 'session/list?stale'],
    ...['acl/tokens', 'query/own/execute', 'query/far/execute', 'connect/intentions/check?source=a&destination=b'],
    'operator/autopilot/configuration',
  ]
  const answers = (target: Target) => Promise.all(paths.map((path) => json(target, 'GET', path)))
  const expected = await answers(live)
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 86_400_000 })
  assert.deepEqual(await answers(served), expected)
  assert.equal((await served.request('GET', '/v1/kv/app/a', EXPIRING)).status, 200)
  assert.equal((await served.request('GET', '/v1/kv/app2/c', EXPIRING)).status, 403)
  assert.equal((await queryDns(served.dns!.port, 'web.service.east.consul')).answers?.length, 1)
})

test('no route admits the anonymous token or one from the snapshot', async () => {
  for (const token of ['', MANAGEMENT]) {
    for (const [method, path] of OPERATIONS) {
      const { status, body } = await send({ ...served, token }, method, path)
      assert.match(`${status} ${body}`, /^403 .*admits only/, `${method} ${path}`)
    }
  }
  assert.equal((await send(served, 'GET', `/v1/kv/app/a?token=${MANAGEMENT}`)).status, 403)
  assert.equal((await send({ ...served, token: '' }, 'GET', `/v1/kv/app/a?token=${served.token}`)).status, 200)
})

test('it is not served under another host name', async () => {
  const statusAs = async (Host: string, path: string) => (await send(served, 'GET', path, undefined, { Host })).status
  assert.equal(await statusAs('localhost:9000', '/v1/kv/app/a'), 200)
  for (const path of ['/ui/', '/v1/kv/app/a']) assert.equal(await statusAs('localhost.example.com', path), 403)
})

test('writes, and questions for a running agent, are refused with the reason', async () => {
  const txn = (Verb: string) => [{ KV: { Verb, Key: 'app/a' } }]
  for (const path of ['kv/app/a', 'txn', 'snapshot', 'agent/leave', 'acl/bootstrap']) {
    const { status, body } = await send(served, 'PUT', `/v1/${path}`, txn('delete'))
    assert.match(`${status} ${body}`, /^403 This is a read-only snapshot/, path)
  }
  assert.equal((await json(served, 'PUT', 'txn', txn('get'))).Results.length, 1)
  assert.equal((await send(served, 'GET', '/v1/agent/members')).status, 501)
  assert.match((await send(served, 'GET', '/v1/kv/app/a?dc=west')).body, /No path to datacenter/)
})

test('a deleted prefix and policy are recovered', async () => {
  const preview = await consul(live, 'kv delete -recurse -dry-run app')
  assert.equal(preview.out, 'app/a\napp/b\napp2/c\nDry run: would delete 3 keys with prefix: app\n')
  assert.match(preview.err, /also matches 1 key outside app\/, such as app2\/c/)
  assert.equal((await consul(live, 'kv delete -recurse -dry-run app/')).err, '')
  assert.equal((await json(live, 'GET', 'kv/app?keys')).length, 3)
  await consul(live, 'kv delete -recurse app')
  await consul(live, 'kv import -', (await consul(served, 'kv export app2/')).out)
  assert.deepEqual(await json(live, 'GET', 'kv/app?keys'), ['app2/c'])

  await consul(live, 'acl policy delete -name=web')
  await consul(served, `export ${folder}/all`)
  await consul(served, `export -policies ${folder}/old`)
  await consul(live, `apply -yes ${folder}/old`)
  assert.equal((await json(live, 'GET', 'acl/policy/name/web')).Rules.trim(), RULES)
})

test("Consul's snapshot without ACLs needs the token too, and an open watch does not delay the end", async () => {
  const archive = createReadStream(join(ROOT, 'src/wire/archive/testdata/snapshot-1.16.4.tar.gz'))
  const other = await serveSnapshot(archive, { name: 'open' })
  const watch = send(other, 'GET', `/v1/kv/a?index=${other.index}`).catch(() => {})
  try {
    assert.equal(other.dns, undefined)
    assert.equal((await send({ ...other, token: '' }, 'GET', '/v1/kv/a')).status, 403)
    assert.equal((await json(other, 'GET', 'acl/token/self')).SecretID, other.token)
    assert.equal((await send(other, 'GET', '/v1/catalog/nodes')).headers['x-consul-default-acl-policy'], 'allow')
  } finally {
    await other.close()
  }
  await watch
})

test('a damaged file is named, and not served', async () => {
  const damaged = join(folder, 'damaged.snap')
  for (const content of ['', 'some other file', readFileSync(file).subarray(0, -40)]) {
    writeFileSync(damaged, content)
    const { code, out, err } = await run(['snapshot', 'serve', damaged])
    assert.deepEqual([code, out], [1, ''])
    assert.match(err, /damaged\.snap: the file is damaged, or is no snapshot: /)
  }
})
