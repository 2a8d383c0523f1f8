/**
 * Tells a file that was removed from one that a checkout merely lacks. Git's rules show most of the latter. The
 * inventory has the rest, because a clone knows neither the private rules of another, nor what a definition's file was
 * called.
 */
import type { Desired } from './desired.ts'
import { exportedPaths } from './exported.ts'
import type { FileRecords, Inventory } from './inventory.ts'
import { FOLDERS, type Item } from './items.ts'
import { MANIFEST_FILE, type SetFile } from './paths.ts'

/** All paths are relative to the set's directory. */
export interface GitView {
  /** They match a rule and are not tracked. */
  ignored: Set<string>
  /** They match a rule, and are tracked all the same. */
  forced: Set<string>
  /** The files outside a sparse checkout, and the submodules that are not checked out. */
  absent: string[]
  /** Set if there are rules, and Git could not be run. */
  failure?: string
}

export interface Checkout {
  /** Why the lack of an object's file is no deletion, by the object's ID. */
  excuses: ReadonlyMap<string, string>
  /** The files that are here, and that Git ignores. */
  ignored: readonly string[]
  /** For the inventory. */
  records: FileRecords
  failure?: string
}

/** @param owned the set's objects that exist */
export function checkoutOf(
  { files, misspelt }: { files: readonly SetFile[]; misspelt: readonly string[] },
  { items }: Desired,
  owned: readonly Item[],
  { files: recorded }: Inventory,
  askGit: (paths: readonly string[]) => GitView | undefined,
): Checkout {
  const present = new Set(files.map(({ path }) => path))
  const missing = owned.filter(({ id }) => !items.has(id))
  const usualPaths = exportedPaths(missing.length > 0 ? owned : [])
  const git = askGit([...present, ...missing.map(({ id }) => usualPaths.get(id)!)])
  // A directory that is ignored as a whole is generated, and does not travel through Git.
  const rules = git?.failure !== undefined || git?.ignored.has(MANIFEST_FILE) ? undefined : git

  const records = { ignored: new Map(recorded.ignored), forced: new Set(recorded.forced) }
  for (const { id, source } of rules ? items.values() : []) {
    records.ignored.delete(id)
    records.forced.delete(id)
    if (rules?.ignored.has(source!.file)) records.ignored.set(id, source!.file)
    if (rules?.forced.has(source!.file)) records.forced.add(id)
  }

  const gaps = new Map([
    ...(git?.absent ?? []).map((path) => [path, `${path} is not checked out`] as const),
    ...misspelt.map((path) => [path, `the name of ${path} looks misspelt`] as const),
  ])
  // A definition can be in any file of its folder.
  const gapsByFolder = new Map([...gaps].map(([path, reason]) => [path.split('/', 1)[0], reason]))
  const excuses = new Map<string, string>()
  for (const { id, kind } of missing) {
    const path = recorded.ignored.get(id) ?? usualPaths.get(id)!
    const isIgnored = recorded.ignored.has(id) || (rules?.ignored.has(path) && !recorded.forced.has(id))
    const gap =
      kind === 'key'
        ? withFolders(path)
            .map((each) => gaps.get(each))
            .find(Boolean)
        : gapsByFolder.get(FOLDERS[kind])
    const excuse = isIgnored ? `Git ignores ${path}` : gap
    if (excuse !== undefined && !present.has(path)) excuses.set(id, excuse)
  }
  return { excuses, records, ignored: [...present].filter((path) => rules?.ignored.has(path)), failure: git?.failure }
}

const withFolders = (path: string) => [path, ...Array.from(path.matchAll(/\//g), ({ index }) => path.slice(0, index))]

export const ignoredWarning = (path: string) =>
  `Git ignores ${path}, so a clone will lack it unless you run "git add -f"`
