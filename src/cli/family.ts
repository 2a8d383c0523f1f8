/**
 * Process trees. Killing a shell leaves its children running, so they are signalled too. Descendants are read from
 * /proc on Linux; on other systems the tree holds only the root.
 */
import { readFileSync } from 'node:fs'

/** Polling interval: there is no exit notification for processes that are not our children. */
const POLL_INTERVAL_MS = 50

export interface Member {
  pid: number
  /** Start time in clock ticks since boot, to detect PID reuse. */
  began: string
}

/** Returns the process and its descendants, in breadth-first order. */
export function familyOf(pid: number): Member[] {
  const tree: Member[] = []
  for (const queue = [pid]; queue.length > 0; ) {
    const next = queue.shift()!
    const began = startTimeOf(next)
    if (began === undefined && next !== pid) continue
    tree.push({ pid: next, began: began ?? '' })
    queue.push(...childrenOf(next))
  }
  return tree
}

/** Signals the processes that are still running. */
export function signalFamily(tree: readonly Member[], signal: NodeJS.Signals): void {
  for (const { pid, began } of tree) {
    if ((startTimeOf(pid) ?? '') !== began) continue
    try {
      process.kill(pid, signal)
    } catch {
      // The process has just exited, or belongs to another user.
    }
  }
}

/** Resolves when all the processes have exited. */
export async function allEnded(tree: readonly Member[]): Promise<void> {
  while (tree.some(({ pid, began }) => began !== '' && startTimeOf(pid) === began)) {
    await new Promise((done) => setTimeout(done, POLL_INTERVAL_MS))
  }
}

function childrenOf(pid: number): number[] {
  const text = read(`/proc/${pid}/task/${pid}/children`)
  return text === undefined ? [] : (text.match(/\d+/g) ?? []).map(Number)
}

function startTimeOf(pid: number): string | undefined {
  // The command name is in parentheses and may contain any character. The state is the first field after it.
  const fields = read(`/proc/${pid}/stat`)
    ?.replace(/^.*\) /s, '')
    .split(' ')
  return fields === undefined || fields[0] === 'Z' ? undefined : fields[19]
}

function read(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return undefined
  }
}
