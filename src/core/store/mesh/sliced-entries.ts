/** Applies a config entry that concerns many services over several ticks, with the same writes as in one. */
import type { Slices } from '../../../base/slices.ts'
import type { Command, Result } from '../../../model/command.ts'
import { type ConfigEntry, type ConfigEntryRequest, WILDCARD } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Change, ReadTxn, Rows, Tables, WriteTxn } from '../engine/rows.ts'
import { serviceNamePrefix } from '../engine/tables.ts'
import type { Applied, SlicedCommand } from '../kv-history/apply.ts'
import { raiseReadIndexes } from '../read-indexes.ts'
import { applyEntryInSlices, storedEntry } from './config-entry.ts'
import { SERVICES_PER_STEP } from './each-service.ts'

type State = Pick<Rows, 'read' | 'count'>

const CHANGES_PER_STEP = 1024

export function concernsManyServices(state: State, command: Command): boolean {
  if (command.type !== 'ConfigEntry') return false
  const { Entry } = command.body
  const stored = state.read((txn) => storedEntry(txn, Entry))
  const listed = servicesIn(state, Entry) + (stored === undefined ? 0 : servicesIn(state, stored))
  return listed + servicesValidated(state, Entry) > SERVICES_PER_STEP
}

/** An upper bound of the services for which an entry has derived rows. */
function servicesIn(state: State, entry: ConfigEntry): number {
  const all = state.count('services') + state.count('config-entries')
  const count = (services: readonly { Name: string }[] | null) =>
    (services ?? []).reduce((sum, { Name }) => sum + (Name === WILDCARD ? all : 1), 0)
  switch (entry.Kind) {
    case 'service-intentions':
      return entry.Sources?.length ?? 0
    case 'service-router':
      return entry.Routes?.length ?? 0
    case 'service-splitter':
      return entry.Splits?.length ?? 0
    case 'terminating-gateway':
      return count(entry.Services)
    case 'ingress-gateway':
      return (entry.Listeners ?? []).reduce((sum, { Services }) => sum + count(Services), 0)
    default:
      return 0
  }
}

/** An estimate of the other chains to validate. A service of an ingress gateway brings in all of the gateway's. */
function servicesValidated(state: State, { Kind, Name }: ConfigEntry): number {
  if (Kind === 'proxy-defaults') return state.count('config-entries') + state.count('config-references')
  if (Kind === 'service-intentions') return 0
  return state.read((txn) => isBehindIngress(txn, Name)) ? state.count('config-references') : 0
}

function isBehindIngress(txn: ReadTxn, service: string): boolean {
  const references = [...txn.prefix('config-references', serviceNamePrefix(service))]
  return references.some(({ Kind }) => Kind === 'ingress-gateway')
}

export function* applyLargeEntry({ index, write }: SlicedCommand, request: ConfigEntryRequest): Slices<Applied> {
  const changes: Change[] = []
  const state: { steps?: Slices<Result>; result?: Result } = {}
  const step = (txn: WriteTxn) => {
    // All writes of a command get the same transaction object.
    state.steps ??= applyEntryInSlices(txn, index, request)
    const { done, value } = state.steps.next()
    if (done === true) state.result = value
  }
  try {
    while (state.result === undefined) {
      yield
      for (const change of write(step)) changes.push(change)
    }
  } catch (error) {
    if (!(error instanceof ConsulError)) throw error
    // Only a lack of virtual IPs is noticed after the first write.
    write((txn) => undo(txn, changes))
    return { result: { kind: 'failed', message: error.message }, changes: [] }
  }
  for (let at = 0, count = changes.length; at < count; at += CHANGES_PER_STEP) {
    yield
    const some = changes.slice(at, Math.min(at + CHANGES_PER_STEP, count))
    changes.push(...write((txn) => raiseReadIndexes(txn, index, some)))
  }
  yield
  return { result: state.result, changes }
}

function undo(txn: WriteTxn, changes: readonly Change[]): void {
  for (const { table, key, before } of changes.toReversed()) {
    if (before === undefined) txn.delete(table, key)
    else txn.put(table, before as Tables[typeof table])
  }
}
