/**
 * Exclusive lock on a data directory. It is a kernel file lock, so it is released however the process exits, and it
 * works across containers that share a volume but not a PID namespace. Node has no file locking API, so we start an
 * exclusive SQLite transaction on an empty file, which takes such a lock. Nothing else in this process may open that
 * file, because closing any descriptor of it releases the lock (fcntl(2), POSIX).
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { DiskError, diskError } from './error.ts'
import { UNFINISHED } from './files.ts'

const LOCK_FILE = 'proconsul.lock'
/** Holds the PID of the lock's owner, for messages only. */
const HOLDER_FILE = 'proconsul.pid'
const SQLITE_BUSY = 5

export interface DirectoryLock {
  release(): void
}

/** Opens and locks a file until it is closed. Throws SQLite's errors. */
export type Locker = (path: string) => { close(): void }

/**
 * @param lock replaces SQLite's locker, to simulate other file systems in tests
 * @throws DiskError `in-use` if another agent holds the directory
 */
export async function lockDirectory(folder: string, lock?: Locker): Promise<DirectoryLock> {
  const what = `data directory "${folder}"`
  const acquire = lock ?? (await sqliteLocker(what))
  const holder = join(folder, HOLDER_FILE)
  let held: ReturnType<Locker>
  try {
    held = acquire(join(folder, LOCK_FILE))
  } catch (error) {
    if (!isBusy(error)) throw diskError(what, await diagnose(folder, error))
    if (await lacksLockSupport(folder, acquire)) {
      const why =
        'its file system does not support locks, so two agents could corrupt it: mount it with locking enabled, or use a local disk'
      throw new DiskError('io', `${what}: ${why}`, { cause: error })
    }
    const pid = await readFile(holder, 'utf8').catch(() => '')
    const who = /^\d+$/.test(pid.trim()) ? ` by process ${pid.trim()}` : ''
    throw new DiskError('in-use', `${what} is in use${who}`, { cause: error })
  }
  await writeFile(holder, `${process.pid}\n`, { mode: 0o644 }).catch(() => {})
  return { release: () => held.close() }
}

const isBusy = (error: unknown) => (error as { errcode?: unknown }).errcode === SQLITE_BUSY

/**
 * SQLite also reports "busy" on a file system without locks. Detect that by locking a file that no other process uses.
 */
async function lacksLockSupport(folder: string, acquire: Locker): Promise<boolean> {
  const probe = join(folder, `proconsul.probe-${process.pid}${UNFINISHED}`)
  try {
    acquire(probe).close()
    return false
  } catch (error) {
    return isBusy(error)
  } finally {
    await rm(probe, { force: true }).catch(() => {})
  }
}

async function sqliteLocker(what: string): Promise<Locker> {
  const { DatabaseSync } = await sqlite(what)
  return (path) => {
    const file = new DatabaseSync(path)
    try {
      file.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
      return file
    } catch (error) {
      file.close()
      throw error
    }
  }
}

/** A program that embeds an agent may run on an older Node.js without SQLite. */
async function sqlite(what: string): Promise<typeof import('node:sqlite')> {
  try {
    return await import('node:sqlite')
  } catch (error) {
    const message = `${what}: state on disk needs Node.js 22.13 or newer, and this is ${process.version}`
    throw new DiskError('io', message, { cause: error })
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
