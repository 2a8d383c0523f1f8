/** Reads and durably replaces a small text file. Root uses it for its own files, and a task for those of a user. */
import {
  chmodSync,
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { codeOf } from '../../base/errno.ts'
import { UNFINISHED } from './data.ts'

const PUBLIC_FILE = 0o644
const PUBLIC_FOLDER = 0o755

/** @returns undefined if the file does not exist */
export function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw error
  }
}

export function sync(path: string): void {
  const fd = openSync(path, 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

/** Writes through a symbolic link, and keeps the mode of an existing file. */
export function writeText(path: string, text: string): void {
  const target = attempt(() => realpathSync(path)) ?? path
  const mode = attempt(() => statSync(target).mode) ?? PUBLIC_FILE
  makeFolder(dirname(target))
  try {
    writeFileSync(target + UNFINISHED, text, { mode })
    chmodSync(target + UNFINISHED, mode)
    sync(target + UNFINISHED)
    renameSync(target + UNFINISHED, target)
    sync(dirname(target))
  } finally {
    rmSync(target + UNFINISHED, { force: true })
  }
}

/** Whatever the umask is, the service's user can enter it. */
function makeFolder(path: string): void {
  if (existsSync(path)) return
  makeFolder(dirname(path))
  mkdirSync(path)
  chmodSync(path, PUBLIC_FOLDER)
  sync(dirname(path))
}
