/**
 * Edits the OPT record of forwarded messages. It describes one hop (RFC 6891 section 6.1.1), so what concerns the
 * transport or the server's identity is removed. Options about the question, and unknown ones, pass (RFC 5625).
 */
import { attempt } from '../../base/attempt.ts'
import { type Message, TYPE } from '../../core/dns/message.ts'
import { decodeMessage, encodeMessage } from './dns.ts'
import { type Reader, readName } from './name.ts'

/**
 * NSID (RFC 5001), COOKIE (RFC 7873), TCP keepalive (RFC 7828) and padding (RFC 7830). A client that has got a server
 * cookie from this address discards the agent's own responses, which have none.
 */
const HOP_OPTIONS = new Set([3, 10, 11, 12])
const OPTION_EXTENDED_ERROR = 15
/** SIG(0) and TSIG. */
const SIGNATURE_TYPES = new Set([24, 250])
const HEADER_BYTES = 12
const COUNTS_AT = 4
const ADDITIONAL_COUNT_AT = 10
/** Type, class, TTL and data length. */
const RECORD_FIELDS_BYTES = 10

interface Opt {
  /** The offsets of the record, of its fields after the name, and of its end. */
  from: number
  fieldsAt: number
  to: number
  isLast: boolean
}

/** A well-formed message whose OPT record can be replaced. One with a signature is never changed. */
export class ForwardedMessage {
  readonly bytes: Uint8Array
  readonly message: Message
  readonly #opt: Opt | undefined
  readonly #isSigned: boolean
  /** The offset after the last record, and the number of additional records that are really there. */
  readonly #end: number
  readonly #additionals: number

  /** @throws DnsError */
  constructor(bytes: Uint8Array) {
    this.bytes = bytes
    const message = decodeMessage(bytes)
    this.message = message
    const reader: Reader = { bytes, at: HEADER_BYTES }
    for (const _ of message.questions) {
      readName(reader)
      reader.at += 4
    }
    const before = message.answers.length + message.authority.length
    const declared = before + u16(bytes, ADDITIONAL_COUNT_AT)
    let count = 0
    let type = 0
    for (; count < declared && reader.at < bytes.length; count++) {
      const from = reader.at
      readName(reader)
      const fieldsAt = reader.at
      type = u16(bytes, fieldsAt)
      reader.at += RECORD_FIELDS_BYTES + u16(bytes, fieldsAt + 8)
      if (this.#opt !== undefined) this.#opt.isLast = false
      if (type === TYPE.OPT && count >= before) this.#opt = { from, fieldsAt, to: reader.at, isLast: true }
    }
    this.#isSigned = count > before && SIGNATURE_TYPES.has(type)
    this.#end = Math.min(reader.at, bytes.length)
    this.#additionals = count - before
  }

  /** The upper eight bits of the response code. */
  get extendedRcode(): number {
    return this.#opt === undefined ? 0 : this.bytes[this.#opt.fieldsAt + 4]!
  }

  /** RFC 8914. */
  get hasExtendedError(): boolean {
    return this.#options().some((option) => u16(option, 0) === OPTION_EXTENDED_ERROR)
  }

  withoutHopOptions(): Uint8Array {
    const all = this.#options()
    const kept = all.filter((option) => !HOP_OPTIONS.has(u16(option, 0)))
    if (this.#opt === undefined || kept.length === all.length) return this.bytes
    const { fieldsAt } = this.#opt
    return this.#withOpt(optRecord(this.bytes.subarray(fieldsAt + 2, fieldsAt + 8), kept))
  }

  withoutEdns(): Uint8Array {
    return this.#opt === undefined ? this.bytes : this.#withOpt(undefined)
  }

  /** A response has an OPT record exactly if its query has one (RFC 6891 section 7). */
  asResponseTo({ message: { edns } }: ForwardedMessage): Uint8Array {
    if (edns === undefined) return this.withoutEdns()
    if (this.#opt !== undefined) return this.withoutHopOptions()
    return this.#withOpt(optRecord(Uint8Array.of(edns.udpSize >>> 8, edns.udpSize, 0, 0, 0, 0), []))
  }

  /** Each with its code and length. The options of other EDNS versions have an unknown format. */
  #options(): Uint8Array[] {
    if (this.#opt === undefined || this.message.edns?.version !== undefined) return []
    const options: Uint8Array[] = []
    for (let at = this.#opt.fieldsAt + RECORD_FIELDS_BYTES; at < this.#opt.to; at += options.at(-1)!.length)
      options.push(this.bytes.subarray(at, at + 4 + u16(this.bytes, at + 2)))
    return options
  }

  #withOpt(record: Uint8Array | undefined): Uint8Array {
    if (this.#isSigned) return this.bytes
    const opt = this.#opt
    const { edns: _, ...plain } = this.message
    // The names after an OPT record may point to each other, so they cannot be moved as they are.
    const isMoved = opt !== undefined && !opt.isLast
    const rest = isMoved ? attempt(() => encodeMessage(plain)) : this.bytes.subarray(0, opt?.from ?? this.#end)
    if (rest === undefined) return this.bytes
    const others = isMoved ? plain.additional.length : this.#additionals - (opt === undefined ? 0 : 1)
    const edited = Buffer.concat(record === undefined ? [rest] : [rest, record])
    // A truncated message may declare records that it lacks.
    const counts = [plain.questions.length, plain.answers.length, plain.authority.length, others + (record ? 1 : 0)]
    for (const [i, count] of counts.entries()) put16(edited, COUNTS_AT + 2 * i, count)
    return edited
  }
}

/** @param fields the UDP size, extended response code, version and flags */
function optRecord(fields: Uint8Array, options: Uint8Array[]): Uint8Array {
  const record = Buffer.concat([Uint8Array.of(0, 0, TYPE.OPT), fields, new Uint8Array(2), ...options])
  put16(record, RECORD_FIELDS_BYTES - 1, record.length - RECORD_FIELDS_BYTES - 1)
  return record
}

const u16 = (bytes: Uint8Array, at: number): number => (bytes[at]! << 8) | bytes[at + 1]!

function put16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 8
  bytes[at + 1] = value
}
