/**
 * Summarizes service instances and nodes for the web UI's lists. Servers do so if they can, and otherwise the agent
 * that was asked. Source: `summarizeServices` in Consul's agent/ui_endpoint.go.
 */

import { SliceCounter, type Slices } from '../../base/slices.ts'
import { byteKey, isAscii } from '../../base/text/text.ts'
import type { NodeService } from './catalog.ts'
import { withoutMirrors } from './drain-check.ts'
import { type HealthCheck, SERF_HEALTH } from './health.ts'
import type { CheckServiceNode } from './health-methods.ts'
import type { NodeInfo, NodeSummary, ServiceSummary } from './internal.ts'
import { awaitsFirstResult } from './starting.ts'

/** Service metadata key that names the external system a service comes from. */
const EXTERNAL_SOURCE = 'external-source'
/** The ID of the service that servers register. */
const SERVER_SERVICE = 'consul'

/** Best first. Maintenance covers the checks of an instance that was stopped for it, but not a dead agent. */
const STATES = ['Passing', 'Warning', 'Starting', 'Critical', 'Maintenance', 'Unreachable'] as const
type State = (typeof STATES)[number]
const MAINTENANCE = /^_(node_maintenance$|service_maintenance:(?!_proconsul_unsynced:))/

export const isFailing = ({ Status }: HealthCheck): boolean => Status === 'critical' || Status === 'warning'

export function emptySummary(Name: string, PeerName = ''): ServiceSummary {
  return {
    Kind: '',
    Name,
    PeerName,
    Datacenter: '',
    Tags: [],
    Nodes: [],
    FailingNodes: [],
    ExternalSources: [],
    InstanceCount: 0,
    InstanceHealth: { Passing: 0, Warning: 0, Critical: 0, Maintenance: 0 },
    ProxyFor: [],
    ChecksPassing: 0,
    ChecksWarning: 0,
    ChecksCritical: 0,
    HasProxy: false,
    TransparentProxy: false,
    ConnectNative: false,
  }
}

class Tally {
  readonly #summary: ServiceSummary
  readonly #tags = new Set<string>()
  readonly #nodes = new Set<string>()
  readonly #failingNodes = new Set<string>()
  readonly #sources = new Set<string>()
  readonly #proxyFor = new Set<string>()
  /** The checks that were counted, by node and ID. Instances share those of their node. */
  readonly #checks = new Set<string>()

  constructor(name: string, peer: string) {
    this.#summary = emptySummary(name, peer)
  }

  /** @param ofSidecar the severity of its sidecar */
  addInstance(instance: CheckServiceNode, ofSidecar: number): void {
    const own = severityOf(instance)
    const state = STATES[Math.max(own, ofSidecar)]!
    const { Node, Service, Checks } = instance
    const summary = this.#summary
    summary.Kind = Service.Kind
    summary.Datacenter = Node.Datacenter
    summary.InstanceCount += 1
    summary.InstanceHealth[state === 'Starting' || state === 'Unreachable' ? 'Critical' : state] += 1
    if (state === 'Starting') summary.InstancesStarting = (summary.InstancesStarting ?? 0) + 1
    if ((state === 'Starting' || state === 'Critical') && own < STATES.indexOf('Starting'))
      summary.InstancesFailingBySidecar = (summary.InstancesFailingBySidecar ?? 0) + 1
    summary.ConnectNative ||= Service.Connect.Native
    this.#nodes.add(Node.Node)
    if (Checks.some((check) => check.ServiceID === '' && isFailing(check))) this.#failingNodes.add(Node.Node)
    if (Service.Kind === 'connect-proxy') this.#proxyFor.add(Service.Proxy.DestinationServiceName)
    for (const tag of Service.Tags ?? []) this.#tags.add(tag)
    const source =
      Service.Meta !== null && Object.hasOwn(Service.Meta, EXTERNAL_SOURCE) && Service.Meta[EXTERNAL_SOURCE]
    if (source) this.#sources.add(source)
    this.#addChecks(instance)
  }

  addProxy(proxy: CheckServiceNode): void {
    const summary = this.#summary
    summary.TransparentProxy =
      proxy.Service.Proxy.Mode === 'transparent' && (summary.TransparentProxy || !summary.HasProxy)
    summary.HasProxy = true
    this.#addChecks(proxy)
  }

  finish(): ServiceSummary {
    return Object.assign(this.#summary, {
      Tags: sortedTexts(this.#tags),
      Nodes: sortedTexts(this.#nodes),
      FailingNodes: sortedTexts(this.#failingNodes),
      ExternalSources: [...this.#sources],
      ProxyFor: [...this.#proxyFor],
    })
  }

  #addChecks({ Node, Checks }: CheckServiceNode): void {
    for (const { CheckID, Status } of withoutMirrors(Checks)) {
      const counted = this.#checks.size
      if (this.#checks.add(`${Node.Node}\0${CheckID}`).size === counted) continue
      if (Status === 'passing') this.#summary.ChecksPassing += 1
      else if (Status === 'warning') this.#summary.ChecksWarning += 1
      else if (Status === 'critical') this.#summary.ChecksCritical += 1
    }
  }
}

/**
 * Returns one summary per service name and peer, sorted by name.
 * @param isWanted selects the names to summarize
 */
export function* summarizeServices(
  instances: readonly CheckServiceNode[],
  slice = new SliceCounter(),
  isWanted: (name: string) => boolean = () => true,
): Slices<ServiceSummary[]> {
  const ofSidecars = yield* sidecarSeverities(instances, slice)
  const tallies = new Map<string, Tally>()
  const tallyOf = (name: string, peer = '') => {
    if (!isWanted(name)) return undefined
    const key = peer === '' ? name : `${name}\0${peer}`
    return tallies.get(key) ?? tallies.set(key, new Tally(name, peer)).get(key)
  }
  for (const instance of instances) {
    const { Node, Service, Checks } = instance
    const ofSidecar = ofSidecars.size === 0 ? 0 : (ofSidecars.get(instanceKey(instance, Service.ID)) ?? 0)
    tallyOf(Service.Service, Node.PeerName)?.addInstance(instance, ofSidecar)
    if (Service.Kind === 'connect-proxy')
      tallyOf(Service.Proxy.DestinationServiceName, Node.PeerName)?.addProxy(instance)
    if (slice.full(1 + Checks.length)) yield
  }
  const summaries: ServiceSummary[] = []
  for (const tally of tallies.values()) {
    const summary = tally.finish()
    summaries.push(summary)
    if (slice.full(1 + summary.Nodes.length * NODE_NAME_UNITS)) yield
  }
  return summaries.sort(byName)
}

/** Sorting a name. */
const NODE_NAME_UNITS = 1 / 4

/** The checks of a sidecar count for its instance too. @returns the severities above 0, by the key of that instance */
function* sidecarSeverities(instances: readonly CheckServiceNode[], slice: SliceCounter): Slices<Map<string, number>> {
  const severities = new Map<string, number>()
  for (const proxy of instances) {
    if (slice.full()) yield
    const severity = proxy.Service.Kind === 'connect-proxy' ? severityOf(proxy) : 0
    if (severity === 0) continue
    const key = instanceKey(proxy, proxy.Service.Proxy.DestinationServiceID)
    severities.set(key, Math.max(severity, severities.get(key) ?? 0))
  }
  return severities
}

const instanceKey = ({ Node }: CheckServiceNode, id: string) => `${Node.PeerName ?? ''}\0${Node.Node}\0${id}`

/** The worst state of an instance's own checks and those of its node. */
export function stateOf(instance: CheckServiceNode): Exclude<State, 'Starting'> {
  const state = STATES[severityOf(instance)]!
  return state === 'Starting' ? 'Critical' : state
}

/** @returns the index in `STATES` */
function severityOf({ Checks }: CheckServiceNode): number {
  let worst = 0
  for (const check of Checks) {
    const { CheckID, Status } = check
    if (Status === 'warning') worst = Math.max(worst, STATES.indexOf('Warning'))
    if (Status !== 'critical') continue
    const ordinary = awaitsFirstResult(check) ? 'Starting' : 'Critical'
    const state = CheckID === SERF_HEALTH ? 'Unreachable' : MAINTENANCE.test(CheckID) ? 'Maintenance' : ordinary
    worst = Math.max(worst, STATES.indexOf(state))
  }
  return worst
}

export function inByteOrder(a: string, b: string): number {
  const [left, right] = [byteKey(a), byteKey(b)]
  return left < right ? -1 : left > right ? 1 : 0
}

export const byName = (a: { Name: string }, b: { Name: string }): number => inByteOrder(a.Name, b.Name)

function sortedTexts(texts: Iterable<string>): string[] {
  const list = [...texts]
  return list.every(isAscii) ? list.sort() : list.sort(inByteOrder)
}

/** What the summary of a node takes from all of its services. */
export type NodeServicesSummary = Pick<NodeSummary, 'ServiceCount' | 'ServerPort'>

export function* summarizeNodeServices(
  services: readonly NodeService[],
  slice: SliceCounter,
): Slices<NodeServicesSummary> {
  const owners = new Set<string>()
  let ServerPort = 0
  for (const service of services) {
    owners.add(ownerOf(service))
    if (service.ID === SERVER_SERVICE) ServerPort = service.Port
    if (slice.full()) yield
  }
  return { ServiceCount: owners.size, ServerPort }
}

/** A sidecar belongs to its instance. */
const ownerOf = ({ ID, Proxy: proxy }: NodeService) => proxy.DestinationServiceID || ID

/**
 * @param checks the node's own, and the failing ones of its services
 * @param serviceOf finds a service of the node by its ID
 */
export function* nodeSummary(
  { Node, PeerName = '', Address, Meta }: Pick<NodeInfo, 'Node' | 'PeerName' | 'Address' | 'Meta'>,
  { ServiceCount, ServerPort }: NodeServicesSummary,
  checks: readonly HealthCheck[],
  serviceOf: (id: string) => NodeService | undefined,
  HasPassingCheck: boolean,
  slice: SliceCounter,
): Slices<NodeSummary> {
  const Checks: NodeSummary['Checks'] = []
  for (const { CheckID, ServiceID, Status } of checks) {
    const service = ServiceID === '' ? undefined : serviceOf(ServiceID)
    Checks.push({ CheckID, ServiceID, InstanceID: service?.ID === ServiceID ? ownerOf(service) : ServiceID, Status })
    if (slice.full()) yield
  }
  Checks.sort((a, b) => inByteOrder(a.CheckID, b.CheckID))
  return { Node, PeerName, Address, Meta, ServiceCount, ServerPort, Checks, HasPassingCheck }
}

export function* summarizeNodes(dump: readonly NodeInfo[]): Slices<NodeSummary[]> {
  const summaries: NodeSummary[] = []
  const slice = new SliceCounter()
  for (const info of dump) {
    const [services, checks] = [info.Services ?? [], info.Checks ?? []]
    const byId = new Map<string, NodeService>()
    for (const service of services) {
      byId.set(service.ID, service)
      if (slice.full()) yield
    }
    const listed = checks.filter((check) => check.ServiceID === '' || isFailing(check))
    const hasPassing = checks.some(({ Status }) => Status === 'passing')
    const counted = yield* summarizeNodeServices(services, slice)
    summaries.push(yield* nodeSummary(info, counted, listed, (id) => byId.get(id), hasPassing, slice))
    if (slice.full()) yield
  }
  return summaries
}
