/** Checks the page that is on screen in both themes, and at the width of a phone. */
import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'
import { checkAccessible } from './accessibility.ts'

export async function checkAppearance(page: Page): Promise<void> {
  const viewport = page.viewportSize()!
  await checkAccessible(page)
  await page.emulateMedia({ colorScheme: 'dark' })
  await page.setViewportSize({ width: 375, height: 700 })
  await checkAccessible(page)
  const overflow = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')
  assert.ok(overflow <= 0, `${page.url()} is ${overflow} pixels too wide for a phone`)
  await page.emulateMedia({ colorScheme: 'light' })
  await page.setViewportSize(viewport)
}
