/**
 * Reverse (PTR) lookups: matches node addresses first, then service addresses. Unknown addresses go to the recursors.
 */

import { formatIp, parseIp, sameIp } from '../../base/net/ip.ts'
import { nodeName } from './answer.ts'
import { FLAG, RCODE, TYPE } from './message.ts'
import { addressOfReverse, isEncodable } from './name.ts'
import { callRpc, type Resolution, rcodeOfError, soa, type Task } from './task.ts'

/** An IPv6 address has many spellings, and an IPv4 address may be mapped into one. */
const OTHER_SPELLINGS = 'Address contains ":"'

export function* reverse(task: Task, name: string): Resolution<void> {
  const { zone, answer, query } = task
  const address = addressOfReverse(name)
  const failures: number[] = []
  const target = address === undefined ? undefined : yield* ownerOf(task, address, failures)
  if (target !== undefined) {
    if (query.question.type === TYPE.SOA) answer.authority.push(soa(task))
    answer.answers.push({ type: 'PTR', name: query.question.name, ttl: 0, target })
    return
  }
  answer.forward = zone.hasRecursors
  // Resolvers cache NXDOMAIN, so it must not stand for a catalog or a recursor that did not respond.
  const isUnknown = address !== undefined && !zone.hasRecursors && !failures.includes(RCODE.serverFailure)
  answer.flags = FLAG.recursionAvailable | (isUnknown ? RCODE.nameError : RCODE.serverFailure)
}

function* ownerOf(task: Task, address: number | Uint8Array, failures: number[]): Resolution<string | undefined> {
  const { zone } = task
  const options = { Datacenter: zone.datacenter, Token: zone.token, AllowStale: zone.allowStale }
  const text = formatIp(address)
  try {
    for (const Filter of [`Address == "${text}"`, OTHER_SPELLINGS]) {
      const nodes = yield* callRpc('Catalog.ListNodes', { ...options, Filter })
      for (const node of nodes.Nodes ?? []) {
        const own = parseIp(node.Address)
        if (own === undefined || !sameIp(own, address)) continue
        const name = nodeName(zone.domain, node, zone.datacenter)
        if (isEncodable(name)) return name
      }
    }
  } catch (error) {
    failures.push(rcodeOfError(error))
  }
  try {
    const args = { ...options, ServiceName: '', ServiceAddress: text }
    const services = yield* callRpc('Catalog.ServiceNodes', args)
    for (const service of services.ServiceNodes ?? []) {
      if (service.ServiceAddress !== text) continue
      const name = `${service.ServiceName}.service.${service.Datacenter}.${zone.domain}`
      if (isEncodable(name)) return name
    }
  } catch (error) {
    failures.push(rcodeOfError(error))
  }
  return undefined
}
