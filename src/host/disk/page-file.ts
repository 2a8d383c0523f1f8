/**
 * Cached page reader for embedded database files, used by consul-data/bolt-file.ts and old-log/lmdb-file.ts. It reads
 * blocks of several pages and caches the most recent ones.
 */
import { Buffer } from 'node:buffer'
import { fstatSync, readSync } from 'node:fs'
import { dropOldest } from '../../base/data/recent.ts'

/** Read size. Pages written consecutively are often adjacent in the file. */
const BLOCK_BYTES = 1 << 18
const CACHED_BLOCKS_MAX = 32

export interface PageFile {
  /** Size of the file. */
  size: number
  /** Returns the page at this offset, which must be within the file. */
  page(at: number): Buffer
  /** Reads any range, bypassing the cache. */
  read(at: number, length: number): Buffer
}

/** @param truncatedError creates the error for an unexpected end of file */
export function openPageFile(fd: number, pageSize: number, truncatedError: () => Error): PageFile {
  const { size } = fstatSync(fd)
  const blocks = new Map<number, Buffer>()
  const blockBytes = Math.max(BLOCK_BYTES, pageSize)

  function block(at: number): Buffer {
    const cached = blocks.get(at)
    if (cached !== undefined) return cached
    dropOldest(blocks, CACHED_BLOCKS_MAX - 1)
    const found = read(at, Math.min(blockBytes, size - at))
    blocks.set(at, found)
    return found
  }

  function read(at: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafeSlow(length)
    let done = 0
    while (done < length) {
      const got = readSync(fd, bytes, done, length - done, at + done)
      if (got === 0) throw truncatedError()
      done += got
    }
    return bytes
  }

  return {
    size,
    page(at) {
      const inBlock = at % blockBytes
      return block(at - inBlock).subarray(inBlock, inBlock + pageSize)
    },
    read,
  }
}

/** Reads a little-endian u64. Values above 2^53 are inexact, but no valid value is that large. */
export function readUint64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32
}
