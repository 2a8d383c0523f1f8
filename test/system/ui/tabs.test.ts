/** Twenty tabs stay live over plain HTTP/1.1, where the browser opens at most six connections to the agent. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { browsing, skip } from './browser.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi } from './secured.ts'

suite('many tabs', { skip, timeout: 300_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  before(async () => {
    ui = await startSecuredUi()
  })
  after(() => ui?.stop())

  const register = (service: string, node: string) =>
    ui.must('PUT', '/v1/catalog/register', { Node: node, Address: '10.0.0.1', Service: { Service: service } })
  const shows = (page: Page, text: string) => page.locator('main').getByText(text).first().waitFor()

  test('twenty tabs load, follow their own data, and leave connections for a write', async () => {
    const names = Array.from({ length: 20 }, (_, i) => `service-${i}`)
    for (const name of names) await register(name, 'first-node')
    const context = (await open('about:blank', ui.loggedIn())).context()
    const tabs: Page[] = []
    for (const name of names) {
      const tab = await context.newPage()
      tabs.push(tab)
      await tab.goto(ui.url(`services/${name}/instances`))
      await shows(tab, 'first-node')
    }
    const status = await tabs[0]!.evaluate(
      async ([url, token]) => (await fetch(url!, { method: 'PUT', headers: { 'X-Consul-Token': token! } })).status,
      [`${ui.origin}/v1/kv/written`, MANAGEMENT],
    )
    assert.equal(status, 200)
    // The first tab started the worker, which must outlive it.
    await tabs[0]!.close()
    for (const name of names) await register(name, `node-of-${name}`)
    for (const [i, tab] of tabs.entries()) if (i > 0) await shows(tab, `node-of-service-${i}`)
    await context.close()
  })

  test('a browser without shared workers is live too', async () => {
    const page = await open('about:blank', ui.loggedIn())
    await page.addInitScript('delete window.SharedWorker')
    await page.goto(ui.url('services'))
    await shows(page, 'consul')
    await register('added-later', 'first-node')
    await shows(page, 'added-later')
    assert.deepEqual(errors, [])
    await page.context().close()
  })
})
