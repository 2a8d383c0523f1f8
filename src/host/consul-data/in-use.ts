/**
 * Detects whether a Consul agent is using a data directory. Consul has no PID file there, so we look for open files,
 * and for the flock(2) that a server holds on its log, which is also visible across containers.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, readdirSync, readFileSync } from 'node:fs'
import { realpath } from 'node:fs/promises'
import { join, sep } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { openFilesOf } from './process-files.ts'

/** Exit status of `flock -n` when the lock is held. */
const LOCKED = 1

/**
 * @param locked files that a running server locks
 * @returns a phrase that completes "is in use ...", or undefined
 */
export async function userOf(folder: string, locked: readonly string[]): Promise<string | undefined> {
  const prefix = (await realpath(folder)) + sep
  const running = findProcessWithOpenFile(prefix)
  return running ?? lockHolderOf(locked)
}

/** Like `userOf`, without a search of the processes. */
export async function lockHolderOf(locked: readonly string[]): Promise<string | undefined> {
  for (const file of locked) if (await isLocked(file)) return `by an agent that holds the lock of "${file}"`
  return undefined
}

/** Works only on Linux, and only for processes that this user may inspect. */
export function findProcessWithOpenFile(prefix: string): string | undefined {
  const pids = (attempt(() => readdirSync('/proc')) ?? []).filter((name) => /^\d+$/.test(name))
  for (const pid of pids) {
    if (Number(pid) === process.pid) continue
    const [file] = openFilesOf(Number(pid), (path) => path.startsWith(prefix))
    if (file === undefined) continue
    // The process may have exited meanwhile.
    const name = attempt(() => readFileSync(join('/proc', pid, 'comm'), 'utf8'))?.trim() ?? ''
    return `by process ${pid}${name === '' ? '' : ` (${name})`}, which has "${file}" open`
  }
  return undefined
}

/** Node.js has no flock API, so this runs flock(1). It gets a descriptor, since the path may be valid only here. */
export async function isLocked(file: string): Promise<boolean> {
  const fd = attempt(() => openSync(file, constants.O_RDONLY | constants.O_NONBLOCK))
  if (fd === undefined) return false
  try {
    const [code] = await once(spawn('flock', ['-n', '-s', '3'], { stdio: ['ignore', 'ignore', 'ignore', fd] }), 'exit')
    return code === LOCKED
  } catch {
    // This system has no flock(1).
    return false
  } finally {
    closeSync(fd)
  }
}
