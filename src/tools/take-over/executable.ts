/**
 * Saves, stages and swaps the service's executable. The agent's user may own its directory. So root holds that by a
 * descriptor, and there only creates, links, renames and removes names, which follows no link.
 */
import {
  closeSync,
  copyFileSync,
  fchmodSync,
  fsyncSync,
  linkSync,
  lstatSync,
  openSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import { withTrusted } from '../../host/disk/pinned-path.ts'
import { syncFolder } from '../../host/process/platform/files.ts'
import { UNFINISHED } from '../as-user/data.ts'
import type { Plan } from './facts.ts'
import { savedExecutable, stagedExecutable } from './paths.ts'
import { runProgram } from './systemd.ts'

const PROGRAM_MODE = 0o755

/** A dangling link counts too. */
const exists = (path: string) => attempt(() => lstatSync(path)) !== undefined

/** Whether `path` is that directory entry, or a chain of links that includes it. */
export function leadsThrough(path: string, entry: string): boolean {
  const entryOf = (each: string) => attempt(() => join(realpathSync(dirname(each)), basename(each))) ?? each
  const chain = new Set([entryOf(path)])
  for (const link of chain) {
    const target = attempt(() => readlinkSync(link))
    if (target !== undefined) chain.add(entryOf(resolve(dirname(link), target)))
  }
  return chain.has(entryOf(entry))
}

/** @param change gets the executable's path within the held directory. Its changes are durable afterwards. */
function beside(executable: string, change: (held: string) => void | Promise<void>): Promise<void> {
  return withTrusted(dirname(executable), async (directory) => {
    await change(`${directory}/${basename(executable)}`)
    await syncFolder(directory)
  })
}

function replace(from: string, to: string): void {
  renameSync(from, to)
  // If both are links to one file, rename(2) keeps both.
  rmSync(from, { force: true })
}

/** @param write gets the descriptor, and a path to it that also works in a child process */
async function createFile(path: string, write: (fd: number, held: string) => unknown): Promise<void> {
  const fd = openSync(path, 'wx', 0o600)
  try {
    await write(fd, `/proc/${process.pid}/fd/${fd}`)
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

export async function saveConsul(plan: Plan): Promise<void> {
  if (plan.save === 'saved' || plan.save === 'nowhere') return
  await beside(plan.executable, async (executable) => {
    const unfinished = savedExecutable(executable) + UNFINISHED
    rmSync(unfinished, { force: true })
    if (plan.save === 'file') linkSync(executable, unfinished)
    else await copyRunningConsul(plan, unfinished)
    replace(unfinished, savedExecutable(executable))
  })
}

async function copyRunningConsul({ consulPid, consulFileId }: Plan, to: string): Promise<void> {
  const fd = openSync(`/proc/${consulPid}/exe`, 'r')
  try {
    const from = `/proc/${process.pid}/fd/${fd}`
    if (fileIdOf(from) !== consulFileId) throw new Error(`process ${consulPid} runs another program by now`)
    // Unlike Node.js, cp keeps the file's capabilities.
    await createFile(to, (_, held) => runProgram('cp', ['--preserve=all', from, held]))
  } finally {
    closeSync(fd)
  }
}

/** Puts Proconsul beside the executable, where the service's user can run it. */
export async function stageProconsul({ executable, install }: Plan): Promise<void> {
  if (install === undefined) return
  await beside(executable, async (held) => {
    const staged = stagedExecutable(held)
    rmSync(staged, { force: true })
    if (install.how === 'link') return symlinkSync(install.from, staged)
    await createFile(staged, (fd, path) => {
      copyFileSync(install.from, path)
      fchmodSync(fd, PROGRAM_MODE)
    })
  })
}

export async function unstageProconsul({ executable }: Plan): Promise<void> {
  if (exists(stagedExecutable(executable))) await beside(executable, (held) => rmSync(stagedExecutable(held)))
}

export async function installProconsul({ executable }: Plan): Promise<void> {
  if (exists(stagedExecutable(executable))) await beside(executable, (held) => replace(stagedExecutable(held), held))
}

/** @returns false if no Consul was saved */
export async function reinstallConsul({ executable }: Plan): Promise<boolean> {
  if (!exists(savedExecutable(executable))) return false
  await beside(executable, (held) => {
    linkSync(savedExecutable(held), stagedExecutable(held))
    replace(stagedExecutable(held), held)
  })
  return true
}
