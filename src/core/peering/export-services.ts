/**
 * Tracks the services that one stream has sent to a peer, and computes the next to send. A commit only marks what it
 * may have changed. The resource is read when the stream can take it, so a peer that stops reading costs one mark per
 * resource, and then gets only the newest version.
 */

import { unreachable } from '../../base/assert.ts'
import { deepEqual } from '../../base/data/deep-equal.ts'
import { pushAll } from '../../base/data/lists.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Instant } from '../../base/text/units.ts'
import type { Node, ServiceRow } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { PeeringServiceMeta } from '../../model/catalog/service.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import type { GatewayService } from '../../model/mesh/gateway.ts'
import type { PeerResource, PeerResourceType } from '../../model/peering/peer-stream.ts'
import type { Peering } from '../../model/peering/peering.ts'
import type { Change, ReadTxn } from '../store/engine/rows.ts'
import { destinationOf, fold, nodePrefix, serviceKey } from '../store/engine/tables.ts'
import type { ReaderStore } from '../store/guarded-store.ts'
import { CHAIN_KINDS, entriesOf } from '../store/mesh/chain-entries.ts'
import { dependentsOf } from '../store/mesh/config-index.ts'
import {
  chainNameOf,
  exportedInstance,
  INSTANCE_UNITS,
  type LocalInstance,
  localInstance,
  ordinaryInstances,
  peerMetaOf,
  type Selection,
  sameInstances,
  selectionFor,
  selects,
  sidecarInstances,
} from './export-reads.ts'
import { sidecarNameOf } from './shared-rows.ts'
import { readInSlices, WorkQueue } from './work.ts'

/**
 * Marks beyond those of the exported services and of the last scan. Names and nodes that come and go while the peer
 * does not read would add marks forever, so above this limit a scan replaces them all.
 */
export const SPARE_MARKS_MAX = 16_384
/**
 * Each list is followed by a pause in proportion to its length, so that a growing list does not cost quadratic time.
 */
const LIST_PAUSE_MS_PER_NAME = 0.1
const CHAIN_INPUTS: ReadonlySet<string> = new Set([...CHAIN_KINDS, 'service-defaults'])

export interface ExportOptions {
  peering: Peering
  datacenter: string
  /** Whether the mesh is enabled. Without it there are no sidecars and no trust bundle. */
  connect: boolean
}

/** Something that may have changed. `name` is that of the service or node, and otherwise "". */
interface Mark {
  kind: 'instances' | 'sidecar' | 'chain' | 'node' | 'gateways' | 'all-sidecars' | 'list'
  name: string
}

/** What the peer was last sent of a listed service. It is forgotten when the name leaves the list. */
interface Sent {
  /**
   * Every spelling in use, since Consul's importer compares the list with its catalog case-sensitively. That of a
   * config entry comes first, and names the sidecars.
   */
  names: string[]
  instances: readonly LocalInstance[]
  /** Undefined until it is sent, even if empty: the peer may still have sidecars from an earlier stream. */
  sidecar: { meta: PeeringServiceMeta | undefined; gateways: readonly LocalInstance[] } | undefined
}

type Job = Slices<PeerResource | undefined>

export class ServiceExports {
  readonly #store: ReaderStore
  readonly #options: ExportOptions
  readonly #changed: () => void
  readonly #cancels: (() => void)[]
  readonly #subscribed = new Set<PeerResourceType>()
  readonly #marks = new WorkQueue<Mark>()
  /** By lower-case name. */
  readonly #sent = new Map<string, Sent>()
  /** The mesh gateways by primary key; it may include rows that are gone. */
  readonly #gatewayKeys = new Set<string>()
  #gateways: readonly LocalInstance[] = []
  #selection: Selection = { wildcard: false, named: new Map() }
  #scanDue = true
  #scanMarks = 0
  #job: Job | undefined
  #list: readonly string[] = []
  #listChanged = true
  /** The list is complete, and waits only for `#listNotBefore`. */
  #listReady = false
  #listNotBefore: Instant = 0

  /** @param changed called during a commit or restore that may have changed an export */
  constructor(store: ReaderStore, options: ExportOptions, changed: () => void) {
    this.#store = store
    this.#options = options
    this.#changed = changed
    this.#cancels = [
      store.onCommit(({ changes }) => {
        for (const change of changes) this.#noteChange(change)
      }),
      store.onReplace(() => this.#rescan()),
    ]
  }

  subscribe(type: 'service' | 'service-list'): void {
    if (this.#subscribed.has(type)) return
    this.#subscribed.add(type)
    if (type === 'service-list') return
    // What was tracked only for the list has not been sent.
    this.#sent.clear()
    this.#listChanged = true
    this.#rescan()
  }

  /** The names in the last list. */
  get exported(): readonly string[] {
    return this.#list
  }

  get markCount(): number {
    return this.#marks.size
  }

  /** When a list that is being held back is due. */
  wakeAt(): Instant | null {
    return this.#listReady && this.#subscribed.has('service-list') ? this.#listNotBefore : null
  }

  /** Does about a millisecond of work at most. @returns a resource to send, or whether there is more work */
  step(now: Instant): PeerResource | boolean {
    if (this.#subscribed.size === 0) return false
    if (this.#scanDue) {
      this.#scanDue = false
      this.#job = this.#scan()
    }
    if (this.#job === undefined) {
      if (now >= (this.wakeAt() ?? Infinity)) return this.#nextList(now)
      const mark = this.#marks.take()
      if (mark === undefined) return false
      this.#job = this.#process(mark)
    }
    const { done, value } = this.#job.next()
    if (done === true) this.#job = undefined
    return value ?? true
  }

  close(): void {
    for (const cancel of this.#cancels) cancel()
    this.#job?.return(undefined)
  }

  #rescan(): void {
    this.#job?.return(undefined)
    this.#job = undefined
    this.#marks.clear()
    this.#listReady = false
    this.#scanDue = true
    this.#changed()
  }

  #mark(kind: Mark['kind'], name = ''): void {
    this.#marks.add(`${kind}\0${fold(name)}`, { kind, name })
  }

  #markFromCommit(kind: Mark['kind'], name = ''): void {
    if (this.#scanDue) return
    this.#mark(kind, name)
    if (this.#marks.size > this.#scanMarks + 2 * this.#sent.size + SPARE_MARKS_MAX) this.#rescan()
    else this.#changed()
  }

  #noteChange({ table, before, after }: Change): void {
    switch (table) {
      case 'services':
        for (const row of [before, after]) if (row !== undefined) this.#noteInstance(row as ServiceRow)
        break
      case 'nodes':
        // A node is created without instances, and loses them before it is deleted.
        if (before !== undefined && after !== undefined) this.#markFromCommit('node', (after as Node).Node)
        break
      case 'checks':
        this.#noteCheck(before as HealthCheck | undefined, after as HealthCheck | undefined)
        break
      case 'gateway-services':
        this.#noteMeshService(((after ?? before) as GatewayService).Service.Name)
        break
      case 'config-entries':
        this.#noteEntry((after ?? before) as ConfigEntry)
        break
      case 'ca-config':
        this.#markFromCommit('all-sidecars')
        break
      default:
        break
    }
  }

  #noteInstance(row: ServiceRow): void {
    const destination = destinationOf(row.Service)
    if (destination !== undefined) this.#noteMeshService(destination)
    if (this.#concerns(row)) this.#markFromCommit(...this.#markOf(row))
  }

  #concerns({ Service }: ServiceRow): boolean {
    return Service.Kind === 'mesh-gateway' || (Service.Kind === '' && selects(this.#selection, Service.Service))
  }

  #markOf({ Node, Service }: ServiceRow): [Mark['kind'], string] {
    if (Service.Kind === '') return ['instances', Service.Service]
    if (this.#scanDue) return ['gateways', '']
    const key = serviceKey(Node, Service.ID)
    if (this.#store.read((txn) => txn.get('services', key)) === undefined) this.#gatewayKeys.delete(key)
    else this.#gatewayKeys.add(key)
    return ['gateways', '']
  }

  #noteMeshService(name: string): void {
    if (this.#sent.has(fold(name))) this.#markFromCommit('sidecar', name)
  }

  #noteCheck(before: HealthCheck | undefined, after: HealthCheck | undefined): void {
    // Most changes of a check are changes of its output.
    if (before?.Status === after?.Status && before?.ServiceID === after?.ServiceID) return
    for (const check of [before, after]) {
      if (check === undefined) continue
      if (check.ServiceID === '') this.#markFromCommit('node', check.Node)
      else {
        const row = this.#store.read((txn) => txn.get('services', serviceKey(check.Node, check.ServiceID)))
        if (row !== undefined && this.#concerns(row)) this.#markFromCommit(...this.#markOf(row))
      }
    }
  }

  #noteEntry({ Kind, Name }: ConfigEntry): void {
    if (Kind === 'exported-services') this.#rescan()
    else if (Kind === 'proxy-defaults') this.#markFromCommit('all-sidecars')
    else if (CHAIN_INPUTS.has(Kind)) this.#markFromCommit('chain', Name)
  }

  /** Marks everything that is exported or was sent, and then the list. */
  *#scan(): Job {
    this.#scanMarks = Infinity
    this.#selection = this.#store.read((txn) => selectionFor(txn, this.#options.peering.Name))
    this.#gatewayKeys.clear()
    this.#mark('gateways')
    yield
    const slice = new SliceCounter()
    for (const [key, { names }] of this.#sent) {
      if (selects(this.#selection, names[0]!)) this.#mark('instances', names[0])
      else this.#unlist(key)
      if (slice.full()) yield
    }
    for (const name of this.#selection.named.values()) {
      this.#mark('instances', name)
      if (slice.full()) yield
    }
    yield* readInSlices(this.#store, (txn) => this.#scanCatalog(txn))
    this.#mark('all-sidecars')
    // The peer deletes what a list lacks, so the list must follow all that is marked now.
    this.#marks.delete('list\0')
    this.#mark('list')
    this.#scanMarks = this.#marks.size
    return undefined
  }

  *#scanCatalog(txn: ReadTxn): Slices<void> {
    const { wildcard } = this.#selection
    const slice = new SliceCounter()
    for (const { Node, Service } of txn.prefix('services', '')) {
      if (Service.Kind === 'mesh-gateway') this.#gatewayKeys.add(serviceKey(Node, Service.ID))
      else if (wildcard && Service.Kind === '') this.#mark('instances', Service.Service)
      if (slice.full()) yield
    }
    for (const kind of wildcard ? CHAIN_KINDS : []) {
      for (const { Name } of entriesOf(txn, kind)) {
        this.#mark('instances', Name)
        if (slice.full()) yield
      }
    }
  }

  *#process({ kind, name }: Mark): Job {
    const slice = new SliceCounter()
    switch (kind) {
      case 'instances':
        return yield* this.#nextInstances(name)
      case 'sidecar':
        return this.#nextSidecar(name)
      case 'chain':
        this.#mark('instances', name)
        for (const each of this.#store.read((txn) => dependentsOf(txn, name))) this.#mark('sidecar', each)
        break
      case 'node':
        for (const row of this.#store.read((txn) => [...txn.prefix('services', nodePrefix(name))])) {
          if (this.#concerns(row)) this.#mark(...this.#markOf(row))
          if (slice.full()) yield
        }
        break
      case 'gateways':
        this.#readGateways()
        break
      case 'all-sidecars':
        for (const { names } of this.#sent.values()) {
          this.#mark('sidecar', names[0])
          if (slice.full()) yield
        }
        break
      case 'list':
        this.#listReady = this.#listChanged
        break
      default:
        unreachable(kind)
    }
    return undefined
  }

  #readGateways(): void {
    const gateways = this.#store.read((txn) =>
      [...this.#gatewayKeys].sort().flatMap((key) => {
        const row = txn.get('services', key)
        if (row?.Service.Kind === 'mesh-gateway') return [localInstance(txn, row)]
        this.#gatewayKeys.delete(key)
        return []
      }),
    )
    if (sameInstances(gateways, this.#gateways)) return
    this.#gateways = gateways
    this.#mark('all-sidecars')
  }

  #unlist(key: string): void {
    if (this.#sent.delete(key)) this.#changeList()
  }

  #changeList(): void {
    this.#listChanged = true
    this.#mark('list')
  }

  *#nextInstances(name: string): Job {
    if (!selects(this.#selection, name)) return undefined
    const key = fold(name)
    const instances = yield* readInSlices(this.#store, (txn) => ordinaryInstances(txn, name))
    const configured = this.#selection.named.get(key) ?? this.#store.read((txn) => chainNameOf(txn, name))
    const spellings = new Set(configured === undefined ? [] : [configured])
    for (const { service } of instances) spellings.add(service.Service)
    const before = this.#sent.get(key)
    if (spellings.size === 0) {
      this.#unlist(key)
      // The list may be held back, and the peer should stop using the last instance now.
      const isInUse = before?.instances.length && this.#subscribed.has('service')
      return isInUse ? { type: 'service', Name: before.names[0]!, Nodes: [] } : undefined
    }
    const names = [...spellings]
    const isRenamed = !deepEqual(before?.names, names)
    if (!isRenamed && before !== undefined && sameInstances(before.instances, instances)) return undefined
    const Nodes: CheckServiceNode[] = []
    const slice = new SliceCounter()
    for (const instance of this.#subscribed.has('service') ? instances : []) {
      Nodes.push(exportedInstance(instance))
      if (slice.full(INSTANCE_UNITS)) yield
    }
    this.#sent.set(key, { names, instances, sidecar: isRenamed ? undefined : before?.sidecar })
    if (isRenamed) {
      this.#mark('sidecar', name)
      this.#changeList()
    }
    return this.#subscribed.has('service') ? { type: 'service', Name: names[0]!, Nodes } : undefined
  }

  #nextSidecar(marked: string): PeerResource | undefined {
    const sent = this.#sent.get(fold(marked))
    if (sent === undefined || !this.#subscribed.has('service')) return undefined
    const { peering, datacenter, connect } = this.#options
    const name = sent.names[0]!
    // Their mark may still be queued, and an outdated node would overwrite the one sent with another service.
    this.#readGateways()
    const gateways = this.#gateways
    const hasGateways = connect && gateways.length > 0
    const meta = hasGateways ? this.#store.read((txn) => peerMetaOf(txn, name, peering.Name, datacenter)) : undefined
    const before = sent.sidecar
    if (before && deepEqual(before.meta, meta) && (meta === undefined || before.gateways === gateways)) return undefined
    sent.sidecar = { meta, gateways }
    return { type: 'service', Name: sidecarNameOf(name), Nodes: meta ? sidecarInstances(name, meta, gateways) : [] }
  }

  #nextList(now: Instant): PeerResource {
    const Services: string[] = []
    for (const { names } of this.#sent.values()) pushAll(Services, names)
    this.#list = Services.sort()
    this.#listChanged = false
    this.#listReady = false
    this.#listNotBefore = now + Math.floor(Services.length * LIST_PAUSE_MS_PER_NAME)
    return { type: 'service-list', Services }
  }
}
