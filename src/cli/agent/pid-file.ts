/** The agent's `pid_file`. Source: Consul's agent/agent.go (storePid, deletePid). */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { codeOf, openError } from '../../base/errno.ts'
import { FLUSH_MS } from '../../host/disk/line-queue.ts'
import { regularFileAt } from '../../host/disk/log-path.ts'
import type { Host } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { RunningAgent } from './lifecycle.ts'

/**
 * Keeps the file in place while the agent starts and runs. A file that names another running process is replaced only
 * after the start, which fails if that process is an agent with the same configuration.
 */
export async function withPidFile(
  path: string,
  host: Pick<Host, 'now' | 'wake'>,
  start: () => Promise<RunningAgent>,
  isRestarting = () => false,
): Promise<RunningAgent> {
  if (path === '') return start()
  const remove = () => settledWithin(host, FLUSH_MS, removeIfOurs(path))
  const isTaken = isRunning((await readPid(path))?.pid)
  if (!isTaken) await writePid(path)
  let agent: RunningAgent | undefined
  try {
    agent = await start()
    if (isTaken) await writePid(path)
  } catch (error) {
    await agent?.stop()
    await remove()
    throw error
  }
  const { ended, leave, reload, stop } = agent
  return {
    ended,
    leave,
    reload,
    stop: (options) => stop(options).finally(() => (isRestarting() ? undefined : remove())),
  }
}

async function writePid(path: string): Promise<void> {
  try {
    await writeFile(path, String(process.pid))
  } catch (error) {
    throw new Error(`Could not open pid file: ${openError(error, path)}`, { cause: error })
  }
}

/** Undefined for a missing file, and for a path such as /dev/null. */
async function readPid(path: string): Promise<{ file: string; pid: number } | undefined> {
  const file = await regularFileAt(path)
  const text = file && (await readFile(file, 'utf8').catch(() => undefined))
  return file === undefined || text === undefined ? undefined : { file, pid: Number(text) }
}

/** A link stays, and so does the file of an agent that has replaced this one. */
async function removeIfOurs(path: string): Promise<void> {
  const found = await readPid(path)
  if (found?.pid === process.pid) await rm(found.file, { force: true })
}

function isRunning(pid = 0): boolean {
  if (!(pid > 0) || pid === process.pid) return false
  try {
    return process.kill(pid, 0)
  } catch (error) {
    return codeOf(error) === 'EPERM'
  }
}
