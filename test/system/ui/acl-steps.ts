/** Steps that the browser tests of the ACL pages share. */
import type { Locator, Page } from 'playwright-core'

export const button = (within: Page | Locator, name: string | RegExp): Locator =>
  within.getByRole('button', { name, exact: true })
export const field = (page: Page, label: string): Locator => page.locator('main').getByLabel(label, { exact: true })
export const shown = (within: Page | Locator, text: string | RegExp): Promise<void> =>
  within.getByText(text).filter({ visible: true }).first().waitFor()

/** Waits until the permission check has made the form editable. */
export const editable = (page: Page): Promise<void> => button(page, 'Save').waitFor()

export async function save(page: Page): Promise<void> {
  await button(page, 'Save').click()
  await saved(page)
}

export const saved = (page: Page): Promise<void> =>
  page.getByRole('status').getByText('Saved', { exact: true }).waitFor()

/**
 * Saves, and runs `change` while the write is on its way to the agent. No live update can warn of that change, so only
 * the condition of the write protects it.
 */
export async function saveDuring(page: Page, change: () => Promise<unknown>): Promise<Locator> {
  await page.route(
    /\/v1\/acl\/.*cas=/,
    async (route) => {
      await change()
      await route.continue()
    },
    { times: 1 },
  )
  await button(page, 'Save').click()
  const conflict = page.getByRole('region', { name: 'Conflict' })
  await conflict.waitFor()
  return conflict
}
