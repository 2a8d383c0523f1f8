/** Finds the reason why each instance is in an answer or not, and groups the instances by it. */

import { parseIp } from '../../../base/net/ip.ts'
import { drain, SliceCounter } from '../../../base/slices.ts'
import { fold } from '../../../base/text/text.ts'
import {
  DNS_REASONS,
  type DnsExplanation,
  type DnsGroup,
  type DnsInstance,
  type DnsReason,
} from '../../../model/catalog/dns-explanation.ts'
import { drainIdOf, withoutMirrors } from '../../../model/catalog/drain-check.ts'
import { type HealthCheck, NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { ServiceQuery } from '../../../model/catalog/prepared-query.ts'
import { type HealthRule, isHealthy } from '../../../model/catalog/selection.ts'
import { unsyncedKindOf } from '../../../model/catalog/unsynced-check.ts'
import { type Candidate, candidatesOf, suits } from '../candidates.ts'
import { TYPE } from '../message.ts'
import { endpointFor } from '../service.ts'
import type { Answer, ServiceSource } from '../task.ts'
import type { Explaining, Scene } from './scene.ts'

const CHECKS_MAX = 3
const OUTPUT_CHARS_MAX = 300
/** The work for one instance, which builds keys and parses addresses. */
const INSTANCE_UNITS = 4

/** What the caller's token reads. */
export interface Catalog {
  /** The result of the same lookup. */
  source: Answer['source']
  /** The instances of the service, whatever their tags. */
  all: readonly CheckServiceNode[]
  /** Where `all` is from. */
  datacenter: string
  /** That of a prepared query, if the caller may read it. */
  definition?: ServiceQuery | undefined
}

type Instances = Map<string, CheckServiceNode>

const keyOf = (datacenter: string, node: string, id: string) => `${datacenter}\0${fold(node)}\0${fold(id)}`

function* index(instances: readonly CheckServiceNode[], datacenter: string, into: Instances): Explaining<Instances> {
  const slice = new SliceCounter()
  for (const each of instances) {
    into.set(keyOf(datacenter, each.Node.Node, each.Service.ID), each)
    if (slice.full()) yield
  }
  return into
}

const serviceSource = (
  source: Answer['source'],
): Pick<ServiceSource, 'datacenter' | 'filter' | 'instances' | 'list'> =>
  source?.resource === 'service' ? source : { datacenter: '', filter: {}, instances: [], list: [] }

/** @param catalog undefined if it could not be read; the instances are then those that DNS knows */
export function* groupInstances(
  { Name, Type, Lookup }: DnsExplanation,
  answer: Answer,
  catalog: Catalog | undefined,
  scene: Scene,
): Explaining<DnsGroup[]> {
  const { zone, caller } = scene
  const type = TYPE[Type]
  const served = serviceSource(answer.source)
  const own = serviceSource(catalog?.source)
  const returned = yield* index(served.instances, served.datacenter, new Map())
  const matching = yield* index(own.instances, own.datacenter, new Map())
  const current = yield* index(catalog?.all ?? [], catalog?.datacenter ?? '', new Map(matching))
  const selected = new Map(served.list.map((candidate) => [candidate.instance, candidate]))
  const isQuery = Lookup.Kind === 'query'
  const { OnlyPassing = false, IgnoreCheckIDs } = catalog?.definition ?? {}
  const rule = isQuery ? { onlyPassing: OnlyPassing, ignoredChecks: new Set(IgnoreCheckIDs) } : zone
  const isRuleKnown = !isQuery || catalog?.definition !== undefined

  function addressReason(candidate: Candidate): DnsReason | undefined {
    const endpoint = endpointFor(candidate, Name)
    if (endpoint === undefined) return 'unusable-address'
    if (!suits(endpoint, type)) return 'other-family'
    const isDisplaced = endpoint.kind === 'name' && type !== TYPE.SRV && answer.answers[0]?.type !== 'CNAME'
    return isDisplaced ? 'host-name' : undefined
  }

  function reasonOf(key: string, instance: CheckServiceNode): DnsReason {
    const seen = returned.get(key)
    if (seen === undefined) {
      const { tag = '' } = own.filter
      const isPassedOver = !isQuery && own.datacenter !== catalog?.datacenter && !matching.has(key)
      if (isPassedOver && (tag === '' || instance.Service.Tags?.some((each) => fold(each) === tag)))
        return healthReason(instance, rule) ?? 'not-yet-seen'
      if (!matching.has(key)) return isQuery ? (healthReason(instance, rule) ?? 'query-filter') : 'tag'
      return absenceReason(answer, own.datacenter, scene, instance.Node.Node, instance.Service.Service)
    }
    const lookup = { zone, type, datacenter: served.datacenter, tag: '', port: served.filter.port }
    const candidate = selected.get(seen) ?? drain(candidatesOf([seen], lookup)).list[0]
    if (candidate === undefined) return 'port'
    const wasHealthy = !isRuleKnown || isHealthy(seen, rule)
    if (!selected.has(seen)) {
      if (!wasHealthy) return healthReason(instance, rule) ?? 'not-yet-seen'
      const unusable = addressReason(candidate)
      return unusable === undefined || unusable === 'host-name' ? 'not-selected' : unusable
    }
    const isGone = catalog !== undefined && !matching.has(key)
    const hasFailed = isRuleKnown && wasHealthy && !isHealthy(instance, rule)
    return addressReason(candidate) ?? (isGone || hasFailed ? 'outdated' : wasHealthy ? 'included' : 'failing-open')
  }

  const groups = new Groups(scene.listedMax)
  const slice = new SliceCounter()
  for (const [key, instance] of current) {
    groups.add(reasonOf(key, instance), () => describe(instance))
    if (slice.full(INSTANCE_UNITS)) yield
  }
  // The caller's permissions are known only for this datacenter. They also decide after a failover.
  const isAuthorizedHere =
    served.datacenter === zone.datacenter ||
    (Lookup.Kind === 'service' && Lookup.Datacenter === zone.datacenter && Lookup.Peer === '')
  for (const [key, instance] of isAuthorizedHere ? returned : []) {
    if (slice.full(INSTANCE_UNITS)) yield
    const mayRead = caller.mayRead('node', instance.Node.Node) && caller.mayRead('service', instance.Service.Service)
    if (mayRead && !current.has(key)) groups.add(reasonOf(key, instance), () => describe(instance))
  }
  const { nodeName: Node, datacenter } = zone
  const wouldSeeLocal =
    Lookup.Kind === 'service' &&
    catalog?.source !== undefined &&
    catalog.datacenter === datacenter &&
    caller.mayRead('node', Node)
  for (const { Service, ID, Address, Port } of wouldSeeLocal ? scene.local : []) {
    if (slice.full()) yield
    if (fold(Service) !== Lookup.Target || !caller.mayRead('service', Service)) continue
    const key = keyOf(datacenter, Node, ID)
    if (!current.has(key) && !returned.has(key))
      groups.add('not-synced', () => ({ Node, ID, Address, Port, Checks: [] }))
  }
  return groups.sorted()
}

export function groupNode(answer: Answer, catalog: Catalog | undefined, scene: Scene): DnsGroup[] {
  const nodeOf = (source: Answer['source']) => (source?.resource === 'node' ? source.node : undefined)
  const served = nodeOf(answer.source)
  const isReadable =
    answer.source?.datacenter === scene.zone.datacenter && scene.caller.mayRead('node', served?.Node ?? '')
  const node = nodeOf(catalog?.source) ?? (isReadable ? served : undefined)
  if (node === undefined) return []
  let reason: DnsReason = 'included'
  if (served === undefined) reason = absenceReason(answer, catalog?.source?.datacenter ?? '', scene, node.Node)
  else if (answer.answers.length === 0)
    reason = parseIp(node.Address) === undefined ? 'unusable-address' : 'other-family'
  const groups = new Groups(scene.listedMax)
  groups.add(reason, () => ({ Node: node.Node, ID: '', Address: node.Address, Port: 0, Checks: [] }))
  return groups.sorted()
}

/** Why the read of DNS lacks what the same read gives the caller. */
function absenceReason(answer: Answer, datacenter: string, scene: Scene, node: string, service?: string): DnsReason {
  const { dns, zone } = scene
  if (dns === undefined) return 'not-yet-seen'
  if (answer.error?.code === 'acl-not-found') return 'denied'
  // Other datacenters may have other policies, and imported names have rules of their own.
  if (datacenter !== zone.datacenter) return 'denied'
  if (service !== undefined && !dns.mayRead('service', service)) return 'service-denied'
  if (!dns.mayRead('node', node)) return 'node-denied'
  // A mesh lookup also needs permission for the service behind the proxy.
  return answer.error?.code === 'permission-denied' ? 'service-denied' : 'not-yet-seen'
}

const isMaintenance = ({ CheckID }: HealthCheck) =>
  CheckID === NODE_MAINTENANCE || (CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX) && !unsyncedKindOf(CheckID))

const isDrain = ({ CheckID }: HealthCheck) => drainIdOf(CheckID) !== undefined

function healthReason(instance: CheckServiceNode, rule: HealthRule): DnsReason | undefined {
  const failing = withoutMirrors(instance.Checks ?? []).filter(
    (check) => !isHealthy({ ...instance, Checks: [check] }, rule),
  )
  const reasons = failing.map((check): DnsReason => {
    if (isDrain(check)) return 'drained'
    if (isMaintenance(check)) return check.ServiceID === '' ? 'node-maintenance' : 'service-maintenance'
    if (check.Status !== 'critical') return 'warning'
    return check.ServiceID === '' ? 'node-check' : 'service-check'
  })
  return DNS_REASONS.find((reason) => reasons.includes(reason))
}

function describe({ Node, Service, Checks }: CheckServiceNode): DnsInstance {
  const rank = (check: HealthCheck) => (isMaintenance(check) ? 0 : check.Status === 'critical' ? 1 : 2)
  const failing = withoutMirrors(Checks ?? [])
    .filter(({ Status }) => Status !== 'passing')
    .sort((a, b) => rank(a) - rank(b))
  return {
    Node: Node.Node,
    ID: Service.ID,
    Address: Service.Address || Node.Address,
    Port: Service.Port,
    Checks: failing.slice(0, CHECKS_MAX).map((check) => {
      const text = isMaintenance(check) && !isDrain(check) ? check.Notes : check.Output
      const Output = text.length > OUTPUT_CHARS_MAX ? `${text.slice(0, OUTPUT_CHARS_MAX)}...` : text
      return { CheckID: check.CheckID, Status: check.Status, Output }
    }),
  }
}

class Groups {
  readonly #groups = new Map<DnsReason, DnsGroup>()
  readonly #listedMax: number

  constructor(listedMax: number) {
    this.#listedMax = listedMax
  }

  add(Reason: DnsReason, describe: () => DnsInstance): void {
    const InAnswer = Reason === 'included' || Reason === 'failing-open' || Reason === 'outdated'
    const group = this.#groups.get(Reason) ?? { Reason, InAnswer, Count: 0, Instances: [] }
    this.#groups.set(Reason, group)
    if (++group.Count <= this.#listedMax) group.Instances.push(describe())
  }

  sorted(): DnsGroup[] {
    return DNS_REASONS.flatMap((reason) => this.#groups.get(reason) ?? [])
  }
}
