/** Waits for a page of the web UI to finish loading. */
import type { Page } from 'playwright-core'

/**
 * Resolves when the page has had its heading, and no placeholder, for several frames: one read may lead to the next.
 */
export async function pageSettled(page: Page): Promise<void> {
  await page.evaluate(`new Promise((done) => {
    let frames = 0
    const step = () => {
      frames = document.querySelector('main h1') && !document.querySelector('main .loading') ? frames + 1 : 0
      if (frames > 8) done()
      else requestAnimationFrame(step)
    }
    step()
  })`)
}
