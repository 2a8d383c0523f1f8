/** `Catalog.ListServices`: the names of the services, with their tags. */

import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { IndexedServices, ServiceNode } from '../../../model/catalog/catalog.ts'
import type { Found } from '../../../model/query.ts'
import type { Args } from '../../../model/rpc.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { compileFilter, type Filter, SERVICE_NODE_FIELDS } from '../../filter/filter.ts'
import { type MetaFilters, matchesMeta, metaPairs, services } from '../../store/catalog/catalog-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { nodePrefix } from '../../store/engine/tables.ts'
import { refused } from '../errors.ts'
import { type Read, sliced, withoutIndex } from '../table.ts'
import { hasMeta, nodeReader, readsAll } from './visibility.ts'

const HIDDEN_NODE: Partial<ServiceNode> = { ID: '', Address: '', Datacenter: '', TaggedAddresses: null, NodeMeta: null }

/** The `instancesVersion` of the results of blocking queries with node metadata. */
const versions = new WeakMap<object, string>()

/**
 * Clients such as Spring Cloud take a wake-up of this list as the sign that an instance has changed. So it wakes for
 * every instance, as in Consul, or with node metadata for those on the matching nodes.
 */
export const serviceList: Read<'Catalog.ListServices'> = {
  ...sliced<'Catalog.ListServices'>(function* (txn, args, authorizer) {
    const found = yield* listServices(txn, args, authorizer)
    if (args.MinQueryIndex && hasMeta(args))
      versions.set(found, yield* instancesVersion(txn, untracked(authorizer), args.NodeMetaFilters))
    return found
  }),
  compared(found) {
    const version = versions.get(found)
    return version === undefined ? undefined : { ...withoutIndex(found), version }
  },
}

function* listServices(
  txn: ReadTxn,
  args: Args<'Catalog.ListServices'>,
  authorizer: Authorizer,
): Slices<Found<IndexedServices>> {
  if (args.PeerName) throw refused('listing service names imported from a peer is not supported')
  const filter = compileFilter(args.Filter, SERVICE_NODE_FIELDS)
  const selects = filter !== undefined || hasMeta(args)
  if (readsAll(authorizer, 'service') && (!selects || readsAll(authorizer, 'node')))
    return yield* services(txn, args.NodeMetaFilters, filter && ((rows) => filter.select(rows)))
  if (selects) return yield* selectedServices(txn, authorizer, args.NodeMetaFilters, filter)
  const found = yield* services(txn)
  const visibleRows: Record<string, string[]> = Object.create(null)
  const slice = new SliceCounter()
  for (const name of Object.keys(found.Services)) {
    if (authorizer.allowed('service', 'read', name)) visibleRows[name] = found.Services[name]!
    if (slice.full()) yield
  }
  return { Index: found.Index, Services: visibleRows }
}

/**
 * Lists the services that match the node meta and the filter. Listing a service needs no permission for its nodes, so
 * the fields of a node that the token may not read are blanked, except its name, before matching.
 */
function* selectedServices(
  txn: ReadTxn,
  authorizer: Authorizer,
  meta: MetaFilters,
  filter: Filter | undefined,
): Slices<Found<IndexedServices>> {
  const required = metaPairs(meta)
  const mayReadNode = nodeReader(txn, required.length > 0 ? authorizer : untracked(authorizer))
  return yield* services(txn, null, function* (instances) {
    const candidates = instances
      .filter(({ ServiceName }) => authorizer.allowed('service', 'read', ServiceName))
      .map((instance) => (mayReadNode(instance.Node) ? instance : { ...instance, ...HIDDEN_NODE }))
      .filter(({ NodeMeta }) => matchesMeta(NodeMeta, required))
    return filter === undefined ? candidates : yield* filter.select(candidates)
  })
}

/** Changes with every readable instance on the nodes with that metadata: a write raises the index, a removal lowers the count. */
function* instancesVersion(txn: ReadTxn, authorizer: Authorizer, meta: MetaFilters): Slices<string> {
  const required = metaPairs(meta)
  const slice = new SliceCounter()
  let [count, index] = [0, 0]
  for (const node of txn.prefix('nodes', '')) {
    if (slice.full()) yield
    if (!matchesMeta(node.Meta, required) || !authorizer.allowed('node', 'read', node.Node)) continue
    for (const { Service } of txn.prefix('services', nodePrefix(node.Node))) {
      if (slice.full()) yield
      if (!authorizer.allowed('service', 'read', Service.Service)) continue
      count += 1
      index = Math.max(index, node.ModifyIndex, Service.ModifyIndex)
    }
  }
  return `${count} ${index}`
}
