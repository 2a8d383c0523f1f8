/** The agent API of three secured servers with `agent_api`. Consecutive requests go to different servers. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Mesh, startMesh } from '../../support/envoy.ts'
import type { HttpResult } from '../../support/process.ts'
import { MANAGEMENT } from '../../support/secured.ts'

interface Check {
  CheckID: string
  Status: string
  Output: string
  Notes: string
}
interface Instance {
  Node: { Node: string }
  Service: { ID: string }
  Checks: Check[]
}

const REGISTER = '/v1/agent/service/register'
const OWN = { name: 'backup', id: 'backup-1', check: { id: 'backup-ran', ttl: '1h' } }

let mesh: Mesh
let web: string
let secret: string
let turn = 0

function send(method: string, path: string, body?: unknown, token = web): Promise<HttpResult> {
  return mesh.servers[turn++ % mesh.servers.length]!.request(method, path, body, token)
}

async function must<T>(method: string, path: string, body?: unknown, token = web): Promise<T> {
  const response = await send(method, path, body, token)
  assert.equal(response.status, 200, `${method} ${path}: ${response.body}`)
  return JSON.parse(response.body || 'null')
}

async function refused(response: Promise<HttpResult>, status: number, reason: RegExp): Promise<void> {
  const found = await response
  assert.equal(found.status, status, found.body)
  assert.match(found.body, reason)
}

const service = (ID: string, fields: object = {}) => ({ ID, Name: 'web', Address: '10.0.0.5', Port: 80, ...fields })

async function discover(id: string): Promise<Instance | undefined> {
  const instances = await mesh.client.must<Instance[]>('GET', '/v1/health/service/web')
  return instances.find(({ Service }) => Service.ID === id)
}

const statuses = async (id: string) => (await discover(id))?.Checks.map(({ CheckID, Status }) => `${CheckID} ${Status}`)

suite('the agent API of servers with agent_api', () => {
  before(async () => {
    const proconsul = { agentless: { agent_api: true }, external_checks: { allowed_networks: ['127.0.0.1/32'] } }
    const acl = { tokens: { agent: MANAGEMENT, config_file_service_registration: MANAGEMENT } }
    mesh = await startMesh({ servers: 3, serverSettings: { proconsul, acl, service: OWN } })
    web = await mesh.token({ rules: 'service "web" { policy = "write" }' })
    secret = await mesh.token({ rules: 'service "secret" { policy = "write" }' })
  })
  after(() => mesh?.stop())

  test('registers at one server, takes heartbeats at the others, and deregisters at a third', async () => {
    await must('PUT', REGISTER, service('a', { Check: { TTL: '1h' } }))
    assert.equal((await discover('a'))?.Node.Node, 'agentless')
    assert.deepEqual(await statuses('a'), ['service:a critical'])
    for (const [verb, status] of Object.entries({ warn: 'warning', fail: 'critical', pass: 'passing' })) {
      await must('PUT', `/v1/agent/check/${verb}/service:a?note=${verb}`)
      const { Status, Output } = (await discover('a'))!.Checks[0]!
      assert.deepEqual([Status, Output], [status, verb])
    }
    await must('PUT', REGISTER, service('a', { Check: { TTL: '1h' } }))
    assert.deepEqual(await statuses('a'), ['service:a passing'])
    await must('PUT', '/v1/agent/check/update/service:a', { Status: 'warning', Output: 'slow' })
    assert.deepEqual(await statuses('a'), ['service:a warning'])
    await must('PUT', '/v1/agent/service/deregister/a')
    assert.equal(await discover('a'), undefined)
  })

  test('responds to unknown IDs as a client agent does', async () => {
    const REQUESTS: [string, string, object?][] = [
      ['PUT', '/v1/agent/check/pass/none'],
      ['PUT', '/v1/agent/check/deregister/none'],
      ['PUT', '/v1/agent/check/register', { Name: 'c', ServiceID: 'none', TTL: '1h' }],
      ['PUT', '/v1/agent/service/deregister/none'],
      ['PUT', '/v1/agent/service/maintenance/none?enable=true'],
      ['GET', '/v1/agent/service/none'],
      ['GET', '/v1/agent/health/service/id/none'],
    ]
    for (const [method, path, body] of REQUESTS) {
      const expected = await mesh.client.request(method, path, body, web)
      const found = await send(method, path, body)
      assert.deepEqual([found.status, found.body], [404, expected.body], path)
    }
  })

  test('shows a service, its checks and its health as a client agent does', async () => {
    const Checks = [
      { TTL: '1h', Status: 'warning', Notes: 'n' },
      { TTL: '1h', Status: 'passing' },
    ]
    const definition = service('same', { Tags: ['t'], Meta: { k: 'v' }, Checks })
    await must('PUT', REGISTER, definition)
    await mesh.client.must('PUT', REGISTER, definition)
    const comparable = ({ status, body }: HttpResult) => [
      status,
      JSON.parse(body, (name, value) => (/^(Node|CreateIndex|ModifyIndex)$/.test(name) ? undefined : value)),
    ]
    for (const path of ['service/same', 'services', 'checks', 'health/service/id/same', 'health/service/name/web']) {
      const expected = await mesh.client.request('GET', `/v1/agent/${path}`, undefined, web)
      assert.deepEqual(comparable(await send('GET', `/v1/agent/${path}`)), comparable(expected), path)
    }
    assert.deepEqual(Object.keys(await must('GET', '/v1/agent/checks?filter=Status==passing')), ['service:same:2'])
    assert.deepEqual(await must('GET', '/v1/agent/services?filter=Port==1'), {})
    await mesh.client.must('PUT', '/v1/agent/service/deregister/same')
    assert.deepEqual(await mesh.client.must('GET', '/v1/agent/services'), {}, 'the shared one is not its own')
    await must('PUT', '/v1/agent/service/deregister/same')
  })

  test('adds, replaces and removes checks, and sets maintenance mode', async () => {
    await must('PUT', REGISTER, service('b', { Check: { CheckID: 'b1', TTL: '1h', Status: 'passing' } }))
    await must('PUT', '/v1/agent/check/register', { Name: 'b2', ServiceID: 'b', TTL: '1h' })
    await must('PUT', '/v1/agent/check/register', { Name: 'b3', ServiceID: 'b', TTL: '1h' })
    await must('PUT', '/v1/agent/check/deregister/b3')
    assert.deepEqual(await statuses('b'), ['b1 passing', 'b2 critical'])
    await must('PUT', `${REGISTER}?replace-existing-checks`, service('b', { Check: { CheckID: 'b1', TTL: '1h' } }))
    assert.deepEqual(await statuses('b'), ['b1 passing'])
    await must('PUT', '/v1/agent/service/maintenance/b?enable=true&reason=upgrade')
    assert.equal((await discover('b'))?.Checks[0]?.Notes, 'upgrade')
    await refused(send('GET', '/v1/agent/health/service/id/b?format=text'), 503, /^maintenance$/)
    await refused(send('PUT', '/v1/agent/check/pass/_service_maintenance:b'), 500, /does not have associated TTL$/)
    await must('PUT', '/v1/agent/service/maintenance/b?enable=false')
    assert.deepEqual(await statuses('b'), ['b1 passing'])
  })

  test('expires a TTL check, and runs an HTTP check', async () => {
    const { port } = await mesh.app('web')
    const probe = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1s' }
    await must('PUT', REGISTER, service('c', { Checks: [{ TTL: '1s', Status: 'passing' }, probe] }))
    await mesh.until(
      'both results',
      async () => `${await statuses('c')}` === 'service:c:1 critical,service:c:2 passing',
    )
    await must('PUT', '/v1/agent/service/deregister/c')
  })

  test('blocks on the hash of a service until another server changes it', { timeout: 120_000 }, async () => {
    await must('PUT', REGISTER, service('d'))
    const { ContentHash } = await must<{ ContentHash: string }>('GET', '/v1/agent/service/d')
    const path = `/v1/agent/service/d?hash=${ContentHash}`
    const waiting = mesh.servers.map(() => must<{ Port: number }>('GET', path))
    assert.equal((await must<{ Port: number }>('GET', `${path}&wait=50ms`)).Port, 80)
    await must('PUT', REGISTER, service('d', { Port: 81 }))
    for (const { Port } of await Promise.all(waiting)) assert.equal(Port, 81)
  })

  test('refuses what needs an agent, with the reason', async () => {
    const REFUSED: [object, RegExp][] = [
      [{ Address: '' }, /needs an Address/],
      [{ Connect: { SidecarService: {} } }, /SidecarService cannot/],
      [{ Kind: 'connect-proxy', Proxy: { DestinationServiceName: 'web' } }, /kind "connect-proxy" cannot/],
      [{ Check: { Args: ['true'], Interval: '1s' } }, /Only TTL, HTTP/],
      [{ Check: { Args: ['true'], DockerContainerID: 'a', Interval: '1s' } }, /Only TTL, HTTP/],
      [{ Check: { AliasService: 'a' } }, /Only TTL, HTTP/],
      [{ Check: { TCP: '127.0.0.1:1', Interval: '1s', FailuresBeforeCritical: 3 } }, /critical_threshold/],
    ]
    for (const [fields, reason] of REFUSED) await refused(send('PUT', REGISTER, service('e', fields)), 400, reason)
    assert.equal(await discover('e'), undefined)
    await refused(send('PUT', '/v1/agent/check/register', { Name: 'n', TTL: '1h' }, MANAGEMENT), 400, /a ServiceID/)
  })

  test('lets a token touch only its own services, and hides the names of others', async () => {
    const Check = { TTL: '1h', Status: 'passing' }
    await must('PUT', REGISTER, service('s', { Name: 'secret', Check }), secret)
    const DENIED: [string, string, object?][] = [
      ['PUT', REGISTER, service('S')],
      ['PUT', REGISTER, service('f', { Check: { ...Check, CheckID: 'service:s' } })],
      ['PUT', '/v1/agent/check/register', { Name: 'f', ServiceID: 's', TTL: '1h' }],
      ['PUT', '/v1/agent/check/fail/service:s'],
      ['PUT', '/v1/agent/check/deregister/service:s'],
      ['PUT', '/v1/agent/service/maintenance/s?enable=true'],
      ['PUT', '/v1/agent/service/deregister/s'],
      ['GET', '/v1/agent/service/s'],
      ['GET', '/v1/agent/health/service/id/s'],
    ]
    for (const token of [web, ''])
      for (const [method, path, body] of DENIED) await refused(send(method, path, body, token), 403, /^(?!.*secret)/)
    for (const path of ['/v1/agent/services', '/v1/agent/checks']) {
      const { body, headers } = await send('GET', path)
      assert.deepEqual([body.includes('secret'), headers['x-consul-results-filtered-by-acls']], [false, 'true'])
    }
    await must('GET', '/v1/agent/health/service/id/s', undefined, secret)
  })

  test('gives a contested ID to one of two tokens', async () => {
    const ids = Array.from({ length: 12 }, (_, n) => `race-${n}`)
    const claim = async (id: string, Name: string, token: string) =>
      (await send('PUT', REGISTER, service(id, { Name }), token)).status
    const outcomes = await Promise.all(
      ids.map((id) => Promise.all([claim(id, 'web', web), claim(id, 'secret', secret)])),
    )
    for (const outcome of outcomes) assert.deepEqual(outcome.toSorted(), [200, 403])
  })

  test("keeps the services of a server's configuration local", async () => {
    const [first, second] = mesh.servers
    await first!.must('PUT', '/v1/agent/check/pass/backup-ran')
    await first!.must('GET', '/v1/agent/health/service/id/backup-1')
    assert.equal((await second!.request('GET', '/v1/agent/health/service/id/backup-1')).status, 503)
    const listed = await first!.must<object>('GET', '/v1/agent/services')
    assert.ok('backup-1' in listed && 's' in listed)
    await refused(send('PUT', REGISTER, service('backup-1')), 409, /configuration files/)
    await refused(send('PUT', REGISTER, service('g', { Check: { CheckID: 'backup-ran', TTL: '1h' } })), 409, /taken/)
    // Only a token that may write the service learns of such a conflict.
    const reader = await mesh.token({ rules: 'service "secret" { policy = "read" }' })
    const check = { ID: 'backup-ran', Name: 'f', ServiceID: 's', TTL: '1h' }
    await refused(send('PUT', REGISTER, service('backup-1'), reader), 403, /'service:write' on "web"/)
    await refused(send('PUT', '/v1/agent/check/register', check, reader), 403, /'service:write' on "secret"/)
  })

  test('creates the node again after its removal, when a failed heartbeat leads to a registration', async () => {
    await mesh.client.must('PUT', '/v1/catalog/deregister', { Node: 'agentless' })
    await refused(send('PUT', '/v1/agent/check/pass/b1'), 404, /^Unknown check ID "b1"/)
    await must('PUT', REGISTER, service('b', { Check: { CheckID: 'b1', TTL: '1h' } }))
    await must('PUT', '/v1/agent/check/pass/b1')
    assert.deepEqual(await statuses('b'), ['b1 passing'])
  })
})
