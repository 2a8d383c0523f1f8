/**
 * Drives a real browser against a running agent. Tests locate elements by role and name, and wait for the expected
 * state. `CHROMIUM` gives the browser's path; without it or a browser on the PATH, the tests are skipped.
 */
import { execFileSync } from 'node:child_process'
import { after } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'

export const BROWSER = process.env.CHROMIUM ?? findBrowser()
export const skip = BROWSER === undefined && 'needs chromium on the PATH, or its path in CHROMIUM'

/** Flags that disable the browser's background network traffic. */
export const QUIET = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
]

function findBrowser(): string | undefined {
  // The headless shell takes half the CPU time of the full browser.
  for (const name of ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']) {
    try {
      return execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim()
    } catch {
      // Try the next name.
    }
  }
  return undefined
}

/**
 * Expected console errors: an unreachable agent, and inline styles that Chromium itself inserts when editable text is
 * replaced and then blocks.
 */
const HARMLESS = /Failed to load resource|ERR_|^Applying inline style/

let browser: Promise<Browser> | undefined

/** @returns a function that opens pages, and the list of errors from all of them */
export function browsing(flags: readonly string[] = []): {
  open(url: string, options?: BrowserContextOptions): Promise<Page>
  errors: string[]
} {
  const errors: string[] = []
  after(async () => {
    await (await browser)?.close()
    browser = undefined
  })
  return {
    errors,
    async open(url, options) {
      browser ??= chromium.launch({ executablePath: BROWSER!, args: [...QUIET, ...flags] })
      const page = await (await (await browser).newContext(options)).newPage()
      page.on('pageerror', (error) => errors.push(String(error)))
      page.on('console', (message) => {
        if (message.type() === 'error' && !HARMLESS.test(message.text())) errors.push(message.text())
      })
      await page.goto(url)
      return page
    },
  }
}
