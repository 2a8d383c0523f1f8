/**
 * Derived tables that spare a config entry write from validating the whole mesh.
 *
 * Consul validates the discovery chain of every service with intentions on each write, so one broken chain makes
 * unrelated writes fail, and all servers must agree on that. The same result follows from validating only the chains
 * that the write can change (`config-references`) and those that are broken already (`chain-problems`). Both tables
 * depend on the config entries alone, and are rebuilt when a snapshot is read.
 */
import type { Slices } from '../../../base/slices.ts'
import {
  type ConfigEntry,
  type ConfigKind,
  type EntryOf,
  PROXY_CONFIG_GLOBAL,
  type ProxyDefaults,
  type ServiceIntentions,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import { globalProtocol, isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn, Tables, WriteTxn } from '../engine/rows.ts'
import { configKey, fold, serviceNamePrefix, TABLES } from '../engine/tables.ts'
import {
  CHAIN_KINDS,
  chainEntries,
  entriesOf,
  type Proposal,
  proposedEntry,
  relatedServices,
  summarizeChain,
} from './chain-entries.ts'
import { crossingOf } from './config-links.ts'
import { forEachService } from './each-service.ts'
import { storedIntentions } from './service-intentions.ts'

/** Besides proxy-defaults, the kinds that chains are compiled from. */
const CHAIN_INPUTS: ReadonlySet<string> = new Set([...CHAIN_KINDS, 'service-defaults'])

/** Updates the derived tables. Call after an entry is stored, replaced or deleted. */
export function* reindexEntry(
  txn: WriteTxn,
  before: ConfigEntry | undefined,
  after: ConfigEntry | undefined,
): Slices<void> {
  yield* forEachService(referencesOf(before), (row) =>
    txn.delete('config-references', TABLES['config-references'].key(row)),
  )
  yield* forEachService(referencesOf(after), (row) => txn.put('config-references', row))
  const { Kind, Name } = (after ?? before)!
  if (Kind === 'service-intentions') updateProblem(txn, Name)
  else if (CHAIN_INPUTS.has(Kind))
    yield* forEachService(dependentsOf(txn, Name), (service) => updateProblem(txn, service))
  else if (Kind === 'proxy-defaults' && !sameProtocol(before, after)) {
    yield* forEachService(entriesOf(txn, 'service-intentions'), (entry) => updateProblem(txn, entry.Name))
  }
}

/** Returns the entries of a kind that refer directly to a service, ordered by name. */
export function entriesReferencing<K extends ConfigKind>(txn: ReadTxn, kind: K, service: string): EntryOf<K>[] {
  return [...txn.prefix('config-references', serviceNamePrefix(service))]
    .filter(({ Kind }) => Kind === kind)
    .flatMap(({ Name }) => (txn.get('config-entries', configKey(kind, Name)) as EntryOf<K> | undefined) ?? [])
    .filter((entry) => relatedServices(entry).includes(service))
}

/**
 * Returns the service-intentions entries to validate, ordered by name. The chains of all others remain valid under the
 * proposal.
 */
export function intentionsToValidate(
  txn: ReadTxn,
  proposal: Proposal,
  exported: (service: string) => boolean,
): ServiceIntentions[] {
  if (proposal.kind === 'proxy-defaults') {
    const stored = txn.get('config-entries', configKey(proposal.kind, PROXY_CONFIG_GLOBAL))
    if (!sameProtocol(stored, proposedEntry(proposal))) return [...entriesOf(txn, 'service-intentions')]
  }
  const services = new Map([...dependentsOf(txn, proposal.name)].map((name) => [fold(name), name]))
  for (const { Name, Problem } of txn.prefix('chain-problems', '')) {
    if (Problem === 'invalid' || exported(Name)) services.set(fold(Name), Name)
  }
  return [...services].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, name]) => storedIntentions(txn, name) ?? [])
}

export function hasL7Permissions({ Name, Sources }: ServiceIntentions): boolean {
  return Name !== WILDCARD && (Sources ?? []).some(({ Permissions }) => (Permissions ?? []).length > 0)
}

function referencesOf(entry: ConfigEntry | undefined): Tables['config-references'][] {
  if (entry === undefined) return []
  return relatedServices(entry).map((Service) => ({ Service, Kind: entry.Kind, Name: entry.Name }))
}

/** Returns the service and all services whose chains may read its entries. */
export function dependentsOf(txn: ReadTxn, service: string): Set<string> {
  const found = new Set([service])
  // A set that grows during iteration also yields the added items.
  for (const each of found) {
    for (const { Kind, Name } of txn.prefix('config-references', serviceNamePrefix(each))) {
      if (Kind !== 'ingress-gateway') found.add(Name)
    }
  }
  return found
}

/** The protocol is the only field of proxy-defaults that affects a chain's validity. */
function sameProtocol(one: ConfigEntry | undefined, other: ConfigEntry | undefined): boolean {
  return globalProtocol(one as ProxyDefaults | undefined) === globalProtocol(other as ProxyDefaults | undefined)
}

function updateProblem(txn: WriteTxn, service: string): void {
  const entry = storedIntentions(txn, service)
  const Problem = entry && problemOf(txn, entry)
  if (Problem === undefined) txn.delete('chain-problems', fold(service))
  else txn.put('chain-problems', { Name: entry!.Name, Problem })
}

function problemOf(txn: ReadTxn, entry: ServiceIntentions): Tables['chain-problems']['Problem'] | undefined {
  const entries = chainEntries(txn, entry.Name)
  try {
    const { protocol } = summarizeChain(entry.Name, entries)
    if (!isHttpLike(protocol) && hasL7Permissions(entry)) return 'invalid'
  } catch {
    // The error can be dropped here: validation compiles the chain again and reports it.
    return 'invalid'
  }
  return crossingOf(entries) === undefined ? undefined : 'crossing'
}
