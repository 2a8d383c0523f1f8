/**
 * The files of `consul cluster init`, `join` and `code` when root runs them. The agent's user may own the configuration
 * directory, so root holds each directory by a descriptor, and gains nothing by following that user's links.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { type ConfigDisk, nodeConfigDisk } from '../../agent/config/input/files.ts'
import { type FolderFiles, OWN_FILES } from '../../agent/enrollment/folder.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import type { Millis } from '../../base/text/units.ts'
import { claimDirectory, setAccess } from '../../host/disk/claimed-directory.ts'
import {
  isMisled,
  misledMessage,
  missingError,
  type PinnedPath,
  pinPath,
  withTrusted,
} from '../../host/disk/pinned-path.ts'
import { type FileOwner, writeWholeFile } from '../../host/disk/whole-file.ts'
import { userOwning } from '../../host/process/accounts.ts'

const READ_MS_MAX: Millis = 30_000
const FOLDER_MODE = 0o755

/**
 * If a user's link leads to a file of someone else, that user reads it.
 * @param owner reads any file that is not its own, since it may have moved one of root's here
 */
function readAsRoot(path: string, owner?: FileOwner): Buffer {
  const pinned = pinPath(path)
  try {
    if (pinned.missing.length > 0) throw missingError(path)
    if (isMisled(pinned)) return readAsLinkOwner(path, path, pinned)
    if (owner === undefined || owner.uid === pinned.stats.uid) return readFileSync(pinned.path)
    return readAsUser(path, owner, `user ${owner.uid}, who owns its directory, cannot read ${path}`)
  } finally {
    pinned.close()
  }
}

function readAsLinkOwner(path: string, link: string, pinned: PinnedPath): Buffer {
  return readAsUser(path, { uid: pinned.linkOwners[0] ?? 0, gid: 0 }, misledMessage(link, pinned))
}

function readAsUser(path: string, owner: FileOwner, refusal: string): Buffer {
  const { uid, gid } = userOwning(owner)
  // The user can trace the process, so it must not have the operator's terminal.
  const options = { uid, gid, detached: true, env: { PATH: process.env.PATH }, timeout: READ_MS_MAX }
  const { status, stdout } = spawnSync('cat', ['--', path], options)
  if (status !== 0) throw new Error(refusal)
  return stdout
}

/** Reads a file that the operator has named. A descriptor of this process, such as a pipe, has no path to check. */
export function readNamedFile(path: string): Buffer {
  return /^\/(dev\/stdin|(dev|proc\/self)\/fd\/\d+)$/.test(path) ? readFileSync(path) : readAsRoot(path)
}

/** The configuration is read by paths without links, so this remembers to which of them a user's link has led. */
export function rootConfigDisk(): ConfigDisk {
  const misled = new Map<string, PinnedPath>()
  return {
    ...nodeConfigDisk,
    resolve(path) {
      const pinned = pinPath(path)
      pinned.close()
      if (pinned.missing.length > 0) throw missingError(path)
      if (isMisled(pinned)) misled.set(path, pinned)
      return pinned.realPath
    },
    read(path) {
      const found = [...misled].find(([, { realPath }]) => [path, dirname(path)].includes(realPath))
      return textOfFile(found === undefined ? readAsRoot(path) : readAsLinkOwner(path, ...found))
    },
  }
}

/** @param owner of new files and directories; by default root */
export function rootFiles(owner: FileOwner | undefined): FolderFiles {
  const inParent = (path: string, use: (held: string) => Promise<void>) =>
    withTrusted(dirname(path), (parent) => use(`${parent}/${basename(path)}`))
  return {
    read: async (path) => readAsRoot(path, owner),
    write: (path, text, options) => inParent(path, (held) => writeWholeFile(held, text, { ...options, owner })),
    remove: (path) => inParent(path, OWN_FILES.remove),
    async makeFolder(path) {
      const { handle, created, close } = await claimDirectory(path)
      try {
        if (created.length > 0 && owner !== undefined) setAccess(handle, owner, FOLDER_MODE)
      } finally {
        close()
      }
    },
  }
}
