/**
 * A pack is one file with many named members, each of which can be read alone. The built command has a pack of chunks,
 * and a pack of their code caches. The layout is the length of the index in four bytes, the index, and the members.
 *
 * The index has a line `NAME OFFSET LENGTH` for each member, with a newline before it. Offsets count from the end of the
 * index. It is searched as text, since a process reads few of its thousand lines.
 */
import { withholdDescriptor } from '../../host/process/own-descriptors.ts'

// Not an `import`: every command loads this module (see main/main.ts).
const { closeSync, openSync, readSync } = process.getBuiltinModule('node:fs')

const HEADER_BYTES = 4
/** Far above the index of a real pack, so that a file of another kind is refused before it is read. */
const INDEX_BYTES_MAX = 1 << 20

/** Several times the code cache of the largest bundle. Only addresses are reserved for it. */
const MEMBER_BYTES_MAX = 16 << 20
/** The memory for a larger member is returned once no other has been read for `RELEASE_MS`. */
const KEPT_BYTES_MAX = 256 << 10
const RELEASE_MS = 500

const damaged = () => new Error('a file of the program is damaged: install or build the program again')

export interface Pack {
  names(): string[]
  /** @returns bytes that are valid until the next call or `await`, or undefined if there is no such member */
  read(name: string): Buffer | undefined
  close(): void
}

export function encodePack(members: ReadonlyMap<string, Uint8Array>): Buffer {
  let index = ''
  let offset = 0
  for (const [name, { length }] of members) {
    index += `\n${name} ${offset} ${length}`
    offset += length
  }
  const encodedIndex = Buffer.from(`${index}\n`)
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
  // Reused, because new buffers would cause a full garbage collection. Unlike garbage, it can be returned at a set time.
  const memory = new ArrayBuffer(0, { maxByteLength: MEMBER_BYTES_MAX })
  let release: NodeJS.Timeout | undefined
  function readRange(offset: number, length: number): Buffer {
    if (length > MEMBER_BYTES_MAX) throw damaged()
    if (length > memory.byteLength) memory.resize(length)
    if (length > KEPT_BYTES_MAX) release = release?.refresh() ?? setTimeout(() => memory.resize(0), RELEASE_MS).unref()
    const buffer = Buffer.from(memory, 0, length)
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
  function readExactly(offset: number, length: number): Buffer {
    const bytes = readRange(offset, length)
    if (bytes.length < length) throw damaged()
    return bytes
  }
  const indexBytes = readExactly(0, HEADER_BYTES).readUInt32LE()
  if (indexBytes === 0 || indexBytes > INDEX_BYTES_MAX) throw damaged()
  const index = readExactly(HEADER_BYTES, indexBytes).toString()
  if (!index.startsWith('\n') || !index.endsWith('\n')) throw damaged()
  return {
    names: () => index.match(/^\S+/gm) ?? [],
    read(name) {
      const at = index.indexOf(`\n${name} `)
      if (at < 0) return undefined
      const fields = index.slice(at, index.indexOf('\n', at + 1)).split(' ')
      return readExactly(HEADER_BYTES + indexBytes + Number(fields[1]), Number(fields[2]))
    },
    close,
  }
}
