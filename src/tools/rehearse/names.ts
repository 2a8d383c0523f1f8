/** The DNS questions that a rehearsal compares, and the stored rows from which each record is derived. */
import { formatIp, hexOfIp, parseIp } from '../../base/net/ip.ts'
import { typeText } from '../../core/dns/message.ts'
import { fieldOf, instanceOf, nodeOf, textOf } from './mismatches.ts'
import type { Planned, Read, Source } from './question.ts'
import { NOT_ALLOWED, queryRows, tokenRows, urlOf } from './reads.ts'

export interface Zone {
  datacenter: string
  /** In lower case, each with its final dot. */
  domains: string[]
  /** The accessor ID of the token with which the agent answers DNS; undefined without ACLs. */
  accessor?: string
  /** `dns_config.a_record_limit`, under which any instance can displace another. */
  recordLimit?: number
  /** `dns_config.use_cache`. The agent does not refresh the results of prepared queries in its cache. */
  isCached?: boolean
}

const DNS_KINDS = ['service', 'connect', 'ingress', 'virtual', 'node', 'query']

/** Names that Consul would pass to a recursor or another datacenter are not asked. */
export function dnsQuestion(fullName: string, type: number, zone: Zone): Planned {
  const url = fullName.toLowerCase()
  if (url.length > 254 || !/^([\w-]{1,63}\.)+$/.test(url)) return 'not a valid DNS name'
  const { kind, name } = lookupOf(url, zone) ?? {}
  if (kind === undefined) return NOT_ALLOWED
  if (kind === 'query' && zone.isCached) return 'with dns_config.use_cache, the result of a prepared query may be old'
  return {
    label: `DNS ${typeText(type)} *.${kind}`,
    url,
    type,
    isUnordered: true,
    query: kind === 'query' ? name : undefined,
    async sources({ rows }, read) {
      // The record may belong to the target of an alias.
      const record = textOf(rows[0] ?? rows[1]).split(' ')
      const records = await Promise.all([url, record[1] ?? ''].map((each) => dnsRows(each, record, zone, read)))
      return [...records.flat(), ...(zone.accessor ? await tokenRows(zone.accessor, read) : [])]
    },
  }
}

function lookupOf(fullName: string, { domains, datacenter }: Zone): { kind: string; name: string } | undefined {
  const domain = domains.find((each) => fullName.endsWith(`.${each}`))
  const labels = domain === undefined ? [] : fullName.slice(0, -domain.length - 1).split('.')
  if (labels.at(-1) === datacenter) labels.pop()
  const kind = labels.pop() ?? ''
  if (!DNS_KINDS.includes(kind) || labels.length === 0) return undefined
  const isRfc2782 = labels.length === 2 && labels.every((label) => label.startsWith('_'))
  if (isRfc2782) return { kind, name: labels[0]!.slice(1) }
  return { kind, name: kind === 'node' || kind === 'query' ? labels.join('.') : labels.at(-1)! }
}

/** @param record the words of the line that differs */
async function dnsRows(fullName: string, record: string[], zone: Zone, read: Read): Promise<Source[]> {
  const { kind, name = '' } = lookupOf(fullName, zone) ?? {}
  if (kind === undefined) return []
  if (kind === 'virtual') return [{ url: urlOf('discovery-chain/*', name) }]
  const isOfInstance = /^(A|AAAA|SRV|TXT)$/.test(record[3] ?? '') && !zone.recordLimit
  const concerns = isOfInstance ? (instance: unknown) => mayYield(instance, record) : undefined
  if (kind === 'query') return queryRows(name, read, concerns)
  if (kind === 'node') return [{ url: urlOf('catalog/node/*', name), concerns: (row) => instanceOf(row) === '' }]
  return [{ url: urlOf(`health/${kind}/*`, name), concerns }]
}

/** Whether the record's name or data is the instance's node, or one of its addresses. */
function mayYield(instance: unknown, record: string[]): boolean {
  const addresses = ['Node', 'Service'].flatMap((part) => {
    const tagged = Object.values(fieldOf(instance, part, 'TaggedAddresses') ?? {})
    return [fieldOf(instance, part), ...tagged].map((each) => textOf(each) || textOf(each, 'Address'))
  })
  const starts = addresses.flatMap((address) => {
    const ip = parseIp(address)
    return ip === undefined ? [address] : [formatIp(ip), hexOfIp(ip)]
  })
  const words = [record[1], record.at(-1)].map((word) => `${word}.`.toLowerCase())
  return [nodeOf(instance), ...starts].some((start) => words.some((word) => word.startsWith(`${start.toLowerCase()}.`)))
}
