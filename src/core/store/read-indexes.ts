/**
 * Indexes for the changes that Consul's index table does not record, such as an instance that leaves a service by being
 * renamed. Without them the result of a blocking query could change while its index stays the same.
 *
 * They are derived from each commit, and are not part of snapshots: after a restore a read has Consul's index until the
 * next change. Subjects share a fixed number of rows, so names that are gone leave nothing behind. A collision only
 * makes a query return once without a change.
 */
import type { Index } from '../../base/units.ts'
import type { ServiceRow } from '../../model/catalog.ts'
import type { HealthCheck } from '../../model/health.ts'
import { hashKey } from './engine/key-hash.ts'
import type { Change, ReadTxn, TableName, Tables, WriteTxn } from './engine/rows.ts'
import { destinationOf, fold, nodePrefix, serviceKey, serviceNamePrefix } from './engine/tables.ts'
import { catalogOf } from './peering/imported.ts'

const ROWS_MAX = 1 << 14

/** What changed about a name. */
export type ReadSubject =
  /** An instance or check has left the service. */
  | 'service'
  /** An instance or check has left the service kind. */
  | 'kind'
  /** A proxy or native instance has joined or left the service's mesh endpoints. */
  | 'endpoints'
  /** A mapping of the service to a gateway of that kind was added, changed or removed. */
  | `gateway ${string}`
  | 'virtual IP'
  /** A legacy intention to the service was deleted, or given another destination. */
  | 'legacy intentions'
  /** A service name has got its first instance of some kind, or lost its last. Its name is "". */
  | 'service names'
  /** The cluster ID has changed. Its name is "". */
  | 'trust domain'

/** Returns the index of the subject's last change, or 0, and adds it to the watch set. */
export function readIndex(txn: ReadTxn, subject: ReadSubject, name: string): Index {
  return txn.get('read-indexes', keyOf(subject, name))?.Value ?? 0
}

/** The index of the set of service names. Unlike that of all services, most registrations leave it unchanged. */
export function serviceNamesIndex(txn: ReadTxn): Index {
  return readIndex(txn, 'service names', '') || txn.tableIndex('services')
}

/** Must be called once per command, after all other writes. */
export function raiseReadIndexes(txn: WriteTxn, index: Index, changes: readonly Change[]): void {
  // The rows written here are appended to `changes`.
  for (let i = 0, count = changes.length; i < count; i++) {
    const { table, before, after } = changes[i]!
    const subjectsOf = SUBJECTS[table] as Subjects<unknown> | undefined
    if (subjectsOf === undefined) continue
    for (const Key of subjectsOf(before, after, txn, index)) txn.put('read-indexes', { Key, Value: index })
  }
}

type Subjects<Row> = (before: Row | undefined, after: Row | undefined, txn: ReadTxn, index: Index) => string[]

const SUBJECTS: { [T in TableName]?: Subjects<Tables[T]> } = {
  services: ofInstance,
  'imported-services': ofInstance,
  checks: ofCheck,
  'imported-checks': ofCheck,
  'gateway-services': (before, after) =>
    [before, after].flatMap((row) => (row ? [keyOf(`gateway ${row.GatewayKind}`, row.Service.Name)] : [])),
  'service-virtual-ips': (before, after) => [keyOf('virtual IP', (after ?? before)!.Service.ServiceName.Name)],
  intentions: (before, after) =>
    before === undefined || before.fromEntry || before.DestinationName === after?.DestinationName
      ? []
      : [keyOf('legacy intentions', before.DestinationName)],
  'ca-config': (before, after) => (before?.ClusterID === after?.ClusterID ? [] : [keyOf('trust domain', '')]),
}

function ofInstance(
  before: ServiceRow | undefined,
  after: ServiceRow | undefined,
  txn: ReadTxn,
  index: Index,
): string[] {
  const keys: string[] = []
  const [from, to] = [before && destinationOf(before.Service), after && destinationOf(after.Service)]
  const isRenamed = before !== undefined && after !== undefined && before.Service.Service !== after.Service.Service
  if (from !== to) for (const name of [from, to]) if (name !== undefined) keys.push(keyOf('endpoints', name))
  if (isRenamed) keys.push(keyOf('service', before.Service.Service))
  const isOtherKind = before !== undefined && after !== undefined && before.Service.Kind !== after.Service.Kind
  if (isOtherKind) keys.push(keyOf('kind', before.Service.Kind))
  const isMoved = isRenamed || isOtherKind || before === undefined || after === undefined
  if (isMoved && [before, after].some((row) => row !== undefined && !hasOlderSibling(txn, row, index))) {
    keys.push(keyOf('service names', ''))
  }
  return keys
}

/** Whether an instance with the same name and kind exists that this commit has not written. */
function hasOlderSibling(txn: ReadTxn, { Service: own }: ServiceRow, index: Index): boolean {
  for (const { Service } of catalogOf(txn, own.PeerName).by('services-by-name', serviceNamePrefix(own.Service))) {
    if (Service.ModifyIndex < index && Service.Service === own.Service && Service.Kind === own.Kind) return true
  }
  return false
}

/** Consul records nothing for the previous owner of a moved check, and a deletion under the check's outdated name. */
function ofCheck(before: HealthCheck | undefined, after: HealthCheck | undefined, all: ReadTxn): string[] {
  if (before === undefined || before.ServiceID === after?.ServiceID) return []
  if (after === undefined && before.ServiceID === '') return []
  const txn = catalogOf(all, before.PeerName)
  const owners =
    before.ServiceID === ''
      ? [...txn.prefix('services', nodePrefix(before.Node))]
      : [txn.get('services', serviceKey(before.Node, before.ServiceID))]
  return owners.flatMap((row) => {
    if (row === undefined || (after === undefined && row.Service.Service === before.ServiceName)) return []
    return [keyOf('service', row.Service.Service), keyOf('kind', row.Service.Kind)]
  })
}

function keyOf(subject: ReadSubject, name: string): string {
  return String(hashKey(`${subject}\0${fold(name)}`) & (ROWS_MAX - 1))
}
