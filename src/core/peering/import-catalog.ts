/**
 * Plans the commands that bring a peer's imported catalog in line with a resource. They are Consul's own `Register`,
 * `Deregister` and `Txn`, so that Consul's servers can follow. Plans run one at a time, while the proposals of earlier
 * ones are still in flight. A service's resource changes only that service's instances, and the nodes that they are on.
 */

import { pushAll } from '../../base/data/lists.ts'
import { SliceCounter } from '../../base/slices.ts'
import type { Node, NodeService, RegisterRequest, ServiceRow } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { nodeById } from '../store/catalog/catalog.ts'
import { instanceOf } from '../store/catalog/health-reads.ts'
import { overwriteOps } from '../store/catalog/overwrite.ts'
import { deepEqual, sameCheck, sameNode, sameService } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { collectRows } from '../store/engine/slices.ts'
import { fold, nodeKey, nodePrefix, nodeServicePrefix, serviceKey, serviceNamePrefix } from '../store/engine/tables.ts'
import type { ReaderStore } from '../store/guarded-store.ts'
import { isLeftOutOfTerminatingWildcard } from '../store/mesh/gateway-services.ts'
import { releaseVirtualIps } from '../store/mesh/release-virtual-ip.ts'
import { addressOf, keepsVirtualIp, lacksVirtualIps, VIRTUAL_TAG, virtualIp } from '../store/mesh/virtual-ip.ts'
import { catalogOf } from '../store/peering/imported.ts'
import {
  IN_FLIGHT_BYTES_MAX,
  IN_FLIGHT_MAX,
  type InFlight,
  type Plan,
  type Proposal,
  WAIT,
} from './import-in-flight.ts'
import { ImportInventory } from './import-inventory.ts'
import {
  type ImportedInstance,
  INSTANCES_PER_SERVICE_MAX,
  importedInstance,
  importedNode,
  importedService,
  nameError,
  nodeBytes,
  quoted,
  ROW_BYTES,
  SERVICES_MAX,
  serviceBytes,
} from './import-rules.ts'
import { serviceOfSidecar, sidecarNameOf } from './shared-rows.ts'
import { readInSlices, WorkQueue } from './work.ts'

/** Validating and comparing one instance. */
const INSTANCE_UNITS = 32
/** Folding a character that is not ASCII. */
const FOLD_UNITS = 1 / 32
const NAME_CLASH =
  'its service has the name of a gateway, a proxy or "consul" in the importing cluster, whose Consul servers would add it to a terminating gateway with "*"'

export interface CatalogImportOptions {
  peer: string
  /** Whether all servers store named ports. */
  keepsPorts(): boolean
  /** Whether a server runs Consul or an earlier release. */
  isMixed(): boolean
  /** The limit for all of the peer's imports. */
  bytesMax: number
}

/** A node that may have lost its last instance, or a service whose virtual IP may be missing or unused. */
interface Leftover {
  kind: 'node' | 'virtual-ip'
  name: string
}

type Registration = Proposal & { command: { type: 'Register' } }

const leftoverKey = (kind: Leftover['kind'], name: string) => `${kind}\0${fold(name)}`

export class CatalogImport {
  readonly #store: ReaderStore
  readonly #inFlight: InFlight
  readonly #options: CatalogImportOptions
  readonly #peer: string
  readonly #inventory: ImportInventory
  readonly #leftovers = new WorkQueue<Leftover>()
  /** Leftovers that are checked again when their proposals are applied. */
  readonly #waiting = new Map<string, Leftover>()
  #unsubscribe: (() => void) | undefined

  constructor(store: ReaderStore, inFlight: InFlight, options: CatalogImportOptions) {
    this.#store = store
    this.#inFlight = inFlight
    this.#options = options
    this.#peer = options.peer
    this.#inventory = new ImportInventory(options.peer)
  }

  /** The first plan. It also finds what an interrupted import has left behind. */
  *open(): Plan {
    const { rows } = this.#store.snapshot()
    this.#unsubscribe = this.#store.onCommit(({ changes }) => {
      for (const change of changes) this.#inventory.note(change)
    })
    try {
      yield* this.#inventory.scan(rows)
      const catalog = catalogOf(rows, this.#peer)
      const slice = new SliceCounter()
      for (const { Node } of catalog.prefix('nodes', '')) {
        if (isVacant(catalog, Node)) this.#review('node', Node)
        if (slice.full(2)) yield
      }
      for (const { Service } of rows.prefix('service-virtual-ips', serviceNamePrefix(this.#peer))) {
        this.#review('virtual-ip', Service.ServiceName.Name)
        if (slice.full()) yield
      }
    } finally {
      rows.release()
    }
  }

  close(): void {
    this.#unsubscribe?.()
  }

  /**
   * Replaces a service's instances. None of the service's proposals may be in flight. Invalid instances are left out,
   * so that one of them cannot freeze the health of the others.
   * @returns the first error
   */
  *service(name: string, given: readonly CheckServiceNode[]): Plan<string | undefined> {
    const invalid = nameError('service name', name)
    if (invalid !== undefined) return invalid
    if (given.length > INSTANCES_PER_SERVICE_MAX) {
      return `service ${quoted(name)} has more than ${INSTANCES_PER_SERVICE_MAX} instances`
    }
    const stored = yield* this.#storedRows(name)
    const keepsPorts = this.#options.keepsPorts()
    const wanted = new Set<string>()
    let firstError: string | undefined
    const slice = new SliceCounter()
    for (const each of given) {
      if (slice.full(INSTANCE_UNITS)) yield
      const instance = importedInstance(this.#peer, name, each, keepsPorts)
      let error = typeof instance === 'string' ? instance : undefined
      if (typeof instance !== 'string') {
        const key = serviceKey(instance.node.Node, instance.service.ID)
        error = wanted.has(key) ? 'listed twice' : yield* this.#ensure(instance)
        if (error === undefined) wanted.add(key)
      }
      if (error === undefined) continue
      firstError ??= `instance ${quoted(each.Service.ID)} of ${quoted(name)} on node ${quoted(each.Node.Node)}: ${error}`
    }
    // Removals come last, so that a service whose instances are replaced is never empty.
    for (const row of stored) {
      if (!wanted.has(serviceKey(row.Node, row.Service.ID))) yield this.#removal(row)
      else if (slice.full()) yield
    }
    // The last instance frees the virtual IP although the sidecars remain. The next allocation gets the same address.
    if (stored.length > 0 && wanted.size === 0) yield* this.#registerSidecars(name, () => true)
    return firstError
  }

  /** Removes the services that are not listed, with their sidecars. @returns an error message */
  *list(names: readonly string[]): Plan<string | undefined> {
    if (names.length > SERVICES_MAX) return `more than ${SERVICES_MAX} exported services`
    const listed = new Set<string>()
    const slice = new SliceCounter()
    for (const name of names) {
      const error = nameError('service name', name)
      if (error !== undefined) return error
      listed.add(fold(name))
      if (slice.full(1 + name.length * FOLD_UNITS)) yield
    }
    yield* this.#inFlight.settled()
    for (const [key, { name }] of this.#inventory.services) {
      if (slice.full(1 + name.length * FOLD_UNITS)) yield
      if (listed.has(key) || listed.has(fold(serviceOfSidecar(name) ?? ''))) continue
      for (const row of yield* this.#storedRows(name)) yield this.#removal(row)
    }
    return undefined
  }

  /** Call when a proposal is no longer in flight. */
  applied({ node, service }: Proposal): void {
    if (this.#waiting.size === 0) return
    if (node !== undefined && !this.#inFlight.hasNode(node)) this.#resume(leftoverKey('node', node))
    if (service !== undefined && !this.#inFlight.hasService(service)) {
      this.#resume(leftoverKey('virtual-ip', serviceOfSidecar(service) ?? service))
    }
  }

  /** Returns the plan for the next leftover, if there is one. */
  nextCleanup(): Plan | undefined {
    const leftover = this.#leftovers.take()
    if (leftover === undefined) return undefined
    return leftover.kind === 'node' ? this.#removeIfVacant(leftover.name) : this.#repairVirtualIp(leftover.name)
  }

  #read<T>(query: (catalog: ReadTxn) => T): T {
    return this.#store.read((txn) => query(catalogOf(txn, this.#peer)))
  }

  *#storedRows(name: string): Plan<ServiceRow[]> {
    if (!this.#inventory.services.has(fold(name))) return []
    return yield* readInSlices(this.#store, (txn) =>
      collectRows(catalogOf(txn, this.#peer).by('services-by-name', serviceNamePrefix(name))),
    )
  }

  /** Registers an instance unless it is stored as wanted. @returns an error message */
  *#ensure({ node, service, check }: ImportedInstance): Plan<string | undefined> {
    if (this.#divergesInConsul(service)) return NAME_CLASH
    while (this.#inFlight.hasInstance(node.Node, service.ID)) yield WAIT
    const stored = this.#read((txn) => storedInstance(txn, node.Node, service.ID))
    const pending = this.#inFlight.nodeRow(node.Node)
    const knownNode = pending === undefined ? stored.node : pending
    const isRenamed = stored.row !== undefined && fold(stored.row.Service.Service) !== fold(service.Service)
    const before = isRenamed ? undefined : stored.row?.Service
    const hasIgnoredChange =
      (knownNode != null && !deepEqual(knownNode.Locality, node.Locality)) ||
      (before !== undefined &&
        (before.SocketPath !== service.SocketPath || !deepEqual(before.Locality, service.Locality)))
    const isSame =
      !hasIgnoredChange &&
      before !== undefined &&
      knownNode != null &&
      sameNode(importedNode(this.#peer, knownNode), node) &&
      sameService(importedService(this.#peer, before), service) &&
      !this.#needsVirtualIp(before)
    if (!isSame) {
      const growth = sizeOf(node, service) - sizeOf(knownNode, before)
      if (growth > 0 && this.#inventory.bytes + growth > this.#options.bytesMax) {
        return `the imports of this peer would exceed ${this.#options.bytesMax} bytes`
      }
    }
    // Registering over it would leave the other service's table index and virtual IP behind.
    if (isRenamed) yield this.#removal(stored.row!)
    const own = stored.checks.find(({ CheckID }) => check !== undefined && fold(CheckID) === fold(check.CheckID))
    for (const { CheckID } of stored.checks.filter((each) => each !== own)) {
      const body = { Node: node.Node, CheckID, PeerName: this.#peer }
      const touched = { service: service.Service, node: node.Node, serviceId: service.ID }
      yield { command: { type: 'Deregister', body }, bytes: ROW_BYTES, ...touched }
    }
    const hasCheck =
      check === undefined || (own !== undefined && sameCheck(own, { ...check, ServiceTags: own.ServiceTags }))
    if (isSame && hasCheck) return undefined
    if (node.ID !== '' && knownNode?.ID !== node.ID) yield* this.#claimNodeId(node)
    const proposal = registration(node, service, check)
    if (knownNode != null && !sameNode(importedNode(this.#peer, knownNode), node)) {
      proposal.bytes += this.#read((txn) => nodeChangeBytes(txn, node.Node))
    }
    yield hasIgnoredChange ? yield* this.#overwriting(proposal) : proposal
    return undefined
  }

  /** Rewrites a registration so that it takes effect on the fields that the store's comparison ignores. */
  *#overwriting(proposal: Registration): Plan<Proposal> {
    yield* this.#inFlight.settled()
    const Ops = this.#read((txn) => overwriteOps(txn, proposal.command.body))
    return Ops === undefined ? proposal : { ...proposal, command: { type: 'Txn', body: { Ops } } }
  }

  /**
   * Takes a node ID away from another node that has it. The registration would otherwise rename that node and delete
   * its instances, which belong to other resources and may never be sent again.
   */
  *#claimNodeId({ ID, Node }: Node): Plan {
    const otherHolder = () => {
      const holder = this.#read((txn) => nodeById(txn, ID))
      return holder !== undefined && nodeKey(holder.Node) !== nodeKey(Node) ? holder : undefined
    }
    if (!this.#inFlight.hasNodeId(ID) && otherHolder() === undefined) return
    yield* this.#inFlight.settled()
    const holder = otherHolder()
    if (holder !== undefined) yield registration({ ...importedNode(this.#peer, holder), ID: '' })
  }

  #removal({ Node, Service: { ID, Service } }: ServiceRow): Proposal {
    this.#postpone('node', Node)
    this.#postpone('virtual-ip', serviceOfSidecar(Service) ?? Service)
    const body = { Node, ServiceID: ID, PeerName: this.#peer }
    return { command: { type: 'Deregister', body }, bytes: ROW_BYTES, service: Service, node: Node, serviceId: ID }
  }

  #review(kind: Leftover['kind'], name: string): void {
    this.#leftovers.add(leftoverKey(kind, name), { kind, name })
  }

  #postpone(kind: Leftover['kind'], name: string): void {
    this.#waiting.set(leftoverKey(kind, name), { kind, name })
  }

  #resume(key: string): void {
    const leftover = this.#waiting.get(key)
    if (leftover === undefined) return
    this.#waiting.delete(key)
    this.#leftovers.add(key, leftover)
  }

  *#removeIfVacant(node: string): Plan {
    if (this.#inFlight.hasNode(node)) this.#postpone('node', node)
    else if (this.#read((txn) => txn.get('nodes', nodeKey(node)) !== undefined && isVacant(txn, node))) {
      const body = { Node: node, PeerName: this.#peer }
      yield { command: { type: 'Deregister', body }, bytes: ROW_BYTES, node, nodeRow: null }
    }
  }

  *#repairVirtualIp(name: string): Plan {
    const names = [name, sidecarNameOf(name)]
    if (names.some((each) => this.#inFlight.hasService(each))) this.#postpone('virtual-ip', name)
    else if (names.some((each) => this.#inventory.services.has(fold(each)))) {
      yield* this.#registerSidecars(name, (sidecar) => this.#needsVirtualIp(sidecar))
    } else if (this.#store.read((txn) => virtualIp(txn, name, this.#peer) && !keepsVirtualIp(txn, name))) {
      yield { command: releaseVirtualIps(this.#peer, [name]), bytes: 3 * ROW_BYTES, service: name }
    }
  }

  /** Registers stored sidecars again, which allocates their destination's virtual IP. */
  *#registerSidecars(destination: string, isDue: (sidecar: NodeService) => boolean): Plan {
    const name = sidecarNameOf(destination)
    while (this.#inFlight.hasService(name)) yield WAIT
    for (const row of yield* this.#storedRows(name)) {
      if (row.Service.Kind !== 'connect-proxy' || !isDue(row.Service) || this.#divergesInConsul(row.Service)) yield
      else {
        const node = this.#inFlight.nodeRow(row.Node) ?? this.#read((txn) => instanceOf(txn, row).Node)
        yield registration(importedNode(this.#peer, node), importedService(this.#peer, row.Service))
      }
    }
  }

  /**
   * Consul's servers would add this sidecar's destination to a terminating gateway, and then keep its virtual IP when
   * ours free it. From then on they would allocate different addresses.
   */
  #divergesInConsul({ Kind, Proxy: proxy }: NodeService): boolean {
    if (Kind !== 'connect-proxy') return false
    const isLeftOut = this.#store.read((txn) => isLeftOutOfTerminatingWildcard(txn, proxy.DestinationServiceName))
    return isLeftOut && this.#options.isMixed()
  }

  /** Whether a stored sidecar lacks its destination's virtual IP, or has one that was freed since. */
  #needsVirtualIp(service: NodeService): boolean {
    if (service.Kind !== 'connect-proxy') return false
    return this.#read((txn) => {
      const tagged = service.TaggedAddresses?.[VIRTUAL_TAG]
      if (tagged === undefined) return lacksVirtualIps(txn, service)
      const allocated = virtualIp(txn, service.Proxy.DestinationServiceName, this.#peer)
      return allocated === undefined || addressOf(txn, allocated) !== tagged.Address
    })
  }
}

function isVacant(catalog: ReadTxn, node: string): boolean {
  for (const _instance of catalog.prefix('services', nodePrefix(node))) return false
  return true
}

/**
 * Applying a change of a node takes time for each of its instances, on every server. Charging that to the window keeps
 * a peer from filling the log with such changes.
 */
function nodeChangeBytes(catalog: ReadTxn, node: string): number {
  let bytes = 0
  for (const _instance of catalog.prefix('services', nodePrefix(node))) {
    bytes += IN_FLIGHT_BYTES_MAX / IN_FLIGHT_MAX
    if (bytes >= IN_FLIGHT_BYTES_MAX) break
  }
  return bytes
}

function storedInstance(catalog: ReadTxn, nodeName: string, serviceId: string) {
  const node = catalog.get('nodes', nodeKey(nodeName))
  if (node === undefined) return { node, row: undefined, checks: [] }
  const row = catalog.get('services', serviceKey(nodeName, serviceId))
  const checks = [...catalog.by('checks-by-node-service', nodeServicePrefix(nodeName, ''))]
  if (row !== undefined) pushAll(checks, catalog.by('checks-by-node-service', nodeServicePrefix(nodeName, serviceId)))
  return { node, row, checks }
}

function sizeOf(node: Node | null | undefined, service: NodeService | undefined): number {
  return (node ? nodeBytes(node) : 0) + (service ? serviceBytes(service) : 0)
}

function registration(node: Node, service?: NodeService, check?: HealthCheck): Registration {
  const { ID, Node, Address, Datacenter, TaggedAddresses, Meta: NodeMeta, Locality } = node
  const body: RegisterRequest = {
    Datacenter,
    ID,
    Node,
    Address,
    TaggedAddresses,
    NodeMeta,
    PeerName: node.PeerName!,
    ...(Locality && { Locality }),
    Service: service ?? null,
    Checks: check ? [check] : null,
  }
  return {
    command: { type: 'Register', body },
    bytes: sizeOf(node, service),
    node: Node,
    nodeRow: node,
    ...(service && { service: service.Service, serviceId: service.ID }),
  }
}
