/**
 * Key names and their URL paths. Links use Consul's forms: `kv/FOLDER/`, `kv/KEY/edit` and `kv/FOLDER/create`, so a key
 * named `edit` is `kv/edit/edit`. As in Consul, a folder's last slash may be left out.
 */

export interface Target {
  page: 'folder' | 'key' | 'create'
  /** The key, or the folder with its trailing slash. */
  name: string
}

export const isFolder = (name: string): boolean => name === '' || name.endsWith('/')

/** The folder that contains a key or folder. */
export const parentOf = (name: string): string => name.replace(/[^/]*\/?$/, '')

/** All folders above a key or folder, without the root. */
export function foldersAbove(name: string): string[] {
  const parent = parentOf(name)
  return parent === '' ? [] : [...foldersAbove(parent), parent]
}

/** @returns the segments after the datacenter */
export function pathOf({ page, name }: Target): string[] {
  const parts = name.split('/')
  // A browser would resolve "." and "..", but not within a segment.
  const segments = parts.some((part) => part === '.' || part === '..') ? [name] : parts
  if (page === 'folder') return name === '' ? ['kv'] : ['kv', ...segments]
  if (page === 'key') return ['kv', ...segments, 'edit']
  return ['kv', ...(segments === parts ? parts.slice(0, -1) : [name]), 'create']
}

/** @param path the segments after the datacenter */
export function targetOf(path: readonly string[]): Target {
  const segments = path.slice(1)
  const whole = segments.join('/')
  const before = segments.slice(0, -1).join('/')
  if (isFolder(whole)) return { page: 'folder', name: whole }
  if (segments.at(-1) === 'edit' && before !== '') return { page: 'key', name: before }
  if (segments.at(-1) !== 'create') return { page: 'folder', name: `${whole}/` }
  const isWhole = segments.length === 1 || (segments.length === 2 && before.endsWith('/'))
  return { page: 'create', name: isWhole ? before : `${before}/` }
}

/** The deepest folder that contains all these keys. */
export function commonFolder(keys: readonly string[]): string {
  const folderOf = (key: string) => key.slice(0, key.lastIndexOf('/') + 1)
  let folder = folderOf(keys[0] ?? '')
  for (const key of keys) while (!key.startsWith(folder)) folder = folderOf(folder.slice(0, -1))
  return folder
}
