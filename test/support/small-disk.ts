/** Small file systems for tests of full disks. Only root may have them, and not everywhere. */
import { execFileSync } from 'node:child_process'
import { rmSync, truncateSync, writeFileSync } from 'node:fs'

/** The skip reason for when `mountMemory` fails. */
export const NO_MOUNTS = 'needs root, and permission to mount'

const WAIT_MS = 60_000

/** A file system in memory over an empty folder. @returns whether it could be had */
export function mountMemory(path: string, options: string): boolean {
  return isRoot() && works(() => run('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', path))
}

/** One in a file beside the folder. @returns whether it could be had */
export function mountImage(path: string, kind: 'ext4' | 'btrfs', megabytes: number): boolean {
  const image = `${path}.image`
  const mounted =
    isRoot() &&
    works(() => {
      writeFileSync(image, '')
      truncateSync(image, megabytes << 20)
      run(`mkfs.${kind}`, '-q', image)
      run('mount', '-o', 'loop', image, path)
    })
  // The mount holds it.
  rmSync(image, { force: true })
  return mounted
}

/** A program that the agent had started has its files open, and may end a moment later. */
export async function unmount(path: string): Promise<void> {
  for (const end = Date.now() + WAIT_MS; ; ) {
    try {
      run('umount', path)
      return
    } catch (error) {
      if (Date.now() > end) throw error
      await new Promise((done) => setTimeout(done, 50))
    }
  }
}

function isRoot(): boolean {
  return process.platform === 'linux' && process.getuid?.() === 0
}

function run(program: string, ...args: string[]): void {
  execFileSync(program, args, { stdio: 'pipe' })
}

function works(make: () => void): boolean {
  try {
    make()
    return true
  } catch {
    return false
  }
}
