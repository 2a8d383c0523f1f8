/** Describes a DNS response as lines of text, so that two can be compared. */
import { pushAll } from '../../base/data/lists.ts'
import { formatIp } from '../../base/net/ip.ts'
import { FLAG, type Message, opcodeOf, type Resource, rcodeOf } from '../../core/dns/message.ts'
import { DnsError, decodeMessage } from './dns.ts'

/**
 * Describes a response in a canonical form that ignores record order and the SOA serial. For random responses, only the
 * number of records of each type and TTL is included.
 */
export function describeAnswer(bytes: Uint8Array | undefined, random: boolean): string[] {
  if (bytes === undefined) return ['no answer']
  try {
    return describeMessage(decodeMessage(bytes), random)
  } catch (error) {
    if (error instanceof DnsError) return [`unreadable: ${error.message}`]
    throw error
  }
}

export function describeMessage(message: Message, random: boolean): string[] {
  const { flags, edns } = message
  const set = (Object.keys(FLAG) as (keyof typeof FLAG)[]).filter((flag) => (flags & FLAG[flag]) !== 0)
  const lines = [`id ${message.id} opcode ${opcodeOf(flags)} rcode ${rcodeOf(flags)} ${set.join(' ')}`]
  for (const { name, type, class: qclass } of message.questions) lines.push(`question ${name} ${type} ${qclass}`)
  for (const section of ['answers', 'authority', 'additional'] as const) {
    const records = message[section].map(describeRecord).sort()
    if (random) pushAll(lines, countByType(section, message[section]))
    else
      pushAll(
        lines,
        records.map((record) => `${section} ${record}`),
      )
  }
  if (edns !== undefined) {
    const { subnet } = edns
    const subnetText =
      subnet === undefined ? '' : ` subnet ${Object.values({ ...subnet, address: [...subnet.address] })}`
    lines.push(`edns ${edns.udpSize}${subnetText}`)
  }
  return lines
}

function countByType(section: string, records: Resource[]): string[] {
  const counts = new Map<string, number>()
  for (const { type, ttl } of records) counts.set(`${type} ${ttl}`, (counts.get(`${type} ${ttl}`) ?? 0) + 1)
  return [...counts].map(([sort, count]) => `${section} ${count} of ${sort}`).sort()
}

function describeRecord(record: Resource): string {
  const head = `${record.name} ${record.ttl} ${record.type}`
  switch (record.type) {
    case 'A':
    case 'AAAA':
      return `${head} ${formatIp(record.address)}`
    case 'SRV':
      return `${head} ${record.priority} ${record.weight} ${record.port} ${record.target}`
    case 'TXT':
      return `${head} ${JSON.stringify(record.texts)}`
    case 'SOA': {
      const { nameserver, mailbox, refresh, retry, expire, minimum } = record
      return `${head} ${nameserver} ${mailbox} ${refresh} ${retry} ${expire} ${minimum}`
    }
    case 'other':
      return `${head} ${record.typeNumber} ${record.class} ${Buffer.from(record.data).toString('hex')}`
    default:
      return `${head} ${record.target}`
  }
}
