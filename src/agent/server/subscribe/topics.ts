/**
 * What the subscription topics other than service health contain: the config entries of one kind, or the names of the
 * services. Source: Consul's agent/consul/state/config_entry_events.go and catalog_events.go.
 */
import type { Index } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { mayReadEntry } from '../../../core/methods/mesh/config-entry.ts'
import type { Change, ReadTxn } from '../../../core/store/engine/rows.ts'
import { configKey, configPrefix, fold, serviceNamePrefix } from '../../../core/store/engine/tables.ts'
import { CONFIG_INDEX_KEY } from '../../../core/store/mesh/config-entry.ts'
import type { ServiceRow } from '../../../model/catalog/catalog.ts'
import { ENTRY_TOPICS, SERVICE_LIST, type SubscribeRequest } from '../../../model/catalog/subscribe.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { entryPayload, type Payload, serviceNamePayload } from '../../../wire/grpc/topic-events.ts'

/** An entry or service name that exists, or has just been removed. */
export interface Item {
  name: string
  /** Encodes it on first use. */
  payload(): Payload
}

export interface Topic {
  /** @param name undefined for all items. An undefined item stands for a step of work without a result. */
  snapshot(txn: ReadTxn, name: string | undefined): { index: Index; items: Iterable<Item | undefined> }
  /** @param txn the state right after the changes */
  updates(txn: ReadTxn, changes: readonly Change[]): Item[]
  mayRead(authorizer: Authorizer, name: string): boolean
}

export interface Subject {
  topic: Topic
  /** In lower case; undefined for the wildcard. */
  name: string | undefined
}

/** @throws GrpcError */
export function topicSubject({ Topic, WildcardSubject, NamedSubject, Key }: SubscribeRequest): Subject {
  const topic = TOPICS.get(Topic)
  if (topic === undefined) throw new GrpcError(GRPC.unimplemented, `topic ${Topic} is not supported`)
  if (WildcardSubject) return { topic, name: undefined }
  const name = NamedSubject?.Key || Key
  if (name === '') throw new GrpcError(GRPC.invalidArgument, 'either WildcardSubject or NamedSubject.Key is required')
  if (Topic === SERVICE_LIST) throw new GrpcError(GRPC.invalidArgument, 'topic ServiceList requires WildcardSubject')
  return { topic, name: fold(name) }
}

/** Snapshots share the encoding of a row for as long as it is stored. */
const upserts = new WeakMap<ConfigEntry, Item>()

function entryTopic(kind: string): Topic {
  function* itemsOf(entries: Iterable<ConfigEntry | undefined>): Iterable<Item | undefined> {
    for (const entry of entries) yield entry && upsertOf(entry)
  }
  return {
    snapshot(txn, name) {
      const entries =
        name === undefined
          ? txn.prefix('config-entries', configPrefix(kind))
          : [txn.get('config-entries', configKey(kind, name))]
      return { index: txn.tableIndex(CONFIG_INDEX_KEY), items: itemsOf(entries) }
    },
    updates: (_, changes) =>
      changes.flatMap(({ table, before, after }) => {
        const entry = (after ?? before) as ConfigEntry
        if (table !== 'config-entries' || entry.Kind !== kind) return []
        if (after === undefined) return [removalOf(entry)]
        // Subscribers compare names exactly, unlike the store.
        const replaced = before as ConfigEntry | undefined
        return replaced && replaced.Name !== entry.Name ? [removalOf(replaced), upsertOf(entry)] : [upsertOf(entry)]
      }),
    mayRead: (authorizer, name) => mayReadEntry(authorizer, kind, name),
  }
}

function upsertOf(entry: ConfigEntry): Item {
  let item = upserts.get(entry)
  if (item === undefined) {
    item = lazyItem(entry.Name, () => entryPayload(entry, false))
    upserts.set(entry, item)
  }
  return item
}

const removalOf = (entry: ConfigEntry): Item => lazyItem(entry.Name, () => entryPayload(entry, true))

/** The names of the local services that are neither proxies nor gateways. */
const serviceList: Topic = {
  snapshot: (txn) => ({ index: txn.tableIndex('services'), items: serviceNames(txn) }),
  updates(txn, changes) {
    const growth = new Map<string, number>()
    const count = (row: ServiceRow | undefined, by: number) => {
      if (row?.Service.Kind === '') growth.set(row.Service.Service, (growth.get(row.Service.Service) ?? 0) + by)
    }
    for (const { table, before, after } of changes) {
      if (table !== 'services') continue
      count(before as ServiceRow | undefined, -1)
      count(after as ServiceRow | undefined, 1)
    }
    return [...growth]
      .filter(([name, added]) => added !== 0 && !hasMoreInstances(txn, name, Math.max(0, added)))
      .map(([name, added]) => nameItem(name, added < 0))
  },
  mayRead: (authorizer, name) => authorizer.allowed('service', 'read', name),
}

function* serviceNames(txn: ReadTxn): Iterable<Item | undefined> {
  const seen = new Set<string>()
  for (const { Service } of txn.by('services-by-name', '')) {
    const isNew = Service.Kind === '' && !seen.has(Service.Service)
    if (isNew) seen.add(Service.Service)
    yield isNew ? nameItem(Service.Service, false) : undefined
  }
}

function hasMoreInstances(txn: ReadTxn, name: string, than: number): boolean {
  let count = 0
  for (const { Service } of txn.by('services-by-name', serviceNamePrefix(name))) {
    if (Service.Kind === '' && Service.Service === name && ++count > than) return true
  }
  return false
}

const nameItem = (name: string, deleted: boolean): Item => lazyItem(name, () => serviceNamePayload(name, deleted))

function lazyItem(name: string, encode: () => Payload): Item {
  let payload: Payload | undefined
  return { name, payload: () => (payload ??= encode()) }
}

/** Consul Enterprise's kinds: no such entries exist. */
const empty: Topic = {
  snapshot: (txn) => ({ index: txn.tableIndex(CONFIG_INDEX_KEY), items: [] }),
  updates: () => [],
  mayRead: () => false,
}

const TOPICS = new Map<number, Topic>([
  [SERVICE_LIST, serviceList],
  ...Array.from(ENTRY_TOPICS, ([topic, kind]): [number, Topic] => [topic, kind === null ? empty : entryTopic(kind)]),
])
