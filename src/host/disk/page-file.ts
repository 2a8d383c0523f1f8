/**
 * Files of embedded databases, which are made of pages of one size: read in blocks of several, of which the latest are kept. What a
 * page says is for the reader of that kind of file (consul-data/bolt-file.ts, old-log/lmdb-file.ts).
 */
import { Buffer } from 'node:buffer'
import { fstatSync, readSync } from 'node:fs'

/** Read at once; pages that were written one after the other often lie so, too. */
const BLOCK_BYTES = 1 << 18
const BLOCKS_KEPT = 32

export interface PageFile {
  /** Of the whole file. */
  size: number
  /** The page that begins there, which lies within the file. */
  page(at: number): Buffer
  /** Any part of the file, which is not kept. */
  read(at: number, length: number): Buffer
}

/** @param cutShort makes what is thrown where the file ends before its time */
export function openPageFile(fd: number, pageSize: number, cutShort: () => Error): PageFile {
  const { size } = fstatSync(fd)
  const blocks = new Map<number, Buffer>()
  const blockBytes = Math.max(BLOCK_BYTES, pageSize)

  function block(at: number): Buffer {
    const known = blocks.get(at)
    if (known !== undefined) return known
    const oldest = blocks.keys().next()
    if (blocks.size >= BLOCKS_KEPT && !oldest.done) blocks.delete(oldest.value)
    const found = read(at, Math.min(blockBytes, size - at))
    blocks.set(at, found)
    return found
  }

  function read(at: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafeSlow(length)
    let done = 0
    while (done < length) {
      const got = readSync(fd, bytes, done, length - done, at + done)
      if (got === 0) throw cutShort()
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

/** Beyond 2^53 it is not exact, and too large for anything that is looked for in such files. */
export function wholeAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32
}
