/**
 * Exclusive lock on a data directory. It is a kernel file lock, so it is released however the process exits, and it
 * works across containers that share a volume but not a PID namespace. Node has no file locking API, so we start an
 * exclusive SQLite transaction on an empty file, which takes such a lock. Nothing else in this process may open that
 * file, because closing any descriptor of it releases the lock (fcntl(2), POSIX).
 */

import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ignoreError } from '../../base/ignore-error.ts'
import { isLocked } from '../consul-data/in-use.ts'
import { DiskError, diskError } from './error.ts'
import { UNFINISHED } from './files.ts'

const LOCK_FILE = 'proconsul.lock'
/** Releases up to 0.7.0 lock this one with flock(2) if their Node.js lacks SQLite. */
const FLOCK_FILE = 'proconsul.flock'
/** Holds the PID of the lock's owner, for messages only. */
const HOLDER_FILE = 'proconsul.pid'
const SQLITE_BUSY = 5

export interface DirectoryLock {
  release(): void
}

type Held = { close(): void }
/** Opens and locks a file until it is closed. @returns undefined if it is locked already */
export type Locker = (path: string) => Held | undefined

/**
 * @param acquire replaces the locker, to simulate other file systems in tests
 * @throws DiskError `in-use` if another agent holds the directory
 */
export async function lockDirectory(folder: string, acquire: Locker = lockWithSqlite): Promise<DirectoryLock> {
  const what = `data directory "${folder}"`
  const holder = join(folder, HOLDER_FILE)
  let held: Held | undefined
  try {
    held = acquire(join(folder, LOCK_FILE))
  } catch (error) {
    throw diskError(what, await diagnose(folder, error))
  }
  if (held === undefined && (await lacksLockSupport(folder, acquire))) {
    const why =
      'its file system does not support locks, so two agents could corrupt it: mount it with locking enabled, or use a local disk'
    throw new DiskError('io', `${what}: ${why}`)
  }
  if (held === undefined || (await isLocked(join(folder, FLOCK_FILE)))) {
    held?.close()
    const pid = await readFile(holder, 'utf8').catch(() => '')
    const who = /^\d+$/.test(pid.trim()) ? ` by process ${pid.trim()}` : ''
    throw new DiskError('in-use', `${what} is in use${who}`)
  }
  await writeFile(holder, `${process.pid}\n`, { mode: 0o644 }).catch(
    ignoreError('the ID only improves a message, and a full disk must not prevent the start'),
  )
  return { release: () => held.close() }
}

/** A file system without locks also reports "busy". Detect that by locking a file that no other process uses. */
async function lacksLockSupport(folder: string, acquire: Locker): Promise<boolean> {
  const probe = join(folder, `proconsul.probe-${process.pid}${UNFINISHED}`)
  try {
    const held = acquire(probe)
    held?.close()
    return held === undefined
  } catch {
    return false
  } finally {
    await rm(probe, { force: true }).catch(ignoreError('the probe is an empty file that nothing reads'))
  }
}

function lockWithSqlite(path: string): Held | undefined {
  const file = new (process.getBuiltinModule('node:sqlite').DatabaseSync)(path)
  try {
    file.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
    return file
  } catch (error) {
    file.close()
    if ((error as { errcode?: unknown }).errcode === SQLITE_BUSY) return undefined
    throw error
  }
}

/** SQLite's open error does not include the system error, so try to create a file to obtain it. */
async function diagnose(folder: string, error: unknown): Promise<unknown> {
  const probe = join(folder, `proconsul.probe${UNFINISHED}`)
  try {
    await writeFile(probe, '')
    await rm(probe, { force: true })
    return error
  } catch (why) {
    return why
  }
}
