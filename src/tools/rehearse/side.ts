/** Puts a question to one product, and decodes its answer without the parts that are random. */
import { type ApiResponse, bodyText, queryMeta } from '../../api/transport/client.ts'
import { attempt } from '../../base/attempt.ts'
import { CLASS_IN, FLAG, RCODE, type Resource, rcodeOf, TYPE } from '../../core/dns/message.ts'
import { isHostName } from '../../core/dns/name.ts'
import { withoutFields } from '../../model/intended-differences.ts'
import { describeMessage } from '../../wire/dns/describe.ts'
import { decodeMessage, encodeMessage, measureMessage } from '../../wire/dns/dns.ts'
import { textOf } from './mismatches.ts'
import { type Answer, DNS_FAILED, type Question, type Side, Unanswered } from './question.ts'
import { urlOf } from './reads.ts'
import type { AgentSettings } from './settings.ts'

export interface Endpoints {
  /** A GET with the rehearsal's token, or a POST with another. */
  http(url: string, post?: { token: string; body: string }): Promise<ApiResponse>
  /** Over TCP, since UDP has room only for a random part of the records. */
  dns(query: Uint8Array): Promise<Uint8Array | undefined>
}

type DnsSettings = Pick<AgentSettings, 'domains' | 'recordLimit'>

/** A longer DNS response may have been cut to a random part: Consul measures 64 KiB before it compresses. */
const DNS_RECORDS_MAX = 600
const DNS_BYTES_MAX = 64_000
/** The result of a prepared query repeats the headers of its response. */
const QUERY_META = /^(Index|LastContact|KnownLeader|ConsistencyLevel|NotModified|Backend)$/

export function makeSide({ http, dns }: Endpoints, settings: DnsSettings): Side {
  return async (question) => {
    const { url, type, authorize, query } = question
    if (type !== undefined) {
      const questions = [{ name: url, type, class: CLASS_IN }]
      const bytes = await dns(encodeMessage({ id: 1, flags: 0, questions, answers: [], authority: [], additional: [] }))
      const status = bytes && isDnsFailure(bytes) ? DNS_FAILED : 200
      return { status, index: 0, value: dnsLines(bytes, question, settings) }
    }
    const answer = answerOf(await http(authorize ? urlOf('acl/token/*', authorize.accessor) : url))
    if (query !== undefined) return { ...answer, value: withoutFields(answer.value, (name) => QUERY_META.test(name)) }
    if (authorize === undefined || answer.status !== 200) return answer
    // Each side gets only a secret that it has just returned, so those of a backup never leave this process.
    return answerOf(await http(url, { token: textOf(answer.value, 'SecretID'), body: authorize.body }))
  }
}

export function answerOf(response: ApiResponse): Answer {
  const { status } = response
  // A key's flags have 64 bits, which a number would round.
  const text = bodyText(response).replace(/"Flags": ?(\d{16,20})(?=[,}\s])/g, '"Flags":"$1"')
  const value = status === 200 ? attempt(() => JSON.parse(text)) : undefined
  if (status === 200 && value === undefined && text !== '') throw new Unanswered('a response is not JSON', true)
  return { status, index: queryMeta(response).index, value }
}

/** Such a response says nothing about the name. */
export function isDnsFailure(bytes: Uint8Array): boolean {
  const rcode = attempt(() => rcodeOf(decodeMessage(bytes).flags))
  return rcode === RCODE.serverFailure || rcode === RCODE.refused
}

function dnsLines(bytes: Uint8Array | undefined, { url, type, label }: Question, settings: DnsSettings): string[] {
  const message = bytes && attempt(() => decodeMessage(bytes))
  if (message === undefined) return ['no valid response']
  const records = message.answers.length + message.additional.length
  if (records > DNS_RECORDS_MAX || measureMessage(message, false) > DNS_BYTES_MAX)
    throw new Unanswered('a DNS response is so long that it may be a random part')
  // Other domains come from Consul's recursors. Of a service behind an alias, both give a random part.
  const isOwn = ({ name }: Resource) =>
    name === url ||
    (!name.includes('.service.') && settings.domains.some((domain) => name.toLowerCase().endsWith(`.${domain}`)))
  const answers = message.answers.filter(isOwn)
  const isLimited = settings.recordLimit > 0 && answers.length >= settings.recordLimit
  // Among instances whose addresses are host names, one is chosen. The SRV question shows them all.
  const isAlias =
    type !== TYPE.SRV && !label.endsWith('.node') && answers[0]?.type === 'CNAME' && isHostName(answers[0].target)
  const isRandom = isLimited || isAlias
  const own = {
    flags: message.flags & ~FLAG.recursionAvailable,
    answers: isAlias ? answers.slice(0, 1) : answers,
    additional: isRandom ? [] : message.additional.filter(isOwn),
  }
  return describeMessage({ ...message, ...own }, isRandom)
}
