/** The state of a replicated prefix in one datacenter, and how much of it a token may see. */
import type { Instant, Millis, WallMs } from '../../base/text/units.ts'
import type { KVReplication, KVReplicationState } from '../../model/sites/kv-replication.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { readsAnyKey } from '../acl/readable-keys.ts'
import type { CopyRecord } from '../store/sites/copies.ts'
import type { OwnKeys } from './plan.ts'

/** A source responds after this time although nothing has changed, which shows that it is there. */
export const HEARTBEAT_MS: Millis = 2000
const BEHIND_MS: Millis = HEARTBEAT_MS + 2000
const SET_ASIDE_LISTED_MS: Millis = 30 * 86_400_000

/** What the leader of a secondary knows beyond the record. */
export interface Progress {
  /** When the copy last equalled the source. At first, when this leader began to copy. */
  freshAt: Instant
  isConfirmed: boolean
  error: string
  conflicts: OwnKeys | undefined
  isComparing: boolean
}

export const isCurrent = ({ freshAt, isConfirmed, error }: Progress, now: Instant): boolean =>
  isConfirmed && error === '' && now - freshAt <= BEHIND_MS

export const lagOf = (progress: Progress, now: Instant): Millis =>
  isCurrent(progress, now) ? 0 : Math.ceil(now - progress.freshAt)

export function stateOfCopy(record: CopyRecord | undefined, progress: Progress, now: Instant): KVReplicationState {
  const stage = record?.Stage ?? 'waiting'
  if (stage === 'complete' || stage === 'source') return isCurrent(progress, now) ? 'current' : 'behind'
  if (progress.conflicts !== undefined) return 'conflict'
  return stage === 'claimed' || progress.isComparing ? 'copying' : 'waiting'
}

export const recentSetAside = (record: CopyRecord | undefined, date: WallMs): CopyRecord['SetAside'] =>
  (record?.SetAside ?? []).filter(({ Time }) => date - Date.parse(Time) < SET_ASIDE_LISTED_MS)

/** @returns undefined if the token may read neither a key of the prefix nor the cluster's operation */
export function visibleTo(authorizer: Authorizer, replication: KVReplication): KVReplication | undefined {
  const isOperator = authorizer.allowed('operator', 'read', '')
  if (!isOperator && !readsAnyKey(authorizer, replication.Prefix)) return undefined
  const isReadable = (key: string) => authorizer.allowed('key', 'read', key)
  return {
    ...replication,
    Conflicts: replication.Conflicts.filter(({ Key }) => isReadable(Key)),
    SetAside: replication.SetAside.map((each) => ({
      ...each,
      Keys: each.Keys.filter(isReadable),
      ...(!isOperator && { Server: '', File: '' }),
    })),
  }
}
