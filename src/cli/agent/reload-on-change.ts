/**
 * `auto_reload_config`: polls the configuration files and directories for changes. Polling is used because file system
 * notifications do not work on network mounts and miss directories swapped by symlink, as Kubernetes does. Source of
 * the behaviour: Consul's agent/config/file_watcher.go.
 */
import { readdir, realpath, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** Polling interval. A change is detected after half of it on average, and reported one interval later. */
const POLL_INTERVAL_MS = 700

export interface ReloadOnChangeOptions {
  /** Files and directories: those on the command line, and the certificates that the configuration names now. */
  paths(): readonly string[]
  /**
   * Whether an entry of one of the directories is watched. A busy file would cause endless reloads, or prevent them
   * all.
   * @param target the entry's path, with links resolved
   */
  isWatched(folder: string, name: string, target: string): boolean
  /** Called once the files are unchanged between two polls, so that no partly written file is read. */
  changed(): void
  /** @returns a function that cancels the timer */
  after(ms: number, run: () => void): () => void
}

/** @returns a function that stops polling */
export function reloadOnChange({ paths, isWatched, changed, after }: ReloadOnChangeOptions): () => void {
  let stopped = false
  let cancel = () => {}
  let known: string | undefined
  let previous: string | undefined
  const poll = async () => {
    const now = await fingerprint(paths(), isWatched)
    if (stopped) return
    known ??= now
    if (now !== known && now === previous) {
      known = now
      changed()
    }
    previous = now
    cancel = after(POLL_INTERVAL_MS, () => void poll())
  }
  void poll()
  return () => {
    stopped = true
    cancel()
  }
}

/**
 * Returns a string that changes when any file changes, appears or disappears. It makes one call at a time, since each
 * holds a thread of the pool if the disk hangs.
 */
async function fingerprint(paths: readonly string[], isWatched: ReloadOnChangeOptions['isWatched']): Promise<string> {
  const fingerprints: string[] = []
  for (const path of paths) {
    const names = await readdir(path).catch(() => undefined)
    if (names === undefined) fingerprints.push(await fileFingerprint(path))
    for (const name of names?.sort() ?? []) {
      const file = join(path, name)
      const target = await realpath(file).catch(() => file)
      if (isWatched(path, name, target)) fingerprints.push(await fileFingerprint(file))
    }
  }
  return fingerprints.join('\n')
}

async function fileFingerprint(path: string): Promise<string> {
  const found = await stat(path, { bigint: true }).catch(() => undefined)
  // What happens inside a subdirectory, such as `data_dir`, matters only if that is watched itself.
  if (found?.isDirectory()) return `${path}/`
  return found === undefined ? path : `${path} ${found.ino} ${found.size} ${found.mtimeNs}`
}
