/** The topology of a mesh service: its upstreams and downstreams, their intentions, and proxy metrics. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { answer, beforeNextWrite } from './mesh-steps.ts'
import { type Prometheus, startPrometheus } from './prometheus.ts'

const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const ACL = `acl { enabled = true default_policy = "deny" tokens { initial_management = "${ROOT_TOKEN}" agent = "${ROOT_TOKEN}" } }`

/** A custom metrics provider written for Consul's UI. */
const CUSTOM_PROVIDER = `(function () {
  var provider = {
    options: {},
    init: function (options) {
      if (!options.metrics_proxy_enabled) throw new Error('no proxy')
      this.options = options
    },
    serviceRecentSummarySeries: function (service, dc, nspace, protocol, options) {
      return Promise.resolve({ unitSuffix: ' ' + this.options.unit, labels: { Total: 'All', Sold: 'Sold <b>there</b>' },
        data: [{ time: 1000, Sold: 1 }, { time: 2000, Sold: 7 }] })
    },
    serviceRecentSummaryStats: function (service, dc, nspace, protocol) {
      return this.options.fetch('/own/path?of=' + service, { headers: { 'X-Own': 'mine' } }).then(function (response) {
        return { stats: [{ label: 'HTTP', desc: '<b>' + service + '</b> &rarr; ' + nspace, value: response.status + '!' }] }
      })
    },
    upstreamRecentSummaryStats: function () {
      return Promise.resolve({ stats: { 'api.default.dc1': [{ label: 'UP', desc: 'up', value: '17' }] } })
    },
    downstreamRecentSummaryStats: function () { return Promise.resolve({ stats: {} }) }
  }
  window.consul.registerMetricsProvider('own', provider)
})()`

suite('mesh service page', { skip, timeout: 240_000 }, () => {
  const { open, errors } = browsing()
  let agent: AgentProcess
  let prometheus: Prometheus
  let folder = ''
  let root = ''
  const headers = { 'X-Consul-Token': ROOT_TOKEN }
  const put = async (path: string, body: object) => {
    const response = await agent.http('PUT', path, JSON.stringify(body), headers)
    assert.equal(response.status, 200, `${path}: ${response.body}`)
    return JSON.parse(response.body || 'null')
  }
  const configure = (uiConfig: object) =>
    writeFileSync(join(folder, 'ui.json'), JSON.stringify({ ui_config: { enabled: true, ...uiConfig } }))
  const register = (Name: string, Port: number, calls: string[]) => {
    const Upstreams = calls.map((DestinationName, i) => ({ DestinationName, LocalBindPort: Port + 1 + i }))
    return put('/v1/agent/service/register', { Name, Port, Connect: { SidecarService: { Proxy: { Upstreams } } } })
  }

  before(async () => {
    prometheus = await startPrometheus()
    folder = mkdtempSync(join(tmpdir(), 'proconsul-ui-'))
    const metrics_proxy = { base_url: `http://127.0.0.1:${prometheus.port}` }
    configure({ metrics_provider: 'prometheus', metrics_proxy })
    agent = await startAgentProcess(['-dev', '-node=x', `-hcl=${ACL}`, `-config-dir=${folder}`], { token: ROOT_TOKEN })
    root = `http://127.0.0.1:${agent.ports.http}/ui/dc1/`
    await put('/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
    await register('web', 4000, ['api', 'db'])
    await register('shop', 4100, ['web'])
    for (const name of ['api', 'db']) await register(name, name === 'api' ? 4200 : 4300, [])
    await put('/v1/connect/intentions/exact?source=web&destination=db', { Action: 'deny' })
    await put('/v1/connect/intentions/exact?source=shop&destination=web', { Action: 'allow' })
  })
  after(async () => {
    await agent?.kill()
    prometheus?.close()
    rmSync(folder, { recursive: true, force: true })
  })

  const openAs = async (token: string, path: string, options = {}) => {
    const page = await open(root, options)
    await page.evaluate((secret) => localStorage.setItem('proconsul.token', secret), token)
    await page.goto(`${root}${path}`)
    return page
  }

  test('shows downstreams and upstreams with their metrics, and can create a missing intention', async () => {
    const page = await openAs(ROOT_TOKEN, 'services/web/topology')
    const [callers, self, called] = ['.topology-callers', '.topology-self', '.topology-called'].map((part) =>
      page.locator(part),
    )
    await callers!.getByRole('link', { name: /shop/ }).waitFor()
    await callers!.getByText('Allowed').waitFor()
    await called!.getByRole('listitem').filter({ hasText: 'db' }).getByText('Denied').waitFor()
    // This pair has an explicit deny intention.
    assert.equal(await page.getByRole('button', { name: 'Allow web → db' }).count(), 0)

    await self!.getByText('1.23K/s').waitFor()
    await self!.getByRole('img', { name: /^The last 15 minutes: Successes .+\/s, Errors .+\/s$/ }).waitFor()
    await called!.getByRole('listitem').filter({ hasText: 'api' }).getByText('12.4 ms').waitFor()
    await called!.getByRole('listitem').filter({ hasText: 'db' }).getByText('80Kb/s').waitFor()
    await callers!.getByText('2.5%').waitFor()
    assert.ok(prometheus.queries.some((promql) => promql.includes('consul_source_service="web"')))
    await checkAccessible(page)

    const allow = page.getByRole('button', { name: 'Allow web → api' })
    await allow.focus()
    await page.keyboard.press('Enter')
    await answer(page, 'Create intention')
    await called!.getByRole('listitem').filter({ hasText: 'api' }).getByText('Allowed').waitFor()
    await called!.getByRole('link', { name: /api/ }).click()
    await page.getByRole('heading', { name: 'api', level: 1 }).waitFor()
    await page.getByRole('link', { name: 'Topology' }).click()
    await page.locator('.topology-callers').getByRole('link', { name: /web/ }).waitFor()
    assert.deepEqual(errors, [])
  })

  test('works at phone width, in dark mode and in Chinese', async () => {
    const viewport = { width: 360, height: 700 }
    const page = await openAs(ROOT_TOKEN, 'services/db/topology', { viewport, colorScheme: 'dark', locale: 'zh-CN' })
    await page.locator('.topology-callers').getByText('已拒绝').waitFor()
    await page.locator('.topology-self').getByText('连接', { exact: true }).waitFor()
    await checkAccessible(page)
    const overflow = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')
    assert.ok(overflow <= 0, `${overflow} pixels too wide`)
  })

  test('hides the allow button without permission, and explains hidden data', async () => {
    const rules =
      'service "web" { policy = "read" } service "api" { policy = "read" } node_prefix "" { policy = "read" }'
    const proxies = 'service "web-sidecar-proxy" { policy = "read" }'
    const { ID } = await put('/v1/acl/policy', { Name: 'looks', Rules: `${rules} ${proxies}` })
    const { SecretID } = await put('/v1/acl/token', { Policies: [{ ID }] })
    const deleted = await agent.http('DELETE', '/v1/connect/intentions/exact?source=web&destination=api', '', headers)
    assert.equal(deleted.status, 200)
    const page = await openAs(SecretID, 'services/web/topology')
    await page.locator('.topology-called').getByText('Denied').waitFor()
    await page.getByText('Some services are hidden by ACLs.').waitFor()
    // The metrics proxy requires read access to all services.
    await page.getByText(/^Failed to load metrics\s*Permission denied/).waitFor()
    assert.equal(await page.getByRole('button', { name: /^Allow/ }).count(), 0)
    await checkAccessible(page)
  })

  test('the allow button does not replace an intention that was created meanwhile', async () => {
    const page = await openAs(ROOT_TOKEN, 'services/web/topology')
    const exact = '/v1/connect/intentions/exact?source=web&destination=api'
    await page.getByRole('button', { name: 'Allow web → api' }).click()
    await beforeNextWrite(page, () => put(exact, { Action: 'deny' }))
    await answer(page, 'Create intention')
    await page.getByRole('button', { name: 'Open the existing intention' }).click()
    await page.getByRole('radio', { name: 'Deny', checked: true }).waitFor()
    assert.equal(JSON.parse((await agent.http('GET', exact, '', headers)).body).Action, 'deny')
  })

  test("a custom metrics provider works as in Consul's UI", async () => {
    writeFileSync(join(folder, 'own.js'), CUSTOM_PROVIDER)
    configure({
      metrics_provider: 'own',
      metrics_provider_files: [join(folder, 'own.js')],
      metrics_provider_options_json: '{ "unit": "pieces" }',
      metrics_proxy: { base_url: `http://127.0.0.1:${prometheus.port}`, path_allowlist: ['/own/path'] },
    })
    await put('/v1/agent/reload', {})
    const page = await openAs(ROOT_TOKEN, 'services/web/topology')
    await page.locator('.topology-self').getByText('200!').waitFor()
    await page.getByTitle('web → default').waitFor()
    await page.getByText('7 pieces').waitFor()
    await page.locator('.topology-called').getByText('17').waitFor()
    const script = await page.evaluate<string>('document.head.querySelector("script[src*=metrics-]").src')
    assert.match(script, /\/ui\/metrics-[0-9A-F]{8}\.js$/)
    assert.deepEqual(errors, [])
  })
})
