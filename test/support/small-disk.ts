/**
 * Small file systems for tests of full and hung disks. Mounting them requires root, and is not possible in every
 * environment.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync, truncateSync, writeFileSync } from 'node:fs'

/** The skip reason for when `mountMemory` fails. */
export const NO_MOUNTS = 'needs root, and permission to mount'

const WAIT_MS = 60_000

/**
 * Mounts a tmpfs on an empty directory.
 * @returns whether it succeeded
 */
export function mountMemory(path: string, options: string): boolean {
  return isRoot() && succeeds(() => run('mount', '-t', 'tmpfs', '-o', options, 'tmpfs', path))
}

/**
 * Mounts a loop device backed by an image file next to the directory.
 * @returns whether it succeeded
 */
export function mountImage(path: string, kind: 'ext4' | 'btrfs', megabytes: number): boolean {
  const image = `${path}.image`
  const mounted =
    isRoot() &&
    succeeds(() => {
      writeFileSync(image, '')
      truncateSync(image, megabytes << 20)
      run(`mkfs.${kind}`, '-q', image)
      run('mount', '-o', 'loop', image, path)
    })
  // The loop device keeps the file open.
  rmSync(image, { force: true })
  return mounted
}

/**
 * Blocks every write to a file system of `mountImage`. A process that waits for it cannot be killed, so a child process
 * thaws it when this one ends, however that happens.
 * @returns a function that thaws it
 */
export function freeze(path: string): () => Promise<void> {
  // fsfreeze would freeze the file system that contains a plain directory.
  run('mountpoint', '-q', path)
  const thawer = spawn('sh', ['-c', 'read line; exec fsfreeze -u "$0"', path], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  const thawed = once(thawer, 'exit')
  run('fsfreeze', '-f', path)
  return async () => {
    thawer.stdin.end()
    await thawed
  }
}

/** Retries, because a child process of the agent may keep files open a little longer. */
export async function unmount(path: string): Promise<void> {
  for (const end = Date.now() + WAIT_MS; ;) {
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

function succeeds(action: () => void): boolean {
  try {
    action()
    return true
  } catch {
    return false
  }
}

/** Writes to a file until the disk is full. */
export function fillUp(path: string): void {
  for (const bytes of [1 << 20, 4096]) {
    const block = Buffer.alloc(bytes)
    try {
      for (;;) writeFileSync(path, block, { flag: 'a' })
    } catch (error) {
      assert.equal(error instanceof Error && 'code' in error && error.code, 'ENOSPC')
    }
  }
}
