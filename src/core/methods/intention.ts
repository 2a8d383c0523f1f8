/**
 * The methods of intentions. An intention is changed where it is kept: as a row of its own, or in the service-intentions
 * entry of its destination (core/store/mesh/service-intentions.ts says which, and why). Whoever asks need not know: IDs and names
 * lead to both. Source: Consul's agent/consul/intention_endpoint.go.
 */

import { blake2b256 } from '../../base/blake2b.ts'
import { quoteGo } from '../../base/go-quote.ts'
import { byteKey, bytesFromText } from '../../base/text.ts'
import { uuidFault } from '../../base/uuid.ts'
import {
  completeEntry,
  type ServiceIntentions,
  type SourceIntention,
  WILDCARD,
} from '../../model/config-entries/config-entry.ts'
import { withHash as withContentHash } from '../../model/config-entries/content-hash.ts'
import { entryFault, normalizedEntry } from '../../model/config-entries/rules.ts'
import { ConsulError } from '../../model/errors.ts'
import {
  type Intention,
  type IntentionQueryCheck,
  type IntentionQueryExact,
  type IntentionRequest,
  NO_INTENTION,
} from '../../model/intention.ts'
import { intentionFault, isDefaultNamespace, NO_NAMESPACES, precedenceOf } from '../../model/intention-rules.ts'
import { timeOf } from '../../model/time.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { demandStored } from '../acl/denied.ts'
import { judged, quietly } from '../acl/noting.ts'
import { INTENTION_FIELDS, makeFilter } from '../filter/filter.ts'
import { deepEqual } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import {
  duplicateOf,
  intentionBetween,
  intentionById,
  intentions,
  intentionsCovering,
  matchingIntentions,
} from '../store/mesh/intention.ts'
import {
  intentionsTo,
  isKeptInEntry,
  serviceIntentions,
  sourceOf,
  storedIntentions,
} from '../store/mesh/service-intentions.ts'
import { demand, refused, refuseOlder } from './refuse.ts'
import { demandIntentions } from './stored-names.ts'
import type { Env, MethodTable } from './table.ts'

const DEFAULT_NAMESPACE = 'default'
const CONSUL_SOURCE = 'consul'

export const intentionMethods = {
  'Intention.Apply': {
    kind: 'write',
    inTurn: true,
    propose(txn, args, can, env) {
      const Datacenter = args.Datacenter || env.datacenter
      const change = changeOf(txn, args, can, env)
      if (change === undefined) return { answer: '' }
      if ('row' in change) {
        // A mutation would be applied in place of the authorized row.
        const { Mutation: _, ...request } = args
        const body: IntentionRequest = { ...request, Datacenter, Op: change.op, Intention: change.row }
        return { command: { type: 'Intention', body } }
      }
      const Op = change.entry.Sources === null ? 'delete' : 'upsert'
      return { command: { type: 'ConfigEntry', body: { Datacenter, Op, Entry: change.entry } }, done: change.id }
    },
    reply: (_result, command) => (command.type === 'Intention' ? (command.body.Intention?.ID ?? '') : ''),
  },

  'Intention.Get': {
    kind: 'read',
    run(txn, args, can) {
      const { Index, Intention: found } = lookedUp(txn, args.IntentionID ?? '', args.Exact ?? null)
      if (found === undefined) throw refused('Intention not found')
      // Whose it is, an id alone does not tell.
      if (!mayReadIntention(can, found)) throw new ConsulError('permission-denied')
      return { Index, Intentions: [found] }
    },
  },

  'Intention.List': {
    kind: 'read',
    run(txn, args, can) {
      const wanted = makeFilter(args.Filter, INTENTION_FIELDS)
      const { Index, Intentions: all } = intentions(txn, args.Legacy)
      const readable = can.all ? all : all.filter((row) => mayReadIntention(can, row))
      const seen = wanted === undefined ? readable : readable.filter(wanted)
      return { Index, Intentions: args.Legacy === undefined ? seen.flatMap(asRow) : seen }
    },
  },

  'Intention.Match': {
    kind: 'read',
    run(txn, { Match }, can) {
      if (Match === null || Match === undefined) throw refused('Match must be specified on args')
      for (const { Namespace } of Match.Entries ?? []) refuseNamespace('match entry', Namespace)
      for (const { Name } of Match.Entries ?? []) if (Name !== '') demandIntentions(txn, can, 'read', Name)
      const found = matchingIntentions(txn, Match)
      if (can.all) return found
      // A wildcard applies to the named service; any other match may spell the name differently.
      const end = (row: Intention) => (Match.Type === 'source' ? row.SourceName : row.DestinationName)
      const readable = (row: Intention) => end(row) === WILDCARD || mayReadIntention(quietly(can), row)
      return { ...found, Matches: found.Matches.map((rows) => rows?.filter(readable) ?? null) }
    },
  },

  'Intention.Check': {
    kind: 'read',
    run(txn, { Check }, can) {
      if (Check === null || Check === undefined) throw refused('Check must be specified on args')
      const check = withNamespaces(Check)
      if (Check.SourceType !== CONSUL_SOURCE) throw refused(`unsupported SourceType: ${quoteGo(Check.SourceType)}`)
      if (Check.DestinationName !== '') demand(can, 'service', 'read', Check.DestinationName)
      for (const row of can.all ? [] : intentionsTo(txn, Check.DestinationName)) {
        if (row.DestinationName !== Check.DestinationName) demandStored(can, 'service', 'read', row.DestinationName)
      }
      return { Allowed: allowed(txn, check, can.connects !== false) }
    },
  },
} satisfies Partial<MethodTable>

/**
 * For the leader of another datacenter that keeps intentions in rows alone: a real one does until it hears that its primary
 * keeps none so. It asks without `Legacy`, and takes nothing over if one has no ID. Where an intention judges each request, that
 * datacenter lets in nobody.
 */
function asRow(row: Intention): Intention[] {
  if (row.SourcePeer !== '') return []
  const Action = (row.Permissions ?? []).length > 0 ? 'deny' : row.Action
  if (row.ID !== '' && Action === row.Action) return [row]
  const ends = [row.SourceNS, row.SourceName, row.DestinationNS, row.DestinationName]
  const hashOf = (value: unknown) => blake2b256([bytesFromText(JSON.stringify(value))])
  const ID = row.ID || uuidOf(hashOf(ends))
  return [{ ...row, ID, Action, Permissions: null, Hash: hashOf([...ends, Action, row.Description]) }]
}

function uuidOf(bytes: Uint8Array): string {
  const hex = Array.from(bytes.subarray(0, 16), (byte) => byte.toString(16).padStart(2, '0')).join('')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}

/**
 * The first that fits the source decides; where none does, the datacenter's default. Where permissions decide about each
 * request, the connection as such is not allowed.
 */
function allowed(txn: ReadTxn, check: IntentionQueryCheck, otherwise: boolean): boolean {
  const source = { Namespace: check.SourceNS, Name: check.SourceName }
  const destination = { Namespace: check.DestinationNS, Name: check.DestinationName }
  for (const row of intentionsCovering(txn, source, destination)) {
    if (row.SourcePeer !== '') continue
    // In an entry, either end must be named in the same letters.
    if (row.fromEntry && ![WILDCARD, check.DestinationName].includes(row.DestinationName)) continue
    return row.Action === 'allow'
  }
  return otherwise
}

function lookedUp(txn: ReadTxn, id: string, ends: IntentionQueryExact | null) {
  if (id === '' && ends !== null) return intentionBetween(txn, withNamespaces(ends))
  const fault = id === '' ? undefined : idFault(id)
  if (fault !== undefined) throw refused(fault)
  return intentionById(txn, id)
}

/** The index of intentions takes whole ids alone, and says so before it looks. */
function idFault(id: string): string | undefined {
  const fault = uuidFault(id)
  if (fault === undefined) return undefined
  const why = fault === 'uuid string is wrong length' ? 'UUID must be 36 characters' : `Invalid UUID: ${fault}`
  return `failed intention lookup: index error: ${why}`
}

/** A row to write or delete; or the entry as it shall be, without sources to delete it. Undefined: nothing to do. */
type Change =
  | { op: 'create' | 'update' | 'delete'; row: Intention }
  | { entry: ServiceIntentions; id: string }
  | undefined

function changeOf(txn: ReadTxn, args: IntentionRequest, can: Authorizer, env: Env): Change {
  const asked = args.Intention ?? NO_INTENTION
  const now = timeOf(env.now)
  switch (args.Op) {
    case 'create': {
      demandWrite(txn, can, asked)
      if (asked.ID !== '') throw refused('ID must be empty when creating a new intention')
      const row = finished({ ...asked, ID: env.uuid(), CreatedAt: now, UpdatedAt: now })
      if (!isKeptInEntry(txn, row.DestinationName)) return { op: 'create', row }
      const duplicate = duplicateOf(txn, row)
      if (duplicate !== undefined) throw refused(duplicate)
      return inEntry(txn, row)
    }
    case 'update': {
      const before = existing(txn, asked.ID, 'modify')
      demandWrite(txn, can, before)
      if (asked.DestinationName !== '') demandWrite(txn, can, asked)
      const row = finished({ ...asked, CreatedAt: before.CreatedAt, UpdatedAt: now })
      const moves = before.DestinationName !== row.DestinationName
      if (!before.fromEntry && !(moves && isKeptInEntry(txn, row.DestinationName))) return { op: 'update', row }
      if (moves)
        throw refused('Cannot modify the destination of an intention that is kept in a service-intentions entry')
      return inEntry(txn, row, before)
    }
    case 'upsert':
      demandWrite(txn, can, asked)
      return setByName(txn, finished({ ...withoutWildcardNamespaces(asked), ID: '' }, true), env)
    case 'delete': {
      const before =
        asked.ID !== '' ? existing(txn, asked.ID, 'delete') : between(txn, withoutWildcardNamespaces(asked))
      if (before === undefined) {
        demandWrite(txn, can, asked)
        return undefined
      }
      demandWrite(txn, can, before)
      return before.fromEntry ? outOfEntry(txn, before) : { op: 'delete', row: before }
    }
    default:
      throw refused(`Invalid Intention operation: ${String(args.Op)}`)
  }
}

function existing(txn: ReadTxn, id: string, verb: string): Intention {
  const fault = idFault(id)
  if (fault !== undefined) throw refused(`Intention lookup failed: ${fault}`)
  const { Intention: found } = intentionById(txn, id)
  if (found === undefined) throw refused(`Cannot ${verb} non-existent intention: '${id}'`)
  return found
}

/** @throws ConsulError refused for another namespace, whose intention would otherwise apply to the default one */
function withNamespaces<T extends { SourceNS: string; DestinationNS: string }>(ends: T): T {
  refuseNamespace('source', ends.SourceNS)
  refuseNamespace('destination', ends.DestinationNS)
  return { ...ends, SourceNS: DEFAULT_NAMESPACE, DestinationNS: DEFAULT_NAMESPACE }
}

/** Writes by name accept a wildcard, as in Consul: all namespaces are just the default one. */
function withoutWildcardNamespaces(row: Intention): Intention {
  const resolved = (namespace: string) => (namespace === WILDCARD ? DEFAULT_NAMESPACE : namespace)
  return { ...row, SourceNS: resolved(row.SourceNS), DestinationNS: resolved(row.DestinationNS) }
}

function refuseNamespace(what: string, namespace: string): void {
  if (!isDefaultNamespace(namespace)) throw refused(`Invalid ${what} namespace ${quoteGo(namespace)}: ${NO_NAMESPACES}`)
}

function between(txn: ReadTxn, asked: Intention): Intention | undefined {
  return intentionBetween(txn, withNamespaces(asked)).Intention
}

/** By the names of both ends: into an entry, unless a server is there that knows only rows. */
function setByName(txn: ReadTxn, asked: Intention, env: Env): Change {
  const before = between(txn, asked)
  const Meta = asked.Meta ?? {}
  const hadMeta = before?.Meta ?? storedIntentions(txn, asked.DestinationName)?.Meta ?? {}
  if (Object.keys(Meta).length > 0 && !deepEqual(Meta, hadMeta)) {
    throw refused('Meta must not be specified, or should be unchanged during an update.')
  }
  const now = timeOf(env.now)
  const ID = before?.ID ?? ''
  const times = { CreatedAt: before?.CreatedAt ?? now, UpdatedAt: now }
  const row = { ...asked, ...times, ID, Meta: before?.Meta ?? null }
  if (before !== undefined && saysTheSame(before, row)) return undefined
  if (isKeptInEntry(txn, row.DestinationName) || env.olderServer?.() === undefined) return inEntry(txn, row, before)
  if (row.Permissions !== null) refuseOlder(env, 'intentions with permissions')
  if (before !== undefined) return { op: 'update', row: withHash(row) }
  return { op: 'create', row: withHash({ ...row, ID: env.uuid() }) }
}

function saysTheSame(a: Intention, b: Intention): boolean {
  return a.Action === b.Action && a.Description === b.Description && deepEqual(a.Permissions, b.Permissions)
}

/** @param before what it takes the place of */
function inEntry(txn: ReadTxn, row: Intention, before?: Intention): Change {
  const entry =
    serviceIntentions(txn, row.DestinationName) ??
    completeEntry({ Kind: 'service-intentions', Name: row.DestinationName })
  const next = sourceOf(row)
  const sources = entry.Sources ?? []
  const at = before === undefined ? -1 : sources.findIndex((source) => isSourceOf(source, before))
  return changedEntry(entry, at < 0 ? [...sources, next] : sources.with(at, next), row.ID)
}

function outOfEntry(txn: ReadTxn, row: Intention): Change {
  const entry = serviceIntentions(txn, row.DestinationName)!
  const left = (entry.Sources ?? []).filter((source) => !isSourceOf(source, row))
  return left.length === 0 ? { entry: { ...entry, Sources: null }, id: row.ID } : changedEntry(entry, left, row.ID)
}

function isSourceOf({ Name, Peer }: SourceIntention, row: Intention): boolean {
  return Name === row.SourceName && Peer === row.SourcePeer
}

function changedEntry(entry: ServiceIntentions, Sources: SourceIntention[], id: string): Change {
  const next = normalizedEntry({ ...entry, Sources }) as ServiceIntentions
  const fault = entryFault(next)
  if (fault !== undefined) throw refused(fault)
  return { entry: withContentHash(next), id }
}

/** @param byName permissions may decide, in place of an action */
function finished(asked: Intention, byName = false): Intention {
  const row: Intention = withNamespaces({ ...asked, SourceType: asked.SourceType || CONSUL_SOURCE })
  row.Precedence = precedenceOf(row)
  if (!byName && row.SourcePeer !== '') throw refused('SourcePeer can only be set in a service-intentions entry')
  if (!byName && (row.Permissions ?? []).length > 0) throw refused('Permissions must be set by name, or in an entry')
  const fault = intentionFault(
    (row.Permissions ?? []).length > 0 && row.Action === '' ? { ...row, Action: 'deny' } : row,
  )
  if (fault !== undefined) throw refused(fault)
  return withHash(row)
}

function withHash(row: Intention): Intention {
  return { ...row, Hash: hashOf(row) }
}

/** Over what users set, but neither port nor precedence: Consul's own hash leaves them out by mistake. */
function hashOf(row: Intention): Uint8Array {
  const parts = [row.ID, row.Description, row.SourceNS, row.SourceName, row.DestinationNS, row.DestinationName]
  parts.push(row.SourceType, row.Action, row.DefaultAddr)
  const pairs = Object.entries(row.Meta ?? {}).sort(([a], [b]) => (byteKey(a) < byteKey(b) ? -1 : 1))
  for (const [key, value] of pairs) parts.push(key, value)
  return blake2b256(parts.map(bytesFromText))
}

/** Either end may know why something works or does not. What another cluster's service is called says nothing here. */
export function mayReadIntention(can: Authorizer, { SourceName, SourcePeer, DestinationName }: Intention): boolean {
  if (can.all) return true
  const ends = [SourcePeer === '' ? SourceName : '', DestinationName]
  return judged(can, (asked) => ends.some((name) => name !== '' && asked.allowed('intention', 'read', name)))
}

/** Nobody may write what has no destination. */
function demandWrite(txn: ReadTxn, can: Authorizer, { DestinationName }: Intention): void {
  if (DestinationName === '') throw new ConsulError('permission-denied')
  demandIntentions(txn, can, 'write', DestinationName)
}
