/** Reads and writes the directory of a set. */
import { type Dirent, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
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

function entriesOf(folder: string): Dirent[] {
  const entries = attempt(folder, (path) => readdirSync(path, { withFileTypes: true }))
  return entries.filter(({ name }) => !isIgnored(name)).sort((a, b) => (a.name < b.name ? -1 : 1))
}

/**
 * Symbolic links are refused, because a pull request could otherwise copy any file of a CI machine into a key or a log.
 * @throws Refusal
 */
export function readSet(directory: string, warn: (text: string) => void): SetFile[] {
  const files: SetFile[] = []
  const problems: Problem[] = []
  function read(entry: Dirent, path: string): void {
    const full = join(directory, path)
    if (entry.isDirectory()) for (const each of entriesOf(full)) read(each, `${path}/${each.name}`)
    else if (entry.isFile()) files.push({ path, bytes: attempt(full, (file) => readFileSync(file)) })
    else if (entry.isSymbolicLink()) problems.push({ file: path, message: 'symbolic links are not followed' })
    else problems.push({ file: path, message: 'not a regular file' })
  }
  const entries = entriesOf(directory)
  if (!entries.some(({ name }) => name === MANIFEST_FILE)) return []
  for (const entry of entries) {
    const { name } = entry
    if (TOP_FOLDERS.includes(name) || TOP_FILES.includes(name)) read(entry, name)
    else if (!name.startsWith('.') && (!entry.isFile() || /\.(hcl|json)$/.test(name))) {
      const meant = nearestName(name.toLowerCase(), [...TOP_FOLDERS, ...TOP_FILES])
      warn(
        `${name} is not read. ${meant ? `Did you mean ${meant}?` : `A set's folders are ${TOP_FOLDERS.join(', ')}.`}`,
      )
    }
  }
  refuseIfAny(problems)
  return files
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
