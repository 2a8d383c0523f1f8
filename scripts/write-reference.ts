/** Writes the generated part of a documentation page. */
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'

const MARKER = '<!-- reference -->\n'

/** Replaces everything after the marker in `docs/<page>`. */
export function writeReference(page: string, reference: string): void {
  const path = resolve(import.meta.dirname, '../docs', page)
  const text = readFileSync(path, 'utf8')
  const start = text.indexOf(MARKER)
  if (start < 0) throw new Error(`${path} lacks the marker ${MARKER}`)
  writeFileSync(path, text.slice(0, start + MARKER.length) + reference)
}
