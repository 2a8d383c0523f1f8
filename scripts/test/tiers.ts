/** Assigns each test file to a tier, by its folder and long-files.ts. docs/internals/testing.md describes the tiers. */
import { globSync } from 'node:fs'
import { resolve, sep } from 'node:path'
import { LONG_FILES } from './long-files.ts'

export const ROOT = resolve(import.meta.dirname, '../..')

export const TIERS = ['default', 'long', 'interop', 'system'] as const
export type Tier = (typeof TIERS)[number]

export const SOURCE_FOLDERS = ['test', 'src', 'ui', 'scripts', 'bench']

/** These load the machine and have timeouts of their own, so each runs alone after the rest of its tier. */
const EXCLUSIVE = [
  'test/interop/clients/consul-template-suite.test.ts',
  'test/interop/clients/go-api.test.ts',
  'test/system/walk/walk.test.ts',
  'test/system/walk/excuses.test.ts',
  'test/system/soak/run.ts',
]

/** Started last, these would leave a core idle at the end of the run. */
const STARTED_FIRST = [
  'test/system/sim/gossip.test.ts',
  'test/system/cluster/recovery.test.ts',
  'test/system/cluster/downgrade.test.ts',
  'test/system/resources/memory-limit.test.ts',
  'test/interop/tls/auto-encrypt.test.ts',
  'test/interop/tls/auto-config.test.ts',
  'test/interop/vault/storage.test.ts',
  'test/interop/raft/quorum.test.ts',
]

/**
 * These only compute, and have no timeouts. They run beside all others at the lowest priority, in the time that those
 * spend waiting.
 */
const BACKGROUND = ['test/system/regexps/linear-time.test.ts', 'test/system/sim/mutants.test.ts']

export function tierOf(file: string): Tier {
  if (LONG_FILES.includes(file)) return 'long'
  return TIERS.find((tier) => file.startsWith(`test/${tier}/`)) ?? 'default'
}

export function isTier(name: string): name is Tier {
  return TIERS.some((tier) => tier === name)
}

/** @returns paths from the root, with the long files and `test/` first, so that unit tests fill the gaps at the end */
export function allTestFiles(): string[] {
  const found = SOURCE_FOLDERS.flatMap((folder) => globSync(`${folder}/**/*.test.ts`, { cwd: ROOT }).sort())
  const paths = found.map((file) => file.replaceAll(sep, '/'))
  const first = [...LONG_FILES, ...STARTED_FIRST].filter((file) => paths.includes(file))
  return [...new Set([...first, ...paths, ...EXCLUSIVE])]
}

/** @param selectors names of tiers, and paths of files or folders from the root */
export function select(selectors: readonly string[], files = allTestFiles()): string[] {
  const matches = (selector: string, file: string) =>
    isTier(selector) ? tierOf(file) === selector : file === selector || file.startsWith(`${selector}/`)
  const unknown = selectors.find((selector) => !files.some((file) => matches(selector, file)))
  if (unknown !== undefined) throw new Error(`no test file matches ${unknown}`)
  return files.filter((file) => selectors.some((selector) => matches(selector, file)))
}

/** @returns groups that run one after another; the files of a group run concurrently */
export function batches(files: readonly string[]): string[][] {
  const alone = files.filter((file) => EXCLUSIVE.includes(file))
  const together = files.filter((file) => !alone.includes(file))
  return [together, ...alone.map((file) => [file])].filter((batch) => batch.length > 0)
}

export function isBackground(file: string): boolean {
  return BACKGROUND.includes(file)
}
