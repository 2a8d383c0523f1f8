/**
 * What falls to process 1, as which an agent runs in a container without an init: to take leave of ended processes whose
 * parents are gone, such as those that a check's program has left behind. Else they fill the table of processes. Node takes
 * leave of its own children by itself, at once, and has to: whoever is still there at a second look is nobody's.
 */
import { readdir, readFile } from 'node:fs/promises'
import { systemLibrary } from '../net/unix-datagram.ts'

const LOOK_MS = 10_000
const WNOHANG = 1

export interface ReapParts {
  /** Ended children of this process, each with a name of its own as long as the machine runs. */
  ended(): Promise<Map<string, number>>
  reap(pid: number): void
  after(ms: number, run: () => void): void
}

export function reapOrphans({ ended, reap, after }: ReapParts): void {
  let before = new Map<string, number>()
  const look = async () => {
    const now = await ended()
    for (const [name, pid] of now) {
      if (!before.has(name)) continue
      reap(pid)
      now.delete(name)
    }
    before = now
    after(LOOK_MS, () => void look())
  }
  void look()
}

/** Does so for this process, if it is the first and Node can. */
export function reapAsFirst(): void {
  if (process.pid !== 1) return
  const library = systemLibrary()
  if (library === undefined) return
  reapOrphans({
    ended: () => endedChildren(process.pid),
    reap: (pid) => void library.waitpid(pid, new Uint8Array(4), WNOHANG),
    after: (ms, run) => void setTimeout(run, ms).unref(),
  })
}

/** By the time of their start, since numbers of processes come again. Source: proc_pid_stat(5). */
export async function endedChildren(of: number): Promise<Map<string, number>> {
  const found = new Map<string, number>()
  for (const name of await readdir('/proc').catch(() => [])) {
    if (!/^\d+$/.test(name)) continue
    const line = await readFile(`/proc/${name}/stat`, 'latin1').catch(() => '')
    // The program's name stands in brackets, and may hold any.
    const [state, parent, ...fields] = line.slice(line.lastIndexOf(')') + 2).split(' ')
    if (state === 'Z' && Number(parent) === of) found.set(`${name} ${fields[17]}`, Number(name))
  }
  return found
}
