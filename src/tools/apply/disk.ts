/** Reads and writes the directory of a set. */
import {
  type Dirent,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, isAbsolute, join, relative, sep } from 'node:path'
import { openError } from '../../base/errno.ts'
import { nearestName } from '../../base/text/nearest.ts'
import { FOLDERS } from './core/items.ts'
import { isIgnored, KEYS_FILE, MANIFEST_FILE, type SetFile } from './core/paths.ts'
import { type Problem, Refusal, refuseIfAny } from './core/problems.ts'

const TOP_FOLDERS: readonly string[] = Object.values(FOLDERS)
const TOP_FILES = [MANIFEST_FILE, KEYS_FILE]

/** @throws Refusal */
function attempt<T>(path: string, work: (path: string) => T): T {
  try {
    return work(path)
  } catch (error) {
    throw new Refusal(openError(error, path))
  }
}

/** A volume of Kubernetes has its files in a folder with a timestamp, and links to them through `..data`. */
const VOLUME_INTERNALS = /^\.\.(data|data_tmp|\d{4}_[\d_.]+)$/
const REPOSITORY_FOLDER = /^\.(git|hg|svn)$/i
/** Links to folders with further links can multiply a few files without end. */
const LINKED_ENTRIES_MAX = 100_000

function entriesOf(folder: string): Dirent[] {
  const entries = attempt(folder, (path) => readdirSync(path, { withFileTypes: true }))
  const isVolume = entries.some((entry) => entry.name === '..data' && entry.isSymbolicLink())
  return entries
    .filter(({ name }) => !isIgnored(name) && !(isVolume && VOLUME_INTERNALS.test(name)))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** All paths are relative to the set's directory, with forward slashes. */
export interface SetOnDisk {
  files: SetFile[]
  /** The real target of each symbolic link, by the link's own real path. */
  links: Map<string, string>
  /** The folders of a set that are missing while one with a similar name exists. */
  misspelt: string[]
}

/** @throws Refusal */
export function readSet(directory: string, warn: (text: string) => void): SetOnDisk {
  const entries = entriesOf(directory)
  const has = (wanted: string) => entries.some(({ name }) => name === wanted)
  const reader = new Reader(directory)
  const misspelt: string[] = []
  for (const entry of has(MANIFEST_FILE) ? entries : []) {
    const { name } = entry
    if (TOP_FOLDERS.includes(name) || TOP_FILES.includes(name)) reader.read(entry, name, name)
    else if (!name.startsWith('.') && (!entry.isFile() || /\.(hcl|json)$/.test(name))) {
      const meant = nearestName(name.toLowerCase(), [...TOP_FOLDERS, ...TOP_FILES])
      if (meant && !has(meant)) misspelt.push(meant)
      warn(
        `${name} is not read. ${meant ? `Did you mean ${meant}?` : `A set's folders are ${TOP_FOLDERS.join(', ')}.`}`,
      )
    }
  }
  return { ...reader.finish(), misspelt }
}

/** Links must stay in the set, or else a pull request could copy any file of a CI machine into a key or a log. */
class Reader {
  readonly #root: string
  readonly #files: SetFile[] = []
  readonly #links = new Map<string, string>()
  readonly #contents = new Map<string, Uint8Array>()
  readonly #problems: Problem[] = []
  /** The folders that are being read. */
  readonly #open = new Set([''])
  #linkedEntries = 0

  constructor(directory: string) {
    this.#root = attempt(directory, (path) => realpathSync.native(path))
  }

  /** @param real the same place as `path`, without links among its folders */
  read(entry: Dirent | Stats, path: string, real: string): void {
    const full = join(this.#root, real)
    if (path !== real && ++this.#linkedEntries > LINKED_ENTRIES_MAX)
      throw new Refusal(`symbolic links lead to more than ${LINKED_ENTRIES_MAX} files and folders`)
    if (entry.isSymbolicLink()) this.#follow(path, real)
    else if (entry.isFile()) {
      const bytes = this.#contents.get(real) ?? attempt(full, (file) => readFileSync(file))
      this.#contents.set(real, bytes)
      this.#files.push({ path, bytes, target: path === real ? undefined : real })
    } else if (!entry.isDirectory()) this.#problems.push({ file: path, message: 'not a regular file' })
    else if (this.#open.has(real)) this.#problems.push({ file: path, message: 'symbolic links form a cycle' })
    else {
      this.#open.add(real)
      for (const each of entriesOf(full)) this.read(each, `${path}/${each.name}`, `${real}/${each.name}`)
      this.#open.delete(real)
    }
  }

  /** @throws Refusal, also if a volume was updated meanwhile, which would mix two versions */
  finish(): Pick<SetOnDisk, 'files' | 'links'> {
    refuseIfAny(this.#problems)
    for (const [link, target] of this.#links)
      if (this.#targetOf(link) !== target) throw new Refusal(`${link} changed while it was read: run the command again`)
    return { files: this.#files, links: this.#links }
  }

  #follow(path: string, real: string): void {
    const target = this.#targetOf(real)
    if (target === undefined) {
      const message = "a symbolic link must lead to something inside the set's directory, and not into .git"
      this.#problems.push({ file: path, message })
      return
    }
    this.#links.set(real, target)
    this.read(
      attempt(join(this.#root, target), (file) => statSync(file)),
      path,
      target,
    )
  }

  /** @returns undefined if the link is broken, or may not be followed */
  #targetOf(link: string): string | undefined {
    try {
      const target = relative(this.#root, realpathSync.native(join(this.#root, link)))
      const names = target.split(sep)
      const isForbidden = isAbsolute(target) || names.some((name) => name === '..' || REPOSITORY_FOLDER.test(name))
      return isForbidden ? undefined : names.join('/')
    } catch {
      return undefined
    }
  }
}

/** Hidden files may exist, so that a new repository can be exported into. @throws Refusal */
export function requireEmpty(directory: string): void {
  const entry = existsSync(directory) ? entriesOf(directory).find(({ name }) => !name.startsWith('.')) : undefined
  if (entry !== undefined)
    throw new Refusal(`${directory} is not empty: it has ${entry.name}. Export to a new directory`)
}

/** Overwrites nothing. @throws Refusal */
export function writeSet(directory: string, files: readonly SetFile[]): void {
  for (const folder of new Set(files.map(({ path }) => dirname(join(directory, path))))) {
    attempt(folder, (path) => mkdirSync(path, { recursive: true }))
  }
  for (const { path, bytes, isSecret } of files) {
    attempt(join(directory, path), (file) => writeFileSync(file, bytes, { flag: 'wx', mode: isSecret ? 0o600 : 0o666 }))
  }
}
