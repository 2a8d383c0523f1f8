/** Stores that apply the same log in different ways, and what must be equal among them. */
import assert from 'node:assert/strict'
import { digestTables } from '../../../src/agent/server/replicas/digest.ts'
import { drain } from '../../../src/base/slices.ts'
import { memoryRows } from '../../../src/core/store/engine/memory.ts'
import type { TableName } from '../../../src/core/store/engine/rows.ts'
import { sessionKey, TABLE_NAMES } from '../../../src/core/store/engine/tables.ts'
import { makeStore, type Store } from '../../../src/core/store/store.ts'
import type { Command } from '../../../src/model/command.ts'
import { historyBlocks } from '../../../src/wire/archive/kv-history.ts'
import { encodeState, StateReader } from '../../../src/wire/archive/snapshot.ts'
import { decodeCommand, encodeCommand } from '../../../src/wire/raft/command.ts'

const NEVER = Number.MAX_SAFE_INTEGER

export const unslicedStore = (): Store => makeStore(memoryRows(), { unitsAtOnceMax: NEVER, unitsPerSlice: NEVER })

/** A copy of the command, as a server reads it from its log. */
export function fromLog(command: Command): Command {
  if (command.type === 'KVRestore') return command
  const { stamp, ...unstamped } = command
  const decoded = decodeCommand(encodeCommand(unstamped as Command))
  assert.ok(decoded.type !== 'Opaque')
  return { ...decoded, ...(stamp && { stamp }) }
}

/**
 * Replaces the state of `to` with a snapshot of `from`.
 * @param isExact false for a snapshot as it is taken beside a Consul server
 */
export function restore(from: Store, to = from, isExact = true): void {
  const { rows, applied } = from.snapshot()
  to.restore(applied, (txn) => {
    const reader = new StateReader(txn, applied)
    for (const chunk of encodeState(rows, applied, [], isExact)) reader.push(chunk)
    reader.finish()
  })
  rows.release()
}

/** `read-indexes` only wake the queries of one server, and are not part of snapshots. */
export const REPLICATED: readonly TableName[] = TABLE_NAMES.filter((table) => table !== 'read-indexes')

export function stateOf(store: Store, tables: readonly TableName[] = TABLE_NAMES): Record<string, unknown> {
  return store.read((txn) => ({
    ...Object.fromEntries(tables.map((table) => [table, [...txn.prefix(table, '')]])),
    // As in Consul, a transaction that deletes a session leaves its links behind, where they have no effect.
    'session-checks': [...txn.prefix('session-checks', '')].filter(({ Session }) =>
      txn.get('sessions', sessionKey(Session)),
    ),
    history: Buffer.concat([...historyBlocks(txn.history(), 0)]).toString('latin1'),
  }))
}

export const digestsOf = (store: Store): Record<string, string> => store.read((txn) => drain(digestTables(txn)))
