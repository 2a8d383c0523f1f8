/** Loads the web UI's files for serving; they are read and compressed once. */
import { createHash } from 'node:crypto'
import { readdir, readFile, stat } from 'node:fs/promises'
import { basename, extname, join, resolve, sep } from 'node:path'
import { getAsset, isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { hasCode } from './disk/error.ts'

export interface UiFile {
  type: string
  bytes: Uint8Array
  /** Only for compressible content types. */
  gzipped?: Uint8Array
}

/** Keyed by path relative to the UI directory, with forward slashes. */
export type UiFiles = ReadonlyMap<string, UiFile>

/** The asset that bundles all UI files in the single executable. */
const ASSET = 'ui.json'

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.json': 'application/json',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.ico': 'image/x-icon',
  '.woff2': 'font/woff2',
  '.txt': 'text/plain; charset=utf-8',
}
const COMPRESSIBLE = /^(text|application)\/|svg/
/** Maximum total size of a UI directory. */
const BYTES_MAX = 256 << 20

/**
 * @param folder a custom UI directory; "" for the built-in UI
 * @returns undefined if there is no UI
 * @throws if it is unreadable or too large
 */
export async function readUiFiles(folder: string): Promise<UiFiles | undefined> {
  const texts =
    folder === '' && isSea() ? readBundled() : await read(folder === '' ? await builtInFolder() : resolve(folder))
  if (texts === undefined || texts.size === 0) return undefined
  const files = [...texts].map(async ([path, bytes]) => {
    const type = TYPES[extname(path).toLowerCase()] ?? 'application/octet-stream'
    const gzipped = COMPRESSIBLE.test(type) ? await promisify(gzip)(bytes, { level: 9 }) : undefined
    return [path, gzipped === undefined ? { type, bytes } : { type, bytes, gzipped }] as const
  })
  return new Map(await Promise.all(files))
}

function readBundled(): Map<string, Uint8Array> | undefined {
  try {
    const all = JSON.parse(getAsset(ASSET, 'utf8')) as Record<string, string>
    return new Map(Object.entries(all).map(([path, text]) => [path, Buffer.from(text, 'base64')]))
  } catch {
    return undefined
  }
}

/** Finds the built-in UI: next to the built program, or in a checkout's `dist`. */
async function builtInFolder(): Promise<string | undefined> {
  const here = fileURLToPath(new URL('.', import.meta.url))
  for (const candidate of ['../ui', '../../dist/ui']) {
    const folder = join(here, candidate)
    const names = await readdir(folder).catch((): string[] => [])
    if (names.includes('index.html')) return folder
  }
  return undefined
}

async function read(folder: string | undefined): Promise<Map<string, Uint8Array> | undefined> {
  if (folder === undefined) return undefined
  const files = new Map<string, Uint8Array>()
  let total = 0
  try {
    for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue
      const path = join(entry.parentPath, entry.name)
      const bytes = await readFile(path)
      total += bytes.length
      if (total > BYTES_MAX) throw new Error(`UI directory ${folder} exceeds ${BYTES_MAX >> 20} MiB`)
      files.set(path.slice(folder.length + 1).replaceAll(sep, '/'), bytes)
    }
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined
    throw error
  }
  return files
}

/** Maximum total size of the metrics provider scripts. */
const SCRIPT_BYTES_MAX = 4 << 20

/**
 * @param paths scripts that register metrics providers
 * @returns the concatenated scripts, under a file name that contains their hash; undefined if there are none
 * @throws if one cannot be read
 */
export async function readMetricsScript(paths: readonly string[]): Promise<{ name: string; file: UiFile } | undefined> {
  if (paths.length === 0) return undefined
  const chunks: Buffer[] = []
  let total = 0
  for (const path of paths) {
    const { size } = await stat(path)
    total += size
    if (total > SCRIPT_BYTES_MAX) throw new Error(`${path}: more than ${SCRIPT_BYTES_MAX >> 20} MiB`)
    chunks.push(Buffer.from(`// ${basename(path)}\n\n`), await readFile(path), Buffer.from('\n\n'))
  }
  const bytes = Buffer.concat(chunks)
  const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 8).toUpperCase()
  return { name: `metrics-${hash}.js`, file: { type: TYPES['.js']!, bytes } }
}
