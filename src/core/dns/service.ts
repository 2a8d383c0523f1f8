/** Service and prepared query lookups: healthy instances as address or SRV records. */
import { shuffle } from '../../base/random.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { aliasRecords } from './alias.ts'
import { addressRecord, endpointOf, healthy, metaRecords, nodeName, serviceAddress, srvRecord } from './answer.ts'
import { formatIp, formatIpv4 } from './ip.ts'
import { type Resource, TYPE } from './message.ts'
import { localityArgs, peerLocality } from './name.ts'
import { callWithMaxStale, nameError, type Query, type Resolution, secondsOf, setErrorCode, type Task } from './task.ts'
import { serviceTtl } from './zone.ts'

/** Selects instances: those with a tag, the service's mesh endpoints, or its ingress gateways. */
export interface InstanceFilter {
  tag?: string
  connect?: boolean
  ingress?: boolean
}

export function* serviceLookup(
  task: Task,
  service: string,
  filter: InstanceFilter,
  datacenter: string,
): Resolution<void> {
  let instances: CheckServiceNode[]
  try {
    instances = yield* healthyInstances(task, service, filter, datacenter)
  } catch (error) {
    setErrorCode(task, error)
    return
  }
  yield* answerInstances(task, instances, serviceTtl(task.zone, service), datacenter)
}

/** Executes a prepared query. The servers decide health filtering, order and datacenter. */
export function* queryLookup(task: Task, name: string, datacenter: string): Resolution<void> {
  const { zone } = task
  const args: Args<'PreparedQuery.Execute'> = {
    Datacenter: datacenter,
    QueryIDOrName: name,
    Token: zone.token,
    AllowStale: zone.allowStale,
    Source: { Ip: clientIp(task.query) },
    Agent: { Datacenter: zone.datacenter, Node: zone.nodeName, Segment: '' },
  }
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
  yield* answerInstances(task, reply.Nodes ?? [], ttl, where)
}

function clientIp({ clientIp: sourceIp, subnet }: Query): string {
  if (subnet === undefined || subnet.length === 0) return sourceIp ?? ''
  if (subnet.length !== 4) return formatIp(subnet)
  return formatIpv4(subnet.reduce((address, byte) => address * 256 + byte, 0))
}

/** Returns the healthy instances in random order. */
export function* healthyInstances(
  task: Task,
  service: string,
  { tag = '', connect = false, ingress = false }: InstanceFilter,
  datacenter: string,
): Resolution<CheckServiceNode[]> {
  const { zone, env } = task
  const args: Args<'Health.ServiceNodes'> = {
    ...localityArgs(datacenter),
    ServiceName: service,
    ServiceTags: [tag],
    TagFilter: tag !== '',
    Token: zone.token,
    AllowStale: zone.allowStale,
  }
  if (connect) args.Connect = true
  if (ingress) args.Ingress = true
  const reply = yield* callWithMaxStale(task, 'Health.ServiceNodes', args)
  return shuffle(healthy(reply.Nodes ?? [], zone.onlyPassing), env.random)
}

function* answerInstances(
  task: Task,
  instances: CheckServiceNode[],
  ttl: number,
  datacenter: string,
): Resolution<void> {
  if (instances.length === 0) nameError(task)
  else if (task.query.question.type === TYPE.SRV) yield* srvRecords(task, instances, ttl, datacenter)
  else yield* serviceRecords(task, instances, ttl, datacenter)
}

/** For all types except SRV: one address per instance, or a CNAME if no instance has an address. */
function* serviceRecords(task: Task, instances: CheckServiceNode[], ttl: number, datacenter: string): Resolution<void> {
  const { zone, query, answer } = task
  const { name, type } = query.question
  const seen = new Set<string | number>()
  let aliased: Resource[] | undefined
  for (const instance of instances) {
    const own = serviceAddress(zone, type, instance.Service, datacenter)
    const endpoint = endpointOf(task, instance.Node, own.Address, datacenter)
    if (endpoint === undefined) continue
    if (endpoint.kind === 'name') {
      if (aliased !== undefined) continue
      const records = yield* aliasRecords(task, endpoint.target, ttl)
      aliased = [{ type: 'CNAME', name, ttl, target: endpoint.target }, ...records]
      continue
    }
    const { address } = endpoint
    const key = typeof address === 'number' ? address : formatIp(address)
    if (seen.has(key)) continue
    const record = addressRecord(type, name, address, ttl)
    if (record === undefined) continue
    if (instances.length > 1) seen.add(key)
    answer.answers.push(record)
    if (answer.answers.length === zone.aRecordLimit) return
  }
  if (answer.answers.length === 0 && aliased !== undefined) answer.answers = aliased
}

function* srvRecords(task: Task, instances: CheckServiceNode[], ttl: number, datacenter: string): Resolution<void> {
  const { zone, query, answer, domain } = task
  const { name } = query.question
  const seen = new Set<string>()
  for (const instance of instances) {
    const { Node: node, Service: service } = instance
    const own = serviceAddress(zone, TYPE.SRV, service, datacenter)
    if (instances.length > 1) {
      const key = `${node.Node}:${own.Address}:${own.Port}`
      if (seen.has(key)) continue
      seen.add(key)
    }
    const endpoint = endpointOf(task, node, own.Address, datacenter)
    if (endpoint !== undefined) {
      answer.answers.push(srvRecord(name, ttl, instance, own.Port, endpoint.target))
      if (endpoint.kind === 'address') {
        answer.additional.push(addressRecord(TYPE.SRV, endpoint.target, endpoint.address, ttl) as Resource)
      } else for (const record of yield* aliasRecords(task, endpoint.target, ttl)) answer.additional.push(record)
    }
    if (zone.nodeMetaTxt && node.Meta !== null) {
      for (const record of metaRecords(nodeName(domain, node, datacenter), node, ttl)) answer.additional.push(record)
    }
  }
}
