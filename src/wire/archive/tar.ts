/**
 * Minimal POSIX ustar support (IEEE 1003.1, pax) for Consul's snapshot archives and for release packages. It builds
 * headers, and reads archives incrementally, buffering only one header. The reader takes what common tar programs write
 * for regular files, skips directories, and rejects links. No name from an archive is ever used as a path on disk.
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
/** Limit of all that the reader does not yield: directories, extended headers, and the zeros after the end marker. */
const OVERHEAD_BYTES_MAX = 4 << 20
/** GNU's format has another magic, and no prefix field. */
const POSIX_MAGIC = 'ustar\x0000'

export class TarError extends Error {
  override name = 'TarError'
}

/** Entries whose content describes the next entry, or the whole archive. */
const EXTENSIONS = { pax: 0x78, paxGlobal: 0x67, gnuLongName: 0x4c }
const TYPES = { file: 0x30, link: 0x32, folder: 0x35, pax: EXTENSIONS.pax }

export interface TarFile {
  /** ASCII, at most 100 characters, or 255 if a slash allows splitting it into prefix and name. */
  name: string
  /** Defaults to a regular file. `link` is a symbolic link, and `pax` holds attributes of the next entry. */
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
  out.write(POSIX_MAGIC, MAGIC_AT, 'latin1')
  const sum = checksum(out).toString(8).padStart(6, '0')
  out.write(`${sum}\0 `, CHECKSUM[0], 'latin1')
  return out
}

/** The zeros that pad a file to a block boundary. */
export function tarPadding(size: number): Uint8Array {
  return ZEROS.subarray(0, (BLOCK - (size % BLOCK)) % BLOCK)
}

export type TarPart =
  { kind: 'file'; name: string; size: number } | { kind: 'data'; bytes: Uint8Array } | { kind: 'end' }

export class TarReader {
  #header = Buffer.alloc(BLOCK)
  #held = 0
  /** Remaining bytes of the current file. */
  #left = 0
  #padding = 0
  #zeroBlocks = 0
  #overhead = 0
  /** The extended header that is being read. */
  #extension: { type: number; content: Buffer } | undefined
  /** What extended headers have said about the next entry. */
  #overrides: Overrides = {}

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
        if (this.#extension === undefined) yield { kind: 'data', bytes }
        else this.#extend(this.#extension, bytes)
      } else if (this.#padding > 0) {
        const skipped = Math.min(this.#padding, chunk.length - at)
        this.#padding -= skipped
        at += skipped
      } else if (this.#zeroBlocks === 2) {
        // tar pads an archive to a whole record, 10 KiB by default.
        this.#addOverhead(chunk.length - at)
        if (chunk.subarray(at).some((byte) => byte !== 0)) throw new TarError('unread uncompressed bytes remain')
        return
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
    const type = header[TYPE_AT]!
    if (Object.values(EXTENSIONS).includes(type)) {
      const size = sizeOf(header)
      this.#addOverhead(BLOCK + size)
      if (size > 0) this.#extension = { type, content: Buffer.alloc(size) }
      this.#expect(size)
      return undefined
    }
    const { name = nameOf(header), size = sizeOf(header) } = this.#overrides
    this.#overrides = {}
    const isFile = type === TYPES.file || type === 0
    // The oldest format marks a directory only by its name.
    if (type === TYPES.folder || (isFile && size === 0 && name.endsWith('/'))) {
      this.#addOverhead(BLOCK)
      return undefined
    }
    if (!isFile) throw new TarError(`${JSON.stringify(name)} is not a regular file`)
    this.#expect(size)
    return { kind: 'file', name, size }
  }

  #expect(size: number): void {
    this.#left = size
    this.#padding = tarPadding(size).length
  }

  #extend({ type, content }: { type: number; content: Buffer }, bytes: Uint8Array): void {
    content.set(bytes, content.length - this.#left - bytes.length)
    if (this.#left > 0) return
    this.#extension = undefined
    if (type === EXTENSIONS.pax) Object.assign(this.#overrides, paxOverrides(content))
    if (type === EXTENSIONS.gnuLongName) this.#overrides.name = textAt(content, [0, content.length])
  }

  #addOverhead(bytes: number): void {
    this.#overhead += bytes
    if (this.#overhead > OVERHEAD_BYTES_MAX)
      throw new TarError(`more than ${OVERHEAD_BYTES_MAX} bytes of directories, extended headers and padding`)
  }
}

interface Overrides {
  name?: string
  size?: number
}

/** Parses records of the form "LENGTH KEY=VALUE\n", where the length is that of the whole record. */
function paxOverrides(content: Buffer): Overrides {
  const text = content.toString('latin1')
  const overrides: Overrides = {}
  for (let at = 0; at < text.length;) {
    const space = text.indexOf(' ', at)
    const end = at + decimal(text.slice(at, space))
    const equals = text.indexOf('=', space)
    if (space < 0 || equals < 0 || equals >= end || text[end - 1] !== '\n') throw invalid()
    const [key, value] = [text.slice(space + 1, equals), text.slice(equals + 1, end - 1)]
    if (key === 'path') overrides.name = value
    if (key === 'size') overrides.size = decimal(value)
    at = end
  }
  return overrides
}

function decimal(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw invalid()
  return Number(text)
}

function nameOf(header: Buffer): string {
  const isPosix = header.toString('latin1', MAGIC_AT, MAGIC_AT + POSIX_MAGIC.length) === POSIX_MAGIC
  const prefix = isPosix ? textAt(header, PREFIX) : ''
  return prefix === '' ? textAt(header, NAME) : `${prefix}/${textAt(header, NAME)}`
}

/** From 8 GiB, GNU tar writes the size in binary, after the byte 0x80. */
function sizeOf(header: Buffer): number {
  const field = header.subarray(SIZE[0], SIZE[0] + SIZE[1])
  const size = field[0] === 0x80 ? field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0) : numberAt(header, SIZE)
  if (size === undefined || !Number.isSafeInteger(size)) throw invalid()
  return size
}

function invalid(): TarError {
  return new TarError('archive/tar: invalid tar header')
}

function octal(out: Buffer, [at, length]: readonly [number, number], value: number): void {
  out.write(`${value.toString(8).padStart(length - 1, '0')}\0`, at, 'latin1')
}

/** Parses an octal field. Returns undefined for anything else. */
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
