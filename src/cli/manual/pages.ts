/** Reads the manual: from `docs` in a checkout and in the npm package, and from an asset in the single executable. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { getRawAsset, isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { gunzipSync, gzipSync } from 'node:zlib'

/** The Markdown of each page, by its path relative to `docs`, with forward slashes. */
export type Manual = ReadonlyMap<string, string>

export const MANUAL_ASSET = 'manual.json.gz'

export const packManual = (manual: Manual): Uint8Array => gzipSync(JSON.stringify([...manual]))

/** @returns no pages if they were removed from the installation */
export function readManual(): Manual {
  if (isSea()) return new Map(JSON.parse(gunzipSync(getRawAsset(MANUAL_ASSET) as ArrayBuffer).toString()))
  // The built command is two folders below the package's root, and this source file three.
  const folder = ['../../docs', '../../../docs']
    .map((path) => fileURLToPath(new URL(path, import.meta.url)))
    .find((path) => existsSync(join(path, 'guides')))
  if (folder === undefined) return new Map()
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => path.endsWith('.md'))
  return new Map(paths.sort().map((path) => [path, readFileSync(join(folder, path), 'utf8')]))
}
