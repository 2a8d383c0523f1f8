/**
 * Minimal POSIX ustar support (IEEE 1003.1, pax) for Consul's snapshot archives and for release packages. It builds
 * headers, and reads archives incrementally, buffering only one header. The reader rejects links, directories and
 * extended headers, and no name from an archive is ever used as a path on disk.
 */
import { Buffer } from 'node:buffer'

const BLOCK = 512
/** The end-of-archive marker. It is exactly two zero blocks, because Consul rejects archives with further padding. */
export const TAR_END = new Uint8Array(2 * BLOCK)
const ZEROS = new Uint8Array(BLOCK)

/** Header fields, as offset and length. */
const NAME = [0, 100] as const
const MODE = [100, 8] as const
const UID = [108, 8] as const
const GID = [116, 8] as const
const SIZE = [124, 12] as const
const MTIME = [136, 12] as const
const CHECKSUM = [148, 8] as const
const TYPE_AT = 156
const LINK = [157, 100] as const
const MAGIC_AT = 257
const PREFIX = [345, 155] as const

/** The largest file size that fits the header's eleven octal digits. */
const SIZE_MAX = 8 ** 11 - 1

export class TarError extends Error {
  override name = 'TarError'
}

const TYPES = { file: 0x30, link: 0x32, folder: 0x35 }

export interface TarFile {
  /** ASCII, at most 100 characters, or 255 if a slash allows splitting it into prefix and name. */
  name: string
  /** Defaults to a regular file. `link` is a symbolic link. */
  type?: keyof typeof TYPES
  /** The link's target, at most 100 characters. */
  link?: string
  size: number
  mode: number
  /** Unix time in seconds. */
  mtime: number
  /** Defaults to root. */
  uid?: number
  gid?: number
}

/** @returns the header, to be followed by the content and `tarPadding` */
export function tarHeader({
  name,
  type = 'file',
  link = '',
  size,
  mode,
  mtime,
  uid = 0,
  gid = 0,
}: TarFile): Uint8Array {
  if (size > SIZE_MAX) throw new TarError(`${name}: ${size} bytes exceed the size limit of a tar header`)
  // Split a long name at the first slash that makes the remainder fit.
  const cut = name.length > NAME[1] ? name.indexOf('/', name.length - NAME[1] - 1) : -1
  if (name.length - cut - 1 > NAME[1] || cut > PREFIX[1] || cut === name.length - 1 || link.length > LINK[1]) {
    throw new TarError(`${name}: name too long for a tar header`)
  }
  const out = Buffer.alloc(BLOCK)
  out.write(name.slice(cut + 1), NAME[0], 'latin1')
  if (cut > 0) out.write(name.slice(0, cut), PREFIX[0], 'latin1')
  octal(out, MODE, mode)
  octal(out, UID, uid)
  octal(out, GID, gid)
  octal(out, SIZE, size)
  octal(out, MTIME, mtime)
  out[TYPE_AT] = TYPES[type]
  out.write(link, LINK[0], 'latin1')
  out.write('ustar\x0000', MAGIC_AT, 'latin1')
  const sum = checksum(out).toString(8).padStart(6, '0')
  out.write(`${sum}\0 `, CHECKSUM[0], 'latin1')
  return out
}

/** The zeros that pad a file to a block boundary. */
export function tarPadding(size: number): Uint8Array {
  return ZEROS.subarray(0, (BLOCK - (size % BLOCK)) % BLOCK)
}

export type TarPart =
  | { kind: 'file'; name: string; size: number }
  | { kind: 'data'; bytes: Uint8Array }
  | { kind: 'end' }

export class TarReader {
  #header = Buffer.alloc(BLOCK)
  #held = 0
  /** Remaining bytes of the current file. */
  #left = 0
  #padding = 0
  #zeroBlocks = 0

  /**
   * Call at the end of the input.
   * @throws TarError if the archive is incomplete
   */
  finish(): void {
    if (this.#zeroBlocks < 2) throw new TarError('unexpected EOF')
  }

  /** @throws TarError, after which nothing more can be read */
  *push(chunk: Uint8Array): Generator<TarPart> {
    let at = 0
    while (at < chunk.length) {
      if (this.#left > 0) {
        const bytes = chunk.subarray(at, at + this.#left)
        this.#left -= bytes.length
        at += bytes.length
        yield { kind: 'data', bytes }
      } else if (this.#padding > 0) {
        const skipped = Math.min(this.#padding, chunk.length - at)
        this.#padding -= skipped
        at += skipped
      } else if (this.#zeroBlocks === 2) {
        throw new TarError('unread uncompressed bytes remain')
      } else {
        const part = chunk.subarray(at, at + BLOCK - this.#held)
        this.#header.set(part, this.#held)
        this.#held += part.length
        at += part.length
        if (this.#held < BLOCK) return
        this.#held = 0
        const file = this.#begin()
        if (file !== undefined) yield file
      }
    }
  }

  #begin(): TarPart | undefined {
    const header = this.#header
    if (header.equals(ZEROS)) {
      this.#zeroBlocks += 1
      return this.#zeroBlocks === 2 ? { kind: 'end' } : undefined
    }
    if (this.#zeroBlocks > 0 || numberAt(header, CHECKSUM) !== checksum(header)) throw invalid()
    const size = numberAt(header, SIZE)
    if (size === undefined) throw invalid()
    const prefix = textAt(header, PREFIX)
    const name = prefix === '' ? textAt(header, NAME) : `${prefix}/${textAt(header, NAME)}`
    const type = header[TYPE_AT]!
    if (type !== 0x30 && type !== 0) throw new TarError(`${JSON.stringify(name)} is not a regular file`)
    this.#left = size
    this.#padding = tarPadding(size).length
    return { kind: 'file', name, size }
  }
}

function invalid(): TarError {
  return new TarError('archive/tar: invalid tar header')
}

function octal(out: Buffer, [at, length]: readonly [number, number], value: number): void {
  out.write(`${value.toString(8).padStart(length - 1, '0')}\0`, at, 'latin1')
}

/** Parses an octal field. Returns undefined for anything else, such as the base-256 form of very large files. */
function numberAt(header: Buffer, span: readonly [number, number]): number | undefined {
  const text = textAt(header, span).trim()
  return /^[0-7]+$/.test(text) ? Number.parseInt(text, 8) : undefined
}

function textAt(header: Buffer, [at, length]: readonly [number, number]): string {
  const field = header.subarray(at, at + length)
  const end = field.indexOf(0)
  return field.toString('latin1', 0, end < 0 ? length : end)
}

/** The sum of all header bytes, counting the checksum field as spaces. */
function checksum(header: Buffer): number {
  let sum = 0
  for (let i = 0; i < BLOCK; i++) sum += i >= CHECKSUM[0] && i < CHECKSUM[0] + CHECKSUM[1] ? 0x20 : header[i]!
  return sum
}
