/** Checks a page against the automatable WCAG 2.1 AA rules with axe-core. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Page } from 'playwright-core'

interface Result {
  violations: { id: string; help: string; nodes: { html: string }[] }[]
}

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js')

export async function checkAccessible(page: Page): Promise<void> {
  // The page's content security policy blocks script tags, but not `page.evaluate`.
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(readFileSync(AXE, 'utf8'))
  // What fades in has too little contrast meanwhile.
  await page.evaluate('Promise.allSettled(document.getAnimations().map(({ finished }) => finished)).then(() => {})')
  const { violations } = await page.evaluate<Result>(
    // Preloading would copy style sheets into the page, which its content security policy forbids.
    "axe.run({ preload: false, resultTypes: ['violations'], runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'] })",
  )
  const descriptions = violations.map(
    ({ id, help, nodes }) => `${id}: ${help}\n  ${nodes.map(({ html }) => html).join('\n  ')}`,
  )
  assert.deepEqual(descriptions, [], page.url())
}
