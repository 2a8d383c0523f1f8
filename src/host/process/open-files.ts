/**
 * How many files a child program may have open. Node raises its own limit as far as it may, and programs that close or
 * count all files that they could have open take minutes with it; others use `select`, which ends at 1,024. So they get
 * the limit that this process was started with, as far as that can still be known; the highest stays, and they may raise
 * theirs to it. Where there is no `prlimit` (Alpine without util-linux), they inherit ours.
 */

import { access, constants, readFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { isOutOfDescriptors, parseDescriptorLimit } from './descriptors.ts'

/** What systems give when nobody asks for more. */
const USUAL = 1024

let prefix: Promise<readonly string[]> | undefined

/** @returns the same program, started so that it gets that limit */
export async function withUsualOpenFiles(args: readonly string[]): Promise<readonly string[]> {
  prefix ??= makePrefix()
  const words = await prefix.catch(() => {
    prefix = undefined
    return []
  })
  // What is not there fails better by itself.
  return words.length > 0 && (await isProgram(args[0] ?? '')) ? [...words, ...args] : args
}

async function makePrefix(): Promise<readonly string[]> {
  if (process.platform !== 'linux' || !(await isProgram('prlimit'))) return []
  const ours = await limitOf('self')
  // Whoever starts us by hand, or by a script, has what we had; process 1 has its own.
  const before = process.ppid > 1 ? ((await limitOf(process.ppid)) ?? USUAL) : USUAL
  return ours !== undefined && before < ours ? ['prlimit', `--nofile=${before}:`] : []
}

async function limitOf(process: number | 'self'): Promise<number | undefined> {
  try {
    return parseDescriptorLimit(await readFile(`/proc/${process}/limits`, 'latin1'))
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error
    return undefined
  }
}

/** Whether it can be started, by a path or by its name alone. */
export async function isProgram(name: string): Promise<boolean> {
  const paths = name.includes('/')
    ? [name]
    : (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, name))
  for (const path of paths) {
    try {
      await access(path, constants.X_OK)
      return true
    } catch {
      // In the next folder, perhaps.
    }
  }
  return false
}
