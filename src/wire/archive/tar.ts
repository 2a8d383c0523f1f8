/**
 * Tar archives of regular files, through the library `tar`: Consul's snapshots, `consul debug` and release packages. The
 * reader adds what Consul demands of an archive's end. No name from an archive is ever used as a path on disk.
 */
import { Header, Parser } from 'tar/core'
import { messageOf } from '../../base/message-of.ts'

const BLOCK = 512
/** The end-of-archive marker. It is exactly two zero blocks, because Consul rejects archives with further padding. */
export const TAR_END = new Uint8Array(2 * BLOCK)
/** Limit of all that the reader does not yield: directories, extended headers, and the zeros after the end marker. */
const OVERHEAD_BYTES_MAX = 4 << 20
const TYPES = { file: 'File', link: 'SymbolicLink', folder: 'Directory', pax: 'ExtendedHeader' } as const

export class TarError extends Error {
  override name = 'TarError'
}

export interface TarFile {
  /** At most 100 bytes, or 255 if a slash allows splitting it into prefix and name. */
  name: string
  /** Defaults to a regular file. `link` is a symbolic link, and `pax` holds attributes of the next entry. */
  type?: keyof typeof TYPES
  /** The link's target, at most 100 bytes. */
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
export function tarHeader({ name, type = 'file', link, size, mode, mtime, uid = 0, gid = 0 }: TarFile): Uint8Array {
  const header = new Header({
    path: name,
    type: TYPES[type],
    linkpath: link,
    size,
    mode,
    mtime: new Date(mtime * 1000),
    uid,
    gid,
  })
  const block = new Uint8Array(BLOCK)
  header.encode(block)
  if (header.cut) throw new TarError(`${name}: name too long for a tar header`)
  return block
}

/** The zeros that pad a file to a block boundary. */
export function tarPadding(size: number): Uint8Array {
  return TAR_END.subarray(0, (BLOCK - (size % BLOCK)) % BLOCK)
}

export type TarPart = { kind: 'file'; name: string; size: number } | { kind: 'data'; bytes: Uint8Array }

/** Reads an archive incrementally. It skips directories, and rejects links. */
export class TarReader {
  readonly #parser = new Parser({ strict: true })
  #bytes = 0
  /** Of the files so far, with their headers and padding. */
  #fileBytes = 0
  /** The library stops at the first zero block, and ignores what follows. */
  #hasEnded = false;

  /** @throws TarError, after which nothing more can be read */
  *push(chunk: Uint8Array): Generator<TarPart> {
    this.#bytes += chunk.length
    if (!this.#hasEnded) yield* this.#parse(chunk)
    if (this.#bytes - this.#fileBytes > OVERHEAD_BYTES_MAX) {
      throw new TarError(`more than ${OVERHEAD_BYTES_MAX} bytes of directories, extended headers and padding`)
    }
    // tar pads an archive with zeros to a whole record, 10 KiB by default.
    const trailing = this.#hasEnded ? Math.min(this.#bytes - this.#parser.offset, chunk.length) : 0
    if (chunk.subarray(chunk.length - trailing).some((byte) => byte !== 0)) {
      throw new TarError('unread uncompressed bytes remain')
    }
  }

  /**
   * Call at the end of the input.
   * @throws TarError if the archive is incomplete
   */
  finish(): void {
    if (!this.#hasEnded || this.#bytes - this.#parser.offset < BLOCK) throw new TarError('unexpected EOF')
  }

  *#parse(chunk: Uint8Array): Generator<TarPart> {
    this.#parser.push(chunk)
    for (let event = this.#next(); event !== undefined; event = this.#next()) {
      if (event.type === 'end') this.#hasEnded = true
      if (event.type === 'body') yield { kind: 'data', bytes: event.data }
      if (event.type !== 'entry' || event.entry.type === 'Directory') continue
      const { path: name, size, type } = event.entry
      if (type !== 'File' && type !== 'OldFile') throw new TarError(`${JSON.stringify(name)} is not a regular file`)
      this.#fileBytes += BLOCK + size + tarPadding(size).length
      yield { kind: 'file', name, size }
    }
  }

  #next() {
    try {
      return this.#parser.next()
    } catch (error) {
      throw new TarError(`archive/tar: invalid tar header: ${messageOf(error)}`, { cause: error })
    }
  }
}
