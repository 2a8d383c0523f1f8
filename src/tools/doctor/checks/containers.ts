/** Notices that the sync has stopped, or lost its engine. Its instances keep their state, so nothing else shows it. */
import type { Check } from '../facts.ts'
import { listOf } from '../wording.ts'

export const stoppedSync: Check = function* ({ unsyncedContainers = [], syncs, agents: [own] }) {
  if (unsyncedContainers.length === 0) return
  const subject = syncs?.connected
    ? `Not every "consul containers sync" of the owners ${listOf(syncs.owners)}`
    : 'No "consul containers sync"'
  yield {
    Severity: 'warning',
    Check: 'containers',
    Summary: `${subject} is connected to both ${own?.name} and a container engine, so the node's services no longer follow its containers.`,
    Evidence: [`a sync has registered ${listOf(unsyncedContainers)}`],
    Remedy:
      'Start the sync again. If it runs, its log says why it cannot reach the engine or the agent. "consul containers list" shows what differs meanwhile.',
    Manual: 'reference/containers.md#outages',
  }
}
