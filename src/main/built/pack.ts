/**
 * A pack is one file with many named members, each of which can be read alone. The built command has a pack of chunks,
 * and a pack of their code caches. The layout is the length of the index in four bytes, the index as JSON, and the
 * members.
 */
import { withholdDescriptor } from '../../host/process/own-descriptors.ts'

// Not an `import`: every command loads this module (see main/main.ts).
const { closeSync, openSync, readSync } = process.getBuiltinModule('node:fs')

const HEADER_BYTES = 4
/** Far above the index of a real pack, so that a file of another kind is refused before it is read. */
const INDEX_BYTES_MAX = 1 << 20

/** Offsets count from the end of the index. */
type Index = Record<string, [offset: number, length: number]>

export interface Pack {
  names(): string[]
  /** @returns bytes that are valid until the next call, or undefined if there is no such member */
  read(name: string): Buffer | undefined
  close(): void
}

export function encodePack(members: ReadonlyMap<string, Uint8Array>): Buffer {
  const index: Index = {}
  let offset = 0
  for (const [name, { length }] of members) {
    index[name] = [offset, length]
    offset += length
  }
  const encodedIndex = Buffer.from(JSON.stringify(index))
  const header = Buffer.alloc(HEADER_BYTES)
  header.writeUInt32LE(encodedIndex.length)
  return Buffer.concat([header, encodedIndex, ...members.values()])
}

export function packInMemory(bytes: Buffer): Pack {
  return openPack(
    (offset, length) => bytes.subarray(offset, offset + length),
    () => {},
  )
}

/**
 * The file stays open. A running agent can therefore still load its own chunks after an upgrade has replaced the
 * program, or when it has run out of descriptors.
 */
export function packOnDisk(path: string): Pack {
  const fd = openSync(path, 'r')
  // Reused, because a start reads hundreds of members, and so many new buffers would cause a full garbage collection.
  let reused: WeakRef<Buffer> | undefined
  function readRange(offset: number, length: number): Buffer {
    let buffer = reused?.deref()
    if (buffer === undefined || buffer.length < length) {
      buffer = Buffer.allocUnsafeSlow(Math.max(length, 2 * (buffer?.length ?? 0)))
      reused = new WeakRef(buffer)
    }
    return buffer.subarray(0, readSync(fd, buffer, 0, length, offset))
  }
  try {
    const pack = openPack(readRange, () => closeSync(fd))
    withholdDescriptor(fd)
    return pack
  } catch (error) {
    closeSync(fd)
    throw error
  }
}

function openPack(readRange: (offset: number, length: number) => Buffer, close: () => void): Pack {
  const damaged = () => new Error('a file of the program is damaged: install or build the program again')
  function readExactly(offset: number, length: number): Buffer {
    const bytes = readRange(offset, length)
    if (bytes.length < length) throw damaged()
    return bytes
  }
  const indexBytes = readExactly(0, HEADER_BYTES).readUInt32LE()
  if (indexBytes === 0 || indexBytes > INDEX_BYTES_MAX) throw damaged()
  const index: Index = JSON.parse(readExactly(HEADER_BYTES, indexBytes).toString())
  return {
    names: () => Object.keys(index),
    read(name) {
      if (!Object.hasOwn(index, name)) return undefined
      const [offset, length] = index[name]!
      return readExactly(HEADER_BYTES + indexBytes + offset, length)
    },
    close,
  }
}
