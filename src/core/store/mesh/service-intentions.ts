/**
 * Entries of kind service-intentions, and the intentions in them.
 *
 * An intention is a row of its own with an ID, as in 1.8, or a source in the entry of its destination, as since 1.9. Each
 * destination has either: as soon as it has an entry, its intentions are there, their IDs with them. Rows of their own are
 * all that servers of 1.8 understand, so there are entries only where somebody asked for what rows cannot say, or by name
 * among servers that all know them. For reading, what is in an entry also stands in the table of intentions, marked
 * `fromEntry`; that is derived, and in no snapshot.
 *
 * A leader of 1.9 or later moves all intentions into entries, empties the table (`delete-all`) and from then on proposes
 * mutations of entries: both are applied here too. Source: Consul's agent/consul/state/intention.go.
 */
import { blake2b256 } from '../../../base/blake2b.ts'
import { byteKey, bytesFromText } from '../../../base/text.ts'
import type { Index } from '../../../base/units.ts'
import type { Result } from '../../../model/command.ts'
import {
  completeEntry,
  type ServiceIntentions,
  type SourceIntention,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import { withHash } from '../../../model/config-entries/content-hash.ts'
import { normalizedSources, serviceIntentionsFault } from '../../../model/config-entries/rules-intentions.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type Intention, type IntentionMutation, type IntentionOp, NO_INTENTION } from '../../../model/intention.ts'
import { CONFIG_ENTRIES, INTENTION_FORMAT } from '../../../model/system-metadata.ts'
import { type GoTime, ZERO_TIME } from '../../../model/time.ts'
import { deepEqual } from '../catalog/same.ts'
import { raiseCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { configKey, fold, intentionEndPrefix, TABLES } from '../engine/tables.ts'
import { setSystemMetadata, systemMetadata } from '../system-metadata.ts'

const KIND = 'service-intentions'
const NAMESPACE = 'default'
export const INTENTION_COUNTER = 'connect-intentions'

export function storedIntentions(txn: ReadTxn, destination: string): ServiceIntentions | undefined {
  return txn.get('config-entries', configKey(KIND, destination)) as ServiceIntentions | undefined
}

/** Whether changes must go to an entry: because there is one, or because no server takes anything else any more. */
export function isKeptInEntry(txn: ReadTxn, destination: string): boolean {
  return storedIntentions(txn, destination) !== undefined || systemMetadata(txn, INTENTION_FORMAT) === CONFIG_ENTRIES
}

/** All intentions for calls to a service, wherever they are kept. */
export function intentionsTo(txn: ReadTxn, destination: string): Intention[] {
  const namespaces = destination === WILDCARD ? [NAMESPACE, WILDCARD] : [NAMESPACE]
  return namespaces.flatMap((each) => [...txn.by('intentions-by-ends', intentionEndPrefix(each, destination))])
}

/** The entry of a destination, or what it would be if the rows were in one; undefined without any intention. */
export function serviceIntentions(txn: ReadTxn, destination: string): ServiceIntentions | undefined {
  const stored = storedIntentions(txn, destination)
  if (stored !== undefined) return stored
  // Sources in other namespaces, which Consul's free edition does not have, are nobody's here.
  const rows = intentionsTo(txn, destination).filter(({ SourceNS }) => [NAMESPACE, WILDCARD].includes(SourceNS))
  if (rows.length === 0) return undefined
  const entry = completeEntry({
    Kind: KIND,
    Name: rows[0]!.DestinationName,
    CreateIndex: rows.reduce((index, row) => Math.min(index, row.CreateIndex), Number.POSITIVE_INFINITY),
    ModifyIndex: rows.reduce((index, row) => Math.max(index, row.ModifyIndex), 0),
  })
  const sources = new Map(rows.map((row) => [fold(row.SourceName), sourceOf(row)]))
  return { ...entry, Sources: normalizedSources({ ...entry, Sources: [...sources.values()] }) }
}

/** Entries, and what rows would be in one, in the order of their names. */
export function allServiceIntentions(txn: ReadTxn): ServiceIntentions[] {
  const names = new Map<string, string>()
  for (const { DestinationName } of txn.prefix('intentions', '')) names.set(fold(DestinationName), DestinationName)
  return [...names]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, name]) => serviceIntentions(txn, name))
    .filter((entry) => entry !== undefined)
}

/** An intention as its destination's entry has it. */
export function sourceOf(row: Intention): SourceIntention {
  return {
    Name: row.SourceName,
    Action: row.Action,
    Permissions: row.Permissions,
    Precedence: row.Precedence,
    LegacyID: row.ID,
    Type: row.SourceType,
    Description: row.Description,
    LegacyMeta: row.ID === '' ? null : row.Meta,
    LegacyCreateTime: row.ID === '' ? null : row.CreatedAt,
    LegacyUpdateTime: row.ID === '' ? null : row.UpdatedAt,
    Peer: row.SourcePeer,
    SamenessGroup: '',
  }
}

function rowOf(entry: ServiceIntentions, source: SourceIntention): Intention {
  const row: Intention = {
    ...NO_INTENTION,
    ID: source.LegacyID,
    Description: source.Description,
    SourceNS: NAMESPACE,
    SourceName: source.Name,
    SourcePeer: source.Peer,
    SourceType: source.Type,
    DestinationNS: NAMESPACE,
    DestinationName: entry.Name,
    Action: source.Action,
    Permissions: source.Permissions,
    JWT: entry.JWT,
    Meta: (source.LegacyID === '' ? entry.Meta : source.LegacyMeta) ?? {},
    Precedence: source.Precedence,
    CreatedAt: source.LegacyCreateTime ?? ZERO_TIME,
    UpdatedAt: source.LegacyUpdateTime ?? ZERO_TIME,
    CreateIndex: entry.CreateIndex,
    ModifyIndex: entry.ModifyIndex,
    fromEntry: true,
  }
  return row.ID === '' ? row : { ...row, Hash: hashOf(row) }
}

/** As servers since 1.9 tell it of intentions with an ID: over what users set, and the precedence. */
function hashOf(row: Intention): Uint8Array {
  const ends = [row.SourceNS, row.SourceName, row.DestinationNS, row.DestinationName]
  const texts = [row.ID, row.Description, ...ends, row.SourceType, row.Action]
  const precedence = new Uint8Array(8)
  precedence[0] = row.Precedence
  const pairs = Object.entries(row.Meta ?? {}).sort(([a], [b]) => (byteKey(a) < byteKey(b) ? -1 : 1))
  return blake2b256([...texts.map(bytesFromText), precedence, ...pairs.flat().map(bytesFromText)])
}

/** The entry is to be `next`: its sources take the place of all intentions of the destination. */
export function replaceIntentions(
  txn: WriteTxn,
  index: Index,
  name: string,
  next: ServiceIntentions | undefined,
): void {
  for (const row of intentionsTo(txn, name)) txn.delete('intentions', TABLES.intentions.key(row))
  for (const source of next?.Sources ?? []) txn.put('intentions', rowOf(next!, source))
  raiseCounter(txn, INTENTION_COUNTER, index)
}

/**
 * Who writes an entry says nothing of IDs: an intention that has one keeps it, with what belongs to it, so that it can be
 * changed by its ID as before.
 * @param now becomes the time of the last change of those that change
 * @throws ConsulError for metadata that has no place in an entry
 */
export function withKeptIds(
  entry: ServiceIntentions,
  before: ServiceIntentions | undefined,
  now: GoTime,
): ServiceIntentions {
  const known = new Map((before?.Sources ?? []).map((source) => [sourceKey(source), source]))
  const Sources = entry.Sources?.map((source, i) => {
    const kept = known.get(sourceKey(source))
    if (kept !== undefined && kept.LegacyID !== '') {
      const { LegacyID, LegacyMeta, LegacyCreateTime, LegacyUpdateTime } = kept
      const next = { ...source, LegacyID, LegacyMeta, LegacyCreateTime, LegacyUpdateTime }
      return deepEqual(next, kept) ? kept : { ...next, LegacyUpdateTime: now }
    }
    if (Object.keys(source.LegacyMeta ?? {}).length > 0) {
      throw new ConsulError('refused', `Sources[${i}].LegacyMeta must be omitted`)
    }
    return withoutId(source)
  })
  return { ...entry, Sources: Sources ?? null }
}

function sourceKey({ Name, Peer }: SourceIntention): string {
  return `${fold(Peer)}\0${fold(Name)}`
}

function withoutId(source: SourceIntention): SourceIntention {
  return { ...source, LegacyID: '', LegacyMeta: null, LegacyCreateTime: null, LegacyUpdateTime: null }
}

/**
 * The times of an intention with an ID are those of its first day.
 * @throws ConsulError refused, when a source would change its ID
 */
export function withCreateTimes(next: ServiceIntentions, before: ServiceIntentions): ServiceIntentions {
  const endOf = ({ Name, Peer }: SourceIntention) => `${Peer}\0${Name}`
  const ids = new Map((before.Sources ?? []).map((source) => [endOf(source), source.LegacyID]))
  for (const [i, source] of (next.Sources ?? []).entries()) {
    if (source.LegacyID !== '' && (ids.get(endOf(source)) ?? source.LegacyID) !== source.LegacyID) {
      throw new ConsulError('refused', `Sources[${i}].LegacyID: an intention keeps its ID, or has none`)
    }
  }
  const created = new Map((before.Sources ?? []).map((source) => [source.LegacyID, source.LegacyCreateTime]))
  const Sources = next.Sources?.map((source) => {
    const time = source.LegacyID === '' ? undefined : created.get(source.LegacyID)
    return time === undefined || time === null ? source : { ...source, LegacyCreateTime: time }
  })
  return { ...next, Sources: Sources ?? null }
}

/** All intentions are in entries now. */
export function finishMigration(txn: WriteTxn, index: Index): Result {
  for (const row of [...txn.prefix('intentions', '')]) {
    if (!row.fromEntry) txn.delete('intentions', TABLES.intentions.key(row))
  }
  raiseCounter(txn, INTENTION_COUNTER, index)
  raiseCounter(txn, 'config-entries', index)
  setSystemMetadata(txn, index, INTENTION_FORMAT, CONFIG_ENTRIES)
  return { kind: 'done' }
}

/**
 * What a mutation makes of the entry that it changes: the entry to put, its name alone for one to delete, a refusal, or
 * nothing. Deterministic, as every server applies it.
 */
export function mutated(
  txn: ReadTxn,
  Op: IntentionOp,
  mutation: IntentionMutation,
): { put: ServiceIntentions } | { remove: string } | { failed: string } | undefined {
  const { ID, Value } = mutation
  const named = ID === '' ? undefined : txn.get('intentions', fold(ID))
  const name = named?.DestinationName ?? mutation.Destination.Name
  const before = storedIntentions(txn, name)
  const missing = { failed: `Cannot ${Op === 'delete' ? 'delete' : 'modify'} non-existent intention: '${ID}'` }
  if (ID !== '' && (named === undefined || before === undefined)) return missing
  // Who changes an entry by its IDs changes only intentions that have one.
  const legacy = ID !== '' || Op === 'create'
  if (legacy && before?.Sources?.some(({ LegacyID }) => LegacyID === '')) {
    return { failed: `intentions to "${name}" were changed by their entry, and can only be changed there` }
  }
  const sources = before?.Sources ?? []
  // The first by that name, be it of another cluster: all servers must take the same.
  const isMeant = (source: SourceIntention) =>
    ID === '' ? source.Name === mutation.Source.Name : source.LegacyID === ID
  const at = Op === 'create' ? -1 : sources.findIndex(isMeant)
  if (Op === 'delete') {
    if (at < 0) return ID === '' ? undefined : missing
    const left = sources.toSpliced(at, 1)
    return left.length === 0 ? { remove: name } : finished(copied(before!), left.map(copiedSource), legacy)
  }
  if (Value === null) return { failed: 'an intention is missing' }
  return finished(
    before === undefined ? completeEntry({ Kind: KIND, Name: name }) : copied(before),
    at < 0 ? [...sources.map(copiedSource), Value] : sources.map(copiedSource).with(at, Value),
    legacy,
  )
}

/** Consul's copies have lists where there were none, and all servers must store the same. */
function copied(entry: ServiceIntentions): ServiceIntentions {
  return { ...entry, JWT: copiedJwt(entry.JWT) }
}

function copiedSource(source: SourceIntention): SourceIntention {
  const Permissions = source.Permissions?.map((each) => ({
    ...each,
    HTTP: each.HTTP && { ...each.HTTP, Methods: each.HTTP.Methods?.length ? each.HTTP.Methods : null },
    JWT: copiedJwt(each.JWT),
  }))
  return { ...source, Permissions: Permissions ?? null }
}

function copiedJwt(jwt: ServiceIntentions['JWT']): ServiceIntentions['JWT'] {
  const Providers = (jwt?.Providers ?? []).map((each) => ({ ...each, VerifyClaims: each.VerifyClaims ?? [] }))
  return jwt === null ? null : { ...jwt, Providers }
}

function finished(entry: ServiceIntentions, sources: SourceIntention[], legacy: boolean) {
  // Neither form has room for the other's metadata.
  const lost = legacy ? [entry.Meta] : sources.map(({ LegacyMeta }) => LegacyMeta)
  if (lost.some((meta) => Object.keys(meta ?? {}).length > 0)) {
    return { failed: `metadata of intentions to "${entry.Name}" would be lost` }
  }
  const withMeta = (source: SourceIntention) => ({ ...source, LegacyMeta: source.LegacyMeta ?? {} })
  const next = { ...entry, Sources: sources.map(legacy ? withMeta : withoutId) }
  const put = { ...next, Sources: normalizedSources(next) }
  const fault = serviceIntentionsFault(put)
  return fault === undefined ? { put: withHash(put) } : { failed: fault }
}
