/**
 * The instances that a service lookup picks from, with their parsed addresses. They are derived once per result, not per
 * query: the state store and the views return the same instance objects until these change.
 */

import { drain } from '../../base/slices.ts'
import { fold } from '../../base/text.ts'
import { WeakCache } from '../../base/weak-cache.ts'
import { type WeightedItems, weighItems } from '../../base/weighted-order.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import {
  drawWeight,
  fallbackInstances,
  preferredInstances,
  type SelectionPolicy,
} from '../../model/catalog/selection.ts'
import { type Endpoint, endpointOf, healthy, serviceAddress } from './answer.ts'
import { TYPE } from './message.ts'
import type { Zone } from './zone.ts'

/** Maximum cached lookups among the results that start with the same instance. The oldest goes first. */
export const LOOKUPS_MAX = 16

export interface Candidate {
  instance: CheckServiceNode
  /** Undefined if neither the service nor its node has an address. */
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
  /** Only keeps the entries of different tags apart. */
  tag: string
  /** The name of a port, in lower case. Instances without it are no candidates. */
  port?: string | undefined
  /** The service's policy among those of the zone. */
  policy?: SelectionPolicy | undefined
}

interface Entry extends Lookup {
  instances: CheckServiceNode[]
  candidates: Candidates
}

/** By the first instance of the result, since a server returns a new array for each read. */
const cache = new WeakCache<CheckServiceNode, Entry[]>()
/** The heap cost of a candidate with its parsed address. */
const CANDIDATE_BYTES = 256
const NONE: Candidates = { list: [], hasAliases: false }

/** The candidates among the healthy instances, or among those that the policy selects. The caller must leave them as they are. */
export function healthyCandidates(instances: CheckServiceNode[], lookup: Lookup): Candidates {
  const first = instances[0]
  if (first === undefined) return NONE
  const { zone, type, datacenter, tag, port, policy } = lookup
  const entries = cache.get(first) ?? []
  const at = entries.findIndex(
    (entry) =>
      entry.type === type &&
      entry.tag === tag &&
      entry.port === port &&
      entry.datacenter === datacenter &&
      entry.policy === policy,
  )
  const cached = at === -1 ? undefined : entries[at]
  if (cached?.zone === zone && sameItems(cached.instances, instances)) return cached.candidates
  const candidates =
    policy === undefined
      ? candidatesOf(healthy(instances, zone.onlyPassing), lookup)
      : selectedCandidates(instances, lookup, policy)
  if (at !== -1) entries.splice(at, 1)
  if (entries.push({ zone, type, datacenter, tag, port, policy, instances, candidates }) > LOOKUPS_MAX) entries.shift()
  cache.set(first, entries, CANDIDATE_BYTES * (1 + instances.length))
  return candidates
}

function selectedCandidates(instances: CheckServiceNode[], lookup: Lookup, policy: SelectionPolicy): Candidates {
  const { zone, type } = lookup
  const all = candidatesOf(instances, lookup).list
  const selected = selectInstances(all, type, zone, policy)
  const list: Candidate[] = []
  for (const candidate of all) if (candidate.instance === selected[list.length]) list.push(candidate)
  const candidates = { list, hasAliases: list.some(isAlias) }
  if (!policy.Weighted) return candidates
  const weights = list.map(({ instance }) => drawWeight(instance, zone))
  return { ...candidates, weighted: weighItems(list, weights) }
}

/** @returns instances of `all`, in the same order */
function selectInstances(all: Candidate[], type: number, zone: Zone, policy: SelectionPolicy): CheckServiceNode[] {
  // Near instances that have no address of the requested family must not hide far ones that do.
  const suitable = all.filter(({ endpoint }) => suits(endpoint, type)).map(({ instance }) => instance)
  const preferred = drain(preferredInstances(suitable, zone.selection!, policy, zone))
  if (preferred.length > 0) return preferred
  const instances = all.map(({ instance }) => instance)
  // Healthy instances of the other family give no records, but the name exists.
  const others = healthy(instances, zone.onlyPassing)
  return others.length > 0 || !policy.FailOpen ? others : drain(fallbackInstances(instances, policy, zone))
}

function suits(endpoint: Endpoint | undefined, type: number): boolean {
  if (endpoint?.kind !== 'address') return endpoint !== undefined
  return type !== (typeof endpoint.address === 'number' ? TYPE.AAAA : TYPE.A)
}

const isAlias = ({ endpoint }: Candidate): boolean => endpoint?.kind === 'name'

export function candidatesOf(instances: CheckServiceNode[], lookup: Lookup): Candidates {
  const { zone, type, datacenter, port: name } = lookup
  const list: Candidate[] = []
  for (const instance of instances) {
    const { Node: node, Service: service } = instance
    const named = name === undefined ? undefined : service.Ports?.find(({ Name }) => fold(Name) === name)
    if (name !== undefined && named === undefined) continue
    const { Address: address, Port: defaultPort } = serviceAddress(zone, type, service, datacenter)
    // The port of a WAN address replaces only the default port.
    const port = named === undefined || named.Default ? defaultPort : named.Port
    const srvKey = type === TYPE.SRV ? `${node.Node}:${address}:${port}` : ''
    list.push({ instance, endpoint: endpointOf(zone, type, node, address, datacenter), port, srvKey })
  }
  return { list, hasAliases: list.some(isAlias) }
}

function sameItems(one: readonly unknown[], other: readonly unknown[]): boolean {
  if (one === other) return true
  if (one.length !== other.length) return false
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false
  return true
}
