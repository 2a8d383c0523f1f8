/** Which files belong to a set, and which keys can be files. */
import { exceedsBytes } from '../../../base/text/text.ts'

export const MANIFEST_FILE = 'apply.hcl'
/** Holds the keys that cannot be files, in the format of `consul kv export`. */
export const KEYS_FILE = 'keys.json'

export interface SetFile {
  /** Relative to the set's directory, with forward slashes. */
  path: string
  bytes: Uint8Array
  /** Where the file really is, if a symbolic link leads to it. */
  target?: string
  /** Only its owner may read it. */
  isSecret?: boolean
}

/** What version control, editors and file managers leave in a directory. */
const LITTER = [
  /^\.(git|gitattributes|gitignore|gitkeep|gitmodules|keep|hg|svn|idea|vscode|editorconfig|DS_Store)$/i,
  /^(Thumbs\.db|desktop\.ini|__MACOSX)$/i,
  /^(\.#|\._|#.*#$|\..*\.sw[a-p]$)/s,
  /(~|\.bak|\.orig|\.rej|\.swp)$/i,
]

export const isIgnored = (name: string) => LITTER.some((pattern) => pattern.test(name))

const NAME_BYTES_MAX = 255
/** macOS allows 1,024 bytes, which must also hold the directory's own path. */
const PATH_BYTES_MAX = 768
const UNUSABLE = /^\.{0,2}$|[\p{C}\\]/u
/** Windows takes these for `.git`, so Git refuses them on every system. */
const REFUSED_BY_GIT = /^(\.git|git~1)[. ]*(:|$)/i
const UNUSABLE_ON_WINDOWS = /[<>:"|?*]|[. ]$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)/i

export function isUsableName(name: string, onWindows: boolean): boolean {
  if (UNUSABLE.test(name) || REFUSED_BY_GIT.test(name) || (onWindows && UNUSABLE_ON_WINDOWS.test(name))) return false
  return !isIgnored(name) && !exceedsBytes(name, NAME_BYTES_MAX) && name === name.normalize('NFC')
}

/** Equal for paths that a file system without case takes for the same. */
export const foldedPath = (path: string) => path.toUpperCase().toLowerCase()

/** The keys that can be files side by side, also after a checkout on a file system that ignores case. */
export function keysAsFiles(keys: readonly string[], onWindows: boolean): Set<string> {
  const usable = keys.filter(
    (key) => !exceedsBytes(key, PATH_BYTES_MAX) && key.split('/').every((name) => isUsableName(name, onWindows)),
  )
  const foldersOf = (key: string) => [...key.matchAll(/\//g)].map(({ index }) => key.slice(0, index))
  const folders = new Set(usable.flatMap(foldersOf))
  const candidates = usable.filter((key) => !folders.has(key))
  const spellings = Map.groupBy([...folders, ...candidates], foldedPath)
  const isUnique = (path: string) => spellings.get(foldedPath(path))!.length === 1
  return new Set(candidates.filter((key) => isUnique(key) && foldersOf(key).every(isUnique)))
}
