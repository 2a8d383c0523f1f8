/**
 * Visits every page of the web UI on the sample datacenter. Each has a title, passes axe-core in light and dark, fits
 * 1280 and 375 px in both languages, and violates no content security policy.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Page } from 'playwright-core'
import { checkAccessible } from './accessibility.ts'
import { browsing, skip } from './browser.ts'
import { loadSample, type Sample, samplePath } from './sample.ts'
import { SAMPLE_PAGES } from './sample-pages.ts'
import { type SecuredUi, startSecuredUi } from './secured.ts'
import { pageSettled } from './settled.ts'

suite('every page of the web UI', { skip, timeout: 900_000 }, () => {
  const { open, errors } = browsing()
  let ui: SecuredUi
  let sample: Sample
  let page: Page
  before(async () => {
    ui = await startSecuredUi()
    sample = await loadSample(ui)
    page = await open(ui.url(), ui.loggedIn())
  })
  after(() => ui?.stop())

  async function checkFits(width: number): Promise<void> {
    await page.setViewportSize({ width, height: 800 })
    const excess = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')
    assert.ok(excess <= 0, `${excess} px wider than ${width} px`)
  }

  async function setLanguage(code: string): Promise<void> {
    await page.evaluate(`localStorage.setItem('proconsul.language', '${code}'); dispatchEvent(new Event('storage'))`)
    await page.locator(`html[lang="${code}"]`).waitFor()
  }

  for (const [path, shown] of SAMPLE_PAGES) {
    test(path, async () => {
      await setLanguage('en')
      await page.emulateMedia({ colorScheme: 'light' })
      await page.setViewportSize({ width: 1280, height: 800 })
      await page.goto(ui.url(samplePath(path, sample)))
      await page.locator('main').getByText(shown).filter({ visible: true }).first().waitFor()
      await pageSettled(page)
      assert.match(await page.title(), /. · dc1 · Proconsul$/)
      await checkFits(1280)
      await checkAccessible(page)
      await checkFits(375)

      await page.emulateMedia({ colorScheme: 'dark' })
      await setLanguage('zh-CN')
      assert.match(await page.locator('main').innerText(), /\p{Script=Han}/u)
      await checkFits(375)
      await checkAccessible(page)
      await checkFits(1280)
      assert.deepEqual(errors.splice(0), [])
    })
  }
})
