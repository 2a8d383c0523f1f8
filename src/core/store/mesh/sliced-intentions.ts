/** Applies a `service-intentions` entry with many sources over several ticks: first the entry, then its derived rows. */
import type { Slices } from '../../../base/slices.ts'
import type { Command, Result } from '../../../model/command.ts'
import type { ConfigEntryRequest } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Change, ReadTxn } from '../engine/rows.ts'
import type { Applied, SlicedCommand } from '../kv-history/apply.ts'
import { raiseReadIndexes } from '../read-indexes.ts'
import { applyConfigEntry } from './config-entry.ts'
import { INTENTIONS_PER_STEP, storedIntentions } from './service-intentions.ts'

export function replacesManyIntentions(state: { read<T>(run: (txn: ReadTxn) => T): T }, command: Command): boolean {
  if (command.type !== 'ConfigEntry' || command.body.Entry.Kind !== 'service-intentions') return false
  const { Name, Sources } = command.body.Entry
  const stored = state.read((txn) => storedIntentions(txn, Name))
  return (Sources?.length ?? 0) + (stored?.Sources?.length ?? 0) > INTENTIONS_PER_STEP
}

/** Only the first write can fail, so nothing has to be rolled back later. */
export function* applyIntentionsEntry({ index, write }: SlicedCommand, request: ConfigEntryRequest): Slices<Applied> {
  const state: { result?: Result; rows?: Slices<void> | undefined } = {}
  let changes: Change[]
  yield
  try {
    changes = write((txn) => {
      state.result = applyConfigEntry(txn, index, request, (rows) => {
        state.rows = rows
      })
    })
  } catch (error) {
    if (!(error instanceof ConsulError)) throw error
    return { result: { kind: 'failed', message: error.message }, changes: [] }
  }
  const step = () => {
    if (state.rows!.next().done === true) state.rows = undefined
  }
  while (state.rows !== undefined) {
    yield
    for (const change of write(step)) changes.push(change)
  }
  yield
  return { result: state.result!, changes: changes.concat(write((txn) => raiseReadIndexes(txn, index, changes))) }
}
