/** Service and prepared query lookups: healthy instances as address or SRV records. */

import { WeightedOrder } from '../../base/data/weighted-order.ts'
import { formatIp, formatIpv4 } from '../../base/net/ip.ts'
import { RandomOrder } from '../../base/random.ts'
import { failsOpen, policyFor, type SelectionPolicy } from '../../model/catalog/selection.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { isOverage, UNLESS_HEALTHY, UNLESS_PASSING } from '../../model/sites/failover.ts'
import { aliasRecords } from './alias.ts'
import { addressRecord, type Endpoint, metaRecords, nodeName, srvRecord, weightOf } from './answer.ts'
import { type Candidate, candidatesOf, healthyCandidates, type InstanceFilter, suits } from './candidates.ts'
import { type Resource, TYPE } from './message.ts'
import { peerLocality, withLocality } from './name.ts'
import { callWithMaxStale, nameError, type Query, type Resolution, secondsOf, setErrorCode, type Task } from './task.ts'
import { selectionFor, serviceTtl, type Zone } from './zone.ts'

/** More additional records fit no message. Trimming then keeps only the first of each name. */
const ADDITIONAL_MAX = 4096

/** For a UDP response, a prepared query is first asked for this many instances, or four for each answer that fits. */
export const FIRST_INSTANCES_MIN = 128

/** The instances to answer with. */
interface Picks {
  /** Returns them one by one, and then undefined. */
  order: { next(): Candidate | undefined }
  /** Number of answers after which the remaining instances are skipped. */
  answersMax: number
  ttl: number
  datacenter: string
  policy: SelectionPolicy | undefined
}

/**
 * Answers with the healthy instances, or those that the service's policy selects, in random order.
 * @param named the datacenter or peer in the name; with "", the lookup may fail over
 */
export function* serviceLookup(task: Task, service: string, filter: InstanceFilter, named: string): Resolution<void> {
  const { zone, query, env } = task
  const args = healthArgs(zone, service, filter, named)
  let reply: Reply<'Health.ServiceNodes'>
  try {
    reply = yield* callWithMaxStale(task, 'Health.ServiceNodes', args)
    if (isOverage(reply)) throw new ConsulError('no-leader')
  } catch (error) {
    setErrorCode(task, error)
    return
  }
  const { type } = query.question
  const policy = policyFor(selectionFor(zone, type), service)
  const hasFailedOver = reply.Datacenter !== undefined
  const datacenter = reply.Datacenter ?? (named || zone.datacenter)
  const lookup = { zone, type, datacenter, tag: filter.tag ?? '', port: filter.port, policy, hasFailedOver }
  const instances = reply.Nodes ?? []
  const { list, hasAliases, weighted } = yield* healthyCandidates(instances, lookup)
  if (list.length === 0 || env.keepsSource) {
    const selected = { filter, instances, list, hasOtherRules: Boolean(args.PeerName) }
    task.answer.source = { resource: 'service', name: service, datacenter, meta: reply, ...selected }
  }
  if (list.length === 0) {
    if (filter.orTag === undefined) return nameError(task)
    const { answer } = task
    const byPort = answer.source
    yield* serviceLookup(task, service, { tag: filter.orTag }, named)
    // If no instance has the tag either, the port is the likely meaning.
    if (answer.source?.resource === 'service' && answer.source.instances.length === 0) answer.source = byPort
    return
  }
  // The records that one alias resolves to may serve another, so with aliases every instance counts.
  const answersMax = hasAliases ? Number.POSITIVE_INFINITY : task.answersMax
  const order = weighted === undefined ? new RandomOrder(list, env.random) : new WeightedOrder(weighted, env.random)
  yield* answerInstances(task, { order, answersMax, ttl: serviceTtl(zone, service), datacenter, policy })
}

/** @param datacenter "" for the plain name of a service, which may fail over */
export function healthArgs(
  zone: Zone,
  service: string,
  { tag = '', connect = false, ingress = false, apiGateway = false }: InstanceFilter,
  datacenter: string,
): Args<'Health.ServiceNodes'> {
  const args: Args<'Health.ServiceNodes'> = {
    ServiceName: service,
    ServiceTags: [tag],
    TagFilter: tag !== '',
    Token: zone.token,
    AllowStale: zone.allowStale,
  }
  if (connect) args.Connect = true
  if (ingress) args.Ingress = true
  // With the filter, an older server returns nothing instead of the ingress gateways.
  if (apiGateway) Object.assign(args, { APIGateway: true, Filter: 'Service.Kind == "api-gateway"' })
  if (datacenter === '') args.Failover = zone.onlyPassing ? UNLESS_PASSING : UNLESS_HEALTHY
  return withLocality(args, datacenter || zone.datacenter)
}

/**
 * Executes a prepared query. The servers decide health filtering, order and datacenter.
 * @param limit how many instances to ask for; if they turn out too few, the query is repeated for all
 * @param selection if the near instances give no record, the query is repeated without the preference
 */
export function* queryLookup(
  task: Task,
  name: string,
  datacenter: string,
  port?: string,
  limit = firstLimit(task),
  selection = selectionFor(task.zone, task.query.question.type),
): Resolution<void> {
  const { zone } = task
  const args: Args<'PreparedQuery.Execute'> = {
    Datacenter: datacenter,
    QueryIDOrName: name,
    Token: zone.token,
    AllowStale: zone.allowStale,
    Source: { Ip: clientIp(task.query) },
    Agent: { Datacenter: zone.datacenter, Node: zone.nodeName, Segment: '' },
  }
  if (limit > 0) args.Limit = limit
  if (selection !== undefined) args.Selection = selection
  // The query may sort by distance from the client, and only the servers know whether it does.
  task.answer.local = true
  let reply: Reply<'PreparedQuery.Execute'>
  try {
    reply = yield* callWithMaxStale(task, 'PreparedQuery.Execute', args)
  } catch (error) {
    setErrorCode(task, error)
    return
  }
  const ttl = reply.DNS.TTL === '' ? serviceTtl(zone, reply.Service) : secondsOf(reply.DNS.TTL)
  const where = reply.PeerName ? peerLocality(reply.PeerName) : reply.Datacenter
  const lookup = { zone, type: task.query.question.type, datacenter: where, tag: '', port }
  const { list, hasAliases } = yield* candidatesOf(reply.Nodes ?? [], lookup)
  const isCut = limit > 0 && reply.Nodes?.length === limit
  if (isCut && (hasAliases || distinctAnswers(list, lookup.type) < task.answersMax))
    return yield* queryLookup(task, name, datacenter, port, 0, selection)
  const policy = policyFor(selection, reply.Service)
  if (
    selection &&
    policy?.Prefer &&
    reply.Nodes?.length &&
    !list.some(({ endpoint }) => suits(endpoint, lookup.type))
  ) {
    const { Prefer: _, ...anywhere } = policy
    return yield* queryLookup(task, name, datacenter, port, limit, { ...selection, Policies: [anywhere] })
  }
  if (list.length === 0 || task.env.keepsSource) {
    const selected = { filter: { port }, instances: reply.Nodes ?? [], list, hasOtherRules: true }
    task.answer.source = { resource: 'service', name: reply.Service, datacenter: where, meta: reply, ...selected }
  }
  if (list.length === 0) return nameError(task)
  const answersMax = hasAliases ? Number.POSITIVE_INFINITY : task.answersMax
  let taken = 0
  yield* answerInstances(task, { order: { next: () => list[taken++] }, answersMax, ttl, datacenter: where, policy })
}

/** 0 for all. Other types often find no record among many instances, as AAAA does with IPv4, and would ask twice. */
function firstLimit({ query, answersMax }: Task): number {
  const isShort = Number.isFinite(answersMax) && (query.question.type === TYPE.A || query.question.type === TYPE.SRV)
  return isShort ? Math.max(FIRST_INSTANCES_MIN, 4 * answersMax) : 0
}

/** The number of A or SRV records that candidates without aliases give. */
function distinctAnswers(list: readonly Candidate[], type: number): number {
  const keys = new Set<string | number>()
  for (const { endpoint, srvKey } of list) {
    if (endpoint?.kind !== 'address') continue
    if (type === TYPE.SRV) keys.add(srvKey)
    else if (typeof endpoint.address === 'number') keys.add(endpoint.key)
  }
  return keys.size
}

function clientIp({ clientIp: sourceIp, subnet }: Query): string {
  if (subnet === undefined || subnet.length === 0) return sourceIp ?? ''
  if (subnet.length !== 4) return formatIp(subnet)
  return formatIpv4(subnet.reduce((address, byte) => address * 256 + byte, 0))
}

function answerInstances(task: Task, picks: Picks): Resolution<void> {
  return task.query.question.type === TYPE.SRV ? srvRecords(task, picks) : serviceRecords(task, picks)
}

export function endpointFor({ endpoint }: Candidate, queried: string): Endpoint | undefined {
  return endpoint?.kind === 'name' && endpoint.target === queried ? (endpoint.fallback ?? endpoint) : endpoint
}

/** For all types except SRV: one address per instance, or a CNAME if no instance has an address. */
function* serviceRecords(task: Task, { order, answersMax, ttl }: Picks): Resolution<void> {
  const { zone, query, answer } = task
  const { name, type } = query.question
  const seen = new Set<string | number>()
  let aliased: Resource[] | undefined
  for (let candidate = order.next(); candidate !== undefined; candidate = order.next()) {
    const endpoint = endpointFor(candidate, name)
    if (endpoint === undefined) continue
    if (endpoint.kind === 'name') {
      if (aliased !== undefined) continue
      const records = yield* aliasRecords(task, endpoint.target, ttl)
      aliased = [{ type: 'CNAME', name, ttl, target: endpoint.target }, ...records]
      continue
    }
    const record = addressRecord(type, name, endpoint.address, ttl)
    if (record === undefined || seen.has(endpoint.key)) continue
    seen.add(endpoint.key)
    const count = answer.answers.push(record)
    if (count === zone.aRecordLimit || count === answersMax) return
  }
  if (answer.answers.length === 0 && aliased !== undefined) answer.answers = aliased
}

function* srvRecords(task: Task, { order, answersMax, ttl, datacenter, policy }: Picks): Resolution<void> {
  const { zone, query, answer, domain } = task
  const { name } = query.question
  const seen = new Set<string>()
  let aliases: Map<string, Resource[]> | undefined
  for (let candidate = order.next(); candidate !== undefined; candidate = order.next()) {
    const { instance, port, srvKey } = candidate
    if (seen.has(srvKey)) continue
    seen.add(srvKey)
    const endpoint = endpointFor(candidate, name)
    if (endpoint !== undefined) {
      const target = endpoint.kind === 'address' ? endpoint.below + domain : endpoint.target
      answer.answers.push(srvRecord(name, ttl, weightOf(instance, failsOpen(policy)), port, target))
      if (endpoint.kind === 'address') {
        answer.additional.push(addressRecord(TYPE.SRV, target, endpoint.address, ttl) as Resource)
      } else if (!aliases?.has(target) || answer.additional.length <= ADDITIONAL_MAX) {
        aliases ??= new Map()
        const records = aliases.get(target) ?? (yield* aliasRecords(task, target, ttl))
        aliases.set(target, records)
        for (const record of records) answer.additional.push(record)
      }
    }
    const { Node: node } = instance
    if (zone.nodeMetaTxt && node.Meta !== null) {
      for (const record of metaRecords(nodeName(domain, node, datacenter), node, ttl)) answer.additional.push(record)
    }
    if (answer.answers.length === answersMax) return
  }
}
