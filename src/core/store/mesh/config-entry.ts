/** The rules of the log command ConfigEntry. Source: Consul's agent/consul/state/config_entry.go. */

import type { Index } from '../../../base/units.ts'
import type { Result } from '../../../model/command.ts'
import { type ConfigEntry, type ConfigEntryRequest, isKnown } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import { globalProtocol } from '../../discovery-chain/discovery-chain.ts'
import { raiseCounter, setCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { configKey, configPrefix } from '../engine/tables.ts'
import { checkGraph } from './config-graph.ts'
import { reindexEntry } from './config-index.ts'
import { deleteGateway, updateDestination, updateGateway } from './gateway-services.ts'
import { INTENTION_COUNTER, replaceIntentions, serviceIntentions, withCreateTimes } from './service-intentions.ts'
import { assignToEntry, freeVirtualIp, namesService } from './virtual-ip.ts'

export const CONFIG_COUNTER = 'config-entries'

export function applyConfigEntry(txn: WriteTxn, index: Index, { Op, Entry }: ConfigEntryRequest): Result {
  const before = txn.get('config-entries', configKey(Entry.Kind, Entry.Name))
  const isExpected = (before?.ModifyIndex ?? 0) === Entry.ModifyIndex
  switch (Op) {
    case 'upsert':
      upsertEntry(txn, index, Entry)
      return { kind: 'bool', value: true }
    case 'upsert-cas':
    case 'upsert-with-status-cas':
      if (isExpected) upsertEntry(txn, index, Entry, Op === 'upsert-with-status-cas')
      return { kind: 'bool', value: isExpected }
    case 'delete':
      deleteEntry(txn, index, Entry)
      return { kind: 'done' }
    case 'delete-cas':
      if (before === undefined || !isExpected) return { kind: 'bool', value: false }
      deleteEntry(txn, index, Entry)
      return { kind: 'bool', value: true }
    default:
      return { kind: 'failed', message: `invalid config entry operation type: ${String(Op)}` }
  }
}

/**
 * @param withStatus what became of the entry is told by it too: only Consul's own controllers do so
 * @throws ConsulError refused
 */
export function upsertEntry(txn: WriteTxn, index: Index, asked: ConfigEntry, withStatus = false): void {
  const before = txn.get('config-entries', configKey(asked.Kind, asked.Name))
  let entry: ConfigEntry = { ...asked, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index }
  if ('Status' in entry && !withStatus) {
    const Status = before !== undefined && 'Status' in before ? before.Status : { Conditions: null }
    entry = { ...entry, Status }
  }
  if (entry.Kind === 'service-intentions' && before?.Kind === 'service-intentions')
    entry = withCreateTimes(entry, before)
  // Consul's table cannot hold it; its own words for that.
  if (entry.Name === '') throw new ConsulError('refused', 'failed inserting config entry: object missing primary index')
  if (isKnown(entry)) checkGraph(txn, { kind: entry.Kind, name: entry.Name, next: entry })
  // Whatever the writer says of it, all servers read it there; the check above goes by the writer's word.
  if (entry.Kind === 'proxy-defaults') entry = { ...entry, Protocol: globalProtocol(entry) }
  putConfigEntry(txn, index, entry)
}

/** With all that follows from it. Also for entries of a snapshot, whose index is their own. */
export function putConfigEntry(txn: WriteTxn, index: Index, entry: ConfigEntry): void {
  assignToEntry(txn, index, entry)
  if (entry.Kind === 'ingress-gateway' || entry.Kind === 'terminating-gateway') updateGateway(txn, index, entry)
  if (entry.Kind === 'service-intentions') replaceIntentions(txn, index, entry.Name, entry)
  if (entry.Kind === 'service-defaults' && entry.Destination !== null) updateDestination(txn, index, entry.Name, 'put')
  const before = storedEntry(txn, entry)
  txn.put('config-entries', entry)
  reindexEntry(txn, before, entry)
  raiseCounter(txn, CONFIG_COUNTER, index)
}

export function deleteEntry(txn: WriteTxn, index: Index, { Kind, Name }: Pick<ConfigEntry, 'Kind' | 'Name'>): void {
  const key = configKey(Kind, Name)
  const before = txn.get('config-entries', key)
  if (before === undefined) return
  if (before.Kind === 'service-defaults' && before.Destination !== null) updateDestination(txn, index, Name, 'deleted')
  if (isKnown(before)) checkGraph(txn, { kind: before.Kind, name: Name, next: undefined })
  if (Kind === 'ingress-gateway' || Kind === 'terminating-gateway') deleteGateway(txn, index, Name)
  if (Kind === 'service-intentions') replaceIntentions(txn, index, Name, undefined)
  txn.delete('config-entries', key)
  reindexEntry(txn, before, undefined)
  setCounter(txn, CONFIG_COUNTER, index)
  if (namesService(before)) freeVirtualIp(txn, index, Name)
}

export function storedEntry(txn: ReadTxn, { Kind, Name }: Pick<ConfigEntry, 'Kind' | 'Name'>): ConfigEntry | undefined {
  return txn.get('config-entries', configKey(Kind, Name))
}

/** As users see it: intentions that are rows of their own stand in an entry too. */
export function standingEntry(txn: ReadTxn, kind: string, name: string): ConfigEntry | undefined {
  return kind === 'service-intentions' ? serviceIntentions(txn, name) : txn.get('config-entries', configKey(kind, name))
}

/** Of what `standingEntry` and lists of a kind read. */
export function configIndex(txn: ReadTxn, kind: string): Index {
  const entries = txn.counter(CONFIG_COUNTER)
  return kind === 'service-intentions' ? Math.max(entries, txn.counter(INTENTION_COUNTER)) : entries
}

export function hasEntries(txn: ReadTxn, kind: string): boolean {
  for (const _entry of txn.prefix('config-entries', configPrefix(kind))) return true
  return false
}

/** @param kind "" for all; in the order of kinds and names */
export function configEntries(txn: ReadTxn, kind: string): { Index: Index; Entries: ConfigEntry[] } {
  const Index = txn.counter(CONFIG_COUNTER)
  return { Index, Entries: [...txn.prefix('config-entries', kind === '' ? '' : configPrefix(kind))] }
}
