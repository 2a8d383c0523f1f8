/**
 * RPC methods of the KV history. A key's past needs the same permissions as its present. `KVS.Restore` has a handler
 * (agent/dispatch/writes/kv-restore.ts), which runs `planRestore`.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import {
  DELETED_KEYS_MAX,
  type KeyRestoreReply,
  type KeyRestoreRequest,
  type KVHistoryCommand,
  NO_HISTORY_COMMAND,
  pointOf,
  RESTORED_KEYS_LISTED,
  RETENTION_BYTES_DEFAULT,
  RETENTION_RULES_MAX,
  type RestoredKey,
  type RestoreOp,
  type RetentionRule,
  retentionError,
} from '../../../model/kv/history.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { kvKey } from '../../store/engine/tables.ts'
import { bytesEqual } from '../../store/kv/kv.ts'
import { droppedIndex, droppedOfDeletedIndex, droppedOfKeyIndex } from '../../store/kv-history/dropped.ts'
import {
  type ChangedKey,
  changedSince,
  deletedKeys,
  entriesAt,
  historyIndex,
  keyVersions,
  retentionStatus,
} from '../../store/kv-history/reads.ts'
import { exclusionsIn } from '../../store/kv-history/retention.ts'
import { refused, requirePermission } from '../errors.ts'
import { type Env, type MethodTable, neverCompared, sliced } from '../table.ts'
import { readable } from './kv.ts'
import { withVisibleAuthors } from './version-authors.ts'

const ALL = Number.POSITIVE_INFINITY

/** @param listPolicy whether listing requires `key:list` (acl.enable_key_list_policy) */
export function treeHistoryMethods(listPolicy: boolean): Pick<MethodTable, 'KVS.Deleted' | 'KVS.GetAt'> {
  return neverCompared({
    'KVS.Deleted': sliced<'KVS.Deleted'>(function* (txn, { Key, Limit }, authorizer) {
      if (listPolicy) requirePermission(authorizer, 'key', 'list', Key)
      const Index = Math.max(txn.tableIndex('kvs'), historyIndex(txn), droppedOfDeletedIndex(txn))
      const limit = Limit > 0 ? Math.min(Limit, DELETED_KEYS_MAX) : DELETED_KEYS_MAX
      const deletions = yield* deletedKeys(txn, Key, limit, readable(authorizer))
      return { Index, Versions: withVisibleAuthors(deletions, authorizer) }
    }),

    'KVS.GetAt': sliced<'KVS.GetAt'>(function* (txn, args, authorizer) {
      const { Key, Recurse } = args
      if (!Recurse) requirePermission(authorizer, 'key', 'read', Key)
      else if (listPolicy) requirePermission(authorizer, 'key', 'list', Key)
      const Index = Math.max(txn.tableIndex('kvs'), historyIndex(txn), droppedIndex(txn))
      const { entries, gone } = yield* entriesAt(txn, Key, Recurse, pointOf(args), readable(authorizer))
      if (entries.length === 0) return { Index, Entries: null, Keys: null, Gone: gone }
      if (!args.KeysOnly) return { Index, Entries: entries, Keys: null, Gone: null }
      return { Index, Entries: null, Keys: yield* keysOf(entries, Key, args.Separator), Gone: null }
    }),
  })
}

export const kvHistoryMethods = neverCompared({
  ...treeHistoryMethods(false),

  'KVS.History': sliced<'KVS.History'>(function* (txn, { Key, Before, Limit }, authorizer) {
    requirePermission(authorizer, 'key', 'read', Key)
    const changed = Math.max(historyIndex(txn), droppedOfKeyIndex(txn, kvKey(Key)))
    const newest = (yield* keyVersions(txn, Key, ALL, 1))[0]?.ModifyIndex ?? txn.tableIndex('kvs')
    const versions = yield* keyVersions(txn, Key, Before > 0 ? Before : ALL, Limit > 0 ? Limit : ALL)
    return { Index: Math.max(newest, changed), Versions: withVisibleAuthors(versions, authorizer) }
  }),

  'KVS.Restore': {
    kind: 'handler',
    replay: ({ result, index, done }) =>
      result.kind === 'bool' && result.value ? done && { ...done, Index: index } : undefined,
  },

  'KVS.Purge': {
    kind: 'write',
    propose(_txn, { Key, Recurse }, authorizer, env) {
      if (Key === '' && !Recurse) throw refused('Must provide key')
      requirePermission(authorizer, 'key', Recurse ? 'write-prefix' : 'write', Key)
      // Proposed even if this server has no history, since others may.
      return historyCommand({ Op: 'purge', Key, Recurse }, authorizer, env)
    },
    reply: (result) => (result.kind === 'number' ? result.value : 0),
  },

  'KVS.RetentionList': {
    kind: 'read',
    run(txn, _args, authorizer) {
      requirePermission(authorizer, 'operator', 'read', '')
      const history = txn.history()
      // The usage changes with any key.
      txn.prefix('kvs', '')
      const Index = Math.max(
        historyIndex(txn),
        history.retention?.rulesIndex ?? 0,
        txn.tableIndex('kvs'),
        droppedIndex(txn),
      )
      return { Index, Rules: retentionStatus(history) }
    },
  },

  'KVS.RetentionApply': {
    kind: 'write',
    serialized: 'kvRetention',
    propose(txn, { Op, Rule }, authorizer, env) {
      requirePermission(authorizer, 'operator', 'write', '')
      const before = (txn.history().retention?.rules ?? []).map(({ limits }) => limits)
      const Rules = before.filter(({ Prefix }) => Prefix !== Rule.Prefix)
      if (Op === 'set') Rules.push(validRule(Rule))
      else if (Op !== 'delete') throw refused(`Invalid retention operation '${Op}'`)
      else if (Rules.length === before.length) return { response: false }
      if (Rules.length > RETENTION_RULES_MAX)
        throw refused(`At most ${RETENTION_RULES_MAX} retention rules are allowed`)
      return historyCommand({ Op: 'rules', Rules, LoadedIndex: txn.history().loadedIndex }, authorizer, env)
    },
    reply: () => true,
  },
} satisfies Partial<MethodTable>)

/** With a separator, each key ends after its first occurrence past the prefix. */
function* keysOf(entries: readonly DirEntry[], prefix: string, separator: string): Slices<string[]> {
  const slice = new SliceCounter()
  const keys: string[] = []
  for (const { Key } of entries) {
    const at = separator === '' ? -1 : Key.indexOf(separator, prefix.length)
    const key = at < 0 ? Key : Key.slice(0, at + separator.length)
    if (key !== keys.at(-1)) keys.push(key)
    if (slice.full()) yield
  }
  return keys
}

function historyCommand(fields: Partial<KVHistoryCommand>, { accessor = '' }: Authorizer, env: Env) {
  const stamp = { time: Math.floor(env.now), accessor }
  return { command: { type: 'KVHistory', body: { ...NO_HISTORY_COMMAND, ...fields }, stamp } as const }
}

function validRule(rule: RetentionRule): RetentionRule {
  const error = retentionError(rule)
  if (error !== undefined) throw refused(`Invalid retention: ${error}`)
  const { Prefix, Versions, AgeMs, Bytes } = rule
  return { Prefix, Versions, AgeMs, Bytes: Bytes || RETENTION_BYTES_DEFAULT }
}

/** If there are too many to list, creations are left out first, and deletions last. The order stays. */
function mostDestructive(changes: readonly RestoredKey[]): RestoredKey[] {
  const ranked = ['delete', 'update', 'create'].flatMap((action) => changes.filter(({ Action }) => Action === action))
  const kept = new Set(ranked.slice(0, RESTORED_KEYS_LISTED))
  return changes.filter((change) => kept.has(change))
}

/**
 * Finds the writes that give a key or tree the values and flags that it had at a point, and passes them to `write`.
 * Discard them if the reply has `Gone` or `Conflict`.
 * @throws ConsulError permission-denied unless the token may write every key that would change
 */
export function* planRestore(
  txn: ReadTxn,
  args: KeyRestoreRequest,
  authorizer: Authorizer,
  write: (op: RestoreOp) => void,
): Slices<KeyRestoreReply> {
  const listed: RestoredKey[] = []
  const counts = { create: 0, update: 0, delete: 0 }
  let Conflict = ''
  /** Whether a key has changed that the token cannot read. Neither its name nor its values may affect the reply. */
  let isHidden = false
  const visible = (key: string) => {
    const isReadable = authorizer.allowed('key', 'read', key)
    isHidden ||= !isReadable
    return isReadable
  }
  const visit = ({ Key, past }: ChangedKey) => {
    const current = txn.get('kvs', kvKey(Key))
    if (isSame(past, current)) return
    requirePermission(authorizer, 'key', 'write', Key)
    if (current !== undefined && current.Session !== '') {
      Conflict ||= `key ${quoteGo(Key)} is locked: release the lock or destroy its session, then restore again`
    }
    const Action = past === undefined ? 'delete' : current === undefined ? 'create' : 'update'
    counts[Action] += 1
    if (counts[Action] <= RESTORED_KEYS_LISTED) listed.push({ Key, Action })
    const { Value = null, Flags = 0n } = past ?? {}
    const { LockIndex = 0, ModifyIndex = 0 } = current ?? {}
    write({ Verb: past === undefined ? 'delete-cas' : 'cas', DirEnt: { Key, Value, Flags, LockIndex, ModifyIndex } })
  }
  const rules = args.Recurse && args.SkipExcluded ? (txn.history().retention?.rules ?? []) : []
  const skipped = exclusionsIn(rules, kvKey(args.Key))
  const Gone = yield* changedSince(txn, args.Key, args.Recurse, pointOf(args), visible, visit, skipped)
  if (isHidden) requirePermission(authorizer, 'key', 'write-prefix', args.Key)
  if (Gone !== null || Conflict !== '') return { ...NOT_RESTORED, Gone, Conflict: Gone === null ? Conflict : '' }
  const Changes = mostDestructive(listed)
  const reply = { ...NOT_RESTORED, Created: counts.create, Updated: counts.update, Deleted: counts.delete, Changes }
  return skipped.length === 0 ? reply : { ...reply, Skipped: skipped.map(({ limits }) => limits.Prefix) }
}

export const NOT_RESTORED: KeyRestoreReply = {
  Index: 0,
  Created: 0,
  Updated: 0,
  Deleted: 0,
  Changes: null,
  Gone: null,
  Conflict: '',
}

function isSame(a: DirEntry | undefined, b: DirEntry | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.Flags === b.Flags && bytesEqual(a.Value, b.Value)
}
