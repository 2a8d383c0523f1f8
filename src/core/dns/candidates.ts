/**
 * The instances that a service lookup picks from, with their parsed addresses. They are derived once per result, not
 * per query: the state store and the views return the same instance objects until these change. A large result takes
 * several time slices.
 */

import { WeakCache } from '../../base/cache/weak-cache.ts'
import { type WeightedItems, weighItems } from '../../base/data/weighted-order.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { fold } from '../../base/text/text.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import {
  drawWeight,
  failsOpen,
  fallbackInstances,
  healthyInstances,
  preferredInstances,
  type SelectionPolicy,
} from '../../model/catalog/selection.ts'
import { type Endpoint, endpointOf, serviceAddress } from './answer.ts'
import { TYPE } from './message.ts'
import type { Zone } from './zone.ts'

/** Maximum cached lookups among the results that start with the same instance. The oldest goes first. */
export const LOOKUPS_MAX = 16

/** Selects instances: those with a tag, the service's mesh endpoints, or its ingress gateways. */
export interface InstanceFilter {
  tag?: string
  /** Keeps the instances that have a port of this name, in lower case, and answers with that port. */
  port?: string | undefined
  /** The tag to look up instead, if no healthy instance has the port. */
  orTag?: string
  connect?: boolean
  ingress?: boolean
  /** With `ingress`: its API gateways instead. */
  apiGateway?: boolean
}

export interface Candidate {
  instance: CheckServiceNode
  /** Undefined if neither the service nor its node has a usable address. */
  endpoint: Endpoint | undefined
  port: number
  /** For SRV lookups: equal for instances that would give the same record. */
  srvKey: string
}

export interface Candidates {
  /** In the order of the result. */
  list: Candidate[]
  /** Whether any endpoint is a host name. */
  hasAliases: boolean
  /** Set if the list is drawn by weight. */
  weighted?: WeightedItems<Candidate>
}

/** What the candidates depend on, besides the result. */
export interface Lookup {
  /** Compared by identity: a reload replaces it. */
  zone: Zone
  type: number
  datacenter: string
  /** The tag by which the result was selected, or "". */
  tag: string
  /** The name of a port, in lower case. Instances without it are no candidates. */
  port?: string | undefined
  /** The service's policy among those of the zone. */
  policy?: SelectionPolicy | undefined
  /** The token may be unknown in `datacenter`, so SRV targets must resolve without asking it. */
  hasFailedOver?: boolean | undefined
}

interface Entry extends Lookup {
  instances: CheckServiceNode[]
  /** Undefined until `work` has ended. */
  candidates: Candidates | undefined
  /** All lookups that need the candidates meanwhile advance it. */
  work: Slices<Candidates>
}

/** By the first instance of the result, since a server returns a new array for each read. */
const cache = new WeakCache<CheckServiceNode, Entry[]>()
/** The heap cost of a candidate with its parsed address. */
const CANDIDATE_BYTES = 256
const NONE: Candidates = { list: [], hasAliases: false }

/**
 * The candidates among the healthy instances, or among those that the policy selects. The caller must leave them as
 * they are.
 */
export function* healthyCandidates(instances: CheckServiceNode[], lookup: Lookup): Slices<Candidates> {
  const first = instances[0]
  if (first === undefined) return NONE
  const { zone, type, datacenter, tag, port, policy, hasFailedOver } = lookup
  const entries = cache.get(first) ?? []
  const at = entries.findIndex(
    (entry) =>
      entry.type === type &&
      entry.tag === tag &&
      entry.port === port &&
      entry.datacenter === datacenter &&
      entry.hasFailedOver === hasFailedOver &&
      entry.policy === policy,
  )
  const cached = at === -1 ? undefined : entries[at]
  if (cached?.zone === zone && sameItems(cached.instances, instances)) return cached.candidates ?? (yield* join(cached))
  const work = derive(instances, lookup)
  const entry: Entry = {
    zone,
    type,
    datacenter,
    tag,
    port,
    policy,
    hasFailedOver,
    instances,
    candidates: undefined,
    work,
  }
  if (at !== -1) entries.splice(at, 1)
  if (entries.push(entry) > LOOKUPS_MAX) entries.shift()
  cache.set(first, entries, CANDIDATE_BYTES * (1 + instances.length))
  return advance(entry) ?? (yield* join(entry))
}

/** Yields first, so that a burst of lookups does not run all slices in one tick. */
function* join(entry: Entry): Slices<Candidates> {
  for (;;) {
    yield
    const candidates = entry.candidates ?? advance(entry)
    if (candidates !== undefined) return candidates
  }
}

/** Runs one slice. @returns the candidates, if it was the last */
function advance(entry: Entry): Candidates | undefined {
  try {
    const step = entry.work.next()
    if (step.done === true) entry.candidates = step.value
    return entry.candidates
  } catch (error) {
    // A generator that has thrown would never give the other lookups a result.
    entry.work = derive(entry.instances, entry)
    throw error
  }
}

function* derive(instances: CheckServiceNode[], lookup: Lookup): Slices<Candidates> {
  const { zone, policy } = lookup
  if (policy === undefined) return yield* candidatesOf(yield* healthyInstances(instances, zone), lookup)
  const all = (yield* candidatesOf(instances, lookup)).list
  const selected = yield* selectInstances(all, lookup, policy)
  const list: Candidate[] = []
  const weights: number[] = []
  const slice = new SliceCounter()
  for (const candidate of all) {
    if (slice.full(0.25)) yield
    if (candidate.instance !== selected[list.length]) continue
    list.push(candidate)
    if (policy.Weighted) weights.push(drawWeight(candidate.instance, zone))
  }
  const candidates = { list, hasAliases: list.some(isAlias) }
  return policy.Weighted ? { ...candidates, weighted: weighItems(list, weights) } : candidates
}

/** @returns instances of `all`, in the same order */
function* selectInstances(
  all: Candidate[],
  { type, zone, tag }: Lookup,
  policy: SelectionPolicy,
): Slices<CheckServiceNode[]> {
  const instances: CheckServiceNode[] = []
  // Near instances that have no address of the requested family must not hide far ones that do.
  const suitable: CheckServiceNode[] = []
  const slice = new SliceCounter()
  for (const { instance, endpoint } of all) {
    instances.push(instance)
    if (suits(endpoint, type)) suitable.push(instance)
    if (slice.full(0.25)) yield
  }
  const preferred = yield* preferredInstances(suitable, zone.selection!, policy, zone)
  if (preferred.length > 0) return preferred
  // Healthy instances of the other family give no records, but the name exists.
  const others = yield* healthyInstances(instances, zone)
  return others.length > 0 || !failsOpen(policy, [tag]) ? others : yield* fallbackInstances(instances, policy, zone)
}

/** Whether the endpoint can give a record of that type. */
export function suits(endpoint: Endpoint | undefined, type: number): boolean {
  if (endpoint?.kind !== 'address') return endpoint !== undefined
  return type !== (typeof endpoint.address === 'number' ? TYPE.AAAA : TYPE.A)
}

const isAlias = ({ endpoint }: Candidate): boolean => endpoint?.kind === 'name'

export function* candidatesOf(instances: CheckServiceNode[], lookup: Lookup): Slices<Candidates> {
  const { zone, type, datacenter, port: name } = lookup
  const list: Candidate[] = []
  const slice = new SliceCounter()
  for (const instance of instances) {
    if (slice.full()) yield
    const { Node: node, Service: service } = instance
    const named = name === undefined ? undefined : service.Ports?.find(({ Name }) => fold(Name) === name)
    if (name !== undefined && named === undefined) continue
    const { Address: address, Port: defaultPort } = serviceAddress(zone, type, service, datacenter)
    // The port of a WAN address replaces only the default port.
    const port = named === undefined || named.Default ? defaultPort : named.Port
    const srvKey = type === TYPE.SRV ? `${node.Node}:${address}:${port}` : ''
    list.push({
      instance,
      endpoint: endpointOf(zone, type, node, address, datacenter, lookup.hasFailedOver),
      port,
      srvKey,
    })
  }
  return { list, hasAliases: list.some(isAlias) }
}

function sameItems(one: readonly unknown[], other: readonly unknown[]): boolean {
  if (one === other) return true
  if (one.length !== other.length) return false
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false
  return true
}
