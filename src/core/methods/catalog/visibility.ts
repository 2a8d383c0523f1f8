/**
 * What a token may read of the catalog.
 *
 * `ResultsFilteredByACLs` must not depend on the content of hidden rows. Otherwise a caller could test that content
 * with a tag, a node meta pair or a status, and read the answer from the header. So the flag is set when ACLs hide any
 * row that the request names, whether or not the rest of the request would have selected it.
 */

import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { ServiceRow } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import type { MetaFilters } from '../../store/catalog/catalog-reads.ts'
import type { Visibility } from '../../store/catalog/summaries.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { nodeKey, serviceNamePrefix } from '../../store/engine/tables.ts'
import { connectRows } from '../../store/mesh/connect-reads.ts'
import { readIndex } from '../../store/read-indexes.ts'

/**
 * Sets `ResultsFilteredByACLs` for catalog reads that the state store has already filtered by content.
 * @param candidates the rows before that filtering
 * @param mayRead checks the authorizer, which records a denial
 * @returns whether any row is hidden. The response's list must then be empty rather than nil, as it would be if a
 *   hidden row had matched.
 */
export function* flagHidden<Row>(
  authorizer: Authorizer,
  candidates: () => Iterable<Row>,
  mayRead: (row: Row) => boolean,
): Slices<boolean> {
  if (readsAll(authorizer, 'node') && readsAll(authorizer, 'service')) return false
  const slice = new SliceCounter()
  for (const row of candidates()) {
    if (!mayRead(row)) return true
    if (slice.full()) yield
  }
  return false
}

export function hasMeta({ NodeMetaFilters }: { NodeMetaFilters?: MetaFilters }): boolean {
  return Object.keys(NodeMetaFilters ?? {}).length > 0
}

/** All instances of a service or, with `connect`, all that accept its mesh connections. */
export function instanceRows(txn: ReadTxn, name: string, connect: boolean | undefined): Iterable<ServiceRow> {
  return connect ? connectRows(txn, name).rows : txn.by('services-by-name', serviceNamePrefix(name))
}

/**
 * Returns the node name that ACL rules are matched against: the stored node's capitalization if the node exists,
 * otherwise `name`.
 */
export function storedNodeName(txn: ReadTxn, name: string): string {
  return txn.get('nodes', nodeKey(name))?.Node ?? name
}

/**
 * Returns a predicate for read permission on a node. Service and check rows may capitalize the node name differently,
 * so ACL rules are matched against the stored node's name.
 */
export function nodeReader(txn: ReadTxn, authorizer: Authorizer): (name: string) => boolean {
  if (readsAll(authorizer, 'node')) return () => true
  return (name) => authorizer.allowed('node', 'read', storedNodeName(txn, name))
}

/** The index of the last change that `nodeReader` may answer differently after. */
export function nodeReaderIndex(txn: ReadTxn, authorizer: Authorizer): Index {
  return readsAll(authorizer, 'node') ? 0 : readIndex(txn, 'node spelling', '')
}

export function serviceRowReader(txn: ReadTxn, authorizer: Authorizer): (row: ServiceRow) => boolean {
  const mayReadNode = nodeReader(txn, authorizer)
  return ({ Node, Service }) => mayReadNode(Node) && authorizer.allowed('service', 'read', Service.Service)
}

export function checkReader(
  txn: ReadTxn,
  authorizer: Authorizer,
): (check: Pick<HealthCheck, 'Node' | 'ServiceName'>) => boolean {
  const mayReadNode = nodeReader(txn, authorizer)
  return ({ Node, ServiceName }) =>
    mayReadNode(Node) && (ServiceName === '' || authorizer.allowed('service', 'read', ServiceName))
}

/** What summaries may show. Each name is checked once, since many instances share it. */
export function visibilityOf(authorizer: Authorizer): Visibility {
  const reader = (resource: 'node' | 'service') => {
    if (readsAll(authorizer, resource)) return undefined
    const decisions = new Map<string, boolean>()
    return (name: string) =>
      decisions.get(name) ?? decisions.set(name, authorizer.allowed(resource, 'read', name)).get(name)!
  }
  return { node: reader('node'), service: reader('service') }
}

export function readsAll(authorizer: Authorizer, resource: 'node' | 'service'): boolean {
  return authorizer.all || untracked(authorizer).allowed(resource, 'read-all', '')
}
