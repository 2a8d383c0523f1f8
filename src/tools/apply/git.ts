/** Asks Git which files of a set another clone lacks, and which this one does. */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Io } from '../../cli/command.ts'
import type { GitView } from './core/checkout.ts'

const TIMEOUT_MS = 60_000
const OUTPUT_BYTES_MAX = 256 * 1024 * 1024
/** A hook has these set for its own repository and working directory. */
const HOOK_VARIABLES = /^GIT_(DIR|WORK_TREE|INDEX_FILE|COMMON_DIR|PREFIX|\w+_PATHSPECS)$/
/** Git's remedy, such as `safe.directory`, follows its first line. */
const MESSAGE_CHARS_MAX = 1000
const SUBMODULE_MODE = '160000'

/**
 * @param paths relative to the directory; they need not exist
 * @param links as `readSet` has found them
 * @returns undefined outside a repository
 */
export function askGit(
  io: Pick<Io, 'env'>,
  directory: string,
  paths: readonly string[],
  links: ReadonlyMap<string, string>,
): GitView | undefined {
  const folders = [realpathSync.native(directory)]
  while (!existsSync(join(folders[0]!, '.git'))) {
    if (dirname(folders[0]!) === folders[0]) return undefined
    folders.unshift(dirname(folders[0]!))
  }
  const root = folders[0]!
  const base = [...relative(root, folders.at(-1)!).split(sep).filter(Boolean), ''].join('/')
  const view: GitView = { ignored: new Set(), forced: new Set(), absent: [] }
  try {
    const tracked = new Set<string>()
    for (const line of git(io, root, ['ls-files', '-z', '-t', '--stage', '--', `:(literal)${base || '.'}`])) {
      const [tag, mode] = line.split(' ', 2)
      const path = line.slice(line.indexOf('\t') + 1 + base.length)
      tracked.add(path)
      const isSparse = tag === 'S' && !existsSync(join(directory, path))
      const isEmptySubmodule = mode === SUBMODULE_MODE && !attempt(() => readdirSync(join(directory, path)))?.length
      if (isSparse || isEmptySubmodule) view.absent.push(path)
    }
    const places = new Map(paths.map((path) => [path, placesOf(path, links)]))
    const input = [...places.values()].flat().map((place) => `./${base}${place}\0`)
    const matched = new Set(git(io, root, ['check-ignore', '-z', '--no-index', '--stdin'], input.join('')))
    for (const [path, all] of places) {
      const matching = all.filter((place) => matched.has(`./${base}${place}`))
      if (matching.length > 0) view[matching.every((place) => tracked.has(place)) ? 'forced' : 'ignored'].add(path)
    }
    return view
  } catch (error) {
    const hasRules = folders.some((folder) => existsSync(join(folder, '.gitignore')))
    return hasRules ? { ...view, failure: `cannot ask Git which files it ignores: ${messageOf(error)}` } : undefined
  }
}

/** Git does not look through links. @returns each link on the way, and the real path */
function placesOf(path: string, links: ReadonlyMap<string, string>): string[] {
  const places: string[] = []
  let real = ''
  for (const name of path.split('/')) {
    real = real === '' ? name : `${real}/${name}`
    if (links.has(real)) places.push(real)
    real = links.get(real) ?? real
  }
  return [...places, real]
}

/** @returns the records of the output @throws Error */
function git(io: Pick<Io, 'env'>, root: string, args: readonly string[], input = ''): string[] {
  const env = Object.fromEntries(Object.entries(io.env).filter(([name]) => !HOOK_VARIABLES.test(name)))
  const { error, status, stdout, stderr } = spawnSync('git', ['-C', root, '-c', 'core.fsmonitor=', ...args], {
    // Windows looks for a program in the working directory first, which a pull request controls.
    cwd: dirname(process.execPath),
    env: { ...env, GIT_FLUSH: '0' },
    input,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
    maxBuffer: OUTPUT_BYTES_MAX,
  })
  // `check-ignore` exits with 1 if nothing is ignored.
  if (error === undefined && (status === 0 || status === 1)) return stdout.split('\0').slice(0, -1)
  throw new Error(
    stderr?.replace(/\s+/g, ' ').trim().slice(0, MESSAGE_CHARS_MAX) || (error?.message ?? `exit code ${status}`),
  )
}
