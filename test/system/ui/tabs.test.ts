/**
 * What the browser itself does to the UI: many tabs on its six HTTP/1.1 connections, a login in another tab, and the
 * Back and Forward buttons.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page, Route } from 'playwright-core'
import { browsing, skip } from './browser.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi } from './secured.ts'

suite('tabs and history', { skip, timeout: 300_000 }, () => {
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

  test("a response for the previous token is not shown after another tab's login", async () => {
    // These nodes make the list too large for the stream, so that it is downloaded in a request of its own.
    const NodeMeta = Object.fromEntries(Array.from({ length: 64 }, (_, i) => [`key-${i}`, 'x'.repeat(512)]))
    for (let i = 0; i < 130; i++) {
      await ui.must('PUT', '/v1/catalog/register', { Node: `a-secret-${i}`, Address: '10.0.0.2', NodeMeta })
    }
    await register('visible', 'visible-1')
    const { SecretID } = await ui.token('node_prefix "visible" { policy = "read" }')
    const page = await open('about:blank', ui.loggedIn())
    const held = Promise.withResolvers<Route>()
    await page.route('**/v1/internal/ui/nodes*', held.resolve)
    await page.goto(ui.url('nodes'))
    const route = await held.promise
    await page.evaluate(`new MutationObserver(() => { window.leaked ||= document.body.innerHTML.includes('a-secret') })
      .observe(document.body, { childList: true, subtree: true, characterData: true })`)

    const other = await page.context().newPage()
    await other.goto(ui.url('intentions'))
    await other.evaluate(`localStorage.setItem('proconsul.token', '${SecretID}')`)
    await shows(page, 'visible-1')
    await route.continue()
    await (await route.request().response())?.finished()
    await register('visible', 'visible-2')
    await shows(page, 'visible-2')
    assert.equal(await page.evaluate('window.leaked'), false)
    await page.context().close()
    for (let i = 0; i < 11; i++) await ui.must('PUT', '/v1/catalog/deregister', { Node: `a-secret-${i}` })
  })

  test('Back and Forward ask before they discard unsaved changes', async () => {
    const page = await open(ui.url('acls/policies'), ui.loggedIn())
    const description = page.getByLabel('Description')
    const follow = (path: string) => page.locator(`a[href$="/${path}"]`).first().click()
    const move = async (steps: number, answer: 'accept' | 'dismiss') => {
      const asked = page.waitForEvent('dialog').then((dialog) => dialog[answer]())
      await page.evaluate(`history.go(${steps})`)
      await asked
    }
    await follow('acls/policies/create')
    await description.waitFor()
    await follow('nodes')
    await page.goBack()
    await description.fill('not saved')
    for (const steps of [-1, 1]) {
      await move(steps, 'dismiss')
      await ui.until('the move is undone', () => page.evaluate("location.pathname.endsWith('/policies/create')"))
      assert.equal(await description.inputValue(), 'not saved')
    }
    await move(-1, 'accept')
    await shows(page, 'global-management')
    assert.equal(page.url(), ui.url('acls/policies'))
    await page.context().close()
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
