/**
 * DNS message types and constants, shared by the resolver and the codec. See RFC 1035 section 4 and RFC 6891 (EDNS).
 *
 * A domain name is a string in presentation format (RFC 1035 section 5.1, RFC 4343): each label is followed by a dot,
 * the root is ".", and special bytes are escaped as `\X` or `\DDD`. The mapping between wire names and strings is
 * therefore one-to-one.
 */
export const TYPE = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  PTR: 12,
  TXT: 16,
  AAAA: 28,
  SRV: 33,
  DS: 43,
  OPT: 41,
  AXFR: 252,
  ANY: 255,
} as const

export const CLASS_IN = 1

export const RCODE = {
  success: 0,
  formatError: 1,
  serverFailure: 2,
  nameError: 3,
  notImplemented: 4,
  refused: 5,
} as const

/** Bits of the header's second word (RFC 1035 section 4.1.1, RFC 2535 section 6.1). */
export const FLAG = {
  response: 0x8000,
  authoritative: 0x0400,
  truncated: 0x0200,
  recursionDesired: 0x0100,
  recursionAvailable: 0x0080,
  zero: 0x0040,
  authenticData: 0x0020,
  checkingDisabled: 0x0010,
} as const

/** UDP response size limit for clients without EDNS (RFC 1035 section 4.2.1). */
export const UDP_SIZE_DEFAULT = 512
/** Maximum size with a 16-bit length, as in TCP and EDNS. */
export const MESSAGE_BYTES_MAX = 65535

export interface Question {
  /** The name with its original case. */
  name: string
  type: number
  class: number
}

interface RecordHead {
  name: string
  /** Seconds, 32 bits. */
  ttl: number
}

export type ARecord = RecordHead & { type: 'A' /** Unsigned, 32 bits. */; address: number }
export type AAAARecord = RecordHead & { type: 'AAAA' /** 16 bytes. */; address: Uint8Array }
export type TargetRecord = RecordHead & { type: 'CNAME' | 'NS' | 'PTR'; target: string }
export type SRVRecord = RecordHead & { type: 'SRV'; priority: number; weight: number; port: number; target: string }
/** Character strings with one JavaScript character per byte. The codec splits them at 255 bytes. */
export type TXTRecord = RecordHead & { type: 'TXT'; texts: string[] }
export type SOARecord = RecordHead & {
  type: 'SOA'
  nameserver: string
  mailbox: string
  serial: number
  refresh: number
  retry: number
  expire: number
  minimum: number
}
/** A record of a type or class that is not parsed, with its raw data. */
export type OtherRecord = RecordHead & { type: 'other'; typeNumber: number; class: number; data: Uint8Array }

export type Resource = ARecord | AAAARecord | TargetRecord | SRVRecord | TXTRecord | SOARecord | OtherRecord

export const typeNumber = (record: Resource): number =>
  record.type === 'other' ? record.typeNumber : TYPE[record.type]

/** EDNS client subnet (RFC 7871). */
export interface ClientSubnet {
  /** Address family: 1 for IPv4, 2 for IPv6. It can be 0 only if the netmask is 0. */
  family: number
  sourceNetmask: number
  scopeNetmask: number
  /** 4 or 16 bytes; empty for family 0. */
  address: Uint8Array
}

/** The fields of the OPT pseudo-record that we use. */
export interface Edns {
  udpSize: number
  subnet?: ClientSubnet
  /** The info code of an extended DNS error (RFC 8914). It is only written. */
  extendedError?: number
  /** Absent for version 0, the only one defined. It is only read. */
  version?: number
  /** The upper eight bits of the response code. It is only written. */
  extendedRcode?: number
}

/** The response code 16, BADVERS, as an `extendedRcode`. */
export const BAD_VERSION = 1
export const STALE_ANSWER = 3
/** Encoded size of the extended error option, without a text. */
export const EXTENDED_ERROR_BYTES = 6

/** Encoded size of the OPT record, including its options. */
export function ednsBytes(edns: Edns | undefined): number {
  if (edns === undefined) return 0
  const subnetBytes = edns.subnet === undefined ? 0 : 8 + Math.ceil(edns.subnet.sourceNetmask / 8)
  return 11 + subnetBytes + (edns.extendedError === undefined ? 0 : EXTENDED_ERROR_BYTES)
}

/** A complete message. The OPT record is held in `edns`, and encoded as the last additional record. */
export interface Message {
  id: number
  /** The header's second word: flags, opcode (bits 11 to 14) and response code (bits 0 to 3). */
  flags: number
  questions: Question[]
  answers: Resource[]
  authority: Resource[]
  additional: Resource[]
  edns?: Edns
}

export const opcodeOf = (flags: number): number => (flags >>> 11) & 0xf
export const rcodeOf = (flags: number): number => flags & 0xf

/** Whether a response tells if the name exists, so that no other server need be asked. */
export function isConclusive(flags: number): boolean {
  return rcodeOf(flags) === RCODE.success || rcodeOf(flags) === RCODE.nameError
}

const RCODE_TEXTS = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']
export const rcodeText = (flags: number): string => RCODE_TEXTS[rcodeOf(flags)] ?? `RCODE${rcodeOf(flags)}`

/** The types that we answer, and others that clients commonly ask for. */
const TYPE_TEXTS = new Map<number, string>(
  Object.entries({ ...TYPE, MX: 15, NAPTR: 35, SVCB: 64, HTTPS: 65, CAA: 257 }).map(([text, type]) => [type, text]),
)
/** Other types have the generic form of RFC 3597. */
export const typeText = (type: number): string => TYPE_TEXTS.get(type) ?? `TYPE${type}`
