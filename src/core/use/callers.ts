/** Answers who has used a service, keys or a token in this datacenter, with only what the reader may see. */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import { WITHHELD } from '../../model/acl/denials.ts'
import {
  type CallersRequest,
  type CallerUse,
  type CallerUses,
  isPrefix,
  OTHER,
  type UseRow,
} from '../../model/cluster/use.ts'
import { refused } from '../../model/errors.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { denied, requirePermission } from '../acl/denied.ts'
import { mayReadToken } from '../methods/acl/token-reach.ts'
import { tokenByAccessor } from '../store/acl/acl.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { fold } from '../store/engine/tables.ts'
import { kvGet, lastChangeUnder } from '../store/kv/kv.ts'
import { exportedServices } from '../store/peering/exports.ts'
import { type CoverageView, crowdedUntil, gapOf, gapsOf, recordedSince, timeText } from './coverage.ts'
import { isOfKeys, isStored } from './names.ts'
import type { UseRecord } from './record.ts'

export const CALLERS_MAX = 1000
const DESCRIPTION_CHARS_MAX = 256

export interface UseView extends Omit<CoverageView, 'notes'> {
  txn: ReadTxn
  record: UseRecord
  reader: Authorizer
}

type Subject = Pick<CallersRequest, 'Of' | 'Name'>

/** @throws ConsulError unless the reader may write the service or keys, or read the token */
export function requireReader({ txn, reader }: Pick<UseView, 'txn' | 'reader'>, { Of, Name }: Subject): void {
  if (Of === 'service') return requirePermission(reader, 'service', 'write', Name)
  if (Of === 'key') return requirePermission(reader, 'key', isPrefix(Name) ? 'write-prefix' : 'write', Name)
  if (Of !== 'accessor') throw refused('Must specify a service, a key or an accessor ID')
  if (!mayReadAccessor(txn, reader, Name)) throw denied(reader, 'acl', 'read', '')
}

/** A token that is not stored here, because it was deleted or is not replicated, is within no team's reach. */
export function mayReadAccessor(txn: ReadTxn, reader: Authorizer, accessor: string): boolean {
  const token = tokenByAccessor(txn, accessor)
  return token === undefined ? reader.allowed('acl', 'read', '') : mayReadToken(txn, reader, token)
}

/** Call `requireReader` first. */
export function* callersOf(view: UseView, subject: Subject): Slices<CallerUses> {
  const { txn, record, reader, datacenter, now } = view
  const isOfToken = subject.Of === 'accessor'
  const matches = matcherOf(subject)
  const slice = new SliceCounter()
  const found = new Set<UseRow>()
  let mergedAt = 0
  for (const row of record.rows(isOfToken ? fold(subject.Name) : undefined)) {
    if (slice.full(0.5)) yield
    if (!matches(row)) continue
    found.add(row)
    if (isMerged(row)) mergedAt = Math.max(mergedAt, row.lastAt)
  }
  const versions = new Map<string, Index>()
  const Callers = isOfToken ? yield* queriesWith(view, subject.Name, slice) : []
  const latest = yield* latestOf(found, CALLERS_MAX, slice)
  for (const row of latest) {
    const State = isStored(row.kind) ? holdingOf(view, row) : yield* currencyOf(view, row, subject, versions)
    Callers.push({ ...shown(view, row), State })
    if (slice.full(16)) yield
  }
  const { notes } = record
  const since = recordedSince(notes, now)
  const Gaps = gapsOf({ ...view, notes }, since, reader)
  if (mergedAt > 0) Gaps.push(gapOf('merged', datacenter, { Until: timeText(mergedAt) }))
  if (subject.Of === 'service' && (yield* isExported(txn, subject.Name))) Gaps.push(gapOf('exported', datacenter))
  const crowdedAt = isOfToken ? crowdedUntil(notes, tokenByAccessor(txn, subject.Name)) : 0
  if (crowdedAt >= since) Gaps.push(gapOf('lost', datacenter, { Until: timeText(crowdedAt) }))
  const Since = timeText(Math.max(since, crowdedAt, notes.get('lost', '')?.lastAt ?? 0))
  return { Callers, Omitted: found.size - latest.length, Since, Gaps }
}

/** A peer answers lookups from its own copy. */
function* isExported(txn: ReadTxn, service: string): Slices<boolean> {
  const { byPeer } = yield* exportedServices(txn)
  return byPeer.values().some((names) => names.some((name) => fold(name) === fold(service)))
}

const isMerged = ({ kind, node, address, via }: UseRow) =>
  node === '' || (address === '' && via !== 'stored') || kind === 'some-keys' || kind === 'some-services'

function matcherOf({ Of, Name }: Subject): (row: UseRow) => boolean {
  if (Of === 'accessor') return () => true
  const service = fold(Name)
  if (Of === 'service') return ({ kind, name }) => (kind === 'service' ? name === service : kind === 'some-services')
  const isTree = isPrefix(Name)
  return ({ kind, name }) =>
    isOfKeys(kind) && (name === Name || (isTree && name.startsWith(Name)) || (kind !== 'key' && Name.startsWith(name)))
}

/** The latest first. It sorts only numbers, since there can be a hundred thousand rows. */
function* latestOf(rows: ReadonlySet<UseRow>, count: number, slice: SliceCounter): Slices<UseRow[]> {
  const times = new Float64Array(rows.size)
  let at = 0
  for (const { lastAt } of rows) {
    times[at++] = lastAt
    if (slice.full(0.25)) yield
  }
  const threshold = rows.size > count ? times.sort().at(-count)! : 0
  const later: UseRow[] = []
  const equal: UseRow[] = []
  for (const row of rows) {
    if (row.lastAt > threshold) later.push(row)
    else if (row.lastAt === threshold && equal.length < count) equal.push(row)
    if (slice.full(0.25)) yield
  }
  return [...later.sort((a, b) => b.lastAt - a.lastAt), ...equal].slice(0, count)
}

/** An agent names all the tokens that it stores in each report. */
function holdingOf({ record }: UseView, { node, lastAt }: UseRow): CallerUse['State'] {
  const reportedAt = record.notes.get('report', node)?.lastAt
  if (reportedAt === undefined) return ''
  return lastAt >= reportedAt ? 'held' : 'released'
}

/** Compares what the reader got with the keys that both its read and the question cover. */
function* currencyOf(
  { txn, reader, record }: UseView,
  row: UseRow,
  { Of, Name }: Subject,
  versions: Map<string, Index>,
): Slices<CallerUse['State']> {
  if (row.index === 0 || row.address === '' || (Of !== 'key' && !mayReadName(reader, row))) return ''
  const isNarrower = Of === 'key' && row.kind === 'prefix' && Name.startsWith(row.name)
  const name = isNarrower ? Name : row.name
  // A restore takes versions back, so a higher index from before it is of a value that is gone.
  const isBeforeRestore = row.indexAt <= (record.notes.get('restored', '')?.lastAt ?? 0)
  const has = (version: Index) => (isBeforeRestore ? row.index === version : row.index >= version)
  if (row.kind === 'key' || (isNarrower && !isPrefix(Name))) {
    const entry = kvGet(txn, name).Entries?.[0]
    if (entry !== undefined) return has(entry.ModifyIndex) ? 'current' : 'outdated'
    if (row.kind === 'key') return row.found ? 'outdated' : 'current'
  }
  const version = versions.get(name) ?? (yield* lastChangeUnder(txn, name))
  versions.set(name, version)
  // Deletions are forgotten after a while.
  const isEmptied = version === 0 && row.found && name === row.name
  return has(version) && !isEmptied ? 'current' : 'outdated'
}

function mayReadName(reader: Authorizer, { kind, name }: Pick<UseRow, 'kind' | 'name'>): boolean {
  if (name === '' || kind === 'agent-token') return true
  if (isOfKeys(kind)) return reader.allowed('key', 'read', name)
  return reader.allowed(kind === 'query' ? 'query' : 'service', 'read', name)
}

function shown({ txn, reader, datacenter }: UseView, row: UseRow): Omit<CallerUse, 'State'> {
  const token = tokenByAccessor(txn, row.accessor)
  const readsNode = row.node === '' || reader.allowed('node', 'read', row.node)
  const readsName = mayReadName(reader, row) && (row.kind !== 'check' || readsNode)
  return {
    Kind: row.kind,
    Name: readsName ? row.name : WITHHELD,
    ID: readsName ? row.id : '',
    Accessor: row.accessor,
    Description: token && mayReadToken(txn, reader, token) ? token.Description.slice(0, DESCRIPTION_CHARS_MAX) : '',
    Datacenter: datacenter,
    Node: readsNode ? row.node || OTHER : WITHHELD,
    Address: row.via === 'stored' ? '' : row.address || OTHER,
    Via: row.via,
    FirstTime: timeText(row.firstAt),
    LastTime: timeText(row.lastAt),
    Index: row.address === '' ? 0 : row.index,
  }
}

/** The prepared queries that store the token. They are in the state, so they need no rows. */
function* queriesWith(view: UseView, accessor: string, slice: SliceCounter): Slices<CallerUse[]> {
  const { txn, reader, now } = view
  const token = tokenByAccessor(txn, accessor)
  const uses: CallerUse[] = []
  if (token === undefined) return uses
  for (const { ID, Name, Token } of txn.prefix('prepared-queries', '')) {
    if (slice.full()) yield
    if (Token !== token.SecretID || uses.length >= CALLERS_MAX) continue
    const times = { firstAt: now, lastAt: now, index: 0, found: false, indexAt: 0 }
    // The ID of a query lets anyone run it with its token.
    const id = Name !== '' || reader.allowed('acl', 'write', '') ? ID : ''
    const row = {
      kind: 'query',
      name: Name,
      id,
      accessor: token.AccessorID,
      node: '',
      address: '',
      via: 'stored',
    } as const
    uses.push({ ...shown(view, { ...row, ...times }), Node: '', State: 'held' })
  }
  return uses
}
