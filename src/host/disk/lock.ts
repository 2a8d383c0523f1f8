/**
 * One agent to a data directory. The lock is the kernel's, so that it goes with its process however that ends, also
 * across containers that share a volume but not their process numbers. Node has no call for file locks, but its SQLite
 * takes exactly such a lock when an exclusive transaction begins: we begin one on an empty file and write nothing.
 * Nobody else may open that file in this process: closing it again would end the lock (fcntl(2), POSIX).
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { DiskError, diskError } from './error.ts'
import { UNFINISHED } from './files.ts'

const LOCK_FILE = 'proconsul.lock'
/** Who holds the lock, for people; it decides nothing. */
const HOLDER_FILE = 'proconsul.pid'
const SQLITE_BUSY = 5

export interface DirectoryLock {
  release(): void
}

/** Opens a file, and holds the kernel's lock on it until it is closed. Throws what SQLite says of it. */
export type Locker = (path: string) => { close(): void }

/**
 * @param lock stands in for SQLite's in tests of file systems that are not here
 * @throws DiskError `in-use` when another agent holds the directory
 */
export async function lockDirectory(folder: string, lock?: Locker): Promise<DirectoryLock> {
  const what = `data directory "${folder}"`
  const take = lock ?? (await sqliteLocker(what))
  const holder = join(folder, HOLDER_FILE)
  let held: ReturnType<Locker>
  try {
    held = take(join(folder, LOCK_FILE))
  } catch (error) {
    if (!isBusy(error)) throw diskError(what, await reason(folder, error))
    if (await refusesLocks(folder, take)) {
      const why =
        'its file system has no locks, and two agents could spoil it: mount it with locks, or take a local disk'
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

/** SQLite says "busy" for a system that gives no locks, too. Then a file that nobody else knows is as busy. */
async function refusesLocks(folder: string, take: Locker): Promise<boolean> {
  const probe = join(folder, `proconsul.probe-${process.pid}${UNFINISHED}`)
  try {
    take(probe).close()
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

/** Programs that embed an agent bring their own Node.js, and older ones have no SQLite. */
async function sqlite(what: string): Promise<typeof import('node:sqlite')> {
  try {
    return await import('node:sqlite')
  } catch (error) {
    const message = `${what}: state on disk needs Node.js 22.13 or newer, and this is ${process.version}`
    throw new DiskError('io', message, { cause: error })
  }
}

/** SQLite only says that it could not open its file; making another tells why. */
async function reason(folder: string, error: unknown): Promise<unknown> {
  const probe = join(folder, `proconsul.probe${UNFINISHED}`)
  try {
    await writeFile(probe, '')
    await rm(probe, { force: true })
    return error
  } catch (why) {
    return why
  }
}
