/** The check of replicated KV prefixes. */
import { showKey } from '../../../cli/kv/display.ts'
import { CONFLICT_REASONS } from '../../../cli/kv/replication.ts'
import type { Check } from '../facts.ts'
import { problemOf } from '../status/copies.ts'
import { BACKUP } from '../wording.ts'

export const replicatedKeys: Check = function* ({ copies = [], nowMs }) {
  for (const copy of copies) {
    const problem = problemOf(copy, nowMs)
    if (problem === undefined) continue
    const { State, Source, Conflicts, SetAside } = copy
    const remedies = {
      conflict: `Write the same to ${Source}, or ${BACKUP.snapshot} and delete these keys here. Copying then starts by itself.`,
      current: 'If they are still needed, export them from the saved snapshot, and import them into the primary.',
    }
    yield {
      Severity: 'warning',
      Check: 'kv-replication',
      Summary: `The replicated prefix ${problem}.`,
      Evidence: [
        ...Conflicts.map(({ Key, Reason }) => `${showKey(Key)} ${CONFLICT_REASONS[Reason]}`),
        ...SetAside.flatMap(({ Time, Server, File }) => (File ? `set aside at ${Time} in ${File} on ${Server}` : [])),
      ],
      Remedy:
        State === 'conflict' || State === 'current'
          ? remedies[State]
          : 'Remove the cause. "consul kv replicate" shows the state in every datacenter.',
      Manual: 'reference/kv-replication.md',
    }
  }
}
