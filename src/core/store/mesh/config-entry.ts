/** Applies the ConfigEntry command. Source: Consul's agent/consul/state/config_entry.go. */

import { drain, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { Result } from '../../../model/command.ts'
import { type ConfigEntry, type ConfigEntryRequest, isKnown } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import { globalProtocol, validateGlobalProtocol } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex, setTableIndex } from '../engine/table-indexes.ts'
import { configKey, configPrefix } from '../engine/tables.ts'
import { checkUnvalidatedEntry } from '../unvalidated.ts'
import { checkGraphInSlices } from './config-graph.ts'
import { reindexEntry } from './config-index.ts'
import { deleteGateway, updateDestination, updateGateway } from './gateway-services.ts'
import { INTENTION_INDEX_KEY, replaceIntentions, serviceIntentions, withCreateTimes } from './service-intentions.ts'
import { assignToEntry, freeVirtualIp, namesService } from './virtual-ip.ts'

export const CONFIG_INDEX_KEY = 'config-entries'

export function* applyEntryInSlices(
  txn: WriteTxn,
  index: Index,
  { Op, Entry }: ConfigEntryRequest,
  isUnvalidated = false,
): Slices<Result> {
  const before = txn.get('config-entries', configKey(Entry.Kind, Entry.Name))
  const isExpected = (before?.ModifyIndex ?? 0) === Entry.ModifyIndex
  switch (Op) {
    case 'upsert':
      yield* upsertEntry(txn, index, Entry, { isUnvalidated })
      return { kind: 'bool', value: true }
    case 'upsert-cas':
    case 'upsert-with-status-cas':
      if (isExpected)
        yield* upsertEntry(txn, index, Entry, { withStatus: Op === 'upsert-with-status-cas', isUnvalidated })
      return { kind: 'bool', value: isExpected }
    case 'delete':
      yield* deleteEntry(txn, index, Entry)
      return { kind: 'done' }
    case 'delete-cas':
      if (before === undefined || !isExpected) return { kind: 'bool', value: false }
      yield* deleteEntry(txn, index, Entry)
      return { kind: 'bool', value: true }
    default:
      return { kind: 'failed', message: `invalid config entry operation type: ${String(Op)}` }
  }
}

/**
 * @param withStatus also writes the entry's `Status`, which only the leader's controller does
 * @throws ConsulError refused
 */
export function* upsertEntry(
  txn: WriteTxn,
  index: Index,
  requested: ConfigEntry,
  { withStatus = false, isUnvalidated = false } = {},
): Slices<void> {
  const before = txn.get('config-entries', configKey(requested.Kind, requested.Name))
  let entry: ConfigEntry = { ...requested, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index }
  if ('Status' in entry && !withStatus) {
    const Status = before !== undefined && 'Status' in before ? before.Status : { Conditions: null }
    entry = { ...entry, Status }
  }
  if (entry.Kind === 'service-intentions' && before?.Kind === 'service-intentions')
    entry = withCreateTimes(entry, before)
  // Consul's table rejects an empty name with this message.
  if (entry.Name === '') throw new ConsulError('refused', 'failed inserting config entry: object missing primary index')
  if (isKnown(entry)) yield* checkGraphInSlices(txn, { kind: entry.Kind, name: entry.Name, next: entry })
  if (isUnvalidated) yield* checkUnvalidatedEntry(txn, entry)
  else if (entry.Kind === 'proxy-defaults') validateGlobalProtocol(entry)
  // Every server derives `Protocol` from `Config` when storing. The validation above uses the value as submitted.
  if (entry.Kind === 'proxy-defaults') entry = { ...entry, Protocol: globalProtocol(entry) }
  yield* putInSlices(txn, index, entry)
}

/**
 * Prepares an entry for the log. When they apply `proxy-defaults`, Consul 1.16 and Proconsul validate the discovery
 * chains with its `Protocol`, and Consul 1.8 with its `Config`. Consul's leader leaves the field empty, so that a valid
 * entry is refused as if it set TCP. With the field set, servers of all versions accept and refuse the same entries.
 */
export function withProtocol(entry: ConfigEntry): ConfigEntry {
  return entry.Kind === 'proxy-defaults' ? { ...entry, Protocol: globalProtocol(entry) } : entry
}

/** Stores an entry and updates all derived rows. Also used to restore snapshots, with the entry's own index. */
export function putConfigEntry(txn: WriteTxn, index: Index, entry: ConfigEntry): void {
  drain(putInSlices(txn, index, entry))
}

function* putInSlices(txn: WriteTxn, index: Index, entry: ConfigEntry): Slices<void> {
  yield* assignToEntry(txn, index, entry)
  if (entry.Kind === 'ingress-gateway' || entry.Kind === 'terminating-gateway') yield* updateGateway(txn, index, entry)
  if (entry.Kind === 'service-intentions') yield* replaceIntentions(txn, index, entry.Name, entry)
  if (entry.Kind === 'service-defaults' && entry.Destination !== null) updateDestination(txn, index, entry.Name, 'put')
  const before = storedEntry(txn, entry)
  txn.put('config-entries', entry)
  yield* reindexEntry(txn, before, entry)
  raiseTableIndex(txn, CONFIG_INDEX_KEY, index)
}

export function* deleteEntry(
  txn: WriteTxn,
  index: Index,
  { Kind, Name }: Pick<ConfigEntry, 'Kind' | 'Name'>,
): Slices<void> {
  const key = configKey(Kind, Name)
  const before = txn.get('config-entries', key)
  if (before === undefined) return
  if (before.Kind === 'service-defaults' && before.Destination !== null) updateDestination(txn, index, Name, 'deleted')
  if (isKnown(before)) yield* checkGraphInSlices(txn, { kind: before.Kind, name: Name, next: undefined })
  if (Kind === 'ingress-gateway' || Kind === 'terminating-gateway') yield* deleteGateway(txn, index, Name)
  if (Kind === 'service-intentions') yield* replaceIntentions(txn, index, Name, undefined)
  txn.delete('config-entries', key)
  yield* reindexEntry(txn, before, undefined)
  setTableIndex(txn, CONFIG_INDEX_KEY, index)
  if (namesService(before)) freeVirtualIp(txn, index, Name)
}

export function storedEntry(txn: ReadTxn, { Kind, Name }: Pick<ConfigEntry, 'Kind' | 'Name'>): ConfigEntry | undefined {
  return txn.get('config-entries', configKey(Kind, Name))
}

/** Returns an entry as users see it: service-intentions entries include legacy intentions stored as separate rows. */
export function effectiveEntry(txn: ReadTxn, kind: string, name: string): ConfigEntry | undefined {
  return kind === 'service-intentions' ? serviceIntentions(txn, name) : txn.get('config-entries', configKey(kind, name))
}

/** Returns the index for `effectiveEntry` and for lists of a kind. */
export function configIndex(txn: ReadTxn, kind: string): Index {
  const entries = txn.tableIndex(CONFIG_INDEX_KEY)
  return kind === 'service-intentions' ? Math.max(entries, txn.tableIndex(INTENTION_INDEX_KEY)) : entries
}

export function hasEntries(txn: ReadTxn, kind: string): boolean {
  for (const _entry of txn.prefix('config-entries', configPrefix(kind))) return true
  return false
}

/**
 * Lists entries by kind and name.
 * @param kind "" for all kinds
 */
export function configEntries(txn: ReadTxn, kind: string): { Index: Index; Entries: ConfigEntry[] } {
  const Index = txn.tableIndex(CONFIG_INDEX_KEY)
  return { Index, Entries: [...txn.prefix('config-entries', kind === '' ? '' : configPrefix(kind))] }
}
