/**
 * Root's part in the data directories: it creates, gives away and removes the new directory itself. All that is inside
 * either of them is left to the user who owns it (as-user/data.ts).
 */
import { existsSync, readdirSync, renameSync, rmdirSync, statfsSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { MigrationResult } from '../../agent/operations/migrate/migrate.ts'
import { attempt } from '../../base/attempt.ts'
import { type ClaimedDirectory, claimDirectory, setAccess, undoKilledFill } from '../../host/disk/claimed-directory.ts'
import { LAYOUT_FILE } from '../../host/disk/layout.ts'
import { LOST_AND_FOUND, notEmptyError } from '../../host/disk/new-data.ts'
import { isMisled, misledMessage, pinPath, pinTrusted, withTrusted } from '../../host/disk/pinned-path.ts'
import { syncFolder } from '../../host/process/platform/files.ts'
import { asideName, isScratchDir } from '../as-user/data.ts'
import { asUser, type TaskOptions } from '../as-user/run.ts'
import { migrateAsRoot, withReaderInMessage } from '../migrate/as-root.ts'
import type { NewDirectory, Plan } from './facts.ts'

const DATA_FOLDER = 0o750

type Target = Pick<Plan, 'newDir' | 'owner'>

export const oldUserOf = ({ oldUser, owner }: Plan) => oldUser ?? owner

export const inspectOldData = (plan: Plan) => asUser(oldUserOf(plan), 'inspectOldDir', plan.oldDir)

export function inspectNewDir(path: string): NewDirectory {
  const pinned = pinPath(path)
  try {
    const listed = pinned.missing.length === 0 ? (attempt(() => readdirSync(pinned.path)) ?? [path]) : []
    const names = listed.filter((name) => name !== LOST_AND_FOUND && !isScratchDir(name))
    const { bavail, bsize } = statfsSync(pinned.path)
    return {
      path,
      content: names.includes(LAYOUT_FILE) ? 'proconsul' : names.length > 0 ? 'other' : 'nothing',
      freeBytes: bavail * bsize,
      device: pinned.stats.dev,
      ...(isMisled(pinned) && { linkProblem: misledMessage(path, pinned) }),
    }
  } finally {
    pinned.close()
  }
}

/** Gives the new directory to the agent's user. The caller closes the result. */
export async function giveNewDir({ newDir, owner }: Target): Promise<ClaimedDirectory> {
  const directory = await claimDirectory(newDir)
  try {
    const names = directory.names().filter((name) => !isScratchDir(name))
    if (names.length > 0 && !names.includes(LAYOUT_FILE)) throw notEmptyError(newDir, names)
    setAccess(directory.handle, owner, DATA_FOLDER)
    return directory
  } catch (error) {
    directory.close()
    throw error
  }
}

/** Renames the directory behind any links, and leaves an empty one in its place. @returns its new path */
export async function moveNewDirAside({ newDir, owner }: Target): Promise<string> {
  const { realPath, close } = pinTrusted(newDir)
  close()
  const aside = asideName(realPath)
  await withTrusted(dirname(realPath), (parent) => {
    renameSync(`${parent}/${basename(realPath)}`, `${parent}/${basename(aside)}`)
    return syncFolder(parent)
  })
  ;(await giveNewDir({ newDir: realPath, owner })).close()
  return aside
}

export function convertData(plan: Plan, options: TaskOptions): Promise<MigrationResult> {
  const { oldDir: from, newDir: to, owner } = plan
  const request = { from, to, nested: dirname(to) === from }
  return oldUserOf(plan).uid === owner.uid
    ? asUser(owner, 'migrate', request, options).catch((error: unknown) => {
        throw withReaderInMessage(error, owner, from)
      })
    : migrateAsRoot(request, options)
}

/** Removes the directory. A link or a mount point is only emptied. */
export async function discardDataDir({ newDir, owner }: Target): Promise<void> {
  if (!existsSync(newDir)) return
  undoKilledFill(newDir)
  await asUser(owner, 'emptyDir', newDir)
  await withTrusted(dirname(newDir), (parent) => attempt(() => rmdirSync(`${parent}/${basename(newDir)}`)))
}
