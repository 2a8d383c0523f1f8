/**
 * Reads a file of LMDB: the main database of the newest transaction, in the order of its keys, which are numbers. Older
 * versions kept the Raft log so, by the npm package `lmdb`, whose LMDB has a format of its own (data version 2).
 *
 * Nothing in the file is trusted. Every page and record is held against the bounds of its surroundings, so a damaged file
 * ends in a `LmdbFault`, not in a loop or a crash. What a record says is for the reader's owner to check.
 *
 * Little-endian. A page begins with u64 its number, u64 transaction, u16, u16 flags, and u16 end of its pointers and u16
 * begin of its nodes, both counted from behind this header. The first two pages are headers of the whole, written in turn.
 */
import { Buffer } from 'node:buffer'
import { closeSync, openSync, readSync } from 'node:fs'
import { openPageFile, wholeAt } from '../disk/page-file.ts'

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
/** The root of a database that has no records: 2^64 - 1, as a double. */
const NO_PAGE = 2 ** 64

/** u32 length of the data (of a branch: a page's number, together with the next), u16 flags, u16 length of the key. */
const NODE_HEADER_BYTES = 8
/** The data lie on pages of their own: u64 the first, u64 transaction, u64 how many. */
const NODE_ELSEWHERE = 1
const ELSEWHERE_BYTES = 24

export class LmdbFault extends Error {
  override name = 'LmdbFault'
}

export interface LmdbFile {
  /** Values may share memory, and stay as they are. @param from keys below it are left out @throws LmdbFault */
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

/** @throws LmdbFault when it is no such file, or what the system says */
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
  // Each transaction writes the one of them that the last did not. Were its number damaged, the one before would pass for
  // the newest, and what was written last would be missing.
  const apart = Math.abs(first.txn - second.txn)
  if (apart !== 1 && !(apart === 0 && first.txn === 0)) throw new LmdbFault('its first pages do not go together')
  return second.txn > first.txn ? second : first
}

function headerAt(fd: number, at: number): Header {
  const page = Buffer.alloc(META_BYTES)
  const whole = readSync(fd, page, 0, META_BYTES, at) === META_BYTES
  if (!whole || page.readUInt32LE(META.magic) !== MAGIC || (page.readUInt16LE(FLAGS_AT) & PAGE.meta) === 0) {
    throw new LmdbFault('its first pages are not those of a log')
  }
  const version = page.readUInt16LE(META.version)
  if (version !== DATA_VERSION) throw new LmdbFault(`it has data version ${version}, not ${DATA_VERSION}`)
  const pageSize = page.readUInt32LE(META.pageSize)
  const header = {
    pageSize,
    depth: page.readUInt16LE(META.depth),
    records: wholeAt(page, META.records),
    root: wholeAt(page, META.root),
    lastPage: wholeAt(page, META.lastPage),
    txn: wholeAt(page, META.txn),
  }
  if (!PAGE_SIZES.has(pageSize)) throw new LmdbFault(`its pages cannot have ${pageSize} bytes`)
  return header
}

interface Pages {
  page(number: number): Buffer
  /** What lies on `count` pages, as one. */
  run(number: number, count: number): Buffer
}

function makePages(fd: number, { pageSize, lastPage }: Header): Pages {
  const file = openPageFile(fd, pageSize, () => new LmdbFault('it is cut short'))

  function place(number: number, count: number): number {
    if (number < 2 || count < 1 || number + count - 1 > lastPage) throw new LmdbFault(`it refers to page ${number}`)
    if ((number + count) * pageSize > file.size) throw new LmdbFault('it is cut short')
    return number * pageSize
  }

  function checked(page: Buffer, number: number): Buffer {
    if (wholeAt(page, 0) !== number) throw new LmdbFault(`page ${number} is not what was written`)
    return page
  }

  return {
    page: (number) => checked(file.page(place(number, 1)), number),
    run: (number, count) => checked(file.read(place(number, count), count * pageSize), number),
  }
}

/** A page on the way down, and which of its nodes comes next. */
interface Step {
  number: number
  page: Buffer
  next: number
  nodes: number
}

function* walk(pages: Pages, header: Header, from: number): Generator<{ key: number; value: Uint8Array }> {
  const { depth, records, root } = header
  if (root === NO_PAGE && records === 0) return
  const path: Step[] = [enter(pages, root, depth === 1)]
  // Each transaction writes the record of the vote, and with it the pages above.
  if (wholeAt(path[0]!.page, TXN_AT) !== header.txn) throw new LmdbFault('its first pages do not go with the others')
  let before = -1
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
      // A branch's node has the lowest key of what is below it. The first has none.
      const beyond = step.next < step.nodes ? keyAt(page, nodeAt(step, step.next), number) : Number.POSITIVE_INFINITY
      if (beyond <= from) skipped = true
      else {
        const child = page.readUInt32LE(at) + page.readUInt16LE(at + 4) * 2 ** 32
        path.push(enter(pages, child, path.length + 1 === depth))
      }
      continue
    }
    const key = keyAt(page, at, number)
    if (key <= before) throw new LmdbFault(`page ${number} is out of order`)
    before = key
    if (++count > records) throw new LmdbFault('it has more records than it says')
    if (key >= from) yield { key, value: valueAt(pages, step, at) }
  }
  if (!skipped && count < records) throw new LmdbFault('it has fewer records than it says')
}

function enter(pages: Pages, number: number, isLeaf: boolean): Step {
  const page = pages.page(number)
  const end = page.readUInt16LE(POINTERS_END_AT)
  const room = page.length - PAGE_HEADER_BYTES
  const kind = page.readUInt16LE(FLAGS_AT) & (PAGE.branch | PAGE.leaf | PAGE.overflow | PAGE.meta)
  const fits = end > 0 && end % 2 === 0 && end <= page.readUInt16LE(NODES_AT) && page.readUInt16LE(NODES_AT) <= room
  if (kind !== (isLeaf ? PAGE.leaf : PAGE.branch) || !fits) throw new LmdbFault(`page ${number} makes no sense`)
  return { number, page, next: 0, nodes: end / 2 }
}

/** @returns where the node begins; its header and its key are within the page */
function nodeAt({ number, page }: Step, n: number): number {
  const at = PAGE_HEADER_BYTES + page.readUInt16LE(PAGE_HEADER_BYTES + 2 * n)
  const fits = at + NODE_HEADER_BYTES <= page.length
  if (!fits || at + NODE_HEADER_BYTES + page.readUInt16LE(at + 6) > page.length) {
    throw new LmdbFault(`page ${number} makes no sense`)
  }
  return at
}

function valueAt(pages: Pages, { number, page }: Step, node: number): Uint8Array {
  const length = page.readUInt32LE(node)
  const flags = page.readUInt16LE(node + 4)
  const at = node + NODE_HEADER_BYTES + page.readUInt16LE(node + 6)
  if (at + (flags === NODE_ELSEWHERE ? ELSEWHERE_BYTES : length) > page.length || flags > NODE_ELSEWHERE) {
    throw new LmdbFault(`page ${number} makes no sense`)
  }
  if (flags === 0) return page.subarray(at, at + length)
  const run = pages.run(wholeAt(page, at), wholeAt(page, at + 16))
  const isWhole = (run.readUInt16LE(FLAGS_AT) & PAGE.overflow) !== 0 && PAGE_HEADER_BYTES + length <= run.length
  if (!isWhole) throw new LmdbFault(`page ${wholeAt(page, at)} makes no sense`)
  return run.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + length)
}

const KEY_BYTES_MAX = 9
const padded = Buffer.alloc(KEY_BYTES_MAX)

/**
 * A number as the npm package `ordered-binary` writes it: four bits that say so (1), then the 64 of a double, big-endian,
 * without the zeros at their end.
 */
function keyAt(page: Buffer, node: number, number: number): number {
  const length = page.readUInt16LE(node + 6)
  const at = node + NODE_HEADER_BYTES
  if (length > KEY_BYTES_MAX || length === 0 || page[at]! >>> 4 !== 1) {
    throw new LmdbFault(`page ${number} has a key that is no number`)
  }
  padded.fill(0)
  page.copy(padded, 0, at, at + length)
  const high = (padded.readUInt32BE(0) << 4) | (padded[4]! >>> 4)
  const low = (padded.readUInt32BE(4) << 4) | (padded[8]! >>> 4)
  padded.writeInt32BE(high, 0)
  padded.writeInt32BE(low, 4)
  return padded.readDoubleBE(0)
}
