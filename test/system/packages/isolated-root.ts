/** A throw-away root: this machine's, with all changes in memory (overlayfs in a private mount namespace). */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const SCRIPT_MS_MAX = 120_000

/** The root exists until stdin is closed. The second directory is mounted at its /mnt. */
const ROOT = `set -e
mount -t tmpfs none "$0"
cd "$0"
mkdir changes work root
mount -t overlay overlay -o lowerdir=/,upperdir=changes,workdir=work root
mount -t proc proc root/proc
mount --rbind /dev root/dev
mount --bind "$1" root/mnt
echo ready
exec cat`

/** The arguments of `unshare`. */
export const namespace = (...folders: string[]) => ['--mount', '--propagation', 'private', 'sh', '-c', ROOT, ...folders]

/**
 * @param files for its /mnt, by name
 * @returns a function that declares a test, whose `sh` runs scripts in a root of its own
 */
export function testInIsolatedRoot(files: () => Record<string, string | Buffer>) {
  let contents: ReturnType<typeof files> | undefined
  return (name: string, run: (sh: (script: string) => string) => void): void => {
    test(name, async (t) => {
      const root = mkdtempSync(join(tmpdir(), 'proconsul-root-'))
      const shared = mkdtempSync(join(tmpdir(), 'proconsul-shared-'))
      chmodSync(shared, 0o755)
      const holder = spawn('unshare', namespace(root, shared), { stdio: ['pipe', 'pipe', 'ignore'] })
      const exited = once(holder, 'exit')
      t.after(async () => {
        holder.kill()
        await exited
        for (const folder of [root, shared]) rmSync(folder, { recursive: true, force: true })
      })
      await once(holder.stdout, 'readable')
      if (holder.stdout.read() === null) return t.skip('needs root, and permission to mount an overlay')
      contents ??= files()
      for (const [file, content] of Object.entries(contents))
        writeFileSync(join(shared, file), content, { mode: 0o755 })
      const enter = ['--target', String(holder.pid), '--mount', 'chroot', join(root, 'root')]
      const options = { encoding: 'utf8', stdio: 'pipe', timeout: SCRIPT_MS_MAX } as const
      run((script) => execFileSync('nsenter', [...enter, 'sh', '-ec', script], options).trim())
    })
  }
}
