/**
 * What a commit changed in the health of services, for those who follow single services: for each one asked for, the
 * instances that now stand otherwise and those that are gone. The work is in the rows that changed, not in those that are.
 * Source: Consul's agent/consul/state/catalog_events.go.
 */
import type { Index } from '../../../base/units.ts'
import type { Node, NodeService, ServiceRow } from '../../../model/catalog.ts'
import type { GatewayService } from '../../../model/gateway.ts'
import type { HealthCheck } from '../../../model/health.ts'
import type { CheckServiceNode } from '../../../model/health-methods.ts'
import type { Imported } from '../../../model/query.ts'
import {
  DEREGISTER,
  type HealthTopic,
  REGISTER,
  SERVICE_HEALTH,
  SERVICE_HEALTH_CONNECT,
  type ServiceHealthUpdate,
} from '../../../model/subscribe.ts'
import type { ReadTxn, TableName } from '../engine/rows.ts'
import { fold, nodeKey, serviceKey, serviceNamePrefix } from '../engine/tables.ts'
import { connectRows } from '../mesh/connect-reads.ts'
import { gatewayMappings } from '../mesh/gateway-services.ts'
import { catalogOf } from '../peering/imported.ts'
import type { Change } from '../store.ts'
import { nodeOfService } from './catalog-reads.ts'
import { instanceOf } from './health-reads.ts'
import { serviceIndex } from './service-counters.ts'

/** What somebody follows. */
export interface HealthSubject {
  topic: HealthTopic
  service: string
  /** The peering whose cluster shares it; "" for this cluster's own. */
  peer?: string
}

/** The same as a key: names that the catalog takes for one make the same. */
export function healthSubject({ topic, service, peer = '' }: HealthSubject): string {
  return `${topic}\0${fold(service)}\0${fold(peer)}`
}

/** All that there is now, for whoever begins to follow. @returns instances are put together as they are asked for */
export function healthNow(
  state: ReadTxn,
  { topic, service, peer }: HealthSubject,
): { index: Index; instances: Iterable<CheckServiceNode> } {
  const txn = catalogOf(state, peer)
  if (topic === SERVICE_HEALTH_CONNECT) {
    const { Index, rows } = connectRows(txn, service)
    return { index: Index, instances: instancesOf(txn, rows) }
  }
  const rows = () => txn.by('services-by-name', serviceNamePrefix(service))
  const isThere = !rows()[Symbol.iterator]().next().done
  return { index: serviceIndex(txn, service, isThere, true), instances: instancesOf(txn, rows()) }
}

function* instancesOf(txn: ReadTxn, rows: Iterable<ServiceRow>): Generator<CheckServiceNode> {
  for (const row of rows) yield instanceOf(txn, row)
}

/** By subject and then by instance, so that what later commits say can take the place of it. */
export type HealthUpdates = Map<string, Map<string, ServiceHealthUpdate>>

/** A changed node with more instances is not looked through at once. */
const INSTANCES_MAX = 64

/** A node that has changed, with more instances than that. */
export interface CrowdedNode {
  node: string
  peer: string
}

/**
 * @param txn shows the state right after the commit
 * @param asked the subjects that anybody follows
 * @param crowded is given the changed nodes whose instances are still to be looked through, by `nodeUpdates`
 */
export function healthUpdates(
  txn: ReadTxn,
  changes: readonly Change[],
  asked: { has(subject: string): boolean },
  crowded: CrowdedNode[],
): HealthUpdates {
  const found: HealthUpdates = new Map()
  const own = new Updates(txn, asked, found, '')
  const ofPeers = new Map<string, Updates>()
  for (const change of changes) {
    const peer = change.table.startsWith('imported-') ? peerOf(change) : ''
    if (peer === '') {
      own.take(change)
      continue
    }
    const updates = ofPeers.get(peer) ?? new Updates(catalogOf(txn, peer), asked, found, peer)
    ofPeers.set(peer, updates)
    updates.take({
      ...change,
      table: change.table.replace('imported-', '') as TableName,
      key: change.key.slice(fold(peer).length + 1),
    })
  }
  own.gather(crowded)
  for (const updates of ofPeers.values()) updates.gather(crowded)
  return found
}

function peerOf({ before, after }: Change): string {
  const row = (after ?? before) as ServiceRow & Imported
  return row.Service?.PeerName ?? row.PeerName ?? ''
}
/**
 * All instances of a node that has changed, one a step.
 * @param state after that or a later commit
 */
export function* nodeUpdates(
  state: ReadTxn,
  { node, peer }: CrowdedNode,
  asked: { has(subject: string): boolean },
): Generator<void, HealthUpdates> {
  const txn = catalogOf(state, peer)
  const found: HealthUpdates = new Map()
  const updates = new Updates(txn, asked, found, peer)
  for (const row of txn.prefix('services', `${node}\0`)) {
    updates.compare(serviceKey(row.Node, row.Service.ID), undefined)
    yield
  }
  return found
}

class Updates {
  readonly #txn: ReadTxn
  readonly #asked: { has(subject: string): boolean }
  /** Instances by key, as they were: null when they are new, undefined when only their node or checks changed. */
  readonly #services = new Map<string, ServiceRow | null | undefined>()
  /** The same of nodes. */
  readonly #nodes = new Map<string, Node | null | undefined>()
  readonly #mappings = new Map<string, { was: GatewayService | undefined; is: GatewayService | undefined }>()
  readonly #instances = new Map<string, CheckServiceNode>()
  readonly #found: HealthUpdates
  readonly #peer: string

  /**
   * @param txn shows the catalog of the peer, or this cluster's own
   * @param found is given what is found
   */
  constructor(txn: ReadTxn, asked: { has(subject: string): boolean }, found: HealthUpdates, peer: string) {
    this.#txn = txn
    this.#asked = asked
    this.#found = found
    this.#peer = peer
  }

  take({ table, key, before, after }: Change): void {
    switch (table) {
      case 'nodes':
        return this.touchNode(key, (before as Node | undefined) ?? null)
      case 'checks':
        for (const check of [before, after] as (HealthCheck | undefined)[]) {
          if (check?.ServiceID === '') this.touchNode(nodeKey(check.Node))
          else if (check !== undefined) this.touch(serviceKey(check.Node, check.ServiceID))
        }
        return
      case 'services':
        return this.touch(key, (before as ServiceRow | undefined) ?? null)
      case 'gateway-services':
        return this.touchMapping(key, before as GatewayService | undefined, after as GatewayService | undefined)
    }
  }

  touchNode(key: string, was?: Node | null): void {
    if (this.#nodes.get(key) === undefined) this.#nodes.set(key, was)
  }

  touch(key: string, was?: ServiceRow | null): void {
    if (this.#services.get(key) === undefined) this.#services.set(key, was)
  }

  touchMapping(key: string, was: GatewayService | undefined, is: GatewayService | undefined): void {
    const known = this.#mappings.get(key)
    if (known === undefined) this.#mappings.set(key, { was, is })
    else known.is = is
  }

  gather(crowded: CrowdedNode[]): void {
    for (const [node, was] of this.#nodes) {
      // Followers know the instances of a renamed node by its old name, which nobody can tell later.
      const isRenamed = was && this.#txn.get('nodes', node)?.Node !== was.Node
      let left = isRenamed ? Number.POSITIVE_INFINITY : INSTANCES_MAX
      for (const row of this.#txn.prefix('services', `${node}\0`)) {
        if (left-- === 0) {
          crowded.push({ node, peer: this.#peer })
          break
        }
        this.touch(serviceKey(row.Node, row.Service.ID))
      }
    }
    for (const [key, changed] of this.#services) this.compare(key, changed)
    for (const { was, is } of this.#mappings.values()) this.#remap(was, is)
  }

  /** An instance leaves the subjects that it no longer belongs to, and is told anew to the others. */
  compare(key: string, changed: ServiceRow | null | undefined): void {
    const is = this.#txn.get('services', key)
    const was = changed === undefined ? is : changed
    const subjects = is === undefined ? [] : this.#subjectsOf(is.Service)
    if (was) {
      const node = this.#nodeBefore(was)
      // Followers tell instances apart by names to the letter, the catalog does not.
      const same = is !== undefined && is.Service.ID === was.Service.ID && node === nodeOfService(this.#txn, is).Node
      for (const subject of this.#subjectsOf(was.Service)) {
        if (!same || !subjects.includes(subject)) this.#gone(subject, node, was)
      }
    }
    if (is !== undefined) for (const subject of subjects) this.#here(subject, is)
  }

  /** A service came behind a terminating gateway or left it: all instances of the gateway stand for it, or no longer. */
  #remap(was: GatewayService | undefined, is: GatewayService | undefined): void {
    const mapping = is ?? was
    if (mapping?.GatewayKind !== 'terminating-gateway') return
    const subject = this.#subject(SERVICE_HEALTH_CONNECT, mapping.Service.Name)
    if (!this.#asked.has(subject)) return
    for (const row of this.#txn.by('services-by-name', serviceNamePrefix(mapping.Gateway.Name))) {
      if (is === undefined) this.#gone(subject, this.#nodeBefore(row), row)
      else this.#here(subject, row)
    }
  }

  #subject(topic: HealthTopic, service: string): string {
    return healthSubject({ topic, service, peer: this.#peer })
  }

  /** Those of them that anybody follows. */
  #subjectsOf(service: NodeService): string[] {
    const subjects = [this.#subject(SERVICE_HEALTH, service.Service)]
    for (const name of this.#standsFor(service)) subjects.push(this.#subject(SERVICE_HEALTH_CONNECT, name))
    return subjects.filter((subject) => this.#asked.has(subject))
  }

  /** The services whose connections an instance takes in the mesh. */
  #standsFor(service: NodeService): string[] {
    if (service.Kind === 'connect-proxy') return [service.Proxy.DestinationServiceName]
    if (service.Connect.Native) return [service.Service]
    if (service.Kind !== 'terminating-gateway') return []
    return [...gatewayMappings(this.#txn, service.Service)].map((mapping) => mapping.Service.Name)
  }

  /** The name by which followers know an instance's node. */
  #nodeBefore({ Node }: ServiceRow): string {
    const key = nodeKey(Node)
    return (this.#nodes.get(key) ?? this.#txn.get('nodes', key))?.Node ?? Node
  }

  #gone(subject: string, node: string, { Service }: ServiceRow): void {
    const CheckServiceNode = {
      Node: { ...NO_NODE, Node: node, ...(this.#peer !== '' && { PeerName: this.#peer }) },
      Service,
      Checks: [],
    }
    this.#add(subject, { Op: DEREGISTER, CheckServiceNode })
  }

  #here(subject: string, row: ServiceRow): void {
    const key = serviceKey(row.Node, row.Service.ID)
    const told = this.#instances.get(key) ?? instanceOf(this.#txn, row)
    this.#instances.set(key, told)
    this.#add(subject, { Op: REGISTER, CheckServiceNode: told })
  }

  #add(subject: string, update: ServiceHealthUpdate): void {
    const { Node, Service } = update.CheckServiceNode
    const updates = this.#found.get(subject) ?? new Map<string, ServiceHealthUpdate>()
    this.#found.set(subject, updates.set(`${Node.Node}\0${Service.ID}`, update))
  }
}

const NO_NODE: Node = {
  ID: '',
  Node: '',
  Address: '',
  Datacenter: '',
  TaggedAddresses: null,
  Meta: null,
  CreateIndex: 0,
  ModifyIndex: 0,
}
