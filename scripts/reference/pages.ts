/** All generated pages of `docs/reference`, and how they are compared with and written to the disk. */

import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { commandPages } from './commands.ts'
import { configEntryPages } from './config-entries.ts'
import { configurationPages } from './configuration.ts'
import { differencesPage } from './differences.ts'
import { endpointPages } from './endpoints.ts'
import { limitsPage } from './limits.ts'
import { isGenerated, type Page } from './markdown.ts'
import { metricPages } from './metrics.ts'

const FOLDER = resolve(import.meta.dirname, '../../docs/reference')
const MARKER = '<!-- reference -->\n'

/** @throws if a declaration lacks its description */
export async function referencePages(): Promise<Page[]> {
  return [
    ...configurationPages(),
    ...(await commandPages()),
    ...endpointPages(),
    ...metricPages(),
    ...configEntryPages(),
    limitsPage(),
    differencesPage(),
  ]
}

function read(path: string): string | undefined {
  const file = resolve(FOLDER, path)
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined
}

function fullText({ path, text, partial }: Page): string {
  if (!partial) return text
  const [head, end] = read(path)?.split(MARKER) ?? []
  if (end === undefined) throw new Error(`docs/reference/${path} lacks the marker ${MARKER}`)
  return head + MARKER + text
}

/** The files that differ from `pages`, each with its due text; undefined for a generated page that no longer exists. */
export function staleFiles(pages: readonly Page[]): Map<string, string | undefined> {
  const due = new Map<string, string | undefined>(pages.map((page) => [page.path, fullText(page)]))
  for (const found of globSync('**/*.md', { cwd: FOLDER })) {
    const path = found.replaceAll('\\', '/')
    if (!due.has(path) && isGenerated(read(path)!)) due.set(path, undefined)
  }
  return new Map([...due].filter(([path, text]) => read(path) !== text))
}

/** Brings all generated pages up to date, and prints those that changed. */
export async function writeReference(): Promise<void> {
  for (const [path, text] of staleFiles(await referencePages())) {
    const file = resolve(FOLDER, path)
    mkdirSync(dirname(file), { recursive: true })
    if (text === undefined) rmSync(file)
    else writeFileSync(file, text)
    console.log(`${text === undefined ? 'removed' : 'wrote'} docs/reference/${path}`)
  }
}
