/** Disks that can hang: loop mounts of the scenario's own, frozen with fsfreeze. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import type { Disposables } from '../../src/base/disposables.ts'
import { mountImage } from '../../test/support/small-disk.ts'

const DISK_MEGABYTES = 512

/**
 * A process that waits for a frozen disk cannot be killed, so the thaw must not depend on this one. The script thaws
 * when its stdin ends, which even SIGKILL of the scenario causes, and works from inside the mount, whose path may be
 * gone by then. `read` exits with over 128 on a timeout.
 */
const FREEZER = `
trap '' INT TERM HUP PIPE
cd "$1" && mountpoint -q "$1" || exit
while fsfreeze --freeze . || exit; do
  echo frozen
  read -r \${2:+-t "$2"}
  status=$?
  fsfreeze --unfreeze . || exit
  [ "$status" -gt 128 ] || break
done`

/** The mount ends with the scenario's mount namespace. */
export function makeDisk(path: string): void {
  mkdirSync(path)
  if (!mountImage(path, 'ext4', DISK_MEGABYTES)) throw new Error('cannot mount a loop device: needs root and mkfs.ext4')
}

/**
 * Freezes a disk of `makeDisk` until the scenario ends.
 * @param periodSeconds lets the waiting writes through this often, which makes a slow disk
 */
export async function freeze(disposables: Disposables, path: string, periodSeconds?: number): Promise<void> {
  const freezer = spawn('bash', ['-c', FREEZER, 'freezer', path, `${periodSeconds ?? ''}`], {
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const exited = once(freezer, 'exit')
  disposables.defer(async () => {
    freezer.stdin.destroy()
    const [code] = await exited
    if (code !== 0) throw new Error(`fsfreeze failed on ${path}`)
  })
  await Promise.race([
    once(freezer.stdout, 'data'),
    exited.then(() => Promise.reject(new Error(`cannot freeze ${path}`))),
  ])
}
