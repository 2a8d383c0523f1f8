/** Parts that the KV pages share. */

import { linkToKey } from '../kv-links.ts'
import { foldersAbove, parentOf } from './paths.ts'
import { useTexts } from './texts.ts'

export interface KvProps {
  datacenter: string
  /** A key, or a folder with its trailing slash. */
  name: string
}

/** The last part of a name. */
export const baseName = (name: string): string => name.slice(parentOf(name).length)

/** Links to the root and the folders above a key or folder. */
export function crumbsOf(datacenter: string, name: string) {
  if (name === '') return []
  return ['', ...foldersAbove(name)].map((folder) => ({
    label: folder === '' ? useTexts.current().title : baseName(folder).slice(0, -1) || '/',
    href: linkToKey(datacenter, folder),
  }))
}
