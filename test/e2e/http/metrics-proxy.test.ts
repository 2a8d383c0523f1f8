/**
 * The web UI's metrics proxy on a real agent, with a test server as the metrics backend. If REAL_CONSUL_1_16 is set,
 * the suite runs against Consul too.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const MANAGEMENT = '5f0c6d5e-3f5b-4a39-8a53-6c2f2a1d7c11'
const PROXY = '/v1/internal/ui/metrics-proxy'
const real = process.env.REAL_CONSUL_1_16

for (const command of real ? [undefined, real] : [undefined]) {
  const who = command === undefined ? 'Proconsul' : 'Consul'
  suite(`the metrics proxy of ${who}`, () => defineTests(command))
}

function defineTests(command: string | undefined): void {
  let agent: AgentProcess
  let folder = ''
  let port = 0
  const requests: IncomingMessage[] = []
  const backend = createServer((request, response) => {
    requests.push(request)
    if (request.url!.includes('moved')) response.writeHead(302, { Location: 'http://127.0.0.1:1/elsewhere' })
    else response.writeHead(request.url!.includes('bad') ? 422 : 200, { 'Set-Cookie': 'a=1', 'X-Backend': 'yes' })
    response.end(`you asked for ${request.url}`)
  })

  const configure = (uiConfig: object) =>
    writeFileSync(join(folder, 'ui.json'), JSON.stringify({ ui_config: { enabled: true, ...uiConfig } }))
  const reload = async () => assert.equal((await agent.http('PUT', '/v1/agent/reload', undefined, MANAGER)).status, 200)
  const get = (path: string, headers = {}) =>
    agent.http('GET', `${PROXY}${path}`, undefined, { ...MANAGER, ...headers })
  const statusOf = async (path: string) => (await get(path)).status
  const MANAGER = { 'X-Consul-Token': MANAGEMENT }

  before(async () => {
    await once(backend.listen(0, '127.0.0.1'), 'listening')
    port = (backend.address() as AddressInfo).port
    folder = mkdtempSync(join(tmpdir(), 'proconsul-metrics-'))
    configure({
      metrics_provider: 'prometheus',
      metrics_proxy: {
        base_url: `http://127.0.0.1:${port}/`,
        add_headers: [
          { name: 'Authorization', value: 'Bearer of-the-agent' },
          { name: 'X-Org', value: 'ours' },
          { name: 'X-Team', value: '运维, Büro' },
        ],
      },
    })
    const acl = `-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "${MANAGEMENT}" } }`
    const args = ['-dev', '-node=x', '-log-level=err', acl, '-hcl=ports { grpc_tls = -1 }', `-config-dir=${folder}`]
    agent = await startAgentProcess(args, { token: MANAGEMENT, ...(command !== undefined && { command }) })
  })
  after(async () => {
    await agent.kill()
    backend.closeAllConnections()
    backend.close()
    rmSync(folder, { recursive: true, force: true })
  })

  test('forwards queries with the configured headers and without the token', async () => {
    const { status, body, headers } = await get('/api/v1/query?query=up%7Ba%3D%22%2F%22%7D&time=1', {
      Authorization: 'Bearer of-the-user',
      Cookie: 'c=1',
      'X-Org': 'theirs',
      Accept: 'a/b',
    })
    assert.equal(status, 200)
    assert.equal(body, 'you asked for /api/v1/query?query=up%7Ba%3D%22%2F%22%7D&time=1')
    assert.deepEqual(headers['set-cookie'], ['a=1'])
    assert.equal(headers['x-backend'], 'yes')
    const { headers: got } = requests.at(-1)!
    const { authorization, cookie, accept, 'x-forwarded-for': from, 'x-org': org } = got
    assert.deepEqual(
      [authorization, cookie, accept, from, org],
      ['Bearer of-the-agent', 'c=1', 'a/b', '127.0.0.1', 'ours'],
    )
    assert.equal(Buffer.from(String(got['x-team']), 'latin1').toString(), '运维, Büro')
    assert.equal(got['x-consul-token'], undefined)
    assert.equal((await get('/api/v1/query?bad')).status, 422)
    const moved = await get('/api/v1/query?moved')
    assert.deepEqual([moved.status, moved.headers.location], [302, 'http://127.0.0.1:1/elsewhere'])
  })

  test('enforces the path allowlist, however the path is encoded', async () => {
    const before = requests.length
    const paths = ['/api/v1/status/config', '/api/v1/query/../status/config', '/api/v1/query/%2e%2e/status/config']
    paths.push('/api%2fv1%2Fstatus%2fconfig', '/%2e%2e/%2e%2e/x', '//api/v1/query', '/', '')
    for (const path of paths) {
      const status = await statusOf(path)
      // Either redirected to the cleaned path, as by Go's server, or rejected.
      assert.ok([301, 307, 400, 403].includes(status), `${path}: ${status}`)
    }
    assert.equal(requests.length, before)
    assert.equal(await statusOf('/api/v1%2Fquery'), 200)
    assert.equal((await agent.http('POST', `${PROXY}/api/v1/query`, 'x', MANAGER)).status, 405)
  })

  test('requires read access to all nodes and services, with the token in a header', async () => {
    const rules = ['node_prefix "" { policy = "read" }', 'service_prefix "" { policy = "read" }']
    const tokenFor = async (name: string, Rules: string) => {
      const policy = { Name: name, Rules }
      assert.equal((await agent.http('PUT', '/v1/acl/policy', JSON.stringify(policy), MANAGER)).status, 200)
      const created = await agent.http('PUT', '/v1/acl/token', JSON.stringify({ Policies: [{ Name: name }] }), MANAGER)
      return (JSON.parse(created.body) as { SecretID: string }).SecretID
    }
    const statusFor = async (headers: Record<string, string>, end = '') =>
      (await agent.http('GET', `${PROXY}/api/v1/query${end}`, undefined, headers)).status
    const both = await tokenFor('both', rules.join('\n'))
    assert.equal(await statusFor({ Authorization: `Bearer ${both}` }), 200)
    assert.equal(await statusFor({ 'X-Consul-Token': await tokenFor('nodes', rules[0]!) }), 403)
    assert.equal(await statusFor({ 'X-Consul-Token': await tokenFor('services', rules[1]!) }), 403)
    assert.equal(await statusFor({}), 403)
    assert.equal(await statusFor({}, `?token=${both}`), 403)
  })

  test('applies a reloaded configuration', async () => {
    configure({
      metrics_proxy: { base_url: `http://127.0.0.1:${port}/some/prefix`, path_allowlist: ['/some/prefix/ok'] },
    })
    await reload()
    assert.equal((await get('/ok')).body, 'you asked for /some/prefix/ok')
    assert.equal(await statusOf('/api/v1/query'), 403)
    configure({ metrics_proxy: { base_url: 'http://127.0.0.1:1' } })
    await reload()
    assert.equal(await statusOf('/anything'), 502)
    configure({})
    await reload()
    assert.equal(await statusOf('/anything'), 404)
    assert.match((await get('/anything')).body, /^Metrics proxy is not enabled/)
  })
}
