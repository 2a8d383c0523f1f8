/**
 * RPC methods for intentions. An intention is stored either as a legacy row or in the service-intentions entry of its
 * destination (see core/store/mesh/service-intentions.ts), and is updated where it is stored. Lookups by ID and by name
 * work for both. Source: Consul's agent/consul/intention_endpoint.go.
 */

import { blake2b256 } from '../../../base/bytes/blake2b.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { MATCH_NAMES_MAX } from '../../../base/limits/table.ts'
import { SliceCounter } from '../../../base/slices.ts'
import { byteKey, bytesFromText } from '../../../base/text/text.ts'
import { uuidError } from '../../../base/uuid.ts'
import {
  completeEntry,
  type ServiceIntentions,
  type SourceIntention,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import { withHashInSteps } from '../../../model/config-entries/content-hash.ts'
import { configEntryError, normalizedEntry } from '../../../model/config-entries/rules.ts'
import { ConsulError } from '../../../model/errors.ts'
import {
  type Intention,
  type IntentionQueryCheck,
  type IntentionQueryExact,
  type IntentionRequest,
  NO_INTENTION,
} from '../../../model/mesh/intention.ts'
import { intentionError, isDefaultNamespace, NO_NAMESPACES, precedenceOf } from '../../../model/mesh/intention-rules.ts'
import { timeOf } from '../../../model/time.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { trackVisibility, untracked } from '../../acl/denial-tracker.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import { compileFilter, INTENTION_FIELDS } from '../../filter/filter.ts'
import { deepEqual } from '../../store/catalog/same.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { collectRows, filterRows } from '../../store/engine/slices.ts'
import {
  duplicateOf,
  intentionBetween,
  intentionById,
  intentionsCovering,
  intentionsInSlices,
  matchingIntentionsInSlices,
  watchOnlyDestinations,
} from '../../store/mesh/intention.ts'
import {
  intentionsTo,
  isStoredInEntry,
  serviceIntentions,
  sourceOf,
  storedIntentions,
} from '../../store/mesh/service-intentions.ts'
import { limitName } from '../catalog/repetition-limits.ts'
import { refused, requirePermission, requireUpgradedServers } from '../errors.ts'
import { type Env, inSteps, type MethodTable, sliced } from '../table.ts'
import { allowsByDefault } from './intention-policy.ts'
import { authorizeIntentions } from './stored-names.ts'

const DEFAULT_NAMESPACE = 'default'
const CONSUL_SOURCE = 'consul'

export const intentionMethods = {
  'Intention.Apply': {
    kind: 'write',
    ...inSteps<'Intention.Apply'>('mesh', function* (state, args, authorizer, env) {
      const Datacenter = args.Datacenter || env.datacenter
      const change = state.read((txn) => changeOf(txn, args, authorizer, env))
      if (change === undefined) return { response: '' }
      if ('row' in change) {
        // Drop `Mutation`, which the state store would apply instead of the authorized row.
        const { Mutation: _, ...request } = args
        const body: IntentionRequest = { ...request, Datacenter, Op: change.op, Intention: change.row }
        return { command: { type: 'Intention', body } }
      }
      const Op = change.entry.Sources === null ? 'delete' : 'upsert'
      const Entry = Op === 'delete' ? change.entry : yield* withHashInSteps(change.entry)
      yield
      return { command: { type: 'ConfigEntry', body: { Datacenter, Op, Entry } }, done: change.id }
    }),
    reply: (_result, command) => (command.type === 'Intention' ? (command.body.Intention?.ID ?? '') : ''),
  },

  'Intention.Get': {
    kind: 'read',
    run(txn, args, authorizer) {
      const { Index, Intention: found } = lookUp(txn, args.IntentionID ?? '', args.Exact ?? null)
      if (found === undefined) throw refused('Intention not found', 'intention-not-found')
      // The error names no service, because the request may have contained only an ID.
      if (!mayReadIntention(authorizer, found)) throw new ConsulError('permission-denied')
      return { Index, Intentions: [found] }
    },
  },

  'Intention.List': sliced<'Intention.List'>(function* (txn, args, authorizer) {
    const filter = compileFilter(args.Filter, INTENTION_FIELDS)
    const { Index, Intentions: all } = yield* intentionsInSlices(txn, args.Legacy)
    const readable = authorizer.all ? all : yield* filterRows(all, (row) => mayReadIntention(authorizer, row))
    const visibleRows = filter === undefined ? readable : yield* filter.select(readable)
    return { Index, Intentions: args.Legacy === undefined ? visibleRows.flatMap(toLegacyRow) : visibleRows }
  }),

  'Intention.Match': sliced<'Intention.Match'>(function* (txn, { Match }, authorizer) {
    if (Match === null || Match === undefined) throw refused('Match must be specified on args')
    if ((Match.Entries?.length ?? 0) > MATCH_NAMES_MAX)
      throw refused(`Too many names: at most ${MATCH_NAMES_MAX} can be matched in one request`)
    for (const { Namespace } of Match.Entries ?? []) rejectNamespace('match entry', Namespace)
    for (const { Name } of Match.Entries ?? []) if (Name !== '') authorizeIntentions(txn, authorizer, 'read', Name)
    if (Match.Type === 'destination') watchOnlyDestinations(txn, Match.Entries ?? [])
    // Consul's client agents leave the namespace empty.
    const Entries = Match.Entries?.map((entry) => ({ ...entry, Namespace: DEFAULT_NAMESPACE })) ?? null
    const found = yield* matchingIntentionsInSlices(txn, { ...Match, Entries })
    if (authorizer.all) return found
    // An intention that matched by wildcard is covered by the permission check above. Any other may differ in case
    // from the requested name and needs its own check.
    const end = (row: Intention) => (Match.Type === 'source' ? row.SourceName : row.DestinationName)
    const readable = (row: Intention) => end(row) === WILDCARD || mayReadIntention(untracked(authorizer), row)
    const slice = new SliceCounter()
    const Matches: typeof found.Matches = []
    for (const rows of found.Matches) Matches.push(rows && (yield* collectRows(rows, readable, slice)))
    return { ...found, Matches }
  }),

  'Intention.Check': {
    kind: 'read',
    run(txn, args, authorizer) {
      const { Check } = args
      if (Check === null || Check === undefined) throw refused('Check must be specified on args')
      const check = withNamespaces(Check)
      if (Check.SourceType !== CONSUL_SOURCE) throw refused(`unsupported SourceType: ${quoteGo(Check.SourceType)}`)
      if (Check.DestinationName !== '') requirePermission(authorizer, 'service', 'read', Check.DestinationName)
      for (const row of authorizer.all ? [] : intentionsTo(txn, Check.DestinationName)) {
        if (row.DestinationName !== Check.DestinationName)
          requireStoredPermission(authorizer, 'service', 'read', row.DestinationName)
      }
      return { Allowed: allowed(txn, check, allowsByDefault(args, authorizer)) }
    },
  },
} satisfies Partial<MethodTable>

/**
 * Converts an intention for legacy replication. A Consul leader in a secondary datacenter replicates legacy rows until
 * it learns that the primary has migrated to config entries. That leader omits `Legacy` in its request and replicates
 * nothing if any intention lacks an ID, so missing IDs are derived from the names. L7 intentions become `deny`.
 */
function toLegacyRow(row: Intention): Intention[] {
  if (row.SourcePeer !== '') return []
  const Action = (row.Permissions ?? []).length > 0 ? 'deny' : row.Action
  if (row.ID !== '' && Action === row.Action) return [row]
  const names = [row.SourceNS, row.SourceName, row.DestinationNS, row.DestinationName]
  const hashOf = (value: unknown) => blake2b256([bytesFromText(JSON.stringify(value))])
  const ID = row.ID || uuidOf(hashOf(names))
  return [{ ...row, ID, Action, Permissions: null, Hash: hashOf([...names, Action, row.Description]) }]
}

function uuidOf(bytes: Uint8Array): string {
  const hex = Array.from(bytes.subarray(0, 16), (byte) => byte.toString(16).padStart(2, '0')).join('')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}

/**
 * The first intention that matches the source decides; without one, the datacenter's default does. An intention with L7
 * permissions does not allow the connection as a whole.
 */
function allowed(txn: ReadTxn, check: IntentionQueryCheck, defaultAllow: boolean): boolean {
  const source = { Namespace: check.SourceNS, Name: check.SourceName }
  const destination = { Namespace: check.DestinationNS, Name: check.DestinationName }
  for (const row of intentionsCovering(txn, source, destination)) {
    if (row.SourcePeer !== '') continue
    // Names in a config entry are matched case-sensitively.
    if (row.fromEntry && ![WILDCARD, check.DestinationName].includes(row.DestinationName)) continue
    return row.Action === 'allow'
  }
  return defaultAllow
}

function lookUp(txn: ReadTxn, id: string, names: IntentionQueryExact | null) {
  if (id === '' && names !== null) return intentionBetween(txn, withNamespaces(names))
  const problem = id === '' ? undefined : idError(id)
  if (problem !== undefined) throw refused(problem, 'invalid-intention-id')
  return intentionById(txn, id)
}

/** The error of Consul's intention index for a malformed ID. */
function idError(id: string): string | undefined {
  const problem = uuidError(id)
  if (problem === undefined) return undefined
  const detail = problem === 'uuid string is wrong length' ? 'UUID must be 36 characters' : `Invalid UUID: ${problem}`
  return `failed intention lookup: index error: ${detail}`
}

/**
 * A legacy row to write or delete, or the new config entry (with null `Sources` to delete it). Undefined if nothing
 * changes.
 */
type Change =
  { op: 'create' | 'update' | 'delete'; row: Intention } | { entry: ServiceIntentions; id: string } | undefined

function changeOf(txn: ReadTxn, args: IntentionRequest, authorizer: Authorizer, env: Env): Change {
  const requested = args.Intention ?? NO_INTENTION
  const now = timeOf(env.now)
  switch (args.Op) {
    case 'create': {
      demandWrite(txn, authorizer, requested)
      if (requested.ID !== '') throw refused('ID must be empty when creating a new intention')
      const row = normalizeIntention({ ...requested, ID: env.uuid(), CreatedAt: now, UpdatedAt: now })
      if (!isStoredInEntry(txn, row.DestinationName)) return { op: 'create', row }
      const duplicate = duplicateOf(txn, row)
      if (duplicate !== undefined) throw refused(duplicate)
      return putInEntry(txn, row)
    }
    case 'update': {
      const before = existing(txn, requested.ID, 'modify')
      demandWrite(txn, authorizer, before)
      if (requested.DestinationName !== '') demandWrite(txn, authorizer, requested)
      const row = normalizeIntention({ ...requested, CreatedAt: before.CreatedAt, UpdatedAt: now })
      const moves = before.DestinationName !== row.DestinationName
      if (!before.fromEntry && !(moves && isStoredInEntry(txn, row.DestinationName))) return { op: 'update', row }
      if (moves)
        throw refused('Cannot modify the destination of an intention that is stored in a service-intentions entry')
      return putInEntry(txn, row, before)
    }
    case 'upsert':
      demandWrite(txn, authorizer, requested)
      return setByName(txn, normalizeIntention({ ...withoutWildcardNamespaces(requested), ID: '' }, true), env)
    case 'delete': {
      const before =
        requested.ID !== '' ? existing(txn, requested.ID, 'delete') : between(txn, withoutWildcardNamespaces(requested))
      if (before === undefined) {
        demandWrite(txn, authorizer, requested)
        return undefined
      }
      demandWrite(txn, authorizer, before)
      return before.fromEntry ? removeFromEntry(txn, before) : { op: 'delete', row: before }
    }
    default:
      throw refused(`Invalid Intention operation: ${String(args.Op)}`)
  }
}

function existing(txn: ReadTxn, id: string, verb: string): Intention {
  const problem = idError(id)
  if (problem !== undefined) throw refused(`Intention lookup failed: ${problem}`)
  const { Intention: found } = intentionById(txn, id)
  if (found === undefined) throw refused(`Cannot ${verb} non-existent intention: '${id}'`)
  return found
}

/** @throws ConsulError refused for a non-default namespace, whose intention would otherwise apply to the default one */
function withNamespaces<T extends { SourceNS: string; DestinationNS: string }>(names: T): T {
  rejectNamespace('source', names.SourceNS)
  rejectNamespace('destination', names.DestinationNS)
  return { ...names, SourceNS: DEFAULT_NAMESPACE, DestinationNS: DEFAULT_NAMESPACE }
}

/** As in Consul, writes by name accept a wildcard namespace, which means the default one. */
function withoutWildcardNamespaces(row: Intention): Intention {
  const resolved = (namespace: string) => (namespace === WILDCARD ? DEFAULT_NAMESPACE : namespace)
  return { ...row, SourceNS: resolved(row.SourceNS), DestinationNS: resolved(row.DestinationNS) }
}

function rejectNamespace(what: string, namespace: string): void {
  if (!isDefaultNamespace(namespace)) throw refused(`Invalid ${what} namespace ${quoteGo(namespace)}: ${NO_NAMESPACES}`)
}

function between(txn: ReadTxn, requested: Intention): Intention | undefined {
  return intentionBetween(txn, withNamespaces(requested)).Intention
}

/** Upserts by source and destination name. Writes a config entry unless an older server supports only legacy rows. */
function setByName(txn: ReadTxn, requested: Intention, env: Env): Change {
  const before = between(txn, requested)
  const Meta = requested.Meta ?? {}
  const hadMeta = before?.Meta ?? storedIntentions(txn, requested.DestinationName)?.Meta ?? {}
  if (Object.keys(Meta).length > 0 && !deepEqual(Meta, hadMeta)) {
    throw refused('Meta must not be specified, or should be unchanged during an update.')
  }
  const now = timeOf(env.now)
  const ID = before?.ID ?? ''
  const times = { CreatedAt: before?.CreatedAt ?? now, UpdatedAt: now }
  const row = { ...requested, ...times, ID, Meta: before?.Meta ?? null }
  if (before !== undefined && sameContent(before, row)) return undefined
  if (isStoredInEntry(txn, row.DestinationName) || env.olderServer?.() === undefined)
    return putInEntry(txn, row, before)
  if (row.Permissions !== null) requireUpgradedServers(env, 'intentions with permissions')
  if (before !== undefined) return { op: 'update', row: withHash(row) }
  return { op: 'create', row: withHash({ ...row, ID: env.uuid() }) }
}

function sameContent(a: Intention, b: Intention): boolean {
  return a.Action === b.Action && a.Description === b.Description && deepEqual(a.Permissions, b.Permissions)
}

/** @param before the intention that is replaced */
function putInEntry(txn: ReadTxn, row: Intention, before?: Intention): Change {
  const entry =
    serviceIntentions(txn, row.DestinationName) ??
    completeEntry({ Kind: 'service-intentions', Name: row.DestinationName })
  const next = sourceOf(row)
  const sources = entry.Sources ?? []
  const position = before === undefined ? -1 : sources.findIndex((source) => isSourceOf(source, before))
  return changedEntry(entry, position < 0 ? [...sources, next] : sources.with(position, next), row.ID)
}

function removeFromEntry(txn: ReadTxn, row: Intention): Change {
  const entry = serviceIntentions(txn, row.DestinationName)!
  const remaining = (entry.Sources ?? []).filter((source) => !isSourceOf(source, row))
  return remaining.length === 0
    ? { entry: { ...entry, Sources: null }, id: row.ID }
    : changedEntry(entry, remaining, row.ID)
}

function isSourceOf({ Name, Peer }: SourceIntention, row: Intention): boolean {
  return Name === row.SourceName && Peer === row.SourcePeer
}

function changedEntry(entry: ServiceIntentions, Sources: SourceIntention[], id: string): Change {
  const next = normalizedEntry({ ...entry, Sources }) as ServiceIntentions
  const problem = configEntryError(next)
  if (problem !== undefined) throw refused(problem)
  return { entry: next, id }
}

/**
 * Validates an intention and fills in its defaults, precedence and hash.
 * @param byName allows L7 permissions and peers, which only writes by name support
 */
function normalizeIntention(requested: Intention, byName = false): Intention {
  const row: Intention = withNamespaces({ ...requested, SourceType: requested.SourceType || CONSUL_SOURCE })
  limitName('SourceName', row.SourceName)
  limitName('DestinationName', row.DestinationName)
  limitName('DefaultAddr', row.DefaultAddr)
  row.Precedence = precedenceOf(row)
  if (!byName && row.SourcePeer !== '') throw refused('SourcePeer can only be set in a service-intentions entry')
  if (!byName && (row.Permissions ?? []).length > 0) throw refused('Permissions must be set by name, or in an entry')
  const problem = intentionError(
    (row.Permissions ?? []).length > 0 && row.Action === '' ? { ...row, Action: 'deny' } : row,
  )
  if (problem !== undefined) throw refused(problem)
  return withHash(row)
}

function withHash(row: Intention): Intention {
  return { ...row, Hash: hashOf(row) }
}

/** Hashes the user-set fields except port and precedence, which Consul's hash also omits (by mistake). */
function hashOf(row: Intention): Uint8Array {
  const parts = [row.ID, row.Description, row.SourceNS, row.SourceName, row.DestinationNS, row.DestinationName]
  parts.push(row.SourceType, row.Action, row.DefaultAddr)
  const pairs = Object.entries(row.Meta ?? {}).sort(([a], [b]) => (byteKey(a) < byteKey(b) ? -1 : 1))
  for (const [key, value] of pairs) parts.push(key, value)
  return blake2b256(parts.map(bytesFromText))
}

/**
 * Read access to either the source or the destination suffices. A source in a peer cluster does not count, since its
 * name is not local.
 */
export function mayReadIntention(
  authorizer: Authorizer,
  { SourceName, SourcePeer, DestinationName }: Intention,
): boolean {
  if (authorizer.all) return true
  const names = [SourcePeer === '' ? SourceName : '', DestinationName]
  return trackVisibility(authorizer, (inner) =>
    names.some((name) => name !== '' && inner.allowed('intention', 'read', name)),
  )
}

/** An intention without a destination is always denied. */
function demandWrite(txn: ReadTxn, authorizer: Authorizer, { DestinationName }: Intention): void {
  if (DestinationName === '') throw new ConsulError('permission-denied')
  authorizeIntentions(txn, authorizer, 'write', DestinationName)
}
