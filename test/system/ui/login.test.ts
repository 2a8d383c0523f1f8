/** Logging in and out of the web UI, with a token or through an OIDC provider, and what happens when a token ends. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import type { AclToken } from '../../../src/api/index.ts'
import { type Provider, startProvider } from '../../support/identity-providers.ts'
import { checkAccessible } from './accessibility.ts'
import { button, editable, field, shown } from './acl-steps.ts'
import { browsing, skip } from './browser.ts'
import { MANAGEMENT, type SecuredUi, startSecuredUi, type TestToken } from './secured.ts'

const NOT_LONG = process.env.PROCONSUL_LONG_TESTS === undefined && 'needs PROCONSUL_LONG_TESTS=1'
const ADMIN = { Policies: [{ Name: 'global-management' }] }

const storedToken = (page: Page) => page.evaluate<string | null>("localStorage.getItem('proconsul.token')")
const dialogOf = (page: Page) => page.getByRole('dialog', { name: 'Log in' })

async function enter(page: Page, secret: string): Promise<void> {
  await dialogOf(page).getByLabel('Token').fill(secret)
  await page.keyboard.press('Enter')
}

suite('web UI: login', { skip, timeout: 600_000 }, () => {
  const browser = browsing()
  let ui: SecuredUi
  let provider: Provider
  let page: Page
  const put = <T>(path: string, body: object) => ui.must<T>('PUT', `/v1/acl/${path}`, body)
  async function open(path: string, secret?: string): Promise<void> {
    page = await browser.open(ui.url(path), secret === undefined ? {} : ui.loggedIn(secret))
  }

  before(async () => {
    ui = await startSecuredUi()
    provider = await startProvider()
    const { id, secret } = provider.client
    const method = (Name: string, DisplayName: string, redirect: string) =>
      put('auth-method', {
        Name,
        DisplayName,
        Type: 'oidc',
        Config: {
          OIDCDiscoveryURL: provider.url,
          OIDCClientID: id,
          OIDCClientSecret: secret,
          AllowedRedirectURIs: [redirect],
          ListClaimMappings: { groups: 'groups' },
        },
      })
    await method('sso', 'Company', `${ui.origin}/ui/oidc/callback`)
    await method('cli-only', '', 'http://localhost:8550/oidc/callback')
    const Selector = '"ops" in list.groups'
    await put('binding-rule', { AuthMethod: 'sso', BindType: 'policy', BindName: 'global-management', Selector })
  })
  afterEach(async () => {
    await page?.context().close()
    assert.deepEqual(browser.errors, [])
  })
  after(() => Promise.all([ui?.stop(), provider?.close()]))

  test('asks an anonymous user to log in, and stores only a valid token', async () => {
    const token = await put<AclToken>('token', { Description: 'on call', ...ADMIN })
    await open('acls/tokens')
    await shown(page, 'Log in to see this')
    await button(page.locator('main'), 'Log in').click()
    for (const [wrong, reason] of [
      [token.AccessorID, 'No token has this secret ID'],
      ['令牌', 'This is not a secret ID'],
    ]) {
      await enter(page, wrong!)
      await shown(dialogOf(page).getByRole('alert'), reason!)
      assert.equal(await storedToken(page), null)
    }
    await checkAccessible(page)
    await enter(page, ` ${token.SecretID} `)
    await page.getByRole('link', { name: 'Create token' }).waitFor()
    assert.equal(await storedToken(page), token.SecretID)

    await button(page, 'Account: on call').click()
    await shown(page.locator('.login-identity'), token.AccessorID)
    await checkAccessible(page)
    await button(page, 'Log out').click()
    await shown(page, 'Log in to see this')
    assert.equal(await page.getByRole('link', { name: 'Create token' }).count(), 0)
    assert.equal(await storedToken(page), null)
    await ui.must('GET', '/v1/acl/token/self', undefined, token.SecretID)
  })

  test("a service's page shows an anonymous user no error beside the request to log in", async () => {
    await open('services/consul/instances')
    await button(page.locator('main'), 'Log in').waitFor()
    assert.doesNotMatch(await page.locator('main').innerText(), /Permission denied/)
  })

  test("the previous token's permissions are not shown while the next one's are unknown", async () => {
    const reader = await ui.token('acl = "read"')
    await open('acls/policies', MANAGEMENT)
    await page.getByRole('link', { name: 'Create policy' }).waitFor()
    await page.route('**/v1/internal/acl/authorize*', () => {})
    await button(page, /^Account/).click()
    await button(page, 'Use another token').click()
    await enter(page, reader.SecretID)
    await button(page, `Account: ${reader.AccessorID.slice(0, 8)}`).waitFor()
    assert.equal(await page.getByRole('link', { name: 'Create policy' }).count(), 0)
  })

  async function keepsInput(token: AclToken, end: () => Promise<unknown>, reason: string): Promise<void> {
    const Name = `typed-${token.AccessorID}`
    await open('acls/policies/create', token.SecretID)
    page.setDefaultTimeout(120_000)
    await editable(page)
    await field(page, 'Name').fill(Name)
    await end()
    await shown(dialogOf(page), reason)
    await enter(page, MANAGEMENT)
    await button(page, 'Save').click()
    await page.getByRole('heading', { name: Name }).waitFor()
  }

  test('a deleted token opens the login dialog, and unsaved input is kept', async () => {
    const token = await put<AclToken>('token', ADMIN)
    await keepsInput(token, () => ui.must('DELETE', `/v1/acl/token/${token.AccessorID}`), 'Your token has been deleted')
  })

  test('so does a token that expires', { skip: NOT_LONG }, async () => {
    const token = await put<AclToken>('token', { ...ADMIN, ExpirationTTL: '1m' })
    await keepsInput(token, async () => {}, 'Your token has expired')
  })

  test('logging out asks about unsaved input, and then discards it', async () => {
    await open('acls/policies/create', MANAGEMENT)
    await editable(page)
    await field(page, 'Name').fill('draft')
    let questions = 0
    page.on('dialog', (dialog) => void (++questions === 1 ? dialog.dismiss() : dialog.accept()))
    const logOut = async () => {
      await button(page, /^Account/).click()
      await button(page, 'Log out').click()
    }
    await logOut()
    assert.deepEqual([await storedToken(page), await field(page, 'Name').inputValue()], [MANAGEMENT, 'draft'])
    await logOut()
    await page.waitForFunction("![...document.querySelectorAll('input')].some(({ value }) => value === 'draft')")
    assert.deepEqual([await storedToken(page), questions], [null, 2])
  })

  async function switchTo({ SecretID, AccessorID }: TestToken): Promise<void> {
    await button(page, /^Account/).click()
    await button(page.getByRole('banner'), 'Use another token').click()
    await enter(page, SecretID)
    await button(page, `Account: ${AccessorID.slice(0, 8)}`).waitFor()
  }

  test('an unsaved edit shows nothing to a token that may not read it, and returns for one that may', async () => {
    const [admin, team] = [
      await put<AclToken>('token', ADMIN),
      await ui.token('key_prefix "team/" { policy = "write" }'),
    ]
    const reader = await ui.token('acl = "read"')
    const { ID } = await put<{ ID: string }>('policy', { Name: 'private', Rules: '# classified' })
    await ui.must('PUT', '/v1/kv/private', 'classified')
    for (const [path, label, secret] of [
      ['kv/private/edit', 'Flags', 'classified'],
      [`acls/policies/${ID}`, 'Description', 'classified'],
      [`acls/tokens/${admin.AccessorID}`, 'Description', 'Secret ID'],
    ] as const) {
      await page?.context().close()
      await open(path, admin.SecretID)
      await editable(page)
      await shown(page, secret)
      await field(page, label).fill('42')
      await switchTo(team)
      await shown(page, 'Your token may not see this')
      await shown(page, 'Unsaved changes are hidden')
      assert.equal(await page.getByText(secret).or(button(page, 'Use this token')).count(), 0)
      await switchTo(admin)
      assert.equal(await field(page, label).inputValue(), '42')
    }
    await switchTo(reader)
    assert.equal(await field(page, 'Description').inputValue(), '42')
    assert.equal(await button(page, /^Reveal|^Use this token/).count(), 0)
  })

  test('logging out in another tab discards unsaved input', async () => {
    await open('kv/create', MANAGEMENT)
    await field(page, 'Flags').fill('42')
    const other = await page.context().newPage()
    await other.goto(ui.url('nodes'))
    await button(other, /^Account/).click()
    await button(other, 'Log out').click()
    await ui.until('the input is gone', async () => (await field(page, 'Flags').inputValue()) === '0')
  })

  test('the next token cannot undo a deletion, which holds the deleted value', async () => {
    await ui.must('PUT', '/v1/kv/deleted', 'classified')
    await open('kv/deleted/edit', MANAGEMENT)
    await button(page, 'Delete').click()
    await button(page.getByRole('dialog'), 'Delete').click()
    await button(page, 'Undo').waitFor()
    await switchTo(await ui.token('key_prefix "" { policy = "write" }'))
    assert.equal(await button(page, 'Undo').count(), 0)
  })

  test("switching tokens deletes that of the UI's own OIDC login, but not one that was entered", async () => {
    provider.claims = { groups: ['ops'] }
    const statusOf = async (secret: string) => (await ui.request('GET', '/v1/acl/token/self', undefined, secret)).status
    const next = await ui.token('acl = "read"')
    await open('acls/tokens')
    await button(page.locator('main'), 'Log in').click()
    await button(dialogOf(page), 'Log in with Company').click()
    await button(page, 'Account: sso').waitFor()
    const [own, secret] = [page, (await storedToken(page))!]
    await open('acls/tokens', secret)
    await switchTo(next)
    await page.context().close()
    assert.equal(await statusOf(secret), 200)
    page = own
    await page.reload()
    await switchTo(next)
    await ui.until('the deletion', async () => (await statusOf(secret)) === 403)
  })

  test('a stored token that is no longer known can be dropped, on a phone too', async () => {
    page = await browser.open(ui.url('acls/tokens'), { ...ui.loggedIn('gone'), viewport: { width: 375, height: 700 } })
    await button(dialogOf(page), 'Continue without a token').click()
    await shown(page, 'Log in to see this')
    assert.equal(await storedToken(page), null)
  })

  test('logs in through an OIDC provider, and deletes that token at logout', async () => {
    await open('acls/tokens')
    await button(page.locator('main'), 'Log in').click()
    const dialog = dialogOf(page)
    const company = button(dialog, 'Log in with Company')
    provider.deniesLogin = true
    await company.click()
    await shown(dialog, 'access_denied: not today')
    assert.equal(await button(dialog, /^Log in with/).count(), 1)
    Object.assign(provider, { deniesLogin: false, claims: { groups: ['guests'] } })
    await company.click()
    await shown(dialog, 'No binding rule of this auth method')
    assert.equal(await storedToken(page), null)

    provider.claims = { groups: ['ops'] }
    await company.click()
    await page.getByRole('link', { name: 'Create token' }).waitFor()
    const secret = (await storedToken(page))!
    assert.equal((await ui.must<AclToken>('GET', '/v1/acl/token/self', undefined, secret)).AuthMethod, 'sso')
    await ui.until("the provider's windows to close", async () => page.context().pages().length === 1)
    await button(page, 'Account: sso').click()
    await button(page, 'Log out and delete the token').click()
    await ui.until(
      'the deletion',
      async () => (await ui.request('GET', '/v1/acl/token/self', undefined, secret)).status === 403,
    )
    assert.equal(await storedToken(page), null)
  })

  test('a callback of a login that this browser did not start is not used, even while another one is waiting', async () => {
    provider.claims = { groups: ['ops'] }
    await open('acls/tokens')
    // As if the browser blocked the window.
    await page.evaluate('window.open = () => null')
    await button(page.locator('main'), 'Log in').click()
    await button(dialogOf(page), 'Log in with Company').click()
    const link = page.getByRole('link', { name: 'Open the provider’s page' })
    await link.waitFor()

    const begin = { AuthMethod: 'sso', RedirectURI: `${ui.origin}/ui/oidc/callback` }
    const { AuthURL } = await ui.must<{ AuthURL: string }>('POST', '/v1/acl/oidc/auth-url', begin, '')
    const redeemed = () => provider.requests.filter((path) => path === '/token').length
    const before = redeemed()
    const foreign = await page.context().newPage()
    await foreign.goto(AuthURL)
    await shown(foreign, 'No login is waiting for this response')
    assert.equal(foreign.url(), begin.RedirectURI)
    await checkAccessible(foreign)
    await foreign.close()

    await link.click()
    await button(page, 'Account: sso').waitFor()
    assert.equal(redeemed(), before + 1)
  })
})
