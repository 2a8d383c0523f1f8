/** Helpers for the web UI's tables, and for moving between its pages. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import type { Locator, Page } from 'playwright-core'

const WAIT_MS = 60_000

/** The row with this name in its first cell. */
export function rowOf(page: Page, name: string): Locator {
  return page.getByRole('row').filter({ has: page.locator('.row-link').and(page.getByText(name, { exact: true })) })
}

/** Waits until a table has rows with these names, in this order. @param options `first` allows further rows */
export async function expectRows(page: Page, table: string, names: readonly string[], { first = false } = {}) {
  const cells = page.getByRole('table', { name: table }).locator('.row-link')
  const read = async () => (await cells.allTextContents()).slice(0, first ? names.length : undefined)
  const end = Date.now() + WAIT_MS
  let found = await read()
  while (!isDeepStrictEqual(found, names) && Date.now() < end) {
    await page.waitForTimeout(50)
    found = await read()
  }
  assert.deepEqual(found, names, page.url())
}

/** Follows a link within the UI, which is much faster than loading the page again. */
export async function visit(page: Page, url: string): Promise<void> {
  await page.locator('main h1').waitFor()
  await page.evaluate(`(async () => {
    const link = Object.assign(document.body.appendChild(document.createElement('a')), { href: ${JSON.stringify(url)} })
    link.click()
    link.remove()
    await new Promise(requestAnimationFrame)
  })()`)
}
