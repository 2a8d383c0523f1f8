/** The agent's user may choose the paths in its configuration, so a remedy gives it only what is in its own directories. */
import { realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { CONVERTED_DATA_DIR, USUAL_DATA_DIRS } from '../../host/consul-data/usual-dirs.ts'
import { isMisled, pinPath } from '../../host/disk/pinned-path.ts'
import { isReplaceableBy } from '../../host/disk/replaceable.ts'
import type { User } from '../../host/process/accounts.ts'
import { shell } from './finding.ts'

/**
 * The command follows no link that the user puts on the path before the operator runs it.
 * @param chown the command without its path. It must not follow a link
 * @param named the agent's files and directories that the operator has named
 * @returns undefined unless the path is in one of those, in a usual data directory, or in a directory of that user
 */
export function chownCommand(user: User, chown: string, path: string, named: readonly string[]): string | undefined {
  const pinned = pinPath(path)
  pinned.close()
  const { realPath } = pinned
  if (isMisled(pinned) || pinned.missing.length > 0) return undefined
  const known = [...named, ...USUAL_DATA_DIRS, CONVERTED_DATA_DIR]
    .filter((each) => attempt(() => isReplaceableBy(user, each)) === false)
    .map((each) => attempt(() => realpathSync(each)))
  const isAgents = (each: string) => known.includes(each) || statSync(each).uid === user.uid
  const top = ancestry(realPath).find((each) => isAgents(each) && !isReplaceableBy(user, each))
  if (top === undefined) return undefined
  if (!isReplaceableBy(user, dirname(realPath))) return `sudo ${chown} ${shell`${realPath}`}`
  const pattern = realPath.replaceAll(/[*?[\\]/g, '\\$&')
  return `${shell`sudo find ${top} -path ${pattern}`} -execdir ${chown} {} +`
}

/** The path, and the directories above it. */
const ancestry = (path: string): string[] => (path === dirname(path) ? [] : [path, ...ancestry(dirname(path))])
