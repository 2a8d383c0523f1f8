/**
 * Takes the screenshots for docs/guides/web-ui.md from a running agent with sample data: `node --conditions=proconsul-source
 * scripts/screenshots.ts`, after `npm run build:ui` and with chromium on the PATH.
 */
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { chromium } from 'playwright-core'
import { settled, startAgentProcess } from '../test/support/process.ts'
import { BROWSER, QUIET } from '../test/system/ui/browser.ts'

const OUT = resolve(import.meta.dirname, '../docs/images')

/** For each service: its nodes, tags, port, and the status of each instance. */
const SERVICES: Readonly<Record<string, [nodes: string[], tags: string[], port: number, states: string[]]>> = {
  cart: [['app-1', 'app-2'], ['v41'], 8081, ['passing', 'passing']],
  checkout: [['app-1', 'app-2', 'app-3'], ['v12', 'canary'], 8080, ['passing', 'passing', 'critical']],
  mail: [['app-3'], ['smtp'], 587, ['warning']],
  postgres: [['db-1', 'db-2'], ['primary', 'v17'], 5432, ['passing', 'passing']],
  search: [['app-2', 'app-3'], ['v8'], 9200, ['passing', 'passing']],
  web: [['app-1', 'app-2', 'app-3'], ['https', 'v203'], 443, ['passing', 'passing', 'passing']],
}
const OUTPUT: Readonly<Record<string, string>> = {
  passing: 'HTTP GET /health: 200 OK',
  warning: 'HTTP GET /health: 429 Too Many Requests',
  critical: 'HTTP GET /health: 503 Service Unavailable: no connection to postgres',
}
const KEYS: Readonly<Record<string, string>> = {
  'shop/settings.yaml': [
    '# Read by all instances of the shop',
    'currency: EUR',
    'checkout:',
    '  retries: 3',
    '  timeout: "2s"',
    '  providers:',
    '    - card',
    '    - invoice',
  ].join('\n'),
  'shop/features/new-search': 'true',
  'shop/maintenance': 'false',
}
const PAGES: Readonly<Record<string, string>> = {
  services: 'services',
  service: 'services/checkout',
  'key-value': 'kv/shop/settings.yaml?edit=1',
}

const agent = await startAgentProcess(['-dev', '-node=server-1', '-log-level=error'])
const browser = await chromium.launch({ executablePath: BROWSER!, args: QUIET })
try {
  await settled(agent, 'server-1')
  const nodes = [...new Set(Object.values(SERVICES).flatMap(([names]) => names))].sort()
  for (const [name, [on, Tags, Port, states]] of Object.entries(SERVICES)) {
    for (const [n, node] of on.entries()) {
      const ID = `${name}-${n + 1}`
      const Status = states[n]!
      const body = {
        Node: node,
        Address: `10.0.1.${10 + nodes.indexOf(node)}`,
        Service: { ID, Service: name, Tags, Port, Meta: { team: 'shop' } },
        Check: { CheckID: `service:${ID}`, Name: 'answers', ServiceID: ID, Status, Output: OUTPUT[Status] },
      }
      await agent.http('PUT', '/v1/catalog/register', JSON.stringify(body))
    }
  }
  for (const [key, value] of Object.entries(KEYS)) await agent.http('PUT', `/v1/kv/${key}`, value)
  mkdirSync(OUT, { recursive: true })
  const context = await browser.newContext({ colorScheme: 'light', viewport: { width: 1100, height: 620 } })
  const page = await context.newPage()
  for (const [name, path] of Object.entries(PAGES)) {
    await page.goto(`http://127.0.0.1:${agent.ports.http}/ui/dc1/${path}`)
    await page
      .locator('main')
      .getByRole(name === 'key-value' ? 'textbox' : 'heading')
      .first()
      .waitFor()
    while ((await page.getByText('Loading…').count()) > 0) await page.waitForTimeout(50)
    await page.screenshot({ path: join(OUT, `web-ui-${name}.png`), animations: 'disabled' })
  }
} finally {
  await browser.close()
  await agent.kill()
}
