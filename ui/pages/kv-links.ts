/** URLs of the KV pages. */
import { linkTo } from '../router.ts'
import { isFolder, pathOf } from './kv/paths.ts'

type Query = Record<string, string | undefined>

/** The page of a key, or of a folder if the name is empty or ends with a slash. */
export function linkToKey(datacenter: string, key: string, query: Query = {}): string {
  return linkTo(datacenter, pathOf({ page: isFolder(key) ? 'folder' : 'key', name: key }), query)
}

/** The page of a key, even if its name ends with a slash. */
export function linkToEntry(datacenter: string, key: string, query: Query = {}): string {
  return linkTo(datacenter, pathOf({ page: 'key', name: key }), query)
}

export function linkToCreate(datacenter: string, folder: string, query: Query = {}): string {
  return linkTo(datacenter, pathOf({ page: 'create', name: folder }), query)
}
