/**
 * Reaps orphaned zombies when the agent is PID 1, as in a container without an init process. Otherwise the processes
 * that check scripts leave behind would fill the process table. Node reaps its own children immediately and must be
 * left to do so, so only zombies that are still present in the next scan are reaped.
 */
import { readdir, readFile } from 'node:fs/promises'
import { setTimeout } from '../../base/time/timers.ts'
import { loadLibc } from '../net/unix-datagram.ts'

const SCAN_INTERVAL_MS = 10_000
const WNOHANG = 1

export interface ReapDeps {
  /** Lists the zombie children of this process. Maps a key that, unlike a PID, is unique until reboot to the PID. */
  ended(): Promise<Map<string, number>>
  reap(pid: number): void
  after(ms: number, run: () => void): void
}

export function reapOrphans({ ended, reap, after }: ReapDeps): void {
  let before = new Map<string, number>()
  const scan = async () => {
    const now = await ended()
    for (const [name, pid] of now) {
      if (!before.has(name)) continue
      reap(pid)
      now.delete(name)
    }
    before = now
    after(SCAN_INTERVAL_MS, () => void scan())
  }
  void scan()
}

/** Starts reaping if this process is PID 1 and `node:ffi` is available. */
export function reapIfPid1(): void {
  if (process.pid !== 1) return
  const libc = loadLibc()
  if (libc === undefined) return
  reapOrphans({
    ended: () => endedChildren(process.pid),
    reap: (pid) => void libc.waitpid(pid, new Uint8Array(4), WNOHANG),
    after: (ms, run) => void setTimeout(run, ms).unref(),
  })
}

/**
 * Lists the zombie children of a process, keyed by PID and start time because PIDs are reused. Source:
 * proc_pid_stat(5).
 */
export async function endedChildren(parentPid: number): Promise<Map<string, number>> {
  const found = new Map<string, number>()
  for (const name of await readdir('/proc').catch(() => [])) {
    if (!/^\d+$/.test(name)) continue
    const line = await readFile(`/proc/${name}/stat`, 'latin1').catch(() => '')
    // The command name is in parentheses and can itself contain them.
    const [state, parent, ...fields] = line.slice(line.lastIndexOf(')') + 2).split(' ')
    if (state === 'Z' && Number(parent) === parentPid) found.set(`${name} ${fields[17]}`, Number(name))
  }
  return found
}
