/**
 * Catalog queries as pure reads: nodes, service names with tags, a service's instances and a node's services. Each
 * returns the index specified in docs/internals/fsm-and-snapshots.md. Rows are returned as stored, so callers can
 * detect changes by identity. No ACL filtering happens here.
 */

import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type {
  IndexedNodeServiceList,
  IndexedNodeServices,
  IndexedNodes,
  IndexedServiceNodes,
  IndexedServices,
  Node,
  NodeService,
  ServiceNode,
  ServiceRow,
} from '../../../model/catalog/catalog.ts'
import { SERVICE_NODE_COLUMNS } from '../../../model/catalog/service.ts'
import type { Found } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { collectRows } from '../engine/slices.ts'
import { nodeKey, nodePrefix, serviceNamePrefix, tableIndexKey } from '../engine/tables.ts'
import { readIndex } from '../read-indexes.ts'
import { PerService } from './per-service.ts'
import { LAST_NODE_EXTINCTION, nodeIndexKey, serviceIndex } from './service-indexes.ts'

export type MetaFilters = Record<string, string> | null | undefined

/**
 * Lists nodes by name, optionally only those whose metadata contains every pair in `filters`.
 * @param candidates all nodes by default
 */
export function* nodes(txn: ReadTxn, filters?: MetaFilters, candidates?: Iterable<Node>): Slices<Found<IndexedNodes>> {
  const wanted = metaPairs(filters)
  const index = txn.tableIndex('nodes')
  const found = yield* collectRows(candidates ?? txn.prefix('nodes', ''), (node) => matchesMeta(node.Meta, wanted))
  return { Index: index, Nodes: orNull(found) }
}

/**
 * Lists service names with the union of their instances' tags, both in order of first occurrence. The result is frozen,
 * because the unfiltered one is cached until a service changes.
 */
export function* services(
  txn: ReadTxn,
  filters?: MetaFilters,
  select?: (instances: ServiceNode[]) => Slices<ServiceNode[]>,
): Slices<Found<IndexedServices>> {
  const wanted = metaPairs(filters)
  const index = txn.tableIndex('services')
  if (select !== undefined) {
    const rows = wanted.length === 0 ? txn.by('services-by-name', '') : yield* servicesOnNodes(txn, wanted)
    // The selection sees node fields, so nodes with services count. If one disappears, its services raise the index.
    let Index = wanted.length === 0 ? index : Math.max(index, txn.tableIndex('nodes'))
    // Only for the watch set.
    readIndex(txn, 'node fields', '')
    const tags: Tags = new Map()
    let batch: ServiceNode[] = []
    function* addSelected(selection: Slices<ServiceNode[]>): Slices<void> {
      for (const { ServiceName, ServiceTags } of yield* selection) addTags(tags, ServiceName, ServiceTags)
      batch = []
    }
    for (const row of rows) {
      const node = nodeOfService(txn, row)
      Index = Math.max(Index, node.ModifyIndex)
      if (batch.push(join(row, node)) < BATCH_ROWS) continue
      yield* addSelected(select(batch))
      yield
    }
    yield* addSelected(select(batch))
    return { Index, Services: yield* frozenTags([tags]) }
  }
  if (wanted.length === 0) {
    const version = txn.get('index', SERVICES)
    let all = version && servicesCache.get(version)
    if (all === undefined) {
      all = yield* frozenTags((yield* tagsOfServices.all(txn)).values())
      if (version !== undefined) servicesCache.set(version, all)
    }
    return { Index: index, Services: all }
  }
  const filtered = Math.max(index, txn.tableIndex('nodes'))
  return { Index: filtered, Services: yield* frozenTags([yield* tagsByName(yield* servicesOnNodes(txn, wanted))]) }
}

/** Cache keyed by the `services` row of the index table, which every service change replaces. */
const servicesCache = new WeakMap<object, Record<string, string[]>>()
const SERVICES = tableIndexKey('services')

/** Instances are selected in batches, so that a joined copy of all of them never exists. */
const BATCH_ROWS = 1024

const tagsOfServices = new PerService((txn, name, slice) =>
  tagsByName(txn.by('services-by-name', serviceNamePrefix(name)), slice),
)

function* servicesOnNodes(txn: ReadTxn, wanted: MetaPairs): Slices<Iterable<ServiceRow>> {
  return servicesOf(txn, yield* collectRows(txn.prefix('nodes', ''), (node) => matchesMeta(node.Meta, wanted)))
}

function* servicesOf(txn: ReadTxn, nodes: readonly Node[]): Iterable<ServiceRow> {
  for (const node of nodes) yield* txn.prefix('services', nodePrefix(node.Node))
}

type Tags = Map<string, Set<string>>

function* tagsByName(rows: Iterable<ServiceRow>, slice = new SliceCounter()): Slices<Tags> {
  const tags: Tags = new Map()
  for (const { Service } of rows) {
    addTags(tags, Service.Service, Service.Tags)
    if (slice.full()) yield
  }
  return tags
}

function* frozenTags(parts: Iterable<Tags>): Slices<Record<string, string[]>> {
  // No prototype, because a service may be named `__proto__`.
  const found: Record<string, string[]> = Object.create(null)
  const slice = new SliceCounter()
  for (const tags of parts) {
    for (const [name, set] of tags) {
      const list = [...set]
      Object.freeze(list)
      found[name] = list
      if (slice.full()) yield
    }
  }
  return Object.freeze(found)
}

function addTags(tags: Tags, name: string, own: readonly string[] | null): void {
  let set = tags.get(name)
  if (set === undefined) {
    set = new Set()
    tags.set(name, set)
  }
  if (own !== null) for (const tag of own) set.add(tag)
}

export interface InstanceFilter {
  /** Tags that an instance must all have, compared case-insensitively. */
  tags?: readonly string[]
  meta?: MetaFilters
}

/** Lists a service's instances joined with their nodes, ordered by node name. */
export function* serviceNodes(
  txn: ReadTxn,
  name: string,
  filter: InstanceFilter = {},
): Slices<Found<IndexedServiceNodes>> {
  const found: ServiceNode[] = []
  const slice = new SliceCounter()
  const wanted = metaPairs(filter.meta)
  const tags = filter.tags && foldTags(filter.tags)
  let index: Index | undefined
  for (const row of txn.by('services-by-name', serviceNamePrefix(name))) {
    index ??= serviceIndex(txn, name, true, false)
    if (slice.full()) yield
    if (tags !== undefined && !hasTags(row.Service, tags)) continue
    const node = nodeOfService(txn, row)
    if (matchesMeta(node.Meta, wanted)) found.push(joined(row, node))
  }
  return { Index: index ?? serviceIndex(txn, name, false, false), ServiceNodes: orNull(found) }
}

/**
 * Lists instances whose address or one of whose tagged addresses matches. The index is 0, so the query never blocks.
 */
export function* addressNodes(
  txn: ReadTxn,
  address: string,
  filter: InstanceFilter = {},
): Slices<Found<IndexedServiceNodes>> {
  const slice = new SliceCounter()
  const found: ServiceNode[] = []
  const wanted = metaPairs(filter.meta)
  for (const row of txn.prefix('services', '')) {
    if (slice.full()) yield
    if (!reachableAt(row.Service, address)) continue
    const node = nodeOfService(txn, row)
    if (matchesMeta(node.Meta, wanted)) found.push(joined(row, node))
  }
  return { Index: 0, ServiceNodes: orNull(found) }
}

function reachableAt(service: NodeService, address: string): boolean {
  if (service.Address === address) return true
  for (const tagged of Object.values(service.TaggedAddresses ?? {})) if (tagged.Address === address) return true
  return false
}

/** Indexes the result of `nodeServiceList` by service ID. */
export function* servicesById({
  Index,
  NodeServices: list,
}: Found<IndexedNodeServiceList>): Slices<Found<IndexedNodeServices>> {
  if (!list.Node) return { Index, NodeServices: null }
  const Services: Record<string, NodeService> = Object.create(null)
  const slice = new SliceCounter()
  for (const service of list.Services ?? []) {
    Services[service.ID] = service
    if (slice.full()) yield
  }
  return { Index, NodeServices: { Node: list.Node, Services } }
}

/** Lists a node's services. The node is given by name, UUID or unique UUID prefix. */
export function* nodeServiceList(txn: ReadTxn, nameOrId: string): Slices<Found<IndexedNodeServiceList>> {
  const { Index, node } = findNode(txn, nameOrId)
  if (node === undefined) return { Index, NodeServices: { Node: null, Services: null } }
  const found: NodeService[] = []
  const slice = new SliceCounter()
  for (const { Service } of txn.prefix('services', nodePrefix(node.Node))) {
    found.push(Service)
    if (slice.full()) yield
  }
  return { Index, NodeServices: { Node: node, Services: orNull(found) } }
}

const ID_PREFIX_MIN = 2
const UUID_CHARS = 36
const UUID_HYPHENS = 4
const WHOLE_BYTES = /^(?:[0-9a-f]{2})+$/i

/** Falls back to the table indexes, since state written by earlier versions has no per-node index. */
function nodeIndex(txn: ReadTxn, { Node }: Node): Index {
  return txn.tableIndex(nodeIndexKey(Node)) || Math.max(txn.tableIndex('nodes'), txn.tableIndex('services'))
}

function missingNodeIndex(txn: ReadTxn): Index {
  // Adds the table index to the watch set, so that the query wakes when the node is registered.
  txn.tableIndex('nodes')
  return txn.tableIndex(LAST_NODE_EXTINCTION)
}

/** Returns the node, with the index of it and its services. */
function findNode(txn: ReadTxn, nameOrId: string): { Index: Index; node: Node | undefined } {
  const named = txn.get('nodes', nodeKey(nameOrId))
  if (named !== undefined) return { Index: nodeIndex(txn, named), node: named }
  const digits = nameOrId.length < ID_PREFIX_MIN ? undefined : idDigits(nameOrId)
  if (digits === undefined) return { Index: missingNodeIndex(txn), node: undefined }
  const id = withHyphens(digits)
  const [first, second] = txn.by('nodes-by-id', id)
  const node = second === undefined ? first : undefined
  const reassignedAt = readIndex(txn, 'node ID', id.length === UUID_CHARS ? id : id.slice(0, ID_PREFIX_MIN))
  return { Index: Math.max(reassignedAt, node === undefined ? missingNodeIndex(txn) : nodeIndex(txn, node)), node }
}

/** Returns the hex digits of a UUID prefix. Like Consul, drops the last character of an odd-length prefix. */
function idDigits(text: string): string | undefined {
  const even = text.length % 2 === 0 ? text : text.slice(0, -1)
  if (even.length > UUID_CHARS) return undefined
  const digits = even.replaceAll('-', '')
  return even.length - digits.length <= UUID_HYPHENS && WHOLE_BYTES.test(digits) ? digits.toLowerCase() : undefined
}

/** Formats the digits as a prefix of the canonical 8-4-4-4-12 form. */
function withHyphens(digits: string): string {
  const groups = [digits.slice(0, 8), digits.slice(8, 12), digits.slice(12, 16), digits.slice(16, 20), digits.slice(20)]
  return groups.filter((group) => group !== '').join('-')
}

// Helpers shared with the other catalog reads.

/** Joins a service instance with its node. */
export function serviceNodeOf(txn: ReadTxn, row: ServiceRow): ServiceNode {
  return joined(row, nodeOfService(txn, row))
}

/** Returns a service's node. It always exists, because deleting a node deletes its services. */
export function nodeOfService(txn: ReadTxn, row: ServiceRow): Node {
  return txn.get('nodes', nodeKey(row.Node))!
}

export type MetaPairs = [key: string, value: string][]

const NO_PAIRS: MetaPairs = []

export function metaPairs(filters: MetaFilters): MetaPairs {
  // For a large map, `Object.entries` takes three times as long.
  return filters ? Object.keys(filters).map((key) => [key, filters[key]!]) : NO_PAIRS
}

export function matchesMeta(meta: Record<string, string> | null, wanted: MetaPairs): boolean {
  for (const [key, value] of wanted) {
    if (meta === null || !Object.hasOwn(meta, key) || meta[key] !== value) return false
  }
  return true
}

/** Up to this many wanted tags are searched one by one, which allocates nothing. */
const SEARCHED_TAGS_MAX = 4

/** The distinct tags in lower case. */
export function foldTags(tags: readonly string[]): string[] {
  return [...new Set(tags.map((tag) => tag.toLowerCase()))]
}

/** @param wanted a result of `foldTags` */
export function hasTags(service: NodeService, wanted: readonly string[]): boolean {
  const tags = service.Tags ?? NO_TAGS
  if (wanted.length > SEARCHED_TAGS_MAX) {
    const own = new Set(tags.map((tag) => tag.toLowerCase()))
    return wanted.every((tag) => own.has(tag))
  }
  for (const tag of wanted) {
    if (!(tags.includes(tag) || tags.some((own) => own.toLowerCase() === tag))) return false
  }
  return true
}

/** Consul encodes an empty list as nil. */
export function orNull<T>(list: T[]): T[] | null {
  return list.length === 0 ? null : list
}

const NO_TAGS: string[] = []
const NO_META: Record<string, string> = {}
/**
 * The optional service fields, which `join` copies in a loop. It lists the required fields in an object literal,
 * which is faster and type-checked.
 */
const SPARSE_COLUMNS = Object.entries(SERVICE_NODE_COLUMNS)
  .filter(([, field]) => field.sparse)
  .map(([name]) => ({ from: name as keyof NodeService, to: `Service${name}` }))
/** Caches the joined object per pair of rows, so that the JSON encoder's cache recognizes it by identity. */
const joinCache = new WeakMap<NodeService, { node: Node; joined: ServiceNode }>()

function joined(row: ServiceRow, node: Node): ServiceNode {
  const cached = joinCache.get(row.Service)
  if (cached !== undefined && cached.node === node) return cached.joined
  const fresh = join(row, node)
  joinCache.set(row.Service, { node, joined: fresh })
  return fresh
}

function join(row: ServiceRow, node: Node): ServiceNode {
  const service = row.Service
  const tagged = service.TaggedAddresses
  const fresh: ServiceNode = {
    ID: node.ID,
    Node: row.Node,
    Address: node.Address,
    Datacenter: node.Datacenter,
    TaggedAddresses: node.TaggedAddresses,
    NodeMeta: node.Meta,
    ServiceKind: service.Kind,
    ServiceID: service.ID,
    ServiceName: service.Service,
    ServiceTags: service.Tags ?? NO_TAGS,
    ServiceAddress: service.Address,
    ServiceTaggedAddresses: tagged === null || Object.keys(tagged).length === 0 ? null : tagged,
    ServiceWeights: service.Weights ?? { Passing: 1, Warning: 1 },
    ServiceMeta: service.Meta ?? NO_META,
    ServicePort: service.Port,
    ServiceEnableTagOverride: service.EnableTagOverride,
    ServiceProxy: service.Proxy,
    ServiceConnect: service.Connect,
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  }
  for (const { from, to } of SPARSE_COLUMNS) {
    if (service[from] !== undefined) Object.assign(fresh, { [to]: service[from] })
  }
  if (service.PeerName !== undefined) fresh.PeerName = service.PeerName
  return fresh
}
