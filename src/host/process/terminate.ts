/** Ends a process tree: SIGTERM, and SIGKILL for the processes that outlast a grace period. */
import type { ProcessTree } from './platform/process-tree.ts'

/** Time between SIGTERM and SIGKILL, as in Consul. */
export const KILL_GRACE_MS = 5_000
/**
 * SIGKILL is repeated, because a process may fork just before it arrives. One that waits for a hung disk survives all.
 */
const KILL_ATTEMPTS = 5
const KILL_WAIT_MS = 200

/** @param onKill called if the grace period has not sufficed */
export async function terminateTree(tree: ProcessTree, onKill = () => {}, graceMs = KILL_GRACE_MS): Promise<void> {
  tree.signal('SIGTERM')
  // A stopped process, as after Ctrl-Z, would not act on it.
  tree.signal('SIGCONT')
  if (await tree.exited(graceMs)) return
  for (let attempt = 0; attempt < KILL_ATTEMPTS; attempt++) {
    tree.signal('SIGKILL')
    if (attempt === 0) onKill()
    if (await tree.exited(KILL_WAIT_MS)) return
  }
}
