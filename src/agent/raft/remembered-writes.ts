/**
 * Extracts from an applied entry what any server needs to answer a later copy of its write
 * (core/retry/applied-writes.ts).
 */
import { sizeOf } from '../../base/cache/heap-size.ts'
import { byteKey } from '../../base/text/text.ts'
import type { Index, Instant } from '../../base/text/units.ts'
import type { AppliedWrites } from '../../core/retry/applied-writes.ts'
import { type Command, EMPTY_COMMAND, type Result } from '../../model/command.ts'
import type { TxnOutcome, TxnPart, TxnResult } from '../../model/txn.ts'

/** Bounds of what the `get` operations of one transaction may return and still be remembered. */
const READ_KEYS_MAX = 1_024
const READ_BYTES_MAX = 1 << 20
/** The objects of one result, and the ID of a session. */
const KV_RESULT_BYTES = 256

export interface Remembered {
  index: Index
  /** Undefined for a transaction whose reads have returned too much. */
  result: Result | undefined
  /** `EMPTY_COMMAND` unless the reply depends on it. */
  command: Command
  /** See `LoggedWrite.reply`. */
  reply: string | undefined
}

export type WriteMemory = AppliedWrites<Remembered>

/** The replies to these have IDs or secrets that the leader has generated. Other commands hold large values. */
function isNeededForReply({ type, body }: Command): boolean {
  if (type === 'Txn') return (body.Drains?.Start?.length ?? 0) > 0
  return type === 'PreparedQuery' || type === 'Intention' || type.startsWith('ACL')
}

export function remember(memory: WriteMemory, now: Instant, index: Index, applied: Command, outcome: Result): void {
  const { write } = applied
  if (write === undefined) return
  const result = outcome.kind === 'txn' ? withReadsPerformed(outcome) : outcome
  const command = isNeededForReply(applied) ? applied : EMPTY_COMMAND
  const commandBytes = command === EMPTY_COMMAND ? 0 : sizeOf(command)
  const bytes = commandBytes + resultBytes(result) + sizeOf(write.reply)
  memory.onApplied(now, index, write, { index, result, command, reply: write.reply }, bytes)
}

function resultBytes(result: Result | undefined): number {
  const results = result?.kind === 'txn' ? result.response.Results : null
  if (!results?.length) return sizeOf(result, 'shared')
  let bytes = 0
  for (const each of results)
    bytes += each.KV ? KV_RESULT_BYTES + each.KV.Key.length + (each.KV.Value?.length ?? 0) : sizeOf(each, 'shared')
  return bytes
}

/** A deferred read pins a version of all keys, which must not last until the sender's next write. */
function withReadsPerformed(outcome: Result & TxnOutcome): Result | undefined {
  if (outcome.parts === undefined) return outcome
  const Results: TxnResult[] = []
  let bytes = 0
  for (const part of outcome.parts as readonly TxnPart[]) {
    if (!('entries' in part)) {
      Results.push(part)
      continue
    }
    const { key, isTree, entries } = part
    for (const { entry, valueBytes } of isTree ? entries.heads(key) : [entries.head(key)!]) {
      bytes += entry.Key.length + valueBytes
      if (bytes > READ_BYTES_MAX || Results.length >= READ_KEYS_MAX) return undefined
      Results.push({ KV: entries.get(byteKey(entry.Key))!, Node: null, Service: null, Check: null })
    }
  }
  return { kind: 'txn', response: { Results, Errors: null } }
}
