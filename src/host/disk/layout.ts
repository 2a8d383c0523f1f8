/**
 * `proconsul.json`: the number of a data directory's layout, and the keys of what is encrypted there. The number is the
 * lowest version that can read the directory: 1 while it holds small files alone, as those of client agents do.
 */
import { join } from 'node:path'
import type { KeptKeys } from '../encryption/data-keys.ts'
import { DiskError } from './error.ts'
import { openFiles, writeFileDurably } from './files.ts'

export const LAYOUT_FILE = 'proconsul.json'
/** Raised when an older Proconsul could not read the directory any more. The last number before it is 1. */
export const LAYOUT = 3
export const LAYOUT_OF_FILES = 1

export interface Layout {
  layout: number
  encryption?: KeptKeys | undefined
}

/** @returns undefined for a new directory @throws DiskError */
export async function readLayout(folder: string): Promise<Layout | undefined> {
  const bytes = await openFiles(folder).read(LAYOUT_FILE)
  if (bytes === undefined) return undefined
  const found = parsed(bytes)
  if (found === undefined) {
    throw new DiskError('corrupt', `data directory "${folder}": ${LAYOUT_FILE} is unreadable`)
  }
  if (found.layout === LAYOUT || found.layout === LAYOUT_OF_FILES) return found
  throw new DiskError(
    'foreign',
    `data directory "${folder}" has layout ${found.layout}; this version of Proconsul knows layouts up to ${LAYOUT}`,
  )
}

export async function writeLayout(folder: string, layout: Layout): Promise<void> {
  await writeFileDurably(join(folder, LAYOUT_FILE), Buffer.from(`${JSON.stringify(layout)}\n`))
}

function parsed(bytes: Uint8Array): Layout | undefined {
  try {
    const { layout, encryption } = JSON.parse(Buffer.from(bytes).toString()) as Partial<Layout>
    if (typeof layout !== 'number') return undefined
    if (encryption === undefined) return { layout }
    const { key, sealed } = encryption
    return typeof key === 'string' && typeof sealed === 'string' ? { layout, encryption: { key, sealed } } : undefined
  } catch {
    return undefined
  }
}
