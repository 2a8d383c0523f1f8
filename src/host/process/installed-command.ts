/** Finds the command that started this process, by the path at which an upgrade replaces it. */
import { realpathSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'
import { isSea } from 'node:sea'
import { attempt } from '../../base/attempt.ts'
import { ownCommand } from './helper-process.ts'

/** Set by bin/consul to its own path. */
const LAUNCHER_VARIABLE = 'PROCONSUL_LAUNCHER'

/**
 * Links are not resolved, since an upgrade may point them elsewhere. Call it once, at the start.
 * @returns the program, and the arguments that precede those of `consul`
 */
export function findInstalledCommand(env: NodeJS.ProcessEnv): [program: string, args: string[]] {
  const launcher = env[LAUNCHER_VARIABLE]
  delete env[LAUNCHER_VARIABLE]
  if (!isSea()) return launcher === undefined ? ownCommand([]) : [launcher, []]
  const { argv0, execPath } = process
  const folders = argv0.includes('/') ? [''] : (env.PATH ?? '').split(delimiter)
  const isOwn = (path: string | undefined) => path !== undefined && attempt(() => realpathSync(path)) === execPath
  return [folders.map((folder) => attempt(() => resolve(folder, argv0))).find(isOwn) ?? execPath, []]
}
