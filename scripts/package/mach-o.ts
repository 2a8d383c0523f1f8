/**
 * Ad hoc code signing of 64-bit Mach-O executables. Apple silicon runs only signed code, and embedding our program
 * invalidates Node's signature. Like a linker's ad hoc signature, this one has only page hashes and no identity.
 * Numbers in the signature are big-endian, and all others little-endian.
 */
import { createHash } from 'node:crypto'

const MAGIC = 0xfeedfacf
const COMMANDS_AT = 32
const COMMAND_COUNT_AT = 16
const COMMANDS_SIZE_AT = 20
const SEGMENT = 0x19
const CODE_SIGNATURE = 0x1d
/** Size of the LC_CODE_SIGNATURE load command. */
const SIGNATURE_COMMAND_SIZE = 16
/** Offsets of vmsize, fileoff and filesize in a segment command. */
const SEGMENT_SIZE = 32
const SEGMENT_OFFSET = 40
const SEGMENT_LENGTH = 48

const SIGNATURE_MAGIC = 0xfade0cc0
const DIRECTORY_MAGIC = 0xfade0c02
/** The first version that describes the executable segment. */
const DIRECTORY_VERSION = 0x20400
const DIRECTORY_AT = 20
const DIRECTORY_SIZE = 88
const AD_HOC = 2
const SHA_256 = 2
const HASH_SIZE = 32
const PAGE_BITS = 12
const MAIN_PROGRAM = 1
const ALIGNMENT = 16
/** Virtual memory page size on Apple silicon. */
const MEMORY_PAGE = 0x4000

const alignUp = (value: number, multiple: number) => Math.ceil(value / multiple) * multiple

/**
 * @param program an unsigned executable
 * @param name the code signing identifier
 * @returns the signed executable; other files unchanged
 */
export function signed(program: Buffer, name: string): Buffer {
  if (program.readUInt32LE(0) !== MAGIC) return program
  const commands = commandsOf(program)
  const segment = (wanted: string) =>
    commands.find(({ kind, at }) => kind === SEGMENT && program.toString('latin1', at + 8, at + 24).startsWith(wanted))
      ?.at
  const [text, last] = [segment('__TEXT\0'), segment('__LINKEDIT\0')]
  const commandAt = COMMANDS_AT + program.readUInt32LE(COMMANDS_SIZE_AT)
  // The new load command goes into the zero padding after the existing ones.
  const isFree = program.subarray(commandAt, commandAt + SIGNATURE_COMMAND_SIZE).every((byte) => byte === 0)
  if (!isFree || text === undefined || last === undefined)
    throw new Error('the program has no space for a signature load command')

  const length = alignUp(program.length, ALIGNMENT)
  const pages = Math.ceil(length / 2 ** PAGE_BITS)
  const identifier = Buffer.from(`${name}\0`)
  const hashesAt = DIRECTORY_SIZE + identifier.length
  const directorySize = hashesAt + pages * HASH_SIZE
  const size = alignUp(DIRECTORY_AT + directorySize, ALIGNMENT)
  const result = Buffer.alloc(length + size)
  program.copy(result)
  result.writeUInt32LE(commands.length + 1, COMMAND_COUNT_AT)
  result.writeUInt32LE(commandAt + SIGNATURE_COMMAND_SIZE - COMMANDS_AT, COMMANDS_SIZE_AT)
  for (const [i, word] of [CODE_SIGNATURE, SIGNATURE_COMMAND_SIZE, length, size].entries())
    result.writeUInt32LE(word, commandAt + i * 4)
  const lastLength = length + size - Number(program.readBigUInt64LE(last + SEGMENT_OFFSET))
  result.writeBigUInt64LE(BigInt(lastLength), last + SEGMENT_LENGTH)
  result.writeBigUInt64LE(BigInt(alignUp(lastLength, MEMORY_PAGE)), last + SEGMENT_SIZE)

  const signature = result.subarray(length)
  // The superblob has one entry, the code directory, and its offset.
  writeWords(signature, [SIGNATURE_MAGIC, DIRECTORY_AT + directorySize, 1, 0, DIRECTORY_AT])
  const directory = signature.subarray(DIRECTORY_AT)
  writeWords(directory, [DIRECTORY_MAGIC, directorySize, DIRECTORY_VERSION, AD_HOC, hashesAt, DIRECTORY_SIZE])
  // No special slots: only the code pages are hashed.
  writeWords(directory.subarray(24), [0, pages, length])
  directory.set([HASH_SIZE, SHA_256, 0, PAGE_BITS], 36)
  directory.writeBigUInt64BE(program.readBigUInt64LE(text + SEGMENT_OFFSET), 64)
  directory.writeBigUInt64BE(program.readBigUInt64LE(text + SEGMENT_LENGTH), 72)
  directory.writeBigUInt64BE(BigInt(MAIN_PROGRAM), 80)
  identifier.copy(directory, DIRECTORY_SIZE)
  for (let page = 0; page < pages; page++) {
    const begin = page * 2 ** PAGE_BITS
    const bytes = result.subarray(begin, Math.min(length, begin + 2 ** PAGE_BITS))
    createHash('sha256')
      .update(bytes)
      .digest()
      .copy(directory, hashesAt + page * HASH_SIZE)
  }
  return result
}

function commandsOf(program: Buffer): { kind: number; at: number }[] {
  const found: { kind: number; at: number }[] = []
  let at = COMMANDS_AT
  for (let left = program.readUInt32LE(COMMAND_COUNT_AT); left > 0; left--) {
    found.push({ kind: program.readUInt32LE(at), at })
    at += program.readUInt32LE(at + 4)
  }
  return found
}

function writeWords(target: Buffer, words: number[]): void {
  for (const [i, word] of words.entries()) target.writeUInt32BE(word, i * 4)
}
