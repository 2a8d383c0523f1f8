/**
 * Reads a file of BoltDB (go.etcd.io/bbolt), in which servers of Consul have their Raft log: the newest transaction that is
 * whole, bucket by bucket, in the order of the keys. It takes no lock and writes nothing.
 *
 * Nothing in the file is trusted. Every page and record is held against the bounds of its surroundings, so a damaged file
 * ends in a `BoltFault`, not in a loop or a crash. Only the two first pages have checksums: what a record says is for the
 * reader's owner to check.
 *
 * In the byte order of the machine that wrote it, little-endian for all that Consul is built for. A page begins with u64 its
 * number, u16 flags, u16 count of its records, u32 how many pages more it takes. The heads of the records follow, each of 16
 * bytes, and say where key and value are, counted from the head itself.
 */
import { Buffer } from 'node:buffer'
import { closeSync, openSync, readSync } from 'node:fs'
import { openPageFile, wholeAt } from '../disk/page-file.ts'

const PAGE_HEADER_BYTES = 16
const FLAGS_AT = 8
const COUNT_AT = 10
const MORE_AT = 12
const PAGE = { branch: 1, leaf: 2, meta: 4 }

/** Behind the header of the first two pages, which are written in turn: u32 each, then u64. */
const META = { magic: 16, version: 20, pageSize: 24, root: 32, end: 56, txn: 64, sum: 72 }
const META_BYTES = 80
const MAGIC = 0xed0cdaed
const VERSION = 2
const PAGE_BYTES_MIN = 1024
const PAGE_BYTES_MAX = 1 << 25

const HEAD_BYTES = 16
/** A record that is a bucket: u64 its first page, u64 a counter, and where that page is 0, the page itself. */
const IS_BUCKET = 1
const BUCKET_BYTES = 16

/** A log entry is on one page with its continuation, and none is larger. */
const RUN_BYTES_MAX = 1 << 29
/** 2^64 records would fit. */
const DEPTH_MAX = 32

export class BoltFault extends Error {
  override name = 'BoltFault'
}

export interface BoltRecord {
  key: Buffer
  value: Buffer
}

export interface BoltFile {
  /** Values may share memory, and stay as they are. Nothing for a bucket that is not there. @throws BoltFault */
  records(bucket: string): Generator<BoltRecord>
  close(): void
}

/** @throws BoltFault when it is no such file, or what the system says */
export function openBoltFile(path: string): BoltFile {
  const fd = openSync(path, 'r')
  try {
    const header = readHeader(fd)
    const pages = makePages(fd, header)
    return {
      *records(name) {
        const wanted = Buffer.from(name)
        for (const { key, value, isBucket } of walk(pages, pages.page(header.root))) {
          if (isBucket && key.equals(wanted)) yield* walk(pages, firstPage(pages, value))
        }
      },
      close: () => closeSync(fd),
    }
  } catch (error) {
    closeSync(fd)
    throw error
  }
}

interface Header {
  pageSize: number
  root: number
  /** The number of the first page that was never used. */
  end: number
  txn: number
}

/** A crash can tear the page that was written last: the other one then counts, with the transaction before. */
function readHeader(fd: number): Header {
  const first = headerAt(fd, 0)
  let second = first && headerAt(fd, first.pageSize)
  for (let at = PAGE_BYTES_MIN; first === undefined && second === undefined && at <= PAGE_BYTES_MAX; at *= 2) {
    const found = headerAt(fd, at)
    if (found?.pageSize === at) second = found
  }
  const newest = [first, second].filter((each) => each !== undefined).sort((a, b) => b.txn - a.txn)[0]
  if (newest === undefined) throw new BoltFault('its first pages are damaged, or not those of a BoltDB file')
  return newest
}

function headerAt(fd: number, at: number): Header | undefined {
  const page = Buffer.alloc(META_BYTES)
  if (readSync(fd, page, 0, META_BYTES, at) !== META_BYTES) return undefined
  if (page.readUInt32LE(META.magic) !== MAGIC || page.readUInt32LE(META.version) !== VERSION) return undefined
  if (page.readBigUInt64LE(META.sum) !== fnv1a(page.subarray(META.magic, META.sum))) return undefined
  const pageSize = page.readUInt32LE(META.pageSize)
  if (pageSize < PAGE_BYTES_MIN || pageSize > PAGE_BYTES_MAX || !Number.isInteger(Math.log2(pageSize))) return undefined
  return { pageSize, root: wholeAt(page, META.root), end: wholeAt(page, META.end), txn: wholeAt(page, META.txn) }
}

function fnv1a(bytes: Uint8Array): bigint {
  let sum = 0xcbf29ce484222325n
  for (const byte of bytes) sum = BigInt.asUintN(64, (sum ^ BigInt(byte)) * 0x100000001b3n)
  return sum
}

interface Pages {
  /** With all that it takes more. */
  page(number: number): Buffer
}

function makePages(fd: number, { pageSize, end }: Header): Pages {
  const file = openPageFile(fd, pageSize, () => new BoltFault('it is cut short'))

  return {
    page(number) {
      if (number < 2 || number >= end) throw new BoltFault(`it refers to page ${number}`)
      const at = number * pageSize
      if (at + pageSize > file.size) throw new BoltFault('it is cut short')
      const page = file.page(at)
      if (wholeAt(page, 0) !== number) throw new BoltFault(`page ${number} is not what was written`)
      const bytes = (1 + page.readUInt32LE(MORE_AT)) * pageSize
      if (bytes === pageSize) return page
      if (bytes > RUN_BYTES_MAX) throw senseless(page)
      if (at + bytes > file.size) throw new BoltFault('it is cut short')
      return file.read(at, bytes)
    },
  }
}

/** Of a bucket, which may be so small that it lies within its record. */
function firstPage(pages: Pages, bucket: Buffer): Buffer {
  if (bucket.length < BUCKET_BYTES) throw new BoltFault('a bucket is cut short')
  const root = wholeAt(bucket, 0)
  if (root !== 0) return pages.page(root)
  if (bucket.length < BUCKET_BYTES + PAGE_HEADER_BYTES) throw new BoltFault('a bucket is cut short')
  return bucket.subarray(BUCKET_BYTES)
}

/** A page on the way down, and which of its records comes next. */
interface Step {
  page: Buffer
  isLeaf: boolean
  next: number
  count: number
}

/** Each leaf has a record and each record a higher key than the one before, so this ends in any file. */
function* walk(pages: Pages, root: Buffer): Generator<BoltRecord & { isBucket: boolean }> {
  const path: Step[] = [enter(root, true)]
  let before: Buffer | undefined
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    const { page, isLeaf } = step
    if (step.next === step.count) {
      path.pop()
      continue
    }
    const head = PAGE_HEADER_BYTES + HEAD_BYTES * step.next++
    if (!isLeaf) {
      if (path.length === DEPTH_MAX) throw new BoltFault('it has no end')
      path.push(enter(pages.page(wholeAt(page, head + 8)), false))
      continue
    }
    const keyAt = head + page.readUInt32LE(head + 4)
    const valueAt = keyAt + page.readUInt32LE(head + 8)
    const end = valueAt + page.readUInt32LE(head + 12)
    if (end > page.length) throw senseless(page)
    const key = page.subarray(keyAt, valueAt)
    if (before !== undefined && Buffer.compare(key, before) <= 0) {
      throw new BoltFault(`page ${wholeAt(page, 0)} is out of order`)
    }
    before = key
    yield { key, value: page.subarray(valueAt, end), isBucket: page.readUInt32LE(head) === IS_BUCKET }
  }
}

function enter(page: Buffer, isRoot: boolean): Step {
  const kind = page.readUInt16LE(FLAGS_AT)
  const count = page.readUInt16LE(COUNT_AT)
  const isLeaf = kind === PAGE.leaf
  const fits = PAGE_HEADER_BYTES + HEAD_BYTES * count <= page.length
  if (!(isLeaf || kind === PAGE.branch) || !fits || (count === 0 && !(isRoot && isLeaf))) throw senseless(page)
  return { page, isLeaf, next: 0, count }
}

function senseless(page: Buffer): BoltFault {
  return new BoltFault(`page ${wholeAt(page, 0)} makes no sense`)
}
