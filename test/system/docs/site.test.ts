/** Builds the manual's site, serves it as plain files under a path, and navigates and searches it in a browser. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { buildSite } from '../../../scripts/site/build.ts'
import { sitePathOf } from '../../../scripts/site/links.ts'
import { readManual } from '../../../src/cli/manual/pages.ts'
import { sectionsOf } from '../../../src/cli/manual/sections.ts'
import { installed, needs } from '../../support/programs.ts'
import { browsing, skip } from '../ui/browser.ts'

const generator = installed('site')
const BASE = '/manual/'
const TYPES: Record<string, string> = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css' }

suite("the manual's site", { skip: skip || (generator === undefined && needs('site')) }, () => {
  const { open, errors } = browsing()
  const output = mkdtempSync(join(tmpdir(), 'proconsul-site-test-'))
  const files = new Map<string, Buffer>()
  const server = createServer(({ url }, response) => {
    const path = url!.replace(/\/$/, '/index.html')
    response.writeHead(files.has(path) ? 200 : 404, { 'Content-Type': TYPES[extname(path)] ?? '' }).end(files.get(path))
  })
  const home = () => `http://127.0.0.1:${(server.address() as AddressInfo).port}${BASE}`

  before(async () => {
    buildSite({ generator: generator!, output, base: BASE })
    for (const path of globSync('**/*.*', { cwd: output })) files.set(BASE + path, readFileSync(join(output, path)))
    await once(server.listen(0, '127.0.0.1'), 'listening')
  })
  after(() => {
    server.close()
    rmSync(output, { recursive: true, force: true })
    assert.deepEqual(errors, [])
  })

  async function visit(path: string) {
    const page = await open(home() + path, { viewport: { width: 1400, height: 900 } })
    // Until then, the buttons do nothing.
    await page.waitForFunction("document.querySelector('#app').__vue_app__ !== undefined")
    return page
  }

  test('has every page, with the anchors that links use', () => {
    const missing = [...readManual()].flatMap(([path, text]) => {
      const html = String(files.get(`${BASE}docs/${sitePathOf(path).replace(/md$/, 'html')}`))
      return sectionsOf(text).flatMap(({ anchor }) => (html.includes(` id="${anchor}"`) ? [] : `${path}#${anchor}`))
    })
    assert.deepEqual(missing, [])
  })

  test('leads to a guide by the sidebar', async () => {
    const page = await visit('')
    const sidebar = page.getByRole('navigation', { name: 'Sidebar' })
    await sidebar.getByText('Deploy', { exact: true }).click()
    await sidebar.getByRole('link', { name: 'Ports and firewalls' }).click()
    await page.getByRole('heading', { name: 'Firewall rules' }).waitFor()
  })

  for (const [query, found] of [
    ['firewall rules', 'guides/ports.html#firewall-rules'],
    ['kv_max_value_size', 'reference/configuration/agent.html'],
    ['健康检查', 'zh-CN/services.html'],
    // This word occurs in the middle of a clause.
    ['续期', 'zh-CN/secured-cluster.html'],
  ] as const) {
    test(`finds "${query}" without another host`, async () => {
      const page = await visit('docs/zh-CN/')
      await page.getByRole('button', { name: 'Search' }).click()
      await page.getByRole('searchbox').fill(query)
      await page.getByRole('listbox').locator(`a[href*="${found}"]`).first().click()
      await page.waitForURL(({ href }) => href.includes(found))
      await page.getByRole('main').getByText(query).first().waitFor()
      const loaded = await page.evaluate<string[]>("performance.getEntriesByType('resource').map(({ name }) => name)")
      assert.deepEqual([...new Set(loaded.map((url) => new URL(url).origin))], [new URL(home()).origin])
    })
  }

  test('shows templates as text, and draws diagrams', async () => {
    await (await visit('docs/reference/configuration.html')).getByText('{{ GetPrivateIP }}').first().waitFor()
    await (await visit('docs/architecture.html')).locator('figure svg').getByText('state store').waitFor()
  })
})
