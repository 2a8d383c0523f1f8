/** SOA and NS records, for any name in the domain. The name servers are the servers of this datacenter. */
import { shuffle } from '../../base/random.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { healthy, nodeName } from './answer.ts'
import { TYPE } from './message.ts'
import { isEncodable } from './name.ts'
import { nodeRecords } from './node.ts'
import { healthArgs } from './service.ts'
import { callWithMaxStale, type Resolution, rcodeOfError, soa, type Task } from './task.ts'

/** Maximum number of NS records. */
const NAME_SERVERS_MAX = 3
const SERVERS_SERVICE = 'consul'
const NOT_A_HOST_NAME = /[^A-Za-z0-9\\-]/

/** @param below the name without the domain */
export function* apex(task: Task, below: string): Resolution<void> {
  const { zone, answer, query, domain } = task
  const wantsSoa = query.question.type === TYPE.SOA
  // A resolver that minimizes its queries looks for a zone cut here, and rejects the NS records of another name.
  if (!wantsSoa && below !== '' && query.isIterative) return
  // Use exactly the queried name: forwarding resolvers reject an answer with any other.
  if (wantsSoa) answer.answers.push({ ...soa(task), name: query.question.name })
  const servers = wantsSoa ? answer.authority : answer.answers
  let instances: CheckServiceNode[]
  try {
    const args = healthArgs(zone, SERVERS_SERVICE, {}, zone.datacenter)
    instances = (yield* callWithMaxStale(task, 'Health.ServiceNodes', args)).Nodes ?? []
  } catch (error) {
    rcodeOfError(error)
    return
  }
  for (const { Node: node } of shuffle(healthy(instances, zone.onlyPassing), task.env.random)) {
    const target = nodeName(domain, node, node.Datacenter).toLowerCase()
    if (NOT_A_HOST_NAME.test(node.Node) || !isEncodable(target)) continue
    servers.push({ type: 'NS', name: domain, ttl: zone.nodeTtlSeconds, target })
    for (const record of yield* nodeRecords(task, node, TYPE.ANY, target)) answer.additional.push(record)
    if (servers.length >= NAME_SERVERS_MAX) return
  }
}
