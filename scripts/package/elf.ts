/**
 * Works on 64-bit ELF executables: strips debug data, which is a fifth of Node.js, and lists the required shared
 * libraries. Layout: elf(5), and the symbol versioning chapter of the Linux Standard Base.
 */

const MAGIC = 0x7f454c46
const CLASS_64 = 2
const LITTLE_ENDIAN = 1
const HEADERS_AT = 32
const SECTIONS_AT = 40
const HEADER_SIZE_AT = 54
const HEADER_COUNT_AT = 56
const SECTION_COUNTS_AT = 58

/** Segment types (PT_*) and dynamic section tags (DT_*). */
const PT_LOAD = 1
const PT_DYNAMIC = 2
const DT_NEEDED = 1
const DT_STRTAB = 5
const DT_VERNEED = 0x6ffffffe
const DYNAMIC_ENTRY_SIZE = 16

interface Segment {
  kind: number
  offset: number
  address: number
  size: number
}

/** Reads the program header table. */
function segmentsOf(program: Buffer): Segment[] {
  const headers = at(program, HEADERS_AT)
  const size = program.readUInt16LE(HEADER_SIZE_AT)
  return Array.from({ length: program.readUInt16LE(HEADER_COUNT_AT) }, (_, i) => {
    const header = headers + i * size
    return {
      kind: program.readUInt32LE(header),
      offset: at(program, header + 8),
      address: at(program, header + 16),
      size: at(program, header + 32),
    }
  })
}

/** @returns the executable cut off after its last segment, without a section header table; other files unchanged */
export function withoutSymbols(program: Buffer): Buffer {
  const isElf = program.readUInt32BE(0) === MAGIC && program[4] === CLASS_64 && program[5] === LITTLE_ENDIAN
  if (!isElf) return program
  const end = Math.max(...segmentsOf(program).map(({ offset, size }) => offset + size))
  const stripped = Buffer.from(program.subarray(0, end))
  stripped.writeBigUInt64LE(0n, SECTIONS_AT)
  // Clear e_shnum and e_shstrndx; e_shentsize is left unchanged.
  stripped.writeUInt32LE(0, SECTION_COUNTS_AT + 2)
  return stripped
}

/** @returns the required symbol versions, such as `GLIBC_2.28`, by library name */
export function librariesOf(program: Buffer): Map<string, string[]> {
  const segments = segmentsOf(program)
  const dynamic = segments.find(({ kind }) => kind === PT_DYNAMIC)!
  const entries: { tag: number; value: number }[] = []
  for (let i = dynamic.offset; i < dynamic.offset + dynamic.size; i += DYNAMIC_ENTRY_SIZE) {
    entries.push({ tag: at(program, i), value: at(program, i + 8) })
  }
  const fileOffsetOf = (tag: number) => {
    const address = entries.find((entry) => entry.tag === tag)!.value
    const segment = segments.find(
      (each) => each.kind === PT_LOAD && address >= each.address && address < each.address + each.size,
    )!
    return address - segment.address + segment.offset
  }
  const strings = fileOffsetOf(DT_STRTAB)
  const text = (offset: number) => program.toString('latin1', strings + offset, program.indexOf(0, strings + offset))

  const found = new Map(
    entries.filter(({ tag }) => tag === DT_NEEDED).map(({ value }) => [text(value), [] as string[]]),
  )
  for (let library = fileOffsetOf(DT_VERNEED), next = -1; next !== 0; library += next) {
    const versions: string[] = []
    let version = library + program.readUInt32LE(library + 8)
    for (let left = program.readUInt16LE(library + 2); left > 0; left--) {
      versions.push(text(program.readUInt32LE(version + 8)))
      version += program.readUInt32LE(version + 12)
    }
    found.set(text(program.readUInt32LE(library + 4)), versions)
    next = program.readUInt32LE(library + 12)
  }
  return found
}

const at = (program: Buffer, offset: number) => Number(program.readBigUInt64LE(offset))
