/** A drain is never started, shortened or lost from sight by accident. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { Drain } from '../../../src/api/index.ts'
import { button, shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'
import { answer } from './mesh-steps.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'
import { visit } from './tables.ts'

suite('drains', { skip, timeout: 300_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  const drains = () => ui.must<Drain[]>('GET', '/v1/drains')
  const register = (Node: string, Service: string) =>
    ui.must('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.1', Service: { Service } })

  before(async () => {
    ui = await startSecuredUi()
    await register('n1', 'web')
    page = await open(ui.url('services/web/instances/n1/web'), ui.loggedIn())
  })
  afterEach(() => assert.deepEqual(errors, []))
  after(() => ui?.stop())

  test('Enter, pressed again, does not drain the last instance', async () => {
    await button(page, 'Drain').click()
    await page.getByLabel('Reason').fill('bad disk')
    await page.getByLabel('Your name').fill('ann')
    await page.keyboard.press('Enter')
    await shown(page, 'No healthy instance of web would remain')
    await page.keyboard.press('Enter')
    await button(page, 'Drain anyway').waitFor({ state: 'detached' })
    assert.deepEqual(await drains(), [])
    await answer(page, 'Drain')
    await answer(page, 'Drain anyway')
    await button(page, 'Stop drain').waitFor()
  })

  test('a drain that would shorten another one is refused, and one with another reason is separate', async () => {
    await button(page, 'Drain').click()
    await shown(page.getByRole('dialog'), 'ann: bad disk')
    await page.getByLabel('Reason').fill('bad disk')
    await page.getByLabel('Your name').fill('ann')
    await page.getByRole('dialog').getByLabel('Ends').selectOption('15m')
    await answer(page, 'Drain')
    await shown(page, 'To shorten it, stop it')
    await page.getByLabel('Reason').fill('deploy')
    await answer(page, 'Drain')
    await button(page, 'Stop drain').nth(1).waitFor()
    assert.deepEqual((await drains()).map(({ Reason, EndsAt }) => `${Reason} ${EndsAt === null}`).sort(), [
      'bad disk true',
      'deploy false',
    ])
  })

  test("the drain of a stopped agent's node is listed and can be stopped", async () => {
    await register('stopped', 'db')
    await ui.must('POST', '/v1/drains', { Node: 'stopped', Reason: 'new kernel', Force: true })
    await ui.must('PUT', '/v1/catalog/deregister', { Node: 'stopped' })
    for (const path of ['nodes/stopped', 'services/db/instances/stopped/db', 'overview']) {
      await visit(page, ui.url(path))
      await page
        .getByRole('status')
        .filter({ hasText: /node stopped is drained.*not in the catalog.*new kernel/ })
        .waitFor()
    }
    await page
      .getByRole('listitem')
      .filter({ hasText: /Deregistered.*stopped/ })
      .waitFor()
    assert.equal(await page.getByText('Maintenance ended').count(), 0)

    const { SecretID } = await ui.token('node "stopped" { policy = "write" }')
    const narrow = await open(ui.url('overview'), ui.loggedIn(SecretID))
    await button(narrow, 'Stop drain').click()
    await answer(narrow, 'Stop drain')
    await button(page, 'Stop drain').waitFor({ state: 'detached' })
    await narrow.context().close()
  })

  test("another token's drain is not renewed, one's own is extended, and a number is no author", async () => {
    const { SecretID } = await ui.token('service "web" { policy = "write" } node_prefix "" { policy = "read" }')
    await visit(page, ui.url('services/web/instances/n1/web'))
    const narrow = await open(page.url(), ui.loggedIn(SecretID))
    async function drain(reason: string, author: string, ends: string, others: number): Promise<void> {
      await button(narrow, 'Drain').click()
      await narrow
        .getByRole('list', { name: 'Existing drains' })
        .getByRole('listitem')
        .nth(others - 1)
        .waitFor()
      await narrow.getByLabel('Reason').fill(reason)
      await narrow.getByLabel('Your name').fill(author)
      await narrow.getByRole('dialog').getByLabel('Ends').selectOption(ends)
      await answer(narrow, 'Drain')
    }
    await drain('bad disk', 'ann', '15m', 2)
    await narrow.getByRole('dialog').waitFor({ state: 'detached' })
    await drain('bad disk', 'ann', '2h', 3)
    await answer(narrow, 'Extend drain')
    await button(narrow, 'Cancel').last().waitFor({ state: 'detached' })
    await narrow.context().close()
    for (const Reason of ['one', 'two']) await ui.must('POST', '/v1/drains', { Node: 'n1', ServiceName: 'web', Reason })
    await button(page, 'Stop drain').nth(4).waitFor()
    assert.equal(await page.getByText('(2)', { exact: true }).count(), 0)
    for (const { ID } of await drains()) await ui.must('DELETE', `/v1/drains/${ID}`)
  })

  test('Cancel ends a drain whose dry run hangs', async () => {
    await page.route('**/v1/drains*', (route) => (route.request().method() === 'POST' ? undefined : route.fallback()))
    await button(page, 'Drain').click()
    await page.getByLabel('Reason').fill('oops')
    const sent = page.waitForRequest((request) => request.method() === 'POST' && request.url().includes('/v1/drains'))
    await answer(page, 'Drain')
    const dryRun = await sent
    await page.locator('dialog [aria-busy=true]').waitFor()
    const aborted = page.waitForEvent('requestfailed', (request) => request === dryRun)
    await answer(page, 'Cancel')
    await aborted
    await page.unrouteAll()
    assert.deepEqual(await drains(), [])
  })

  test('the Chinese dialogs have no English', async () => {
    await register('甲', '乙')
    const chinese = await open(ui.url('services/乙/instances/甲/乙'), { ...ui.loggedIn(), locale: 'zh-CN' })
    async function checkText(expected: string): Promise<void> {
      await shown(chinese.getByRole('dialog'), expected)
      const text = (await chinese.getByRole('dialog').allTextContents()).join()
      assert.doesNotMatch(text.replace(/dc1|[0-9a-f-]{36}/g, ''), /[a-z]/i)
    }
    await button(chinese, '摘流').click()
    await chinese.getByLabel('原因').fill('长'.repeat(600))
    await answer(chinese, '摘流')
    await checkText('最多 512 个字符')
    await chinese.getByLabel('原因').fill('重启')
    await answer(chinese, '摘流')
    await checkText('将不再有健康的实例')
    await answer(chinese, '仍然摘流')
    await button(chinese, '停止摘流').click()
    await checkText('重启')
    await answer(chinese, '停止摘流')
    await button(chinese, '停止摘流').waitFor({ state: 'detached' })
  })
})
