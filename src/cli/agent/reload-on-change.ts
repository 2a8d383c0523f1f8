/**
 * `auto_reload_config`: polls the configuration files and directories for changes. Polling is used because file system
 * notifications do not work on network mounts and miss directories swapped by symlink, as Kubernetes does. Source of
 * the behaviour: Consul's agent/config/file_watcher.go.
 */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** Polling interval. A change is detected after half of it on average, and reported one interval later. */
const POLL_INTERVAL_MS = 700

export interface ReloadOnChangeOptions {
  /** Files and directories: those on the command line, and the certificates that the configuration names now. */
  paths(): readonly string[]
  /** Called once the files are unchanged between two polls, so that no partly written file is read. */
  changed(): void
  /** @returns a function that cancels the timer */
  after(ms: number, run: () => void): () => void
}

/** @returns a function that stops polling */
export function reloadOnChange({ paths, changed, after }: ReloadOnChangeOptions): () => void {
  let stopped = false
  let cancel = () => {}
  let known: string | undefined
  let previous: string | undefined
  const poll = async () => {
    const now = await fingerprint(paths())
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
async function fingerprint(paths: readonly string[]): Promise<string> {
  const fingerprints: string[] = []
  for (const path of paths) {
    const names = await readdir(path).catch(() => undefined)
    const files = names === undefined ? [path] : names.sort().map((name) => join(path, name))
    for (const file of files) fingerprints.push(await fileFingerprint(file))
  }
  return fingerprints.join('\n')
}

async function fileFingerprint(path: string): Promise<string> {
  const found = await stat(path, { bigint: true }).catch(() => undefined)
  return found === undefined ? path : `${path} ${found.ino} ${found.size} ${found.mtimeNs}`
}
