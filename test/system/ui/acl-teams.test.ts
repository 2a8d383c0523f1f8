/** A team's administrator creates, lists, rotates and deletes the team's tokens in the browser. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { AclToken } from '../../../src/api/index.ts'
import { runCommand } from '../../support/process.ts'
import { checkAccessible } from './accessibility.ts'
import { button, shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi } from './secured.ts'

suite('web UI: the tokens of a team', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  const withRole = (Name: string, Description: string) =>
    ui.must<AclToken>('PUT', '/v1/acl/token', { Description, Roles: [{ Name }] })
  const self = (secret: string) => ui.request('GET', '/v1/acl/token/self', undefined, secret)
  const dialog = () => page.getByRole('dialog')
  async function issuedSecret(): Promise<string> {
    await button(dialog(), /^Reveal/).click()
    return dialog().locator('.acl-secret').innerText()
  }
  async function rotate({ AccessorID }: AclToken, grace: string): Promise<void> {
    await page.goto(ui.url(`acls/tokens/${AccessorID}`))
    await button(page, 'Rotate').click()
    await dialog().getByLabel('Grace period').fill(grace)
    await button(dialog(), 'Rotate').click()
  }

  before(async () => {
    ui = await startSecuredUi()
    const env = { CONSUL_HTTP_ADDR: ui.origin, CONSUL_HTTP_TOKEN: MANAGEMENT }
    for (const team of ['pay', 'shop'])
      assert.equal((await runCommand(['acl', 'team', 'create', '-max-token-ttl=48h', team], { env })).code, 0)
    await withRole('shop-app', 'of the shop')
    page = await open(ui.url('acls'), ui.loggedIn((await withRole('pay-admin', 'of the administrator')).SecretID))
  })
  afterEach(() => assert.deepEqual(errors, []))
  after(() => ui?.stop())

  test('lists only its own, and creates one within the limit', async () => {
    await shown(page, 'of the administrator')
    assert.equal(await page.getByText(/of the shop|Anonymous/).count(), 0)
    await button(page, 'Create token').click()
    await dialog().getByLabel('Roles', { exact: true }).first().fill('-app')
    assert.equal(await page.getByRole('option').count(), 1)
    await page.getByRole('option', { name: 'pay-app' }).click()
    await dialog().getByLabel('Description').fill('checkout')
    await button(dialog(), 'Create token').click()
    await shown(dialog(), /must expire within 48h/)
    await checkAccessible(page)
    await dialog().getByLabel('Expires after').fill('24h')
    await button(dialog(), 'Create token').click()
    assert.match((await self(await issuedSecret())).body, /"Description":"checkout".*pay-app/)
    await checkAccessible(page)
    await button(dialog(), 'Done').click()
    await page.getByRole('link', { name: 'checkout' }).waitFor()
  })

  test('rotates one, and deletes it before the end of the grace', async () => {
    const old = await withRole('pay-app', 'worker')
    await rotate(old, '1h')
    assert.equal((await self(await issuedSecret())).status, 200)
    await button(dialog(), 'Done').click()
    await shown(page, 'This token has been rotated')
    assert.equal(await button(page, /^(Rotate|Clone|Save)$/).count(), 0)
    await button(page, 'Delete').click()
    await button(dialog(), 'Delete').click()
    await page.waitForURL(/acls\/tokens$/)
    assert.equal((await self(old.SecretID)).status, 403)
  })

  test('the secret outlasts the rotated token, but not the login', async () => {
    const old = await withRole('pay-app', 'leaked')
    await rotate(old, '0s')
    await button(page.locator('main'), 'Delete').waitFor({ state: 'detached' })
    const secret = await issuedSecret()
    assert.deepEqual([(await self(old.SecretID)).status, (await self(secret)).status], [403, 200])
    const other = await page.context().newPage()
    await other.goto(ui.url('services'))
    await other.evaluate("localStorage.removeItem('proconsul.token')")
    await page.getByText(secret).waitFor({ state: 'detached' })
  })
})
