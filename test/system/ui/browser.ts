/**
 * A real browser on an agent that runs. Tests find things as people do, by role and name, and wait for what they expect to see.
 * `CHROMIUM` names the browser; without one on the PATH they are skipped.
 */
import { execFileSync } from 'node:child_process'
import { after } from 'node:test'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'

export const BROWSER = process.env.CHROMIUM ?? found()
export const skip = BROWSER === undefined && 'needs chromium on the PATH, or its path in CHROMIUM'

/** It would ask its makers' hosts, and there are none. */
export const QUIET = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
]

function found(): string | undefined {
  for (const name of ['chromium', 'chromium-browser', 'google-chrome']) {
    try {
      return execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim()
    } catch {
      // The next one, then.
    }
  }
  return undefined
}

/** An agent that is away; and styles that chromium itself writes into an editable element as its text is replaced, and then forbids. */
const HARMLESS = /Failed to load resource|ERR_|^Applying inline style/

let browser: Promise<Browser> | undefined

/** @returns opens a page; what goes wrong in any of them is in `faults` */
export function browsing(): { open(url: string, options?: BrowserContextOptions): Promise<Page>; faults: string[] } {
  const faults: string[] = []
  after(async () => {
    await (await browser)?.close()
    browser = undefined
  })
  return {
    faults,
    async open(url, options) {
      browser ??= chromium.launch({ executablePath: BROWSER!, args: QUIET })
      const page = await (await (await browser).newContext(options)).newPage()
      page.on('pageerror', (error) => faults.push(String(error)))
      page.on('console', (message) => {
        if (message.type() === 'error' && !HARMLESS.test(message.text())) faults.push(message.text())
      })
      await page.goto(url)
      return page
    },
  }
}
