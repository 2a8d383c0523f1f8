/** What a real browser can do to an agent on loopback: for a foreign page nothing, and for the agent's users all. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { type Consul, connect } from '../../../src/api/index.ts'
import { type Agent, startTestAgent } from '../../../src/testing.ts'
import { freePorts } from '../../support/process.ts'
import { startWorkerServer, type WorkerServer } from '../../support/read-workers.ts'
import { makeUntil } from '../../support/until.ts'
import { browsing, skip as noBrowser } from './browser.ts'
import { MANAGEMENT } from './secured.ts'

const skip = noBrowser || (spawnSync('nginx', ['-v']).error !== undefined && 'needs nginx on the PATH')

/** @returns the status, or 0 if the page may not see the response */
const statusOf = (page: Page, url: string, init: object = {}) =>
  page.evaluate<number>(`fetch('${url}', ${JSON.stringify(init)}).then(({ status }) => status, () => 0)`)

/** Serves the agent as in the guide, and on `passing` with the browser's `Host`. */
async function startNginx(agent: string, folder: string) {
  const { http: guide, dns: passing } = await freePorts()
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${folder};`)
  const server = (port: number, extra = '') =>
    `server { listen 127.0.0.1:${port}; location /consul/ { proxy_pass ${agent}/; ${extra} } }`
  const servers = server(guide) + server(passing, 'proxy_set_header Host $host;')
  const file = join(folder, 'nginx.conf')
  const http = `http { access_log off; ${temporary.join(' ')} ${servers} }`
  writeFileSync(file, `daemon off; master_process off; pid ${folder}/pid; events {} ${http}`)
  const child = spawn('nginx', ['-e', 'stderr', '-c', file], { stdio: ['ignore', 'ignore', 'inherit'] })
  const exited = once(child, 'exit')
  return { guide, passing, stop: () => child.kill('SIGKILL') && exited }
}

suite('foreign pages', { skip, timeout: 300_000 }, () => {
  const { open } = browsing(['--host-resolver-rules=MAP * 127.0.0.1', '--no-proxy-server'])
  const until = makeUntil(30_000, () => '')
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-nginx-'))
  const site = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<body>'))
  const siteOf = (name: string) => `http://${name}:${(site.address() as AddressInfo).port}`
  const agentAs = (name: string) => `http://${name}:${new URL(agent.http).port}`
  let agent: Agent
  let consul: Consul
  let secured: WorkerServer
  let nginx: Awaited<ReturnType<typeof startNginx>>

  before(async () => {
    await once(site.listen(0, '127.0.0.1'), 'listening')
    agent = await startTestAgent({
      config: {
        http_config: { response_headers: { 'Access-Control-Allow-Origin': siteOf('app.example') } },
        proconsul: { allowed_http_hosts: ['listed.example'] },
      },
    })
    consul = connect({ address: agent.http })
    await consul.kv.put('secret', 'value')
    nginx = await startNginx(agent.http, folder)
    await until('nginx listens', () => fetch(`http://127.0.0.1:${nginx.passing}`).then(Boolean, () => false))
    const tokens = { initial_management: MANAGEMENT, default: MANAGEMENT }
    const settings = { acl: { enabled: true, default_policy: 'deny', tokens }, ui_config: { enabled: true } }
    secured = await startWorkerServer({ min: 1, max: 1 }, settings)
    await secured.put('/v1/kv/secret', 'value')
  })
  after(async () => {
    site.close().closeAllConnections()
    await Promise.all([nginx?.stop(), agent?.stop(), secured?.stop()])
    rmSync(folder, { recursive: true })
  })

  const query = (Name: string) => ({ method: 'POST', body: JSON.stringify({ Name, Service: { Service: 'web' } }) })
  const queries = async () => (await consul.query.list()).value.map(({ Name }) => Name)

  test('a foreign page writes nothing, by fetch or by a form, directly or through nginx', async () => {
    for (const origin of [siteOf('evil.example'), siteOf('127.0.0.1')]) {
      for (const root of [agent.http, agentAs(hostname()), `http://ui.example:${nginx.guide}/consul`]) {
        const page = await open(origin)
        await statusOf(page, `${root}/v1/query`, { ...query('fetch'), mode: 'no-cors' })
        await statusOf(page, `${root}/v1/query`, { ...query('hidden'), mode: 'no-cors', referrerPolicy: 'no-referrer' })
        await statusOf(page, `${root}/v1/query`, { ...query('marked'), headers: { 'X-Requested-With': 'fetch' } })
        await statusOf(page, `${root}/v1/kv/secret`, { method: 'DELETE' })
        const field = `<input name='{"Service":{"Service":"web"},"Name":"form' value='"}'>`
        await page.setContent(`<form method=post enctype=text/plain action=${root}/v1/query>${field}<button>Go</form>`)
        await page.getByRole('button').click()
        await page.getByText('a page of another origin').waitFor()
        await page.context().close()
      }
    }
    assert.deepEqual(await queries(), [])
    assert.notEqual((await consul.kv.get('secret')).value, null)
  })

  test('a page under a rebound name reads and writes nothing, and the UI names the setting', async () => {
    const page = await open(`${agentAs('evil.example')}/ui/dc1/services`)
    await page.getByText('proconsul.allowed_http_hosts').first().waitFor()
    const disguised = { 'User-Agent': 'curl/8', 'Accept-Language': '', 'Sec-Fetch-Mode': 'cors', Range: 'bytes=0-' }
    for (const url of ['/v1/kv/secret', '/v1/snapshot', '/v1/follow?url=/v1/kv/secret'])
      for (const init of [{}, { headers: disguised, referrerPolicy: 'no-referrer' }])
        assert.equal(await statusOf(page, url, init), 403, url)
    assert.equal(await statusOf(page, '/v1/kv/secret?token=any', { method: 'DELETE' }), 403)
  })

  test('the UI reads and writes under its own names and behind nginx, also from a link on another site', async () => {
    const proxied = [`http://ui.example:${nginx.guide}/consul`, `http://listed.example:${nginx.passing}/consul`]
    for (const [at, root] of [
      agent.http,
      agentAs(hostname()),
      agentAs('consul.service.consul'),
      ...proxied,
    ].entries()) {
      await consul.catalog.register({ Node: `n${at}`, Address: '127.0.0.1' })
      const page = await open(siteOf('wiki.example'))
      await page.setContent(`<a href="${root}/ui/dc1/nodes/n${at}">Node</a>`)
      await page.getByRole('link').click()
      await page.getByRole('button', { name: 'Drain', exact: true }).click()
      await page.getByRole('dialog').getByLabel('Reason').fill('reboot')
      await page.keyboard.press('Enter')
      await page.getByText(`The node n${at} is drained`).waitFor()
      assert.equal(await statusOf(page, `${root}/v1/kv/a`, { method: 'PUT' }), 200)
      await page.context().close()
    }
  })

  test('an origin that response_headers allows reads and writes', async () => {
    const page = await open(siteOf('app.example'))
    assert.equal(await statusOf(page, `${agent.http}/v1/kv/secret`), 200)
    assert.equal(await statusOf(page, `${agent.http}/v1/query`, query('allowed')), 200)
    assert.deepEqual(await queries(), ['allowed'])
  })

  test("a foreign name does not get the default token, on any thread, but a user's token works", async () => {
    const page = await open(`http://public.example:${secured.ports.http}/ui/dc1/kv`)
    const reads = (query: string) =>
      Promise.all(Array.from({ length: 12 }, (_, at) => statusOf(page, `/v1/kv/secret?${query}&n=${at}`)))
    for (const query of ['', 'token=anonymous', 'token=unknown'])
      assert.deepEqual([...new Set(await reads(query))], [403])
    assert.deepEqual([...new Set(await reads(`token=${MANAGEMENT}`))], [200])
    await page.getByRole('main').getByRole('button', { name: 'Log in' }).click()
    await page.getByRole('dialog').getByLabel('Token').fill(MANAGEMENT)
    await page.keyboard.press('Enter')
    await page.getByRole('link', { name: 'secret', exact: true }).waitFor()
  })

  test('over HTTP/2, the UI works under any name, and a foreign page is refused', async () => {
    const root = `https://public.example:${secured.ports.https}`
    const own = await open(`${root}/ui/dc1/kv`, { ignoreHTTPSErrors: true })
    await own.getByRole('link', { name: 'secret', exact: true }).waitFor()
    assert.equal(await own.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"), 'h2')
    const foreign = await open(siteOf('evil.example'), { ignoreHTTPSErrors: true })
    await statusOf(foreign, `${root}/v1/query`, { ...query('foreign'), mode: 'no-cors' })
    assert.equal(await statusOf(own, '/v1/query', query('own')), 200)
    const stored: { Name: string }[] = JSON.parse((await secured.main('GET', '/v1/query')).body)
    assert.deepEqual(
      stored.map(({ Name }) => Name),
      ['own'],
    )
  })
})
