/** The timeline shows a service that no longer exists, with the cause, and treats names as text. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { startSecuredUi } from './secured.ts'

suite('history', { skip, timeout: 300_000 }, () => {
  const { open, errors } = browsing()

  test("a service's page leads to its timeline, which follows its removal", async (t) => {
    const ui = await startSecuredUi()
    t.after(() => ui.stop())
    const ID = '<img src=x onerror=alert(1)>'
    const Check = { CheckID: 'probe', Name: 'Probe', ServiceID: ID, Status: 'critical', Output: '<b>refused</b>' }
    await ui.must('PUT', '/v1/catalog/register', {
      Node: 'x',
      Address: '10.0.0.1',
      Service: { Service: 'gone', ID },
      Check,
    })
    const page = await open(ui.url('services/gone'), ui.loggedIn())
    await page.locator('main').getByRole('link', { name: 'History' }).click()
    const items = page.getByRole('list', { name: 'History' }).getByRole('listitem')
    await items.filter({ hasText: '<b>refused</b>' }).waitFor()
    await ui.must('PUT', '/v1/catalog/deregister', { Node: 'x', ServiceID: ID })
    await items.filter({ hasText: /Deregistered.*<img.*Requested · token .* · from 127\./ }).waitFor()
    await checkAccessible(page)
    await page.getByLabel('Service', { exact: true }).fill('')
    await page.getByRole('button', { name: 'Show' }).click()
    await items.filter({ hasText: 'Became leader' }).first().waitFor()
    if (process.env.SHOT) await page.screenshot({ path: process.env.SHOT })
    assert.deepEqual(errors, [])
  })
})
