/** Finds the tokens that this datacenter has not seen for a time. */

import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import { type AclToken, ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import type { UseCoverage } from '../../model/cluster/use.ts'
import { msOf } from '../../model/time.ts'
import { denied } from '../acl/denied.ts'
import { isExpired } from '../methods/acl/token.ts'
import { mayReadToken } from '../methods/acl/token-reach.ts'
import { tokenByAccessor } from '../store/acl/acl.ts'
import { tokenBySecret } from '../store/acl/acl-reads.ts'
import { fold } from '../store/engine/tables.ts'
import { mayReadAccessor, type UseView } from './callers.ts'
import { crowdedUntil, gapOf, gapsOf, recordedSince, timeText } from './coverage.ts'

export interface Unseen {
  accessor: string
  isGlobal: boolean
  since: WallMs
}

/**
 * @param accessors global tokens that another datacenter asks about; by default those that are stored here
 * @throws ConsulError if the reader may read none of them
 * @returns only tokens that the reader may read, and none unless the record covers the whole time
 */
export function* unseenTokens(
  view: UseView,
  forMs: Millis,
  accessors?: readonly string[],
): Slices<UseCoverage & { tokens: Unseen[]; unreadable: number }> {
  const { txn, record, reader, now } = view
  if (!(yield* readsAny(view, accessors))) throw denied(reader, 'acl', 'read', '')
  const { notes } = record
  const cutoff = now - forMs
  const start = Math.max(recordedSince(notes, now), notes.get('lost', '')?.lastAt ?? 0)
  const tokens: Unseen[] = []
  const result = { Since: timeText(start), Gaps: gapsOf({ ...view, notes }, cutoff, reader), tokens, unreadable: 0 }
  if (start > cutoff) return result
  const slice = new SliceCounter()
  const inQueries = new Set<string | undefined>()
  for (const { Token } of txn.prefix('prepared-queries', '')) {
    if (Token !== '') inQueries.add(tokenBySecret(txn, Token)?.AccessorID)
    if (slice.full(2)) yield
  }
  let lostAt = 0
  function consider(accessor: string, token: AclToken | undefined, createdAt: WallMs): void {
    const crowdedAt = crowdedUntil(notes, token)
    lostAt = Math.max(lostAt, crowdedAt)
    const since = Math.max(createdAt, crowdedAt, record.lastUseOf(fold(accessor)) || start)
    if (since <= cutoff && !inQueries.has(accessor)) tokens.push({ accessor, isGlobal: !token?.Local, since })
  }
  for (const accessor of accessors ?? []) {
    if (mayReadAccessor(txn, reader, accessor)) consider(accessor, tokenByAccessor(txn, accessor), 0)
    else result.unreadable++
    if (slice.full(8)) yield
  }
  for (const token of accessors === undefined ? txn.prefix('acl-tokens', '') : []) {
    if (token.AccessorID !== ANONYMOUS_TOKEN_ID && !isExpired(token, now) && mayReadToken(txn, reader, token))
      consider(token.AccessorID, token, msOf(token.CreateTime))
    if (slice.full(8)) yield
  }
  if (lostAt > cutoff) result.Gaps.push(gapOf('lost', view.datacenter, { Until: timeText(lostAt) }))
  return result
}

function* readsAny({ txn, reader }: UseView, accessors: readonly string[] | undefined): Slices<boolean> {
  const slice = new SliceCounter()
  for (const token of accessors ?? txn.prefix('acl-tokens', '')) {
    if (typeof token === 'string' ? mayReadAccessor(txn, reader, token) : mayReadToken(txn, reader, token)) return true
    if (slice.full(8)) yield
  }
  return false
}
