import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'
import type { Authorizer } from '../../../../core/acl/authorizer.ts'

/** An authorizer that denies everything and records the checks. */
function denying() {
  const checks: string[] = []
  const authorizer: Authorizer = {
    all: false,
    allowed(resource, access, segment) {
      checks.push(`${resource}:${access}:${segment}`)
      return false
    },
  }
  return { can: authorizer, checks }
}

suite('the agent endpoints', () => {
  test("authorize with the caller's token before reading or changing anything", async () => {
    const { can: authorizer, checks } = denying()
    const tokens: string[] = []
    let open = true
    const api = makeTestHttpApi({
      authorize: (token) => {
        tokens.push(token)
        return open ? { all: true, allowed: () => true } : authorizer
      },
    })
    await api.request('PUT', '/v1/agent/service/register', { body: '{"Name":"web","Check":{"TTL":"1h"}}' })
    open = false
    const cases: [string, string, number, string][] = [
      ['GET', '/v1/agent/self', 403, 'agent:read:x'],
      ['GET', '/v1/agent/host', 403, 'operator:read:'],
      ['GET', '/v1/agent/metrics', 403, 'agent:read:x'],
      ['GET', '/v1/agent/monitor', 403, 'agent:read:x'],
      ['GET', '/v1/agent/members', 200, 'node:read:x'],
      ['GET', '/v1/agent/services', 200, 'service:read:web'],
      ['GET', '/v1/agent/checks', 200, 'service:read:web'],
      ['GET', '/v1/agent/service/web', 403, 'service:read:web'],
      ['GET', '/v1/agent/health/service/id/web', 403, 'service:read:web'],
      ['GET', '/v1/agent/health/service/name/web', 403, 'service:read:web'],
      ['PUT', '/v1/agent/maintenance?enable=true', 403, 'node:write:x'],
      ['PUT', '/v1/agent/service/maintenance/web?enable=true', 403, 'service:write:web'],
      ['PUT', '/v1/agent/service/register', 403, 'service:write:web'],
      ['PUT', '/v1/agent/service/deregister/web', 403, 'service:write:web'],
      ['PUT', '/v1/agent/check/register', 403, 'node:write:x'],
      ['PUT', '/v1/agent/check/deregister/service:web', 403, 'service:write:web'],
      ['PUT', '/v1/agent/check/pass/service:web', 403, 'service:write:web'],
      ['PUT', '/v1/agent/check/warn/service:web', 403, 'service:write:web'],
      ['PUT', '/v1/agent/check/fail/service:web', 403, 'service:write:web'],
      ['PUT', '/v1/agent/join/1.2.3.4', 403, 'agent:write:x'],
      ['PUT', '/v1/agent/leave', 403, 'agent:write:x'],
      ['PUT', '/v1/agent/force-leave/y', 403, 'operator:write:'],
      ['GET', '/debug/pprof/heap', 403, 'operator:read:'],
    ]
    for (const [method, url, status, permission] of cases) {
      checks.length = 0
      tokens.length = 0
      const body = method === 'PUT' ? '{"Name":"web","TTL":"1h"}' : ''
      const sent = url.includes('check/register')
        ? '{"Name":"c","TTL":"1h"}'
        : url.includes('register')
          ? '{"Name":"web"}'
          : body
      const response = await api.request(method, url, { body: sent, headers: { 'X-Consul-Token': 'secret' } })
      assert.equal(response.status, status, url)
      assert.equal(checks[0], permission, url)
      assert.deepEqual(tokens, ['secret'], url)
      if (status === 200) assert.match(response.text, /^(\[\]|\{\})\s*$/, url)
    }
  })

  test('authorize a sidecar with its own token, and its service with the token of the request', async () => {
    const writable: Record<string, string[]> = {
      app: ['web'],
      proxy: ['web', 'web-sidecar-proxy'],
      other: ['web-sidecar-proxy'],
    }
    const api = makeTestHttpApi({
      authorize: (token) => ({ all: false, allowed: (_resource, _access, name) => !!writable[token]?.includes(name) }),
    })
    const register = async (caller: string, Token: string) => {
      const body = JSON.stringify({ Name: 'web', Port: 80, Connect: { SidecarService: { Token } } })
      const headers = { 'X-Consul-Token': caller }
      return (await api.request('PUT', '/v1/agent/service/register', { body, headers })).status
    }
    assert.equal(await register('app', ''), 403)
    assert.equal(await register('proxy', 'app'), 403)
    assert.equal(await register('proxy', 'other'), 403)
    assert.equal(await register('other', 'proxy'), 403)
    assert.deepEqual(api.backend.self.services(), [])
    assert.equal(await register('app', 'proxy'), 200)
    assert.equal(api.backend.self.services().length, 2)
  })

  test('report a check of an unknown service as 404, not as a missing node permission', async () => {
    const api = makeTestHttpApi({ authorize: () => ({ all: false, allowed: (resource) => resource === 'service' }) })
    const body = '{"Name":"c","TTL":"1h","ServiceID":"web"}'
    const { status, text } = await api.request('PUT', '/v1/agent/check/register', { body })
    assert.deepEqual([status, text.trim()], [404, 'ServiceID "web" does not exist'])
  })

  test("refuse an invalid proxy in Consul's words", async () => {
    const body = '{"Name":"web","Kind":"connect-proxy"}'
    const { text } = await makeTestHttpApi().request('PUT', '/v1/agent/service/register', { body })
    assert.match(text, /^Validation failed: 2 errors occurred:/)
  })

  test('choose the format of metrics by the Accept header', async () => {
    const api = makeTestHttpApi({ prometheus: true })
    const isJson = async (accept: string) =>
      (await api.request('GET', '/v1/agent/metrics', { headers: { accept } })).text.startsWith('{')
    for (const accept of ['', '*/*', 'text/plain', 'text/plain;version=0.0.4']) assert.ok(await isJson(accept), accept)
    for (const accept of ['*/*, Application/OpenMetrics-Text;q=1', 'text/plain ; version=0.4.0;q=1,*/*'])
      assert.ok(!(await isJson(accept)), accept)
  })

  test('enable and disable service and node maintenance', async () => {
    const api = makeTestHttpApi()
    await api.request('PUT', '/v1/agent/service/register', { body: '{"Name":"web"}' })
    await api.request('PUT', '/v1/agent/service/maintenance/web?enable=true&reason=why')
    const checks = JSON.parse((await api.request('GET', '/v1/agent/checks')).text)
    assert.equal(checks['_service_maintenance:web'].Notes, 'why')
    assert.equal(checks['_service_maintenance:web'].Type, 'maintenance')
    assert.equal((await api.request('GET', '/v1/agent/health/service/id/web')).status, 503)
    await api.request('PUT', '/v1/agent/service/maintenance/web?enable=false')
    assert.equal((await api.request('GET', '/v1/agent/health/service/id/web')).status, 200)
    await api.request('PUT', '/v1/agent/maintenance?enable=true')
    assert.equal((await api.request('GET', '/v1/agent/health/service/id/web')).status, 503)
  })

  test('refuse a write that is meant for another agent', async () => {
    const api = makeTestHttpApi()
    await api.request('PUT', '/v1/agent/service/register', { body: '{"Name":"web"}' })
    for (const path of ['maintenance', 'service/maintenance/web', 'service/deregister/web'])
      assert.equal((await api.request('PUT', `/v1/agent/${path}?enable=true&if-node=other`)).status, 409, path)
    assert.equal((await api.request('GET', '/v1/agent/health/service/id/web')).status, 200)
    assert.equal((await api.request('PUT', '/v1/agent/service/deregister/web?if-node=X')).status, 200)
  })

  test("with a shared node, enable the server's own maintenance only for its machine", async () => {
    const [shared, ordinary] = [makeTestHttpApi({ sharedNode: 'agentless' }), makeTestHttpApi()]
    const maintain = (api: typeof shared, enable: boolean, from: string) =>
      api.request('PUT', `/v1/agent/maintenance?enable=${enable}`, { from })
    const refusal = await maintain(shared, true, '192.0.2.7')
    assert.equal(refusal.status, 400)
    assert.match(refusal.text, /consul maint -service=ID/)
    for (const from of ['127.0.0.1', '::ffff:127.0.0.1', '::1', ''])
      assert.equal((await maintain(shared, true, from)).status, 200)
    assert.equal((await maintain(shared, false, '192.0.2.7')).status, 200)
    assert.equal((await maintain(ordinary, true, '192.0.2.7')).status, 200)
  })

  test('stream the log from the requested level until the client disconnects', async () => {
    const api = makeTestHttpApi()
    const onLeave: (() => void)[] = []
    const response = await api.stream('GET', '/v1/agent/monitor?loglevel=warn&logjson', (run) => onLeave.push(run))
    assert.equal(response.live, true)
    const lines = (response.body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]()
    api.log.info('not this')
    api.log.named('part').warn('this', { n: 1 })
    const { value } = await lines.next()
    assert.deepEqual(JSON.parse(Buffer.from(value).toString()), {
      '@level': 'warn',
      '@message': 'this',
      '@module': 'part',
      '@timestamp': JSON.parse(Buffer.from(value).toString())['@timestamp'],
      n: 1,
    })
    assert.equal(api.log.on('warn'), true)
    const last = lines.next()
    for (const run of onLeave) run()
    assert.equal((await last).done, true)
    assert.equal(api.log.on('warn'), false)
    assert.equal((await api.request('GET', '/v1/agent/monitor?loglevel=loud')).status, 400)
  })

  test('serve metrics, in Prometheus format only if retention is enabled', async () => {
    const api = makeTestHttpApi({ prometheus: true })
    api.metrics.counter('rpc.request', { 'a"b': 'c"d' }).add(2)
    api.metrics.sample('took').add(3)
    api.metrics.gauge('level', () => 1.5)
    const { text } = await api.request('GET', '/v1/agent/metrics?format=prometheus')
    assert.match(text, /^# HELP consul_level consul_level\n# TYPE consul_level gauge\nconsul_level 1.5\n/m)
    assert.match(text, /\nconsul_rpc_request\{a_b="c\\"d"\} 2\n/)
    assert.match(text, /\nconsul_took\{quantile="0.99"\} 3\nconsul_took_sum 3\nconsul_took_count 1\n/)
    const interval = JSON.parse((await api.request('GET', '/v1/agent/metrics')).text)
    assert.equal(interval.Timestamp, '1970-01-01 00:00:00 +0000 UTC')
    assert.deepEqual(interval.Points, [])
    assert.deepEqual(interval.Counters[0].Labels, { 'a"b': 'c"d' })
    const { status } = await makeTestHttpApi().request('GET', '/v1/agent/metrics?format=prometheus')
    assert.equal(status, 415)
  })
})

test('a service that the servers would refuse for what its checks repeat is not registered', async () => {
  const api = makeTestHttpApi()
  const register = async (service: object) => {
    const body = JSON.stringify({ Checks: Array(100).fill({ TTL: '1h' }), ...service })
    return (await api.request('PUT', '/v1/agent/service/register', { body })).status
  }
  assert.equal(await register({ Name: 'w'.repeat(4097) }), 400)
  assert.equal(await register({ Name: 'web', Tags: ['t'.repeat(200_000)] }), 413)
  assert.equal(await register({ Name: 'web', Checks: Array(4097).fill({ TTL: '1h' }) }), 413)
  assert.deepEqual(api.backend.self.services(), [])
  assert.equal(await register({ Name: 'web', Tags: ['t'.repeat(1000)] }), 200)
})

test('checks and tags that are added later count for the same limit', async () => {
  const api = makeTestHttpApi()
  const put = async (path: string, body: object) =>
    (await api.request('PUT', `/v1/agent/${path}`, { body: JSON.stringify(body) })).status
  const check = (Name: string) => put('check/register', { Name, ServiceID: 'web', TTL: '1h' })
  const service = (length: number, query = '') =>
    put(`service/register${query}`, { Name: 'web', Tags: ['t'.repeat(length)] })
  assert.equal(await service(1_000_000), 200)
  for (let n = 0; n < 16; n++) assert.equal(await check(`c${n}`), 200)
  assert.equal(await check('more'), 413)
  assert.equal(await check('c0'), 200)
  assert.equal(await service(1_100_000), 413)
  assert.equal(await service(1_100_000, '?replace-existing-checks'), 200)
})
