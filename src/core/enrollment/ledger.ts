/** Merges ledgers. A merge never takes back a removal, a revocation or a node key, in whatever order news arrives. */
import type { WallMs } from '../../base/text/units.ts'
import type { ArchivedIds, EndedToken, Ledger, NodeRecord } from '../../model/cluster/enrollment.ts'
import { hasId, type IdSet, idSetOf, unionOf } from './id-set.ts'

/** Beyond these, entries move to the archive. A snapshot of any age may be restored, so none may be forgotten. */
const REMOVED_MAX = 2_000
const ENDED_TOKENS_MAX = 10_000
/** A clock that is briefly ahead must not erase a revocation. */
const EXPIRED_KEPT_MS = 86_400_000

/** A `KeyHash` that no key has. */
export const UNCONFIRMED = 'unconfirmed'

export const fullName = ({ Datacenter, Node }: Pick<NodeRecord, 'Datacenter' | 'Node'>) => `${Datacenter}/${Node}`
export const isRemoved = ({ RemovedAt }: NodeRecord): boolean => RemovedAt !== undefined

function rankOf({ JoinedAt, RemovedAt = 0, KeyConfirmations = 0, KeyChanges = 0, KeyHash = '' }: NodeRecord) {
  return [JoinedAt, RemovedAt, KeyConfirmations, KeyChanges, KeyHash]
}

/** The later of two records of one name, or the first if they are equal. */
export function laterRecord(a: NodeRecord | undefined, b: NodeRecord | undefined): NodeRecord | undefined {
  if (a === undefined || b === undefined) return a ?? b
  const [first, second] = [rankOf(a), rankOf(b)]
  const at = first.findIndex((value, i) => value !== second[i])
  return at >= 0 && second[at]! > first[at]! ? b : a
}

export function wasRemoved(ledger: Ledger, credentialHash: string): boolean {
  return indexOf(ledger).removed.has(credentialHash) || isArchived(ledger, 'removed', '', credentialHash)
}

export type TokenEnd = 'revoked' | 'spent'

export function endOf(ledger: Ledger, { ID, ExpiresAt }: Pick<EndedToken, 'ID' | 'ExpiresAt'>): TokenEnd | undefined {
  const listed = indexOf(ledger).ends.get(ID)
  return (['revoked', 'spent'] as const).find((end) => listed === end || isArchived(ledger, end, dayOf(ExpiresAt), ID))
}

const dayOf = (time: string) => time.slice(0, 'YYYY-MM-DD'.length)
const kindOf = ({ IsRevoked }: EndedToken): TokenEnd => (IsRevoked ? 'revoked' : 'spent')
const groupOf = ({ Kind, Day }: Omit<ArchivedIds, 'IDs'>) => `${Kind} ${Day}`

function isArchived(ledger: Ledger, Kind: ArchivedIds['Kind'], Day: string, id: string): boolean {
  return hasId(indexOf(ledger).archive.get(groupOf({ Kind, Day })) ?? '', id)
}

interface LedgerIndex {
  removed: Set<string>
  ends: Map<string, TokenEnd>
  archive: Map<string, IdSet>
}

/** A ledger is never modified. */
const indexes = new WeakMap<Ledger, LedgerIndex>()

function indexOf(ledger: Ledger): LedgerIndex {
  const index = indexes.get(ledger) ?? {
    removed: new Set(ledger.RemovedHashes),
    ends: new Map(ledger.EndedTokens.map((token) => [token.ID, kindOf(token)])),
    archive: new Map(ledger.Archive?.map((group) => [groupOf(group), group.IDs])),
  }
  indexes.set(ledger, index)
  return index
}

export function mergeLedgers(own: Ledger, news: Partial<Ledger>, now: WallMs): Ledger {
  const { ServerRecords = [], RemovedHashes = [], EndedTokens = [], Archive = [] } = news
  const earliest = new Date(now - EXPIRED_KEPT_MS).toISOString()
  const records = mergeRecords([...own.ServerRecords, ...ServerRecords])
  const removed = records.filter(isRemoved).sort((a, b) => a.RemovedAt! - b.RemovedAt!)
  const hashes = mergeHashes(own.RemovedHashes, RemovedHashes)
  const tokens = mergeTokens([...own.EndedTokens, ...EndedTokens], earliest)
  const oldHashes = [hashes, removed.map((each) => each.CredentialHash)].flatMap((all) => all.slice(0, -REMOVED_MAX))
  const overflow = archiveOf(oldHashes, tokens.slice(0, -ENDED_TOKENS_MAX))
  return {
    ServerRecords: [...records.filter((record) => !isRemoved(record)), ...removed.slice(-REMOVED_MAX)],
    RemovedHashes: hashes.slice(-REMOVED_MAX),
    EndedTokens: tokens.slice(-ENDED_TOKENS_MAX),
    Archive: mergeArchives([...(own.Archive ?? []), ...Archive, ...overflow], dayOf(earliest)),
    SafeVersion: [own, news, ...ServerRecords].reduce((latest, each) => Math.max(latest, each.SafeVersion ?? 0), 0),
  }
}

function archiveOf(hashes: readonly string[], tokens: readonly EndedToken[]): ArchivedIds[] {
  const groups = new Map<string, Omit<ArchivedIds, 'IDs'> & { ids: string[] }>()
  for (const token of tokens) {
    const group = { Kind: kindOf(token), Day: dayOf(token.ExpiresAt), ids: [] }
    if (!groups.has(groupOf(group))) groups.set(groupOf(group), group)
    groups.get(groupOf(group))!.ids.push(token.ID)
  }
  const all = [{ Kind: 'removed', Day: '', ids: hashes } as const, ...groups.values()]
  return all.map(({ Kind, Day, ids }) => ({ Kind, Day, IDs: idSetOf(ids) }))
}

function mergeArchives(all: readonly ArchivedIds[], earliestDay: string): ArchivedIds[] {
  const groups = new Map<string, ArchivedIds>()
  for (const group of all) {
    const isExpired = group.Kind !== 'removed' && group.Day < earliestDay
    if (isExpired || group.IDs === '') continue
    groups.set(groupOf(group), { ...group, IDs: unionOf(groups.get(groupOf(group))?.IDs ?? '', group.IDs) })
  }
  return [...groups.values()]
}

/** Hashes that come before a known one in the news are older than it, and must not displace recent ones. */
function mergeHashes(own: readonly string[], news: readonly string[]): string[] {
  const known = new Set(own)
  const firstRecent = news.findLastIndex((hash) => known.has(hash)) + 1
  const older = news.slice(0, firstRecent).filter((hash) => !known.has(hash))
  return [...new Set([...older, ...own, ...news.slice(firstRecent)])]
}

function mergeRecords(all: readonly NodeRecord[]): NodeRecord[] {
  const byName = new Map<string, NodeRecord>()
  for (const record of all) {
    const name = fullName(record).toLowerCase()
    byName.set(name, laterRecord(byName.get(name), record)!)
  }
  return [...byName.keys()].sort().map((name) => byName.get(name)!)
}

function mergeTokens(all: readonly EndedToken[], earliest: string): EndedToken[] {
  const byId = new Map<string, EndedToken>()
  for (const token of all) if (token.ExpiresAt > earliest && !byId.get(token.ID)?.IsRevoked) byId.set(token.ID, token)
  const order = ({ ExpiresAt, ID }: EndedToken) => `${ExpiresAt}${ID}`
  return [...byId.values()].sort((a, b) => (order(a) < order(b) ? -1 : 1))
}
