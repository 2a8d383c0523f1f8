/** The frame of the web UI and its kit: landing page, size, navigation, preferences, long tables and the search. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { BrowserContextOptions, Page } from 'playwright-core'
import { ROOT } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { loadSample } from './sample.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'
import { pageSettled } from './settled.ts'

const FIRST_PAGE_BYTES_MAX = 120_000
/** More than the search reads when it opens. */
const MANY_KEYS = 10_240
const TXN_OPS_MAX = 128
const PHONE = { viewport: { width: 375, height: 700 } }

suite('web UI shell', { skip, timeout: 600_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  before(async () => {
    ui = await startSecuredUi()
    await loadSample(ui)
  })
  after(() => ui?.stop())

  /** Runs `check` on a page that is logged in, and closes it. */
  async function on(path: string, check: (page: Page) => Promise<void>, options?: BrowserContextOptions) {
    const page = await open(path.startsWith('/') ? ui.origin + path : ui.url(path), { ...ui.loggedIn(), ...options })
    try {
      await pageSettled(page)
      await check(page)
      assert.deepEqual(errors.splice(0), [])
    } finally {
      await page.context().close()
    }
  }
  const heading = (page: Page, name: string) => page.getByRole('heading', { level: 1, name, exact: true }).waitFor()
  const focused = (page: Page, selector: string) => page.locator(`${selector}:focus`).waitFor()
  const option = (page: Page, name: string | RegExp) => page.getByRole('option', { name })
  const selected = (page: Page, name: RegExp) => page.getByRole('option', { name, selected: true }).waitFor()
  const search = (page: Page) => page.getByRole('dialog').getByRole('combobox')

  test('the root shows the overview, from this agent alone and in at most 120 KB', () =>
    on('/ui/', async (page) => {
      await page.waitForURL(ui.url('overview'))
      const files = await page.evaluate<{ name: string; encodedBodySize: number }[]>(
        `performance.getEntries().filter((each) => 'encodedBodySize' in each).map((each) => each.toJSON())`,
      )
      assert.deepEqual(
        files.filter(({ name }) => !name.startsWith(`${ui.origin}/`)),
        [],
      )
      // The shared worker's script is not among the page's resources.
      const worker = gzipSync(readFileSync(globSync(join(ROOT, 'dist/ui/worker-*.js'))[0]!))
      const bytes = files.reduce((sum, { encodedBodySize }) => sum + encodedBodySize, worker.length)
      assert.ok(bytes > 20_000 && bytes <= FIRST_PAGE_BYTES_MAX, `${bytes} bytes`)
      await page.goto(`${ui.origin}/ui/dc1`)
      await page.waitForURL(ui.url('overview'))
    }))

  test('a link sets the title, marks the sidebar, and moves the focus to the content', () =>
    on('nowhere', async (page) => {
      await heading(page, 'Page not found')
      const link = page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: 'Nodes' })
      await link.press('Enter')
      await heading(page, 'Nodes')
      await focused(page, 'main')
      assert.equal(await page.title(), 'Nodes · dc1 · Proconsul')
      assert.equal(await link.getAttribute('aria-current'), 'page')
    }))

  test('theme and language are chosen by keyboard, and survive a reload', () =>
    on('services', async (page) => {
      const background = () => page.evaluate<string>('getComputedStyle(document.body).backgroundColor')
      const light = await background()
      await page.getByRole('button', { name: 'Theme' }).press('Enter')
      await page.getByRole('button', { name: 'System', pressed: true }).waitFor()
      await page.keyboard.press('ArrowUp')
      await page.keyboard.press('Enter')
      await focused(page, '[aria-label="Theme"]')
      await page.getByRole('button', { name: 'Language' }).click()
      await page.getByRole('button', { name: '简体中文' }).click()
      await page.reload()
      await heading(page, '服务')
      assert.notEqual(await background(), light)
      assert.equal(await page.locator('html').getAttribute('lang'), 'zh-CN')
    }))

  test('a phone has a slim top bar and a drawer, and names keep their room', () =>
    on(
      'services',
      async (page) => {
        assert.ok((await page.locator('main').boundingBox())!.y <= 48)
        const name = page.getByRole('link', { name: 'recommendations-feature-store' })
        assert.ok((await name.boundingBox())!.width >= 170)
        const navigation = page.getByRole('navigation', { name: 'Main' })
        await navigation.waitFor({ state: 'hidden' })
        await page.getByRole('button', { name: 'Menu', exact: true }).click()
        await focused(page, '#close-menu')
        await checkAccessible(page)
        await page.keyboard.press('Escape')
        await focused(page, '#open-menu')
        await page.keyboard.press('Enter')
        await navigation.getByRole('link', { name: 'Nodes' }).click()
        await heading(page, 'Nodes')
        await navigation.waitFor({ state: 'hidden' })
      },
      PHONE,
    ))

  test('a page that throws shows the error, and the others keep working', () =>
    on('nowhere', async (page) => {
      await page.evaluate(`Number.prototype.toLocaleString = () => { throw new Error('broken on purpose') }`)
      await page.getByRole('link', { name: 'Services' }).click()
      await page.getByText('Error: broken on purpose').waitFor()
      await page.goBack()
      await heading(page, 'Page not found')
      assert.ok(errors.splice(0).every((error) => error.includes('broken on purpose')))
    }))

  test('the search finds services, nodes, keys and pages, by keyboard alone', () =>
    on('nowhere', async (page) => {
      await page.keyboard.press('Control+k')
      await selected(page, /^checkout 3 instances Critical/)
      await page.keyboard.type('pay')
      await option(page, 'shop/payments/limits.json').waitFor()
      await selected(page, /^payments /)
      assert.equal(await option(page, /sidecar/).count(), 0)
      await checkAccessible(page)
      await page.keyboard.press('ArrowDown')
      await page.keyboard.press('Enter')
      await page.waitForURL(/kv\/shop\/payments\/limits\.json/)
      for (const [text, name, url] of [
        ['10.0.2.13', /^db-3 /, /nodes\/db-3/],
        ['canary', /^checkout /, /services\/checkout/],
        ['polic', /^Policies/, /acls\/policies/],
      ] as const) {
        await search(page).waitFor({ state: 'detached' })
        await page.keyboard.press('/')
        await search(page).fill(text)
        await selected(page, name)
        await page.keyboard.press('Enter')
        await page.waitForURL(url)
      }
    }))

  test('a slash in a field is text, and Escape returns the focus', () =>
    on('services', async (page) => {
      await page.getByRole('searchbox').press('/')
      await page.waitForURL(/filter=%2F/)
      await page.keyboard.press('Control+k')
      await search(page).fill('no such thing')
      await page.getByText('No service, node or key matches.').waitFor()
      await page.keyboard.press('Escape')
      await focused(page, 'input[type=search]')
    }))

  test('the search shows names as text, and only those that the token may read', async () => {
    const odd = 'deploy/<b>web</b> ?#%'
    await ui.must('PUT', `/v1/kv/${odd.split('/').map(encodeURIComponent).join('/')}`, 'odd value')
    const { SecretID } = await ui.token(
      'service "web" { policy = "read" } node "app-1" { policy = "read" } key_prefix "deploy/" { policy = "read" }',
    )
    await on(
      'nowhere',
      async (page) => {
        await page.keyboard.press('/')
        await search(page).fill('app-')
        await page.getByText('1 result', { exact: true }).waitFor()
        await selected(page, /^app-1 /)
        await search(page).fill('checkout')
        await selected(page, /^deploy\/checkout\/version/)
        assert.equal(await page.getByRole('option').count(), 1)
        await search(page).fill('<b>')
        await option(page, odd).click()
        await page.getByText('odd value').waitFor()
      },
      ui.loggedIn(SecretID),
    )
  })

  test('copying works without the Clipboard API, which plain HTTP lacks', () =>
    on('nodes/app-1/health-checks', async (page) => {
      await page.evaluate('delete Navigator.prototype.clipboard')
      await page.getByRole('button', { name: /^Copy address/i }).click()
      await page.getByRole('searchbox').press('Control+v')
      await page.waitForURL(/filter=10\.0\.1\.11/)
    }))

  test("with Consul's servers, the search finds keys by prefix and on request", { skip: NO_CONSUL_1_16 }, async (t) => {
    const mixed = await startSecuredUi({ serverKind: '1.16.4' })
    t.after(() => mixed.stop())
    await mixed.must('PUT', '/v1/kv/app/db/port', '5432')
    const page = await open(mixed.url('nowhere'), mixed.loggedIn())
    await pageSettled(page)
    await page.keyboard.press('/')
    await search(page).fill('app/d')
    await selected(page, /^app\/db\/$/)
    await search(page).fill('port')
    await option(page, /^Search all keys/).click()
    await option(page, 'app/db/port').waitFor()
    await page.context().close()
  })

  suite('with many keys', () => {
    const nameOf = (n: number) => `key-${String(n).padStart(5, '0')}`
    before(async () => {
      for (let from = 0; from < MANY_KEYS; from += TXN_OPS_MAX) {
        const ops = Array.from({ length: TXN_OPS_MAX }, (_, n) => ({
          KV: { Verb: 'set', Key: `many/${nameOf(from + n)}` },
        }))
        await ui.must('PUT', '/v1/txn', ops)
      }
    })

    test('a table renders only the visible rows, and the keyboard reaches all', () =>
      on('kv/many/', async (page) => {
        const table = page.locator(`table[aria-rowcount="${MANY_KEYS + 1}"]`)
        const rowOf = (n: number) => `tr[aria-rowindex="${n + 2}"] a`
        await table.getByRole('link', { name: nameOf(0) }).press('End')
        await focused(page, rowOf(MANY_KEYS - 1))
        await page.keyboard.press('ArrowUp')
        await focused(page, rowOf(MANY_KEYS - 2))
        assert.equal(await page.locator(':focus').innerText(), nameOf(MANY_KEYS - 2))
        assert.ok((await table.locator('tr').count()) < 60)
        await checkAccessible(page)
        await page.keyboard.press('Home')
        await focused(page, rowOf(0))
      }))

    test('the search reads keys in pages, and scans them all only on request', () =>
      on('nowhere', async (page) => {
        const reads: URL[] = []
        page.on('request', (request) => request.url().includes('/v1/kv/') && reads.push(new URL(request.url())))
        await page.keyboard.press('/')
        await search(page).fill('shop/m')
        await selected(page, /^shop\/maintenance/)
        await search(page).fill('one-click')
        await selected(page, /^Search all keys/)
        assert.ok(reads.every(({ searchParams }) => !searchParams.has('after')))
        await page.keyboard.press('Enter')
        await selected(page, /^shop\/features\/one-click-checkout/)
        assert.ok(reads.length >= 3 && reads.every(({ searchParams }) => searchParams.has('page-size')))
      }))

    test('a search of all keys ranks them all, and says how many match', async () => {
      await ui.must('PUT', '/v1/kv/z/key-1', '')
      await on('overview', async (page) => {
        await page.keyboard.press('Control+k')
        await search(page).fill('key-')
        await page.getByText('the best 20 of at least').waitFor()
        await option(page, /^Search all keys/).click()
        await page.getByText(`the best 20 of ${(MANY_KEYS + 1).toLocaleString('en')} matches`).waitFor()
        await option(page, 'z/key-1').waitFor()
      })
    })
  })
})
