/**
 * Reads and writes `proconsul.json`, which holds the data directory's layout version and encrypted data keys. The
 * version is the lowest that can read the directory: it stays 1 while there are only small files, as on client agents.
 */
import { join } from 'node:path'
import type { WrappedKeys } from '../encryption/data-keys.ts'
import { DiskError } from './error.ts'
import { openFiles, writeFileDurably } from './files.ts'

export const LAYOUT_FILE = 'proconsul.json'
/**
 * The current layout version, incremented when older releases can no longer read the directory. `proconsul.json` holds
 * either this or 1, never 2.
 */
export const LAYOUT = 3
export const LAYOUT_FILES_ONLY = 1

export interface Layout {
  layout: number
  encryption?: WrappedKeys | undefined
}

/**
 * @returns undefined for a new directory
 * @throws DiskError
 */
export async function readLayout(folder: string): Promise<Layout | undefined> {
  const bytes = await openFiles(folder).read(LAYOUT_FILE)
  if (bytes === undefined) return undefined
  const found = parseLayout(bytes)
  if (found === undefined) {
    throw new DiskError('corrupt', `data directory "${folder}": ${LAYOUT_FILE} is unreadable`)
  }
  if (found.layout === LAYOUT || found.layout === LAYOUT_FILES_ONLY) return found
  throw new DiskError(
    'foreign',
    `data directory "${folder}" has layout ${found.layout}; this version of Proconsul knows layouts up to ${LAYOUT}`,
  )
}

export async function writeLayout(folder: string, layout: Layout): Promise<void> {
  await writeFileDurably(join(folder, LAYOUT_FILE), Buffer.from(`${JSON.stringify(layout)}\n`))
}

function parseLayout(bytes: Uint8Array): Layout | undefined {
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
