/**
 * Read-only parser for BoltDB (go.etcd.io/bbolt), in which Consul servers store their Raft log. It iterates over a
 * bucket of the newest complete transaction in key order, and takes no lock.
 *
 * The file is untrusted. Every page and record is bounds-checked, so corruption causes a `BoltError` rather than a loop
 * or a crash. Only the two meta pages have checksums, so the caller must validate records.
 *
 * Numbers are in the writer's byte order, which is little-endian on all of Consul's platforms. A page starts with u64
 * page number, u16 flags, u16 element count and u32 overflow page count. The 16-byte elements follow, with key and
 * value offsets relative to the element.
 */
import { Buffer } from 'node:buffer'
import { closeSync, openSync, readSync } from 'node:fs'
import { openPageFile, readUint64 } from '../disk/page-file.ts'

const PAGE_HEADER_BYTES = 16
const FLAGS_AT = 8
const COUNT_AT = 10
const OVERFLOW_AT = 12
const PAGE = { branch: 1, leaf: 2, meta: 4 }

/** Field offsets in the two meta pages, which are written alternately. The first three fields are u32, the rest u64. */
const META = { magic: 16, version: 20, pageSize: 24, root: 32, end: 56, txn: 64, sum: 72 }
const META_BYTES = 80
const MAGIC = 0xed0cdaed
const VERSION = 2
const PAGE_BYTES_MIN = 1024
const PAGE_BYTES_MAX = 1 << 25

const ELEMENT_BYTES = 16
/** Element flag for a bucket, whose value is u64 root page, u64 sequence and, if the root is 0, an inline page. */
const IS_BUCKET = 1
const BUCKET_BYTES = 16

/** Maximum size of a page with its overflow pages; no log entry is larger. */
const RUN_BYTES_MAX = 1 << 29
/** Deep enough for any real tree. */
const DEPTH_MAX = 32

export class BoltError extends Error {
  override name = 'BoltFault'
}

export interface BoltRecord {
  key: Buffer
  value: Buffer
}

export interface BoltFile {
  /**
   * Yields nothing for a missing bucket. Values may share memory, but remain valid.
   * @throws BoltError
   */
  records(bucket: string): Generator<BoltRecord>
  close(): void
}

/** @throws BoltError if the file is not valid BoltDB, or a system error */
export function openBoltFile(path: string): BoltFile {
  const fd = openSync(path, 'r')
  try {
    const header = readHeader(fd)
    const pages = makePages(fd, header)
    return {
      *records(name) {
        const bucketName = Buffer.from(name)
        for (const { key, value, isBucket } of walk(pages, pages.page(header.root))) {
          if (isBucket && key.equals(bucketName)) yield* walk(pages, firstPage(pages, value))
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
  /** The high water mark: the first page that has never been used. */
  end: number
  txn: number
}

/** A crash can tear the newer meta page. The other one, with the previous transaction, is then used. */
function readHeader(fd: number): Header {
  const first = headerAt(fd, 0)
  let second = first && headerAt(fd, first.pageSize)
  for (let at = PAGE_BYTES_MIN; first === undefined && second === undefined && at <= PAGE_BYTES_MAX; at *= 2) {
    const found = headerAt(fd, at)
    if (found?.pageSize === at) second = found
  }
  const newest = [first, second].filter((each) => each !== undefined).sort((a, b) => b.txn - a.txn)[0]
  if (newest === undefined) throw new BoltError('invalid meta pages: the file is damaged or not a BoltDB file')
  return newest
}

function headerAt(fd: number, at: number): Header | undefined {
  const page = Buffer.alloc(META_BYTES)
  if (readSync(fd, page, 0, META_BYTES, at) !== META_BYTES) return undefined
  if (page.readUInt32LE(META.magic) !== MAGIC || page.readUInt32LE(META.version) !== VERSION) return undefined
  if (page.readBigUInt64LE(META.sum) !== fnv1a(page.subarray(META.magic, META.sum))) return undefined
  const pageSize = page.readUInt32LE(META.pageSize)
  if (pageSize < PAGE_BYTES_MIN || pageSize > PAGE_BYTES_MAX || !Number.isInteger(Math.log2(pageSize))) return undefined
  return {
    pageSize,
    root: readUint64(page, META.root),
    end: readUint64(page, META.end),
    txn: readUint64(page, META.txn),
  }
}

function fnv1a(bytes: Uint8Array): bigint {
  let sum = 0xcbf29ce484222325n
  for (const byte of bytes) sum = BigInt.asUintN(64, (sum ^ BigInt(byte)) * 0x100000001b3n)
  return sum
}

interface Pages {
  /** Returns a page along with its overflow pages. */
  page(number: number): Buffer
}

function makePages(fd: number, { pageSize, end }: Header): Pages {
  const file = openPageFile(fd, pageSize, () => new BoltError('the file is truncated'))

  return {
    page(number) {
      if (number < 2 || number >= end) throw new BoltError(`invalid reference to page ${number}`)
      const at = number * pageSize
      if (at + pageSize > file.size) throw new BoltError('the file is truncated')
      const page = file.page(at)
      if (readUint64(page, 0) !== number) throw new BoltError(`page ${number} has a wrong page number`)
      const bytes = (1 + page.readUInt32LE(OVERFLOW_AT)) * pageSize
      if (bytes === pageSize) return page
      if (bytes > RUN_BYTES_MAX) throw corruptPage(page)
      if (at + bytes > file.size) throw new BoltError('the file is truncated')
      return file.read(at, bytes)
    },
  }
}

/** Returns a bucket's root page, which is inline for a small bucket. */
function firstPage(pages: Pages, bucket: Buffer): Buffer {
  if (bucket.length < BUCKET_BYTES) throw new BoltError('a bucket is truncated')
  const root = readUint64(bucket, 0)
  if (root !== 0) return pages.page(root)
  if (bucket.length < BUCKET_BYTES + PAGE_HEADER_BYTES) throw new BoltError('a bucket is truncated')
  return bucket.subarray(BUCKET_BYTES)
}

/** A page on the path from the root, and the index of its next element. */
interface PathEntry {
  page: Buffer
  isLeaf: boolean
  next: number
  count: number
}

/**
 * Yields the records of a B+tree in key order. Terminates even on a corrupt file, because every leaf must be non-empty
 * and keys must strictly increase.
 */
function* walk(pages: Pages, root: Buffer): Generator<BoltRecord & { isBucket: boolean }> {
  const path: PathEntry[] = [enter(root, true)]
  let previousKey: Buffer | undefined
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    const { page, isLeaf } = step
    if (step.next === step.count) {
      path.pop()
      continue
    }
    const element = PAGE_HEADER_BYTES + ELEMENT_BYTES * step.next++
    if (!isLeaf) {
      if (path.length === DEPTH_MAX) throw new BoltError('the tree is too deep')
      path.push(enter(pages.page(readUint64(page, element + 8)), false))
      continue
    }
    const keyAt = element + page.readUInt32LE(element + 4)
    const valueAt = keyAt + page.readUInt32LE(element + 8)
    const end = valueAt + page.readUInt32LE(element + 12)
    if (end > page.length) throw corruptPage(page)
    const key = page.subarray(keyAt, valueAt)
    if (previousKey !== undefined && Buffer.compare(key, previousKey) <= 0) {
      throw new BoltError(`page ${readUint64(page, 0)} is out of order`)
    }
    previousKey = key
    yield { key, value: page.subarray(valueAt, end), isBucket: page.readUInt32LE(element) === IS_BUCKET }
  }
}

function enter(page: Buffer, isRoot: boolean): PathEntry {
  const kind = page.readUInt16LE(FLAGS_AT)
  const count = page.readUInt16LE(COUNT_AT)
  const isLeaf = kind === PAGE.leaf
  const fits = PAGE_HEADER_BYTES + ELEMENT_BYTES * count <= page.length
  if (!(isLeaf || kind === PAGE.branch) || !fits || (count === 0 && !(isRoot && isLeaf))) throw corruptPage(page)
  return { page, isLeaf, next: 0, count }
}

function corruptPage(page: Buffer): BoltError {
  return new BoltError(`page ${readUint64(page, 0)} is corrupt`)
}
