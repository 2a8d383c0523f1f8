/** Reads and writes the subset of DER (X.690) that certificates and CSRs use. Input is untrusted. */
import { certificateBlocks } from '../../base/text/pem.ts'

export const SEQUENCE = 0x30
export const SET = 0x31
export const BOOLEAN = 0x01
export const INTEGER = 0x02
export const BITS = 0x03
export const OCTETS = 0x04
export const OBJECT_ID = 0x06
const UTC_TIME = 0x17
const GENERALIZED_TIME = 0x18

export interface Value {
  tag: number
  body: Buffer
  /** The full encoding, including tag and length. */
  raw: Buffer
}

export function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  const digits: number[] = []
  for (let rest = length; rest > 0; rest >>>= 8) digits.unshift(rest & 0xff)
  const head = length < 0x80 ? [tag, length] : [tag, 0x80 + digits.length, ...digits]
  return Buffer.concat([Buffer.from(head), ...parts])
}

/**
 * Splits consecutive values.
 * @returns undefined for anything but DER with one-byte tags and minimal lengths below 16 MB
 */
export function valuesOf(bytes: Buffer): Value[] | undefined {
  const found: Value[] = []
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at]!
    let from = at + 2
    let length = bytes[at + 1]
    if (length === undefined || (tag & 0x1f) === 0x1f) return undefined
    if (length >= 0x80) {
      const digits = length - 0x80
      if (digits < 1 || digits > 3 || from + digits > bytes.length || bytes[from] === 0) return undefined
      length = bytes.readUIntBE(from, digits)
      if (length < 0x80) return undefined
      from += digits
    }
    if (from + length > bytes.length) return undefined
    found.push({ tag, body: bytes.subarray(from, from + length), raw: bytes.subarray(at, from + length) })
    at = from + length
  }
  return found
}

export class DerError extends Error {
  override name = 'DerError'
}

/** @param what names the field in the error. @throws DerError unless the value is present and has the tag */
export function bodyOf(value: Value | undefined, tag: number, what: string): Buffer {
  if (value?.tag !== tag) throw new DerError(`malformed ${what}`)
  return value.body
}

/** The members of a constructed value. @throws DerError */
export function membersOf(value: Value | undefined, what: string, tag = SEQUENCE): Value[] {
  const members = valuesOf(bodyOf(value, tag, what))
  if (members === undefined) throw new DerError(`malformed ${what}`)
  return members
}

/** @throws DerError unless the bytes are exactly one value */
export function onlyValue(bytes: Buffer, what: string): Value {
  const values = valuesOf(bytes)
  if (values?.length !== 1) throw new DerError(`malformed ${what}`)
  return values[0]!
}

/** An object identifier, as the hexadecimal form of its encoding. @throws DerError */
export function oidOf(value: Value | undefined, what: string): string {
  const body = bodyOf(value, OBJECT_ID, what)
  let arc = 0
  for (const byte of body) {
    if (arc === 0 && byte === 0x80) throw new DerError(`malformed ${what}`)
    arc = byte < 0x80 ? 0 : arc + 1
  }
  if (body.length === 0 || arc !== 0) throw new DerError(`malformed ${what}`)
  return body.toString('hex')
}

/** The two's complement bytes of a minimally encoded integer. @throws DerError */
export function integerBytesOf(value: Value | undefined, what: string, tag = INTEGER): Buffer {
  const body = bodyOf(value, tag, what)
  const isPadded = body.length > 1 && body[0] === (body[1]! < 0x80 ? 0 : 0xff)
  if (body.length === 0 || isPadded) throw new DerError(`malformed ${what}`)
  return body
}

/** A non-negative integer below 2^31. @throws DerError */
export function countOf(value: Value | undefined, what: string, tag = INTEGER): number {
  const body = integerBytesOf(value, what, tag)
  if (body.length > 4 || body[0]! >= 0x80) throw new DerError(`malformed ${what}`)
  return body.readUIntBE(0, body.length)
}

/** @throws DerError */
export function booleanOf(value: Value | undefined, what: string): boolean {
  const body = bodyOf(value, BOOLEAN, what)
  if (body.length !== 1 || (body[0] !== 0 && body[0] !== 0xff)) throw new DerError(`malformed ${what}`)
  return body[0] !== 0
}

/** The content of a bit string that consists of whole bytes. @throws DerError */
export function bitBytesOf(value: Value | undefined, what: string): Buffer {
  const body = bodyOf(value, BITS, what)
  if (body[0] !== 0) throw new DerError(`malformed ${what}`)
  return body.subarray(1)
}

/** Milliseconds since 1970, from either time format of RFC 5280. @throws DerError */
export function timeOf(value: Value | undefined): number {
  const text = value?.body.toString('latin1') ?? ''
  const full = value?.tag === UTC_TIME ? `${text < '50' ? '20' : '19'}${text}` : text
  const iso = full.replace(/^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6.000Z')
  const date = new Date(iso)
  const isTime = value?.tag === UTC_TIME || value?.tag === GENERALIZED_TIME
  // The round trip rejects dates such as February 30.
  if (!isTime || iso === full || date.toJSON() !== iso) throw new DerError('malformed time')
  return date.getTime()
}

/** Encodes a positive integer. */
export function integer(value: bigint): Buffer {
  const hex = value.toString(16)
  const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
  return der(INTEGER, ...(bytes[0]! >= 0x80 ? [Buffer.of(0)] : []), bytes)
}

/** Encodes a time in whole seconds. RFC 5280 requires UTCTime before 2050 and GeneralizedTime from then on. */
export function encodeTime(ms: number): Buffer {
  const text = `${new Date(ms).toISOString().replace(/\.\d+|[-:T]/g, '')}`
  return text < '2050' ? der(UTC_TIME, Buffer.from(text.slice(2))) : der(GENERALIZED_TIME, Buffer.from(text))
}

export function pem(kind: string, bytes: Buffer): string {
  const lines = bytes.toString('base64').match(/.{1,64}/g) ?? []
  return `-----BEGIN ${kind}-----\n${lines.join('\n')}\n-----END ${kind}-----\n`
}

/** The DER of each certificate in a PEM bundle. Other blocks and text between blocks are skipped. */
export function certificatesIn(text: string): Buffer[] {
  return certificateBlocks(text).map(({ body }) => Buffer.from(body, 'base64'))
}
