/** Node lookups: address records, and node metadata as TXT records. */

import { parseIp } from '../../base/net/ip.ts'
import type { Node } from '../../model/catalog/catalog.ts'
import type { Args } from '../../model/rpc.ts'
import { resolveAlias } from './alias.ts'
import { addressRecord, metaRecords, nodeAddress, toFqdn } from './answer.ts'
import { type Resource, TYPE } from './message.ts'
import { isEncodable, withLocality } from './name.ts'
import { callWithMaxStale, nameError, type Resolution, setErrorCode, type Task } from './task.ts'

export function* nodeLookup(task: Task, name: string, datacenter: string): Resolution<void> {
  const { zone, answer, query } = task
  const { question } = query
  const { type } = question
  if (type !== TYPE.ANY && type !== TYPE.A && type !== TYPE.AAAA && type !== TYPE.TXT) return
  let node: Node | undefined
  let isNonTerminal: boolean
  try {
    const args: Args<'Catalog.NodeServices'> = { Node: name, Token: zone.token, AllowStale: zone.allowStale }
    const located = withLocality(args, datacenter)
    const reply = yield* callWithMaxStale(task, 'Catalog.NodeServices', located)
    node = reply.NodeServices?.Node
    isNonTerminal = reply.HasNodesBelow === true
    if (node === undefined || task.env.keepsSource) {
      answer.source = {
        resource: 'node',
        name,
        datacenter,
        meta: reply,
        node,
        hasOtherRules: Boolean(located.PeerName),
      }
    }
  } catch (error) {
    setErrorCode(task, error)
    return
  }
  if (node === undefined) {
    if (!isNonTerminal) nameError(task)
    return
  }
  const ttl = zone.nodeTtlSeconds
  if (type !== TYPE.TXT) answer.answers = yield* nodeRecords(task, node, type, question.name)
  const wantsTxt = type === TYPE.TXT || type === TYPE.ANY
  if (!wantsTxt && !zone.nodeMetaTxt) return
  const section = wantsTxt ? answer.answers : answer.additional
  for (const record of metaRecords(question.name, node, ttl)) section.push(record)
}

/** The node's address record under `name`, or a CNAME and its targets if the address is a host name. */
export function* nodeRecords(task: Task, node: Node, type: number, name: string): Resolution<Resource[]> {
  const ttl = task.zone.nodeTtlSeconds
  const address = parseIp(nodeAddress(task.zone, type, node))
  if (address === undefined) {
    const target = toFqdn(node.Address)
    if (!isEncodable(target)) return []
    return [{ type: 'CNAME', name, ttl, target }, ...(yield* resolveAlias(task, target))]
  }
  const record = addressRecord(type, name, address, ttl)
  return record === undefined ? [] : [record]
}
