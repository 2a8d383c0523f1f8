/**
 * Restores the open-file limit for child processes. Node raises its own soft limit to the maximum. With that limit,
 * programs that iterate over all possible descriptors take minutes, and `select` breaks above 1,024. So children get
 * the soft limit that this process started with, as far as it can be determined; the hard limit is unchanged. Without
 * `prlimit` (Alpine without util-linux) they inherit ours.
 */

import { readFile } from 'node:fs'
import { promisify } from 'node:util'
import { isOutOfDescriptors, parseDescriptorLimit } from './descriptors.ts'
import { isProgram } from './platform/commands.ts'
import { isLinux } from './platform/os.ts'

/** The usual default soft limit. */
const DEFAULT_LIMIT = 1024

let prefix: Promise<readonly string[]> | undefined

/** @returns a command line that starts the same program with the original soft limit on open files */
export async function withOriginalFileLimit(args: readonly string[]): Promise<readonly string[]> {
  prefix ??= makePrefix()
  const wrapper = await prefix.catch(() => {
    prefix = undefined
    return []
  })
  // Do not wrap a missing program: spawning it directly gives a better error.
  return wrapper.length > 0 && (await isProgram(args[0] ?? '')) ? [...wrapper, ...args] : args
}

async function makePrefix(): Promise<readonly string[]> {
  if (!isLinux || !(await isProgram('prlimit'))) return []
  const ours = await limitOf('self')
  // A parent shell or script has the limit that this process started with. PID 1 has an unrelated limit, so assume the
  // default if it is the parent.
  const before = process.ppid > 1 ? ((await limitOf(process.ppid)) ?? DEFAULT_LIMIT) : DEFAULT_LIMIT
  return ours !== undefined && before < ours ? ['prlimit', `--nofile=${before}:`] : []
}

async function limitOf(process: number | 'self'): Promise<number | undefined> {
  try {
    // Loading node:fs/promises would slow `consul lock`.
    return parseDescriptorLimit(await promisify(readFile)(`/proc/${process}/limits`, 'latin1'))
  } catch (error) {
    if (isOutOfDescriptors(error)) throw error
    return undefined
  }
}
