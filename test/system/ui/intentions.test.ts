/** The intention pages change exactly the intention that the user saw, or nothing. */
import assert from 'node:assert/strict'
import { after, afterEach, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { checkAppearance } from './appearance.ts'
import { browsing, skip } from './browser.ts'
import { answer, beforeNextWrite, button, save, setSources, sourcesOf } from './mesh-steps.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'

const API = { Name: 'api', Action: 'allow' }
const IMPORTED = { Name: 'api', Peer: 'west', Action: 'deny' }
const JWT = { Providers: [{ Name: 'okta', VerifyClaims: [{ Path: ['role'], Value: 'admin' }] }] }
const ADMIN = { Action: 'deny', HTTP: { PathPrefix: '/admin' }, JWT }
const READS = { Action: 'allow', HTTP: { Methods: ['GET'] } }

/** As Consul's UI writes it. */
const pathOf = (source: string, destination: string) =>
  `intentions/default:default:${source}:default:default:${destination}`

suite('intentions in the web UI', { skip, timeout: 500_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let page: Page
  const go = (path: string) => page.goto(ui.url(path))
  const radio = (name: string) => page.getByRole('radio', { name })
  const combo = (name: string) => page.getByRole('combobox', { name, exact: true })
  const entryOf = (name: string) =>
    ui.must<{ JWT?: object; Sources: Record<string, unknown>[] }>('GET', `/v1/config/service-intentions/${name}`)
  /** Waits until the table has exactly these rows, in this order. */
  const listed = (...rows: string[]) =>
    ui.until(`the list is ${rows}`, async () => {
      const found = await page.locator('tbody .row-link').allTextContents()
      assert.deepEqual(found, rows)
      return true
    })

  before(async () => {
    ui = await startSecuredUi()
    await ui.must('PUT', '/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    await ui.must('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'db', Protocol: 'tcp' })
    const JSONWebKeySet = { Local: { JWKS: btoa('{"keys":[]}') } }
    await ui.must('PUT', '/v1/config', { Kind: 'jwt-provider', Name: 'okta', Issuer: 'okta', JSONWebKeySet })
    await ui.must('POST', '/v1/peering/token', { PeerName: 'west' })
    for (const Service of ['web', 'api', 'shop'])
      await ui.must('PUT', '/v1/catalog/register', { Node: 'app', Address: '10.0.0.1', Service: { Service } })
    page = await open(ui.url('intentions'), ui.loggedIn())
  })
  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' })
    assert.deepEqual(errors, [])
  })
  after(() => ui?.stop())

  test('the list is searched, filtered and sorted by the parameters of Consul', async () => {
    await page.getByText('No intentions', { exact: true }).waitFor()
    await setSources(ui, 'web', [{ Name: 'shop', Permissions: [READS], Description: 'Catalog pages' }, IMPORTED])
    await setSources(ui, '*', [{ Name: '*', Action: 'allow' }])
    const [imported, shop, all] = ['api (peer west) → web', 'shop → web', 'All services (*) → All services (*)']
    await listed(shop, imported, all)
    await checkAppearance(page)
    await page.getByRole('searchbox').fill('CATALOG')
    await listed(shop)
    await go('intentions?access=allow,app-aware&sort=Precedence:asc')
    await listed(all, shop)
    // The peer's `api` is not this service.
    await go('services/api/intentions')
    await listed(all)
    await page.locator('tbody .row-link').click()
    await page.waitForURL(/services\/api\/intentions\/default/)
    await radio('Deny').check()
    await save(page)
    assert.deepEqual(await sourcesOf(ui, '*'), ['* deny'])
  })

  test('white space around a name is not stored', async () => {
    await go('intentions/create')
    await combo('Source').pressSequentially(' my cart ')
    await combo('Destination').fill('till\u00a0')
    await page.keyboard.press('Escape')
    await radio('Deny').check()
    await button(page, 'Create').click()
    await page.waitForURL(ui.url('intentions'))
    assert.deepEqual(await sourcesOf(ui, 'till'), ['my cart deny'])
    await ui.must('DELETE', '/v1/config/service-intentions/till')
  })

  test('editing a description keeps its line breaks', async () => {
    await setSources(ui, 'notes', [{ Name: 'api', Action: 'allow', Description: 'one\ntwo' }])
    await go('intentions/default:default:api:default:default:notes')
    await page.getByRole('textbox', { name: 'Description' }).press('Control+End')
    await page.keyboard.type('!')
    await save(page)
    assert.equal((await entryOf('notes')).Sources[0]!.Description, 'one\ntwo!')
    await ui.must('DELETE', '/v1/config/service-intentions/notes')
  })

  test("editing or deleting a peer's source leaves the local one of that name alone", async () => {
    await setSources(ui, 'billing', [API, IMPORTED])
    await go('intentions/peer:west:default:api:default:default:billing')
    await page.getByLabel('Description').fill('theirs')
    await save(page)
    const descriptions = (await entryOf('billing')).Sources.map(({ Peer, Description }) => [Peer, Description])
    assert.deepEqual(descriptions, [
      [undefined, undefined],
      ['west', 'theirs'],
    ])

    await go('intentions?filter=billing')
    await listed('api → billing', 'api (peer west) → billing')
    // Nothing in the list flips an action.
    assert.equal(
      await page
        .locator('tbody')
        .getByRole('button', { name: /^(Allow|Deny)/ })
        .count(),
      0,
    )
    await button(page, 'Delete api (peer west) → billing').click()
    await answer(page, 'Delete')
    await listed('api → billing')
    assert.deepEqual(await sourcesOf(ui, 'billing'), ['api allow'])
  })

  test('a concurrent change of another source is kept, and one of the same source conflicts', async () => {
    await setSources(ui, 'cart', [API])
    await go(pathOf('api', 'cart'))
    await page.getByLabel('Description').fill('first')
    await beforeNextWrite(page, () => setSources(ui, 'cart', [API, { Name: 'evil', Action: 'deny' }]))
    await save(page)
    assert.deepEqual(await sourcesOf(ui, 'cart'), ['api allow', 'evil deny'])

    await page.getByLabel('Description').fill('second')
    await beforeNextWrite(page, () => setSources(ui, 'cart', [{ ...API, Action: 'deny' }]))
    await button(page, 'Save').click()
    const conflict = page.getByRole('region', { name: 'Conflict' })
    await conflict.getByText(/deny/).first().waitFor()
    await checkAppearance(page)
    await button(conflict, 'Discard my changes').click()
    await conflict.waitFor({ state: 'detached' })
    assert.equal(await radio('Deny').isChecked(), true)
    assert.deepEqual(await sourcesOf(ui, 'cart'), ['api deny'])
  })

  test("a deletion asks again if the intention has changed, or takes the entry's JWT requirement with it", async () => {
    await setSources(ui, 'mail', [API], { JWT })
    await go('intentions?filter=mail')
    await button(page, 'Delete api → mail').click()
    await page.getByRole('dialog').getByText('* → *').waitFor()
    await setSources(ui, 'mail', [{ ...API, Action: 'deny' }], { JWT })
    await answer(page, 'Delete')
    await page
      .getByRole('dialog', { name: /has changed/ })
      .getByText(/deny/)
      .waitFor()
    await answer(page, 'Delete')
    await page
      .getByRole('dialog', { name: /config entry of mail/ })
      .getByText(/deleted: JWT/)
      .waitFor()
    assert.deepEqual(await sourcesOf(ui, 'mail'), ['api deny'])
    await answer(page, 'Delete')
    await page.getByText('No matches').waitFor()
    assert.equal((await ui.request('GET', '/v1/config/service-intentions/mail')).status, 404)
  })

  test('L7 rules are created with the pickers, and a rule without its path is refused', async () => {
    await go('services/shop/intentions/create')
    await combo('Source').fill('ap')
    await page.getByRole('option', { name: 'api' }).click()
    await combo('Source cluster').click()
    await page.getByRole('option', { name: 'west' }).click()
    await radio('Per request').check()
    const rule = page.getByRole('group', { name: 'Rule 1' })
    await rule.getByRole('combobox', { name: 'Methods' }).pressSequentially('pu\n')
    await button(page, 'Create').click()
    await rule.getByText('This is required.').waitFor()
    await rule.getByLabel('Path match').selectOption('Regular expression')
    await rule.getByLabel('Path', { exact: true }).fill('/v[12]/.*')
    await button(rule, 'Add header').click()
    await rule.getByLabel('Header name').fill('x-debug')
    await rule.getByLabel('Condition').selectOption('is absent')
    await checkAppearance(page)
    await button(page, 'Create').click()
    await page.waitForURL(/services\/shop\/intentions$/)
    const HTTP = {
      PathRegex: '/v[12]/.*',
      Header: [{ Name: 'x-debug', Present: true, Invert: true }],
      Methods: ['PUT'],
    }
    const [{ Name, Peer, Permissions } = {}] = (await entryOf('shop')).Sources
    assert.deepEqual([Name, Peer, Permissions], ['api', 'west', [{ Action: 'allow', HTTP }]])

    await go('intentions/create?source=api&destination=db')
    await radio('Per request').check()
    await page.getByText("The destination's protocol is tcp").waitFor()
  })

  test('rules are reordered with their JWT, and replaced by an action only after confirmation', async () => {
    await setSources(ui, 'orders', [{ Name: 'api', Permissions: [ADMIN, READS] }], { JWT })
    await go(pathOf('api', 'orders'))
    await button(page, 'Move rule 2 up').press('Enter')
    await page.locator('[aria-label="Move rule 1 down"]:focus').waitFor()
    await save(page)
    const entry = await entryOf('orders')
    assert.deepEqual([entry.Sources[0]!.Permissions, entry.JWT], [[READS, ADMIN], JWT])

    await radio('Allow').check()
    await button(page, 'Save').click()
    await page.getByRole('dialog', { name: 'Replace 2 L7 rules with “Allow”?' }).getByText('/admin').waitFor()
    await answer(page, 'Cancel')
    assert.deepEqual(await sourcesOf(ui, 'orders'), ['api L7'])
    await button(page, 'Save').click()
    await answer(page, 'Replace rules')
    await page.getByRole('status').getByText('Saved', { exact: true }).waitFor()
    assert.deepEqual(await sourcesOf(ui, 'orders'), ['api allow'])
  })

  test('creating a pair that exists is refused, with a link to it', async () => {
    await go('intentions/create?source=api&destination=search')
    await radio('Allow').check()
    await beforeNextWrite(page, () => setSources(ui, 'search', [{ Name: 'api', Permissions: [ADMIN] }]))
    await button(page, 'Create').click()
    await page.getByText('This intention already exists').waitFor()
    assert.deepEqual(await sourcesOf(ui, 'search'), ['api L7'])

    await go('intentions/create?source=api&destination=search')
    await page.getByText('This intention already exists').waitFor()
    assert.equal(await button(page, 'Create').isDisabled(), true)
    await page.getByRole('link', { name: 'Open the existing intention' }).click()
    assert.equal(await page.getByLabel('Path', { exact: true }).inputValue(), '/admin')
  })

  test('an intention with an ID is found by it, and keeps it and its metadata', async () => {
    const legacy = { SourceName: 'api', DestinationName: 'old', Action: 'allow', Meta: { owner: 'me' } }
    const { ID } = await ui.must<{ ID: string }>('POST', '/v1/connect/intentions', legacy)
    await go(`intentions/${ID}`)
    await radio('Deny').check()
    await save(page)
    const { Action, Meta } = await ui.must<typeof legacy>('GET', `/v1/connect/intentions/${ID}`)
    assert.deepEqual([Action, Meta], ['deny', legacy.Meta])
  })

  test('names stay text', async () => {
    const [source, destination] = ['<b>a:b</b> 100%', 'web?x=1#y/z']
    await go('intentions/create')
    await combo('Source').fill(source)
    await combo('Destination').fill(destination)
    await radio('Deny').check()
    await button(page, 'Create').click()
    await page.getByRole('link', { name: `${source} → ${destination}` }).click()
    await page.getByRole('heading', { name: `${source} → ${destination}` }).waitFor()
    await page.reload()
    assert.deepEqual(await sourcesOf(ui, destination), [`${source} deny`])
    await button(page, 'Delete').click()
    await answer(page, 'Delete')
    await page.waitForURL(/intentions$/)
    assert.deepEqual(await sourcesOf(ui, destination), [])
    assert.deepEqual(await sourcesOf(ui, 'web'), ['shop L7', 'west/api deny'])
  })

  test("a token with write on web edits web's intentions, and only sees those from web", async () => {
    await setSources(ui, 'db', [{ Name: 'web', Action: 'allow', Description: 'Sessions' }])
    const { SecretID } = await ui.token('service "web" { policy = "write" intentions = "write" }')
    const own = await open(ui.url('intentions'), ui.loggedIn(SecretID))
    await button(own, 'Delete shop → web').waitFor()
    assert.equal(await button(own, 'Delete web → db').count(), 0)
    await own.getByRole('link', { name: 'web → db' }).click()
    await own.getByText('Your token may not change the intentions of db').waitFor()
    await own.getByText('Sessions').waitFor()
    assert.equal(await button(own, 'Save').count(), 0)

    await own.goto(ui.url('intentions'))
    await own.getByRole('link', { name: 'Create intention' }).click()
    await own.getByRole('combobox', { name: 'Source', exact: true }).fill('cron')
    await own.getByRole('combobox', { name: 'Destination' }).fill('web')
    await own.getByLabel('Description').focus()
    await own.getByRole('radio', { name: 'Allow' }).check()
    await button(own, 'Create').click()
    await own.getByRole('link', { name: 'cron → web' }).waitFor()

    // Other intentions are hidden from this token, and its service has none.
    await ui.must('DELETE', '/v1/config/service-intentions/*')
    const fresh = await ui.token('service "fresh" { policy = "write" intentions = "write" }')
    const tab = await open(ui.url('services/fresh/intentions'), ui.loggedIn(fresh.SecretID))
    await tab.getByText('Some results are hidden by ACLs.').waitFor()
    await tab.getByRole('link', { name: 'Create intention' }).waitFor()

    const anonymous = await open(ui.url('intentions'))
    await anonymous.getByText('Log in to see this').waitFor()
  })
})
