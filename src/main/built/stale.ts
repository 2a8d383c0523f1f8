/** In a checkout, sources that have changed since the build take precedence over it. */
import { sourcesMember } from './names.ts'
import type { Pack } from './pack.ts'

const { statSync } = process.getBuiltinModule('node:fs')

/**
 * All that an entry or a command may ever import. It is checked once, before it starts, so that a running agent never
 * mixes two versions.
 */
export interface Sources {
  /** The root of the checkout, relative to the folder of the build. The other paths are relative to it. */
  root: string
  entry: string
  files: [path: string, size: number, changedMs: number][]
}

/** @returns the module to load instead of the chunk, if any of its sources has changed */
export function entryIfStale(chunks: Pack, folder: string, chunk: string): string | undefined {
  const listed = chunks.read(sourcesMember(chunk))
  if (listed === undefined) return undefined
  const { root, entry, files }: Sources = JSON.parse(listed.toString())
  const checkout = process.getBuiltinModule('node:path').resolve(folder, root)
  const isUnchanged = ([path, size, changedMs]: Sources['files'][number]) => {
    const now = statSync(`${checkout}/${path}`, { throwIfNoEntry: false })
    return now?.size === size && now.mtimeMs === changedMs
  }
  return files.every(isUnchanged) ? undefined : `${checkout}/${entry}`
}
