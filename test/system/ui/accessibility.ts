/** The rules of WCAG 2.1 AA that a program can check, by axe-core, on a page as it stands. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import type { Page } from 'playwright-core'

interface Result {
  violations: { id: string; help: string; nodes: { html: string }[] }[]
}

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js')

export async function checkAccessible(page: Page): Promise<void> {
  // The page lets no foreign script in; the browser's own door does.
  const { readFileSync } = await import('node:fs')
  await page.evaluate(readFileSync(AXE, 'utf8'))
  const { violations } = await page.evaluate<Result>(
    // It would copy style sheets into the page, whose policy forbids that.
    "axe.run({ preload: false, runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'] })",
  )
  const told = violations.map(
    ({ id, help, nodes }) => `${id}: ${help}\n  ${nodes.map(({ html }) => html).join('\n  ')}`,
  )
  assert.deepEqual(told, [], page.url())
}
