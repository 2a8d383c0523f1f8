/** The files of the web UI, as they are served: read once, and pressed once. */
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
  /** Where it is worth it. */
  gzipped?: Uint8Array
}

/** By their paths below the folder, with slashes. */
export type UiFiles = ReadonlyMap<string, UiFile>

/** In the single executable, all files as one. */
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
const PRESSED = /^(text|application)\/|svg/
/** A folder with more is not that of a web UI. */
const BYTES_MAX = 256 << 20

const press = promisify(gzip)

/**
 * @param folder of the user's own UI; "" for ours
 * @returns undefined when there is none; @throws when it cannot be read, or is too large
 */
export async function readUiFiles(folder: string): Promise<UiFiles | undefined> {
  const texts = folder === '' && isSea() ? packed() : await read(folder === '' ? await ownFolder() : resolve(folder))
  if (texts === undefined || texts.size === 0) return undefined
  const files = [...texts].map(async ([path, bytes]) => {
    const type = TYPES[extname(path).toLowerCase()] ?? 'application/octet-stream'
    const gzipped = PRESSED.test(type) ? await press(bytes, { level: 9 }) : undefined
    return [path, gzipped === undefined ? { type, bytes } : { type, bytes, gzipped }] as const
  })
  return new Map(await Promise.all(files))
}

function packed(): Map<string, Uint8Array> | undefined {
  try {
    const all = JSON.parse(getAsset(ASSET, 'utf8')) as Record<string, string>
    return new Map(Object.entries(all).map(([path, text]) => [path, Buffer.from(text, 'base64')]))
  } catch {
    return undefined
  }
}

/** Beside the program that was built, or in the checkout where it will be. */
async function ownFolder(): Promise<string | undefined> {
  const here = fileURLToPath(new URL('.', import.meta.url))
  for (const place of ['../ui', '../../dist/ui']) {
    const folder = join(here, place)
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
      if (total > BYTES_MAX)
        throw new Error(`${folder} holds more than the ${BYTES_MAX >> 20} MiB that a web UI may have`)
      files.set(path.slice(folder.length + 1).replaceAll(sep, '/'), bytes)
    }
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined
    throw error
  }
  return files
}

/** Of all files together. */
const SCRIPT_BYTES_MAX = 4 << 20

/**
 * @param paths of scripts that register where metrics come from
 * @returns all of them as one, each under its name, and the hash of it in its own; undefined without any. @throws when one cannot be read
 */
export async function readMetricsScript(paths: readonly string[]): Promise<{ name: string; file: UiFile } | undefined> {
  if (paths.length === 0) return undefined
  const parts: Buffer[] = []
  let total = 0
  for (const path of paths) {
    const { size } = await stat(path)
    total += size
    if (total > SCRIPT_BYTES_MAX) throw new Error(`${path}: more than ${SCRIPT_BYTES_MAX >> 20} MiB`)
    parts.push(Buffer.from(`// ${basename(path)}\n\n`), await readFile(path), Buffer.from('\n\n'))
  }
  const bytes = Buffer.concat(parts)
  const hash = createHash('sha256').update(bytes).digest('hex').slice(0, 8).toUpperCase()
  return { name: `metrics-${hash}.js`, file: { type: TYPES['.js']!, bytes } }
}
