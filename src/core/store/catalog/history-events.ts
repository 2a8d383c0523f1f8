/**
 * Derives the events of the history from a commit (docs/internals/history.md). Their number and order depend only on
 * the commit, so an event has the same ID on every server and after every replay of the log.
 */

import { deepEqual } from '../../../base/data/deep-equal.ts'
import { withoutSecretIds } from '../../../base/logging/secrets.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { WallMs } from '../../../base/text/units.ts'
import { loginIdentityOf } from '../../../model/acl/acl.ts'
import type { Node, ServiceRow } from '../../../model/catalog/catalog.ts'
import type { StoredDrain } from '../../../model/catalog/drain.ts'
import { drainCheckId, drainIdOf } from '../../../model/catalog/drain-check.ts'
import { type HealthCheck, hasTtlExpired } from '../../../model/catalog/health.ts'
import { type EventType, NO_EVENT, type StoredEvent } from '../../../model/catalog/history.ts'
import { NOTIFY_CURSOR_PREFIX, NOTIFY_LEDGER_PREFIX } from '../../../model/catalog/notify.ts'
import type { Cause } from '../../../model/catalog/origin.ts'
import { lacksResult } from '../../../model/catalog/starting.ts'
import { unsyncedKindOf } from '../../../model/catalog/unsynced-check.ts'
import {
  DRAIN_PREFIX,
  FAILOVER_PREFIX,
  FAILOVER_STATE_PREFIX,
  type SystemMetadata,
} from '../../../model/cluster/system-metadata.ts'
import { tokenByAccessor } from '../acl/acl.ts'
import { tokenBySecret } from '../acl/acl-reads.ts'
import type { Change, ReadTxn, TableName } from '../engine/rows.ts'
import { checkKey, fold, nodeKey, nodePrefix, serviceKey } from '../engine/tables.ts'
import { catalogOf } from '../peering/imported.ts'
import { switchesOf } from '../sites/failover-events.ts'
import type { Commit } from '../store.ts'
import { drainHolding } from './drain-records.ts'

const OUTPUT_CHARS_MAX = 512
const DESCRIPTION_CHARS_MAX = 128
const SERVICES_MAX = 5000
const INSTANCES_MAX = 1000
const TAG_CHARS_MAX = 128
/** If an instance gains or loses more tags at once, they share one event. */
const TAG_EVENTS_MAX = 8
const CHANGED_TAGS_MAX = 256
/** A registration or removal lists only the tags that can name a role, not the settings that some tools put there. */
const ROLE_TAG = /^[\w.-]{1,63}$/
const ROLE_TAGS_MAX = 16

const KINDS: Partial<Record<TableName, 'node' | 'service' | 'check' | 'metadata'>> = {
  nodes: 'node',
  services: 'service',
  checks: 'check',
  'imported-nodes': 'node',
  'imported-services': 'service',
  'imported-checks': 'check',
  'system-metadata': 'metadata',
}

export interface EventContext {
  /** The time of a commit without a stamp. */
  date(): WallMs
  /** Hides the secrets in a text. */
  redact(text: string): string
}

/** Whether the commit can have events, or has changed the catalog in another way. */
export function concernsHistory({ changes, command }: Commit): boolean {
  // Otherwise a destination's cursor could never reach the end of the history, which its own write would extend.
  const key = command?.type === 'SystemMetadata' ? command.body?.Entry?.Key : undefined
  if (key?.startsWith(NOTIFY_CURSOR_PREFIX) || key?.startsWith(NOTIFY_LEDGER_PREFIX)) return false
  if (command?.stamp?.leader !== undefined) return true
  if (key?.startsWith(FAILOVER_PREFIX)) return key.startsWith(FAILOVER_STATE_PREFIX)
  return changes.some(({ table }) => KINDS[table] !== undefined)
}

export function isFailing(check: Pick<HealthCheck, 'Status'> | undefined): boolean {
  return check?.Status === 'critical' || check?.Status === 'warning'
}

/** Drains have such IDs too. */
export function isMaintenanceId(checkId: string): boolean {
  return checkId === '_node_maintenance' || (checkId.startsWith('_service_maintenance:') && !unsyncedKindOf(checkId))
}

/** @param txn the state after the commit */
export function eventsOf(commit: Commit, txn: ReadTxn, context: EventContext): StoredEvent[] {
  return new Derivation(commit, txn, context).run()
}

/** Completes the event of a node's check or drain. At a node's removal, each instance has an event of its own. */
function setAffected(event: StoredEvent, rows: Iterable<ServiceRow>): void {
  const names = new Set<string>()
  const instances: [string, string][] = []
  for (const { Service } of rows) {
    if (instances.length < INSTANCES_MAX) instances.push([Service.Service, Service.ID])
    if (names.add(Service.Service).size === SERVICES_MAX) break
  }
  event.Services = [...names]
  if (instances.length > 0) event.Instances = instances
}

function roleTags({ Service }: ServiceRow): string[] {
  return Service.Tags?.filter((tag) => ROLE_TAG.test(tag)).slice(0, ROLE_TAGS_MAX) ?? []
}

function tagsOnlyOf(row: ServiceRow, other: ServiceRow): string[] {
  const others = new Set(other.Service.Tags)
  return [...new Set(row.Service.Tags)].filter((tag) => !others.has(tag))
}

/** The checks that lacked a result before the commit, as they were then and are after it. It may write one twice. */
function changedWithoutResult(changes: readonly Change[]): [HealthCheck, HealthCheck][] {
  const net = new Map<string, (HealthCheck | undefined)[]>()
  for (const { table, key, before, after } of changes) {
    if (KINDS[table] !== 'check') continue
    const id = `${table}\0${key}`
    net.set(id, [(net.get(id) ?? [before])[0], after] as (HealthCheck | undefined)[])
  }
  return [...net.values()].flatMap(([before, after]) =>
    before && after && lacksResult(before) ? [[before, after]] : [],
  )
}

/** What a commit deletes, which is needed to explain each of its removals. */
class Removed {
  readonly nodes = new Map<string, { name: string; services: Set<string> }>()
  readonly instances = new Set<string>()
  readonly lapsedLeases = new Set<string>()

  constructor(changes: readonly Change[]) {
    const deleted = (kind: string) =>
      changes.filter(({ table, after }) => after === undefined && KINDS[table] === kind).map(({ before }) => before)
    for (const { Node } of deleted('node') as Node[]) this.nodes.set(fold(Node), { name: Node, services: new Set() })
    for (const { Node, Service } of deleted('service') as ServiceRow[]) {
      this.instances.add(serviceKey(Node, Service.ID))
      this.nodes.get(fold(Node))?.services.add(Service.Service)
    }
    for (const check of deleted('check') as HealthCheck[])
      if (check.Definition.TTL > 0 && hasTtlExpired(check))
        this.lapsedLeases.add(serviceKey(check.Node, check.ServiceID))
  }
}

class Derivation {
  readonly #commit: Commit
  readonly #txn: ReadTxn
  readonly #context: EventContext
  readonly #events: StoredEvent[] = []
  /** The events of drains, by the key of their check, which gets no event of its own. */
  #drains: Map<string, StoredEvent> | undefined
  /** The drains that the commit has ended, by ID. */
  #ended: Map<string, StoredDrain> | undefined
  #removed: Removed | undefined

  constructor(commit: Commit, txn: ReadTxn, context: EventContext) {
    this.#commit = commit
    this.#txn = txn
    this.#context = context
  }

  run(): StoredEvent[] {
    const { changes, command } = this.#commit
    if (command?.stamp?.leader !== undefined) this.#add('leader', command.stamp.leader, '')
    for (const { table, before, after } of changes)
      if (table === 'system-metadata') this.#drain(before as SystemMetadata, after as SystemMetadata)
    for (const { table, before, after } of changes) {
      const kind = KINDS[table]
      if (kind === 'node') this.#node(before as Node, after as Node)
      else if (kind === 'service') this.#service(before as ServiceRow, after as ServiceRow)
      else if (kind === 'check') this.#check(before as HealthCheck, after as HealthCheck)
    }
    // These come last, since the order gives the events their IDs, on which all servers must agree.
    for (const { table, before, after } of changes)
      if (KINDS[table] === 'service' && before && after) this.#retag(before as ServiceRow, after as ServiceRow)
    // A server of 0.7.0 lacks these.
    for (const [before, after] of changedWithoutResult(changes)) this.#firstResult(before, after)
    for (const { table, before, after } of changes)
      if (table === 'system-metadata') this.#failover(before as SystemMetadata, after as SystemMetadata)
    return this.#events
  }

  #node(before: Node | undefined, after: Node | undefined): void {
    if (before !== undefined && after !== undefined) return
    const { Node, Address, PeerName = '' } = (after ?? before)!
    const event = this.#add(after ? 'node-registered' : 'node-deregistered', Node, PeerName)
    event.Address = Address
    if (after !== undefined) return
    event.Services = [...this.#removals().nodes.get(fold(Node))!.services].slice(0, SERVICES_MAX)
    this.#explain(event)
  }

  #service(before: ServiceRow | undefined, after: ServiceRow | undefined): void {
    if (before?.Service.Service === after?.Service.Service) return
    if (before !== undefined)
      this.#explain(this.#instance('instance-deregistered', before, roleTags(before)), after && 'replaced')
    if (after === undefined) return
    this.#setRequester(this.#instance('instance-registered', after, roleTags(after)))
  }

  #retag(before: ServiceRow, after: ServiceRow): void {
    if (before.Service.Service !== after.Service.Service || deepEqual(before.Service.Tags, after.Service.Tags)) return
    this.#tagEvents('tag-removed', after, tagsOnlyOf(before, after))
    this.#tagEvents('tag-added', after, tagsOnlyOf(after, before))
  }

  #tagEvents(type: EventType, row: ServiceRow, tags: string[]): void {
    const groups = tags.length > TAG_EVENTS_MAX ? [tags.slice(0, CHANGED_TAGS_MAX)] : tags.map((tag) => [tag])
    for (const group of groups) this.#setRequester(this.#instance(type, row, group))
  }

  #instance(type: EventType, { Node, Service }: ServiceRow, tags: readonly string[]): StoredEvent {
    const peer = Service.PeerName ?? ''
    const node = this.#storedNode(Node, peer)
    const event = this.#add(type, node?.Node ?? this.#formerName(Node), peer)
    const address = Service.Address || (node?.Address ?? '')
    event.ServiceName = Service.Service
    event.ServiceID = Service.ID
    event.Address = address !== '' && Service.Port > 0 ? joinHostPort(address, Service.Port) : address
    if (tags.length > 0) event.Tags = tags.map((tag) => this.#text(tag, TAG_CHARS_MAX))
    return event
  }

  #check(before: HealthCheck | undefined, after: HealthCheck | undefined): void {
    if (after === undefined) {
      if (isFailing(before) || !this.#losesTarget(before!)) this.#transition(before, undefined)
    } else if (
      before !== undefined &&
      (before.ServiceName !== after.ServiceName || before.ServiceID !== after.ServiceID)
    ) {
      // Other tokens may read the other service, so nothing carries over.
      if (isFailing(before)) this.#transition(before, undefined, 'replaced')
      if (isFailing(after)) this.#transition(undefined, after)
    } else if (before?.Status !== after.Status && (isFailing(before) || isFailing(after))) {
      this.#transition(before, after)
    }
  }

  /** A check is critical before it has run, so its first failure shows as an output, or as a write of the same row. */
  #firstResult(before: HealthCheck, after: HealthCheck): void {
    const isSame = before.ServiceName === after.ServiceName && before.ServiceID === after.ServiceID
    if (!isSame || after.Status !== 'critical' || isMaintenanceId(after.CheckID)) return
    if (after.Output !== '' || deepEqual({ ...before, ModifyIndex: after.ModifyIndex }, after))
      this.#transition(before, after)
  }

  #transition(before: HealthCheck | undefined, after: HealthCheck | undefined, cause?: Cause): void {
    const check = (after ?? before)!
    const { Node, CheckID, PeerName = '' } = check
    const ofDrain = this.#drains?.get(`${after ? 'drain-started' : 'drain-ended'} ${checkKey(Node, CheckID)}`)
    const name = this.#storedNode(Node, PeerName)?.Node ?? this.#formerName(Node)
    const event = ofDrain ?? this.#add(this.#typeOf(check, after !== undefined), name, PeerName)
    event.ServiceName = check.ServiceName
    event.ServiceID = check.ServiceID
    event.CheckID = CheckID
    event.CheckName = this.#text(check.Name, OUTPUT_CHARS_MAX)
    event.Status = after?.Status ?? ''
    event.Previous = before?.Status ?? ''
    event.Output = this.#text(after?.Output ?? '', OUTPUT_CHARS_MAX)
    if (ofDrain !== undefined) return
    if (event.Type === 'maintenance-started') {
      event.Reason = this.#text(check.Notes, OUTPUT_CHARS_MAX)
      this.#setToken(event, this.#commit.command?.stamp?.accessor ?? '')
    }
    if (event.Type.startsWith('drain-')) this.#describeDrain(event, check)
    if (check.ServiceID === '') setAffected(event, this.#servicesOn(Node, PeerName))
    // An unsynced check ends when its agent has synced or reports otherwise, which nobody has requested.
    const isEndOfUnsynced = unsyncedKindOf(CheckID) !== undefined && !this.#losesTarget(check)
    if (after === undefined && !isEndOfUnsynced) this.#explain(event, cause)
  }

  #typeOf(check: HealthCheck, remains: boolean): EventType {
    const isMaintenance = isMaintenanceId(check.CheckID)
    const kind = drainIdOf(check.CheckID) === undefined ? 'maintenance' : 'drain'
    if (remains) return isMaintenance && isFailing(check) ? `${kind}-started` : 'health'
    return isMaintenance && !this.#losesTarget(check) ? `${kind}-ended` : 'check-removed'
  }

  /** For a drain's effect on a sidecar, or on a target that was registered after the drain began. */
  #describeDrain(event: StoredEvent, check: HealthCheck): void {
    const drain = drainHolding(this.#txn, check) ?? this.#ended?.get(drainIdOf(check.CheckID)!)
    event.Author = drain?.Author ?? ''
    event.Reason = this.#text(drain?.Reason ?? check.Notes, OUTPUT_CHARS_MAX)
    if (event.Type === 'drain-started') this.#setToken(event, drain?.AccessorID ?? '', drain?.Identity)
  }

  #drain(before: SystemMetadata | undefined, after: SystemMetadata | undefined): void {
    const { Key, Value } = (after ?? before)!
    if (!Key.startsWith(DRAIN_PREFIX) || (before !== undefined && after !== undefined)) return
    const drain: StoredDrain = JSON.parse(Value)
    const { ID, Node, ServiceName, ServiceID, Author, Reason, AccessorID } = drain
    if (after === undefined) this.#ended = (this.#ended ?? new Map()).set(ID, drain)
    const event = this.#add(after ? 'drain-started' : 'drain-ended', Node, '')
    Object.assign(event, { ServiceName, ServiceID, Author, Reason: this.#text(Reason, OUTPUT_CHARS_MAX) })
    if (ServiceID === '') setAffected(event, this.#servicesOn(Node, ''))
    if (after === undefined) this.#explain(event)
    else this.#setToken(event, AccessorID, drain.Identity)
    this.#drains ??= new Map()
    this.#drains.set(`${event.Type} ${checkKey(Node, drainCheckId(ID))}`, event)
  }

  #failover(before: SystemMetadata | undefined, after: SystemMetadata | undefined): void {
    for (const { Service, Tag, Datacenter, OnlyPassing, isStart } of switchesOf(before, after)) {
      const event = this.#add(isStart ? 'failover-started' : 'failover-ended', '', '')
      event.ServiceName = Service
      event.Target = Datacenter
      if (Tag !== '') event.Tags = [Tag]
      if (isStart && OnlyPassing) event.Reason = 'only for lookups that reject warnings'
    }
  }

  #add(type: EventType, node: string, peer: string): StoredEvent {
    const stamp = this.#commit.command?.stamp
    const event = { ...NO_EVENT }
    event.Index = this.#commit.index
    event.Position = this.#events.length
    event.Time = stamp?.time ?? Math.floor(this.#context.date())
    event.Approximate = stamp === undefined
    event.Type = type
    event.Node = node
    event.PeerName = peer
    this.#events.push(event)
    return event
  }

  /** Adds the cause and the requester of a removal. */
  #explain(event: StoredEvent, cause?: Cause): void {
    const { accessor = '', origin } = this.#commit.command?.stamp ?? {}
    event.WithNode = event.Type !== 'node-deregistered' && this.#removals().nodes.has(fold(event.Node))
    event.Cause = cause ?? this.#causeOf(event)
    event.CallerAddress = origin?.Address ?? ''
    this.#setToken(event, origin?.AccessorID || accessor)
    if (origin?.AccessorID) event.ReportedBy = accessor
  }

  #causeOf({ Node, ServiceID }: StoredEvent): Cause {
    const { command } = this.#commit
    const cause = command?.stamp?.origin?.Cause
    if (cause === undefined) {
      const drains = command?.type === 'Txn' ? command.body.Drains : undefined
      if (command?.type === 'Register' || drains?.Start.length) return 'replaced'
      return drains === undefined ? 'unknown' : 'request'
    }
    // The leader's monitor removes instances and nodes for several reasons in one transaction.
    if (cause !== 'critical-timeout' || command?.type !== 'Txn') return cause
    const { nodes, lapsedLeases } = this.#removals()
    if (nodes.has(fold(Node))) return 'node-unreachable'
    return lapsedLeases.has(serviceKey(Node, ServiceID)) ? 'lease-expired' : cause
  }

  #setRequester(event: StoredEvent): void {
    const { accessor = '', identity = '' } = this.#commit.command?.stamp ?? {}
    event.AccessorID = accessor
    event.Identity = identity
  }

  /** The description and the identity are recorded too, since the token may be gone when someone reads the event. */
  #setToken(event: StoredEvent, accessor: string, identity?: string): void {
    const token = accessor === '' ? undefined : tokenByAccessor(this.#txn, accessor)
    const stamp = this.#commit.command?.stamp
    const stamped = stamp?.accessor === accessor ? stamp.identity : undefined
    event.AccessorID = accessor
    event.TokenDescription = this.#text(token?.Description ?? '', DESCRIPTION_CHARS_MAX)
    event.Identity = identity ?? stamped ?? loginIdentityOf(token) ?? ''
  }

  #removals(): Removed {
    this.#removed ??= new Removed(this.#commit.changes)
    return this.#removed
  }

  #losesTarget({ Node, ServiceID }: HealthCheck): boolean {
    const { nodes, instances } = this.#removals()
    return nodes.has(fold(Node)) || instances.has(serviceKey(Node, ServiceID))
  }

  /** ACL rules apply to a node's own spelling of its name, from which its services and checks may differ. */
  #storedNode(name: string, peer: string): Node | undefined {
    return catalogOf(this.#txn, peer).get('nodes', nodeKey(name))
  }

  #formerName(name: string): string {
    return this.#removals().nodes.get(fold(name))?.name ?? name
  }

  #servicesOn(node: string, peer: string): Iterable<ServiceRow> {
    return catalogOf(this.#txn, peer).prefix('services', nodePrefix(node))
  }

  /** Redacts before it cuts, so that no half of a secret remains. */
  #text(text: string, charsMax: number): string {
    if (text === '') return text
    // The store has every token, whereas a follower's process may have seen none.
    const isToken = (id: string) => tokenBySecret(this.#txn, id) !== undefined
    const redacted = this.#context.redact(withoutSecretIds(text.slice(0, 2 * charsMax), isToken))
    // Copies the characters, because a slice would keep the whole text in memory.
    return text.length <= charsMax ? redacted : redacted.slice(0, charsMax).toWellFormed().split('').join('')
  }
}
