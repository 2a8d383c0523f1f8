/**
 * Indexes for the changes that Consul's index table does not record, such as an instance that leaves a service by being
 * renamed. Without them the result of a blocking query could change while its index stays the same.
 *
 * They are derived from each commit, and are not part of snapshots: after a restore a read has Consul's index until the
 * next change. Subjects share a fixed number of rows, so names that are gone leave nothing behind. A collision only
 * makes a query return once without a change.
 */

import { pushAll } from '../../base/data/lists.ts'
import type { Index } from '../../base/text/units.ts'
import type { AclLink } from '../../model/acl/acl.ts'
import type { Node, ServiceRow } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { hashKey } from './engine/key-hash.ts'
import type { Change, ReadTxn, TableName, Tables, WriteTxn } from './engine/rows.ts'
import {
  configPrefix,
  destinationOf,
  fold,
  nameStem,
  nodePrefix,
  serviceKey,
  serviceNamePrefix,
} from './engine/tables.ts'
import { catalogOf } from './peering/imported.ts'

const ROWS_MAX = 1 << 14
/** Twice the pairs of metadata that an agent allows its node. The catalog allows any number. */
const TRACKED_PAIRS_MAX = 128
const DNS_NAME_CHARS_MAX = 253

/** What changed about a name. */
export type ReadSubject =
  /** An instance or check has left the service. */
  | 'service'
  /** The same for any service. Its name is "". */
  | 'any service'
  /** An instance or check has left the service kind. */
  | 'kind'
  /** A proxy or native instance has joined or left the service's mesh endpoints. */
  | 'endpoints'
  /** A mapping of the service to a gateway of that kind was added, changed or removed. */
  | `gateway ${string}`
  /** An entry has changed or gone that may have put a service behind an API gateway. Its name is "". */
  | 'API gateways'
  | 'virtual IP'
  /** A legacy intention to the service was deleted, or given another destination. */
  | 'legacy intentions'
  /** A service name has got its first instance of some kind, or lost its last. Its name is "". */
  | 'service names'
  /** The cluster ID has changed. Its name is "". */
  | 'trust domain'
  /** A check with that service name has changed, which is not a check of one of the service's instances. */
  | 'stray checks'
  /** A check of a node itself has come, gone, or changed its name or status. Its name is "". */
  | 'node checks'
  /** The name, an ID or its first two digits, has come to mean another node, or none. */
  | 'node ID'
  /** A node has come, gone or changed its spelling whose name ends with a dot and this name. */
  | 'nodes below'
  /** Some node has changed in that respect. Its name is "". */
  | `node ${'count' | 'spelling' | 'fields'}`
  /** A node with checks has got or lost the pair `key:value`. With the name "": one with many pairs has changed. */
  | 'node metadata'
  /** A drain on the node has started or ended. */
  | 'drains'
  /** The policy or role with that ID was created, renamed or deleted. */
  | 'ACL link'
  /** The whole KV store was deleted, which leaves no tombstone. Its name is "". */
  | 'all keys'

/** Returns the index of the subject's last change, or 0, and adds it to the watch set. */
export function readIndex(txn: ReadTxn, subject: ReadSubject, name: string): Index {
  return txn.get('read-indexes', keyOf(subject, name))?.Value ?? 0
}

/**
 * Like `readIndex`, but not watched, as no range of this table is. For reads that would watch thousands of subjects.
 */
export function peekReadIndex(txn: ReadTxn, subject: ReadSubject, name: string): Index {
  const key = keyOf(subject, name)
  const [row] = txn.prefix('read-indexes', key)
  return row?.Key === key ? row.Value : 0
}

/** For a change that the changed rows of its commit do not show. */
export function raiseReadIndex(txn: WriteTxn, index: Index, subject: ReadSubject, name: string): void {
  txn.put('read-indexes', { Key: keyOf(subject, name), Value: index })
}

/** The index of the set of service names. Unlike that of all services, most registrations leave it unchanged. */
export function serviceNamesIndex(txn: ReadTxn): Index {
  return readIndex(txn, 'service names', '') || txn.tableIndex('services')
}

/** The index of the set of nodes that have checks and all of these pairs. */
export function nodeMetadataIndex(txn: ReadTxn, pairs: readonly [key: string, value: string][]): Index {
  if (pairs.length === 0) return 0
  let index = readIndex(txn, 'node metadata', '')
  if (pairs.length > TRACKED_PAIRS_MAX) return index
  for (const [key, value] of pairs) index = Math.max(index, readIndex(txn, 'node metadata', `${key}:${value}`))
  return index
}

/**
 * Must be called for all changes of a command, after all other writes.
 * @param seen shared by the calls for one command
 */
export function raiseReadIndexes(txn: WriteTxn, index: Index, changes: readonly Change[], seen?: Seen): void {
  // The rows written here are appended to `changes`.
  for (let i = 0, count = changes.length; i < count; i++) {
    const { table, before, after } = changes[i]!
    const subjectsOf = SUBJECTS[table] as Subjects<unknown> | undefined
    if (subjectsOf === undefined) continue
    seen ??= new Set()
    for (const Key of subjectsOf(before, after, txn, seen, index)) {
      if (isFirst(seen, Key)) txn.put('read-indexes', { Key, Value: index })
    }
  }
}

/** The rows written and the scans made for a command. Repeating them per change would take quadratic time. */
type Seen = Set<string>

const isFirst = (seen: Seen, key: string): boolean => seen.size < seen.add(key).size

type Subjects<Row> = (
  before: Row | undefined,
  after: Row | undefined,
  txn: ReadTxn,
  seen: Seen,
  index: Index,
) => string[]

const SUBJECTS: { [T in TableName]?: Subjects<Tables[T]> } = {
  nodes: ofNode,
  'imported-nodes': ofNode,
  services: ofInstance,
  'imported-services': ofInstance,
  checks: ofCheck,
  'imported-checks': ofCheck,
  'gateway-services': (before, after) =>
    [before, after].flatMap((row) => (row ? [keyOf(`gateway ${row.GatewayKind}`, row.Service.Name)] : [])),
  'config-entries': ofEntry,
  'service-virtual-ips': (before, after) => [keyOf('virtual IP', (after ?? before)!.Service.ServiceName.Name)],
  intentions: (before, after) =>
    before === undefined || before.fromEntry || before.DestinationName === after?.DestinationName
      ? []
      : [keyOf('legacy intentions', before.DestinationName)],
  'ca-config': (before, after) => (before?.ClusterID === after?.ClusterID ? [] : [keyOf('trust domain', '')]),
  'acl-policies': ofLinkTarget,
  'acl-roles': ofLinkTarget,
}

const ROUTING_KINDS = ['api-gateway', 'http-route', 'tcp-route']

function ofEntry(before: { Kind: string } | undefined, _after: unknown, txn: ReadTxn): string[] {
  if (before === undefined) return []
  const [bound] = ROUTING_KINDS.includes(before.Kind)
    ? txn.prefix('config-entries', configPrefix('bound-api-gateway'))
    : []
  return bound !== undefined || before.Kind === 'bound-api-gateway' ? [keyOf('API gateways', '')] : []
}

function ofLinkTarget(before: AclLink | undefined, after: AclLink | undefined): string[] {
  return before?.Name === after?.Name ? [] : [keyOf('ACL link', (after ?? before)!.ID)]
}

function ofNode(before: Node | undefined, after: Node | undefined, txn: ReadTxn): string[] {
  const keys: string[] = []
  if (before?.ID !== after?.ID) {
    for (const id of [before?.ID, after?.ID]) if (id) keys.push(keyOf('node ID', id), keyOf('node ID', id.slice(0, 2)))
  }
  if (before?.Node !== after?.Node) {
    const name = (after ?? before)!.Node
    for (
      let dot = name.lastIndexOf('.');
      dot > 0 && name.length - dot <= DNS_NAME_CHARS_MAX;
      dot = name.lastIndexOf('.', dot - 1)
    )
      keys.push(keyOf('nodes below', name.slice(dot + 1)))
  }
  if (before === undefined || after === undefined) return [...keys, keyOf('node count', '')]
  if (before.Node !== after.Node) keys.push(keyOf('node spelling', ''))
  const [check] = catalogOf(txn, after.PeerName).prefix('checks', nodePrefix(after.Node))
  if (check !== undefined) pushAll(keys, ofMetadata(before, after))
  return [...keys, keyOf('node fields', '')]
}

function ofMetadata(before: Node, after: Node): string[] {
  if ([after, before].some(({ Meta }) => Object.keys(Meta ?? {}).length > TRACKED_PAIRS_MAX))
    return [keyOf('node metadata', '')]
  return [...ofPairsOnlyIn(before, after), ...ofPairsOnlyIn(after, before)]
}

function ofPairsOnlyIn(node: Node, other: Node): string[] {
  const pairs = Object.entries(node.Meta ?? {}).filter(([key, value]) => other.Meta?.[key] !== value)
  return pairs.map(([key, value]) => keyOf('node metadata', `${key}:${value}`))
}

function ofInstance(
  before: ServiceRow | undefined,
  after: ServiceRow | undefined,
  txn: ReadTxn,
  seen: Seen,
  index: Index,
): string[] {
  const keys: string[] = []
  const [from, to] = [before && destinationOf(before.Service), after && destinationOf(after.Service)]
  const isRenamed = before !== undefined && after !== undefined && before.Service.Service !== after.Service.Service
  if (from !== to) for (const name of [from, to]) if (name !== undefined) keys.push(keyOf('endpoints', name))
  if (isRenamed) pushAll(keys, serviceKeys(before.Service.Service))
  if (after?.Service.Service.includes('\0')) pushAll(keys, serviceKeys(nameStem(after.Service.Service)))
  if (to?.includes('\0')) keys.push(keyOf('endpoints', nameStem(to)))
  const isOtherKind = before !== undefined && after !== undefined && before.Service.Kind !== after.Service.Kind
  if (isOtherKind) keys.push(keyOf('kind', before.Service.Kind))
  const isMoved = isRenamed || isOtherKind || before === undefined || after === undefined
  for (const row of isMoved ? [before, after] : []) {
    if (row === undefined) continue
    const { PeerName = '', Kind, Service } = row.Service
    if (isFirst(seen, `siblings\0${PeerName}\0${Kind}\0${Service}`) && !hasOlderSibling(txn, row, index)) {
      keys.push(keyOf('service names', ''))
    }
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

function ofCheck(before: HealthCheck | undefined, after: HealthCheck | undefined, txn: ReadTxn, seen: Seen): string[] {
  const keys = ofFormerOwners(before, after, txn, seen)
  // A node's check can have any service name, and the check of a renamed instance has the old one until it is written.
  if (before?.ServiceName && (before.ServiceID === '' || (after && after.ServiceName !== before.ServiceName))) {
    keys.push(keyOf('stray checks', before.ServiceName))
  }
  if (after?.ServiceName && after.ServiceID === '') keys.push(keyOf('stray checks', after.ServiceName))
  if (countedAs(before) !== countedAs(after)) keys.push(keyOf('node checks', ''))
  return keys
}

/** What a check adds to the summary of the nodes. */
function countedAs(check: HealthCheck | undefined): string | undefined {
  return check !== undefined && nameStem(check.ServiceID) === '' ? `${check.Status}\0${check.Name}` : undefined
}

/** Consul records nothing for the previous owner of a moved check, and a deletion under the check's outdated name. */
function ofFormerOwners(
  before: HealthCheck | undefined,
  after: HealthCheck | undefined,
  all: ReadTxn,
  seen: Seen,
): string[] {
  if (before === undefined || before.ServiceID === after?.ServiceID) return []
  if (after === undefined && before.ServiceID === '') return []
  if (before.ServiceID === '' && !isFirst(seen, `node\0${before.PeerName ?? ''}\0${before.Node}`)) return []
  const txn = catalogOf(all, before.PeerName)
  const owners =
    before.ServiceID === ''
      ? [...txn.prefix('services', nodePrefix(before.Node))]
      : [txn.get('services', serviceKey(before.Node, before.ServiceID))]
  return owners.flatMap((row) => {
    if (row === undefined || (after === undefined && row.Service.Service === before.ServiceName)) return []
    return [...serviceKeys(row.Service.Service), keyOf('kind', row.Service.Kind)]
  })
}

const serviceKeys = (name: string): string[] => [keyOf('service', name), keyOf('any service', '')]

function keyOf(subject: ReadSubject, name: string): string {
  return String(hashKey(`${subject}\0${fold(name)}`) & (ROWS_MAX - 1))
}
