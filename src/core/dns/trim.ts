/**
 * Trims responses to the size limit. Answers are dropped from the end, along with the address records of dropped SRV
 * targets. Limits and size calculations match Consul's (agent/dns.go), so both drop the same records. Where Consul
 * would send a response too large for the client, it is truncated here so that the client retries over TCP.
 */
import { isAscii } from '../../base/text/text.ts'
import { MESSAGE_BYTES_MAX, type Message, type Resource, TYPE, UDP_SIZE_DEFAULT } from './message.ts'

/** Consul's upper bound on `udp_answer_limit`. A limit of 0 still keeps one answer. */
const UDP_ANSWERS_MAX = 8
const TCP_ANSWERS_MAX = 4096
const TCP_SRV_ANSWERS_MAX = 1024
/** Consul reserves 12 bytes for the header. */
const TCP_BYTES_MAX = MESSAGE_BYTES_MAX - 12
/** Maximum datagram payload, allowing for the UDP header and an IP header with options. */
const UDP_BYTES_MAX = 65_467
/** Minimum headroom left in UDP responses. */
const UDP_BYTES_SPARE = 8
/**
 * A message that exceeds the limit by more than this many bytes is trimmed by searching for the number of answers that
 * fit, which may be 0. Otherwise answers are dropped one at a time.
 */
const FAR_BYTES = 100
/** Size of an A record with a compressed name. AAAA and SRV records are larger. */
const ANSWER_BYTES_MIN = 16

/** Returns the encoded size, or Infinity if the message is too long to encode. */
export type Measure = (message: Message, compress: boolean) => number

/**
 * The outcome of trimming. `whole`: nothing to report. `fewer`: answers were dropped, but those that remain serve
 * equally well. `cut`: the client must retry over TCP.
 */
export type Trimmed = 'whole' | 'fewer' | 'cut'

interface Limits {
  /** Size of the response's OPT record. */
  ednsBytes: number
  compress: boolean
}

/**
 * Trims `message` for UDP, replacing its section arrays.
 * @param limits.size the client's payload size; at 512 or less, `udpAnswerLimit` also applies
 */
export function trimUdp(
  message: Message,
  { size, ednsBytes, compress, udpAnswerLimit }: Limits & { size: number; udpAnswerLimit: number },
  measure: Measure,
): Trimmed {
  const before = message.answers
  const bytesMax = Math.min(Math.max(size, UDP_SIZE_DEFAULT), UDP_BYTES_MAX)
  const most =
    bytesMax === UDP_SIZE_DEFAULT && before.length > 1 ? within(before, answerLimit(udpAnswerLimit)) : before.length
  if (most === before.length && fits(message, bytesMax - Math.max(UDP_BYTES_SPARE, ednsBytes))) return 'whole'
  const index = indexAdditional(message)
  let counted = compress
  if (most < before.length) {
    // Measure without compression from here on, so that a resolver that expands the names also stays below 512 bytes.
    counted = false
    keep(message, most, index)
  }
  // Bytes to reserve for the OPT record. None if the message is measured uncompressed but sent compressed, since
  // compression frees the space.
  const opt = counted === compress ? ednsBytes : 0
  shrink(message, bytesMax - Math.max(UDP_BYTES_SPARE, opt), bytesMax - opt, counted, index, measure)
  return cut(message, before, bytesMax - ednsBytes, compress, measure)
}

const answerLimit = (udpAnswerLimit: number): number => Math.max(1, Math.min(UDP_ANSWERS_MAX, udpAnswerLimit))

/** The number of address or SRV records beyond which more do not change the result of `trimUdp`. */
export function udpAnswersNeeded(size: number, udpAnswerLimit: number): number {
  return 1 + (size <= UDP_SIZE_DEFAULT ? answerLimit(udpAnswerLimit) : Math.ceil((size + FAR_BYTES) / ANSWER_BYTES_MIN))
}

/** Trims `message` for TCP, where messages have a 16-bit length. */
export function trimTcp(message: Message, { ednsBytes, compress }: Limits, measure: Measure): Trimmed {
  const before = message.answers
  const answersMax = message.questions[0]?.type === TYPE.SRV ? TCP_SRV_ANSWERS_MAX : TCP_ANSWERS_MAX
  if (before.length > answersMax) message.answers = before.slice(0, answersMax)
  const bytesMax = TCP_BYTES_MAX - ednsBytes
  if (message.answers === before && fits(message, bytesMax)) return 'whole'
  const shrunk = shrink(message, bytesMax, bytesMax, compress, indexAdditional(message), measure)
  const trimmed = cut(message, before, bytesMax, compress, measure)
  if (trimmed === 'cut') return trimmed
  // As in Consul, any trimming for size is reported, also of additional records alone, but the limit on the count is not.
  return shrunk ? 'fewer' : 'whole'
}

/** Number of leading answers that contain at most `most` address or SRV records. CNAME and TXT records do not count. */
function within(answers: readonly Resource[], most: number): number {
  let counted = 0
  for (let at = 0; at < answers.length; at++) {
    const { type } = answers[at]!
    if (type !== 'CNAME' && type !== 'TXT' && ++counted > most) return at
  }
  return answers.length
}

/**
 * Last resort if the message is still too long: drops additional records first, then authority records, then answers.
 */
function cut(
  message: Message,
  before: readonly Resource[],
  bytesMax: number,
  compress: boolean,
  measure: Measure,
): Trimmed {
  const { answers } = message
  if (!fits(message, bytesMax)) {
    for (const section of ['additional', 'authority', 'answers'] as const) {
      const all = message[section]
      const sizeOf = (count: number): number => {
        message[section] = all.slice(0, count)
        return measure(message, compress)
      }
      if (measure(message, compress) <= bytesMax) break
      sizeOf(mostWithin(all.length, bytesMax, sizeOf))
    }
  }
  if (message.answers.length < answers.length) return 'cut'
  if (answers.length === before.length) return 'whole'
  // Address and SRV records are interchangeable. Other records are not, and CNAMEs are useless without their targets.
  const isInterchangeable = ({ type }: Resource) => type === 'A' || type === 'AAAA' || type === 'SRV'
  return answers.some(isInterchangeable) && before.slice(answers.length).every(isInterchangeable) ? 'fewer' : 'cut'
}

/** First additional record of each name, lower case; undefined when there are none. */
type Index = Map<string, Resource> | undefined

function indexAdditional(message: Message): () => Index {
  const { additional } = message
  let index: Index
  return () => {
    if (additional.length === 0 || index !== undefined) return index
    index = new Map()
    for (const record of additional) {
      const name = record.name.toLowerCase()
      if (!index.has(name)) index.set(name, record)
    }
    return index
  }
}

function keep(message: Message, count: number, index: () => Index): void {
  message.answers = message.answers.slice(0, count)
  const found = index()
  if (found !== undefined) message.additional = additionalFor(message.answers, found)
}

/** The additional records that the SRV answers need, following CNAMEs. */
function additionalFor(answers: Resource[], index: Map<string, Resource>): Resource[] {
  const additional: Resource[] = []
  const resolved = new Set<string>()
  for (const answer of answers) {
    if (answer.type !== 'SRV') continue
    let target = answer.target.toLowerCase()
    while (!resolved.has(target)) {
      resolved.add(target)
      const record = index.get(target)
      if (record === undefined) break
      additional.push(record)
      if (record.type === 'CNAME') target = record.target.toLowerCase()
    }
  }
  return additional
}

/** @returns true if records were dropped */
function shrink(
  message: Message,
  allowed: number,
  limit: number,
  compress: boolean,
  index: () => Index,
  measure: Measure,
): boolean {
  if (message.answers.length <= 1 || fits(message, allowed)) return false
  let shrunk = false
  for (let size = measure(message, compress); message.answers.length > 1 && size > allowed;) {
    shrunk = true
    if (size - limit > FAR_BYTES) size = keepMost(message, limit, compress, index, measure)
    else {
      keep(message, message.answers.length - 1, index)
      size = measure(message, compress)
    }
  }
  return shrunk
}

/**
 * Keeps as many answers as fit within `limit`, possibly none.
 * @returns the resulting size
 */
function keepMost(message: Message, limit: number, compress: boolean, index: () => Index, measure: Measure): number {
  const all = message.answers
  const sizeOf = (count: number): number => {
    message.answers = all
    keep(message, count, index)
    return measure(message, compress)
  }
  // All answers may fit once unneeded additional records are dropped.
  return sizeOf(mostWithin(all.length, limit, sizeOf))
}

/**
 * The largest record count, up to `total`, whose size is within `limit`, or 0. Records have similar sizes, so this uses
 * interpolation search.
 */
function mostWithin(total: number, limit: number, sizeOf: (count: number) => number): number {
  let [high, highSize] = [total, sizeOf(total)]
  if (highSize <= limit) return total
  let [low, lowSize] = [0, sizeOf(0)]
  while (high - low > 1) {
    const line = low + Math.floor(((limit - lowSize) * (high - low)) / (highSize - lowSize))
    const middle = Number.isFinite(highSize) ? line : low + ((high - low) >>> 1)
    const count = Math.min(high - 1, Math.max(low + 1, middle))
    const size = sizeOf(count)
    if (size > limit) [high, highSize] = [count, size]
    else [low, lowSize] = [count, size]
  }
  return low
}

/**
 * Checks the size without encoding the message, so it may return false for one that fits. Most responses pass the
 * first, cheaper estimate, which does not scan the names.
 */
function fits(message: Message, limit: number): boolean {
  return bytesAtMost(message, limit, 3) <= limit || bytesAtMost(message, limit, 1) <= limit
}

/**
 * An upper bound on the encoded size. Stops counting once it exceeds `enough`.
 * @param perCharacter bytes per character of a name: 3 assumes the worst case; 1 applies only to names that are checked
 *   to be ASCII
 */
function bytesAtMost(message: Message, enough: number, perCharacter: 1 | 3): number {
  const nameAtMost = perCharacter === 3 ? roughly : precisely
  let bytes = 12
  for (const question of message.questions) bytes += nameAtMost(question.name) + 4
  for (const section of [message.answers, message.authority, message.additional]) {
    for (const record of section) {
      if (bytes > enough) return bytes
      bytes += 10 + nameAtMost(record.name) + dataAtMost(record, nameAtMost)
    }
  }
  return bytes
}

/** Upper bound on a name's encoded size, including the root label. A character takes at most three bytes. */
const roughly = (name: string): number => name.length * 3 + 1
const precisely = (name: string): number => (isAscii(name) ? name.length : name.length * 3) + 1

function dataAtMost(record: Resource, nameAtMost: (name: string) => number): number {
  switch (record.type) {
    case 'A':
      return 4
    case 'AAAA':
      return 16
    case 'SRV':
      return 6 + nameAtMost(record.target)
    case 'CNAME':
    case 'NS':
    case 'PTR':
      return nameAtMost(record.target)
    case 'TXT':
      return record.texts.reduce((sum, text) => sum + text.length + 1 + Math.floor(text.length / 255), 0)
    case 'SOA':
      return 20 + nameAtMost(record.nameserver) + nameAtMost(record.mailbox)
    case 'other':
      return record.data.length
  }
}
