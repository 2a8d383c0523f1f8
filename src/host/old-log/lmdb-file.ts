/**
 * Read-only LMDB parser: iterates over the main database of the newest transaction, whose keys are numbers. Older
 * versions stored the Raft log with the npm package `lmdb`, which uses its own variant of the format (data version 2).
 *
 * The file is untrusted. Every page and record is bounds-checked, so corruption causes an `LmdbError` rather than a
 * loop or a crash. The caller validates the content of records.
 *
 * All numbers are little-endian. A page starts with u64 page number, u64 transaction ID, u16 padding, u16 flags, u16
 * end of the pointers and u16 start of the nodes; the last two are relative to the end of this header. The first two
 * pages are meta pages, written alternately.
 */
import { Buffer } from 'node:buffer'
import { closeSync, openSync, readSync } from 'node:fs'
import { openPageFile, readUint64 } from '../disk/page-file.ts'

const PAGE_HEADER_BYTES = 24
const TXN_AT = 8
const FLAGS_AT = 18
const POINTERS_END_AT = 20
const NODES_AT = 22
const PAGE = { branch: 1, leaf: 2, overflow: 4, meta: 8 }

const META = { magic: 24, version: 28, pageSize: 48, depth: 102, records: 128, root: 136, lastPage: 144, txn: 152 }
const META_BYTES = 160
const MAGIC = 0xbeefc0de
const DATA_VERSION = 2
const PAGE_SIZES = new Set([4096, 8192, 16384, 32768, 65536])
/** The root page of an empty database: 2^64 - 1, rounded to a double. */
const NO_PAGE = 2 ** 64

/**
 * A node header: u32 data length (in a branch, the low bits of a page number), u16 flags (in a branch, the page
 * number's high bits), u16 key length.
 */
const NODE_HEADER_BYTES = 8
/** Node flag: the data is in overflow pages, referenced by u64 first page, u64 transaction ID and u64 page count. */
const NODE_BIGDATA = 1
const OVERFLOW_REF_BYTES = 24

export class LmdbError extends Error {
  override name = 'LmdbFault'
}

export interface LmdbFile {
  /**
   * Yields the records with keys from `from` on. Values may share memory, but remain valid.
   * @throws LmdbError
   */
  records(from: number): Generator<{ key: number; value: Uint8Array }>
  close(): void
}

interface Header {
  pageSize: number
  depth: number
  records: number
  root: number
  lastPage: number
  txn: number
}

/** @throws LmdbError if the file is not valid LMDB, or a system error */
export function openLmdbFile(path: string): LmdbFile {
  const fd = openSync(path, 'r')
  try {
    const header = readHeader(fd)
    return { records: (from) => walk(makePages(fd, header), header, from), close: () => closeSync(fd) }
  } catch (error) {
    closeSync(fd)
    throw error
  }
}

function readHeader(fd: number): Header {
  const first = headerAt(fd, 0)
  const second = headerAt(fd, first.pageSize)
  // Transactions alternate between the two meta pages, so their IDs differ by one. Without this check, a corrupt ID
  // could select the older page and silently lose the last write.
  const apart = Math.abs(first.txn - second.txn)
  if (apart !== 1 && !(apart === 0 && first.txn === 0)) throw new LmdbError('the meta pages are inconsistent')
  return second.txn > first.txn ? second : first
}

function headerAt(fd: number, at: number): Header {
  const page = Buffer.alloc(META_BYTES)
  const isComplete = readSync(fd, page, 0, META_BYTES, at) === META_BYTES
  if (!isComplete || page.readUInt32LE(META.magic) !== MAGIC || (page.readUInt16LE(FLAGS_AT) & PAGE.meta) === 0) {
    throw new LmdbError('invalid LMDB meta page')
  }
  const version = page.readUInt16LE(META.version)
  if (version !== DATA_VERSION)
    throw new LmdbError(`unsupported LMDB data version ${version}, expected ${DATA_VERSION}`)
  const pageSize = page.readUInt32LE(META.pageSize)
  const header = {
    pageSize,
    depth: page.readUInt16LE(META.depth),
    records: readUint64(page, META.records),
    root: readUint64(page, META.root),
    lastPage: readUint64(page, META.lastPage),
    txn: readUint64(page, META.txn),
  }
  if (!PAGE_SIZES.has(pageSize)) throw new LmdbError(`invalid page size ${pageSize}`)
  return header
}

interface Pages {
  page(number: number): Buffer
  /** Reads `count` consecutive pages. */
  run(number: number, count: number): Buffer
}

function makePages(fd: number, { pageSize, lastPage }: Header): Pages {
  const file = openPageFile(fd, pageSize, () => new LmdbError('the file is truncated'))

  function offsetOf(number: number, count: number): number {
    if (number < 2 || count < 1 || number + count - 1 > lastPage)
      throw new LmdbError(`invalid reference to page ${number}`)
    if ((number + count) * pageSize > file.size) throw new LmdbError('the file is truncated')
    return number * pageSize
  }

  function checked(page: Buffer, number: number): Buffer {
    if (readUint64(page, 0) !== number) throw new LmdbError(`page ${number} has a wrong page number`)
    return page
  }

  return {
    page: (number) => checked(file.page(offsetOf(number, 1)), number),
    run: (number, count) => checked(file.read(offsetOf(number, count), count * pageSize), number),
  }
}

/** A page on the path from the root, and the index of its next node. */
interface PathEntry {
  number: number
  page: Buffer
  next: number
  nodes: number
}

function* walk(pages: Pages, header: Header, from: number): Generator<{ key: number; value: Uint8Array }> {
  const { depth, records, root } = header
  if (root === NO_PAGE && records === 0) return
  const path: PathEntry[] = [enter(pages, root, depth === 1)]
  // Every transaction writes the hard state record (key 0), so the root page must carry the newest transaction ID.
  if (readUint64(path[0]!.page, TXN_AT) !== header.txn)
    throw new LmdbError('the meta page does not match the root page')
  let previousKey = -1
  let skipped = false
  let count = 0
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    if (step.next === step.nodes) {
      path.pop()
      continue
    }
    const { number, page } = step
    const at = nodeAt(step, step.next++)
    if (path.length < depth) {
      // A branch node holds the lowest key of its subtree, except for the first node.
      const nextKey = step.next < step.nodes ? keyAt(page, nodeAt(step, step.next), number) : Number.POSITIVE_INFINITY
      if (nextKey <= from) skipped = true
      else {
        const child = page.readUInt32LE(at) + page.readUInt16LE(at + 4) * 2 ** 32
        path.push(enter(pages, child, path.length + 1 === depth))
      }
      continue
    }
    const key = keyAt(page, at, number)
    if (key <= previousKey) throw new LmdbError(`page ${number} is out of order`)
    previousKey = key
    if (++count > records) throw new LmdbError('more records than the meta page declares')
    if (key >= from) yield { key, value: valueAt(pages, step, at) }
  }
  if (!skipped && count < records) throw new LmdbError('fewer records than the meta page declares')
}

function enter(pages: Pages, number: number, isLeaf: boolean): PathEntry {
  const page = pages.page(number)
  const end = page.readUInt16LE(POINTERS_END_AT)
  const capacity = page.length - PAGE_HEADER_BYTES
  const kind = page.readUInt16LE(FLAGS_AT) & (PAGE.branch | PAGE.leaf | PAGE.overflow | PAGE.meta)
  const fits = end > 0 && end % 2 === 0 && end <= page.readUInt16LE(NODES_AT) && page.readUInt16LE(NODES_AT) <= capacity
  if (kind !== (isLeaf ? PAGE.leaf : PAGE.branch) || !fits) throw new LmdbError(`page ${number} is corrupt`)
  return { number, page, next: 0, nodes: end / 2 }
}

/** @returns the node's offset, after checking that its header and key are within the page */
function nodeAt({ number, page }: PathEntry, n: number): number {
  const at = PAGE_HEADER_BYTES + page.readUInt16LE(PAGE_HEADER_BYTES + 2 * n)
  const fits = at + NODE_HEADER_BYTES <= page.length
  if (!fits || at + NODE_HEADER_BYTES + page.readUInt16LE(at + 6) > page.length) {
    throw new LmdbError(`page ${number} is corrupt`)
  }
  return at
}

function valueAt(pages: Pages, { number, page }: PathEntry, node: number): Uint8Array {
  const length = page.readUInt32LE(node)
  const flags = page.readUInt16LE(node + 4)
  const at = node + NODE_HEADER_BYTES + page.readUInt16LE(node + 6)
  if (at + (flags === NODE_BIGDATA ? OVERFLOW_REF_BYTES : length) > page.length || flags > NODE_BIGDATA) {
    throw new LmdbError(`page ${number} is corrupt`)
  }
  if (flags === 0) return page.subarray(at, at + length)
  const run = pages.run(readUint64(page, at), readUint64(page, at + 16))
  const isValid = (run.readUInt16LE(FLAGS_AT) & PAGE.overflow) !== 0 && PAGE_HEADER_BYTES + length <= run.length
  if (!isValid) throw new LmdbError(`page ${readUint64(page, at)} is corrupt`)
  return run.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + length)
}

const KEY_BYTES_MAX = 9
const padded = Buffer.alloc(KEY_BYTES_MAX)

/**
 * Decodes a number in the format of the npm package `ordered-binary`: a four-bit type tag (1), then a big-endian double
 * without trailing zero bytes.
 */
function keyAt(page: Buffer, node: number, number: number): number {
  const length = page.readUInt16LE(node + 6)
  const at = node + NODE_HEADER_BYTES
  if (length > KEY_BYTES_MAX || length === 0 || page[at]! >>> 4 !== 1) {
    throw new LmdbError(`page ${number} has a non-numeric key`)
  }
  padded.fill(0)
  page.copy(padded, 0, at, at + length)
  const high = (padded.readUInt32BE(0) << 4) | (padded[4]! >>> 4)
  const low = (padded.readUInt32BE(4) << 4) | (padded[8]! >>> 4)
  padded.writeInt32BE(high, 0)
  padded.writeInt32BE(low, 4)
  return padded.readDoubleBE(0)
}
