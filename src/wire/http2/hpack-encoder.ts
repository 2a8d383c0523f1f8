/**
 * Encodes header blocks (RFC 7541). Most fields repeat on a connection, and then take one byte each. A
 * new value enters the dynamic table only when it is sent twice in a row, so values that change with each response do
 * not evict the others. Literals are not Huffman-coded: they are few and short.
 */
import { headerValue } from '../http.ts'
import { HeaderTable, makeField, STATIC_TABLE, TABLE_BYTES_MAX } from './hpack-table.ts'

/**
 * The fields that are known to hold no secret. All others, such as `location` with a token in its query, are sent as
 * never-indexed literals (RFC 7541 section 7.1).
 */
const INDEXABLE =
  /^(?::status|age|cache-control|content-(?:encoding|length|type)|date|vary|x-cache|x-consul-(?!token|reason).*)$/
const INDEXED_VALUE_CHARS_MAX = 128
/** Maximum names tracked per connection. */
const NAMES_MAX = 64

/** What the connection has sent under one name. */
interface History {
  readonly indexable: boolean
  /** The name's index in the static table, or 0. */
  readonly staticIndex: number
  /** The value that was last added to the table, and its serial number there. */
  indexed: string | undefined
  serial: number
  /** The value of the previous field, if that was a literal. */
  literal: string | undefined
}

export class HpackEncoder {
  readonly #table = new HeaderTable()
  readonly #names = new Map<string, History>()
  /** The smallest table size since the last block, if the size has changed. */
  #smallestBytes: number | undefined

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE. */
  limitTable(peerBytesMax: number): void {
    const bytes = Math.min(peerBytesMax, TABLE_BYTES_MAX)
    if (bytes === this.#table.bytesMax) return
    this.#smallestBytes = Math.min(bytes, this.#smallestBytes ?? bytes)
    this.#table.resize(bytes)
  }

  /**
   * Blocks must be sent in the order in which they are encoded.
   * @param fields alternating lower-case names and values. Values are sent as UTF-8, without control characters.
   * @returns the block as Latin-1
   */
  encode(fields: readonly string[]): string {
    let block = this.#sizeUpdates()
    for (let i = 0; i < fields.length; i += 2) block += this.#field(fields[i]!, fields[i + 1]!)
    return block
  }

  #sizeUpdates(): string {
    const smallest = this.#smallestBytes
    if (smallest === undefined) return ''
    this.#smallestBytes = undefined
    const { bytesMax } = this.#table
    return (smallest < bytesMax ? integer(0x20, 0x1f, smallest) : '') + integer(0x20, 0x1f, bytesMax)
  }

  #field(name: string, value: string): string {
    const history = this.#names.get(name) ?? this.#track(name)
    const index = this.#table.indexOf(history.serial)
    const previous = history.literal
    history.literal = undefined
    if (index > 0 && value === history.indexed) return integer(0x80, 0x7f, index)

    const nameIndex = history.staticIndex || index
    const bytes = headerValue(value).replace(OUTER_BLANKS, '')
    const literal = nameIndex === 0 ? string(name) + string(bytes) : string(bytes)
    if (!history.indexable || value.length > INDEXED_VALUE_CHARS_MAX) return integer(0x10, 0x0f, nameIndex) + literal
    if (index > 0 && value !== previous) {
      history.literal = value
      return integer(0x00, 0x0f, nameIndex) + literal
    }
    history.indexed = value
    history.serial = this.#table.add(makeField(name, bytes))
    return integer(0x40, 0x3f, nameIndex) + literal
  }

  #track(name: string): History {
    if (this.#names.size === NAMES_MAX) this.#names.clear()
    const staticIndex = STATIC_TABLE.findIndex((field) => field.name === name) + 1
    const history = { indexable: INDEXABLE.test(name), staticIndex, indexed: undefined, serial: 0, literal: undefined }
    this.#names.set(name, history)
    return history
  }
}

/** HTTP/2 forbids whitespace around a value (RFC 9113 section 8.2.1). The lookbehind keeps the search linear. */
const OUTER_BLANKS = /^[ \t]+|(?<![ \t])[ \t]+$/g

function string(bytes: string): string {
  return integer(0x00, 0x7f, bytes.length) + bytes
}

/** @param pattern the bits of the first byte above the prefix */
function integer(pattern: number, prefixMask: number, value: number): string {
  if (value < prefixMask) return String.fromCharCode(pattern | value)
  let bytes = String.fromCharCode(pattern | prefixMask)
  let rest = value - prefixMask
  for (; rest >= 0x80; rest >>= 7) bytes += String.fromCharCode(0x80 | (rest & 0x7f))
  return bytes + String.fromCharCode(rest)
}
