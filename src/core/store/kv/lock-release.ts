/**
 * Applies a command that may invalidate a session with very many locks. The command runs first, as if no key were
 * locked, and the locks are released in time slices. The rows end up the same, since these commands read no keys.
 */
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { Command } from '../../../model/command.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { Session } from '../../../model/kv/session.ts'
import type { TxnOp } from '../../../model/txn.ts'
import type { Change, ReadTxn, WriteTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { sessionPrefix } from '../engine/tables.ts'
import type { SlicedCommand } from '../kv-history/apply.ts'
import { releaseLock, sessionsOfNode } from './session.ts'

/** Releasing more takes longer than a time slice. */
export const LOCKS_AT_ONCE_MAX = 512
/** Releasing a lock costs as much as reading a value of this size. */
const RELEASE_BYTES = 2048

export function mayReleaseManyLocks(txn: ReadTxn, command: Command): boolean {
  let locks = 0
  for (const { ID } of sessionsAtStake(txn, command)) {
    for (const _ of txn.by('kvs-by-session', sessionPrefix(ID))) if (++locks > LOCKS_AT_ONCE_MAX) return true
  }
  return false
}

const NONE: readonly Session[] = []

function sessionsAtStake(txn: ReadTxn, { type, body }: Command): readonly Pick<Session, 'ID'>[] {
  if (type === 'Session') return body.Op === 'destroy' ? [body.Session] : NONE
  if (type === 'Deregister') return sessionsOfNode(txn, body.Node)
  if (type === 'Txn') return sessionsOfOps(txn, body.Ops ?? [])
  if (type !== 'Register') return NONE
  return [body.Check, ...(body.Checks ?? [])].some(isFailing) ? sessionsOfNode(txn, body.Node) : NONE
}

function isFailing(check: HealthCheck | null | undefined): boolean {
  return check?.Status === 'critical' || check?.Status === ''
}

/** Operations on keys must see the locks released, and one on a session must keep them, so both run in one step. */
function sessionsOfOps(txn: ReadTxn, ops: readonly TxnOp[]): readonly Session[] {
  if (ops.some((op) => op.KV !== null || op.Session !== null)) return NONE
  const nodes = new Set<string>()
  for (const { Node, Service, Check } of ops) {
    if (Node?.Verb.startsWith('delete')) nodes.add(Node.Node.Node)
    if (Service?.Verb.startsWith('delete')) nodes.add(Service.Node)
    if (Check && (Check.Verb.startsWith('delete') || isFailing(Check.Check))) nodes.add(Check.Check.Node)
  }
  return [...nodes].flatMap((node) => sessionsOfNode(txn, node))
}

/** A view in which sessions hold no locks. */
export function withoutLocks(txn: WriteTxn): WriteTxn {
  return {
    by: (index, prefix, after) => (index === 'kvs-by-session' ? [] : txn.by(index, prefix, after)),
    get: (table, key) => txn.get(table, key),
    prefix: (table, prefix, after) => txn.prefix(table, prefix, after),
    highestUnder: (prefix, known, table) => txn.highestUnder(prefix, known, table),
    entries: () => txn.entries(),
    tableIndex: (name) => txn.tableIndex(name),
    history: () => txn.history(),
    put: (table, row) => txn.put(table, row),
    delete: (table, key) => txn.delete(table, key),
    deleteUnder: (table, prefix) => txn.deleteUnder(table, prefix),
  }
}

/** Releases the locks of the sessions that `changes` have deleted, and appends to them. */
export function* releaseLocksInSlices({ index, before, write }: SlicedCommand, changes: Change[]): Slices<void> {
  const ended = changes.filter(({ table, after }) => table === 'sessions' && after === undefined)
  const slice = new SliceCounter()
  let batch: [Session, DirEntry][] = []
  const flush = () => {
    const written = write((txn) => {
      for (const [session, entry] of batch) releaseLock(txn, index, session, entry)
    })
    // Each key sets the same table indexes again, and every commit listener scans the changes.
    const indexes = new Set<string>()
    for (const change of written) {
      if (change.table === 'index' && indexes.has(change.key)) continue
      if (change.table === 'index') indexes.add(change.key)
      changes.push(change)
    }
    batch = []
  }
  for (const change of ended) {
    const session = change.before as Session
    for (const entry of before.by('kvs-by-session', sessionPrefix(session.ID))) {
      batch.push([session, entry])
      if (!slice.full(RELEASE_BYTES + (entry.Value?.length ?? 0))) continue
      flush()
      yield
    }
  }
  flush()
}
