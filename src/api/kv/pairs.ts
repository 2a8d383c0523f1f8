/** Decodes lists of KV entries, at once or as their bytes arrive. */
import { messageOf } from '../../base/message-of.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { ApiDecodeError } from '../transport/client.ts'

/** A KV entry. A missing value is returned as empty. */
export type KVPair = Omit<DirEntry, 'Value' | 'ExpiresAt' | 'Deadline'> & {
  Value: Uint8Array<ArrayBuffer>
  /** Only on expiring entries: an RFC 3339 time, by the leader's clock. */
  ExpiresAt?: string
}

/** Flags that a double may not hold exactly. The quotes of a key's text are escaped, so it cannot match. */
const LARGE_FLAGS = /"Flags":\s*(\d{16,})/g

/**
 * Decodes a list of rows with a `Value`, which is base64 or null, and `Flags`. Large flags are quoted before parsing,
 * since a double cannot hold 64 bits, and some browsers give a reviver no access to the source text.
 */
export function decodePairs<T extends Pick<KVPair, 'Value' | 'Flags'> = KVPair>(text: string): T[] {
  try {
    const rows: unknown = JSON.parse(text.replace(LARGE_FLAGS, '"Flags":"$1"'))
    if (!Array.isArray(rows)) return []
    for (const row of rows) {
      row.Flags = BigInt(row.Flags ?? 0)
      row.Value = bytesFromBase64(row.Value)
    }
    return rows
  } catch (error) {
    throw new ApiDecodeError(`response is not a list of KV entries: ${text.slice(0, 100)}`, { cause: error })
  }
}

/** @throws ApiDecodeError that names the key, with the error of `decode` as its cause */
export function decodeValue<T>(key: string, text: string, decode: (text: string) => T): T {
  try {
    return decode(text)
  } catch (error) {
    throw new ApiDecodeError(`cannot decode the value of the key "${key}": ${messageOf(error)}`, { cause: error })
  }
}

function bytesFromBase64(value: unknown): Uint8Array<ArrayBuffer> {
  const chars = typeof value === 'string' ? atob(value) : ''
  const bytes = new Uint8Array(chars.length)
  for (let at = 0; at < chars.length; at++) bytes[at] = chars.charCodeAt(at)
  return bytes
}

/**
 * Yields the entries that each chunk completes, so that only one chunk and one entry are held.
 * @throws ApiDecodeError also if the list is cut off
 */
export async function* decodePairChunks(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<KVPair[]> {
  const decoder = new TextDecoder()
  const elements = new ElementEnds()
  let pending = ''
  /** Once entries have been cut from the front, `pending` starts with a comma or with the list's end. */
  let isCut = false
  const asList = (text: string) => (isCut ? `[${text.replace(/^\s*,/, '')}` : text)
  for await (const chunk of chunks) {
    const text = decoder.decode(chunk, { stream: true })
    const end = elements.lastIn(text)
    if (end === 0) {
      pending += text
      continue
    }
    yield decodePairs(`${asList(pending + text.slice(0, end))}]`)
    pending = text.slice(end)
    isCut = true
  }
  yield decodePairs(asList(pending + decoder.decode()))
}

const QUOTE = 0x22
const BACKSLASH = 0x5c
const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d

/** Finds where the objects of a JSON array end, in consecutive pieces of its text. */
class ElementEnds {
  #depth = 0
  #inString = false
  #escaped = false

  /** @returns the offset after the last object that ends in this piece, or 0 */
  lastIn(text: string): number {
    let end = 0
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (this.#escaped) this.#escaped = false
      else if (code === QUOTE) this.#inString = !this.#inString
      else if (this.#inString) this.#escaped = code === BACKSLASH
      else if (code === OPEN_BRACE || code === OPEN_BRACKET) this.#depth += 1
      else if ((code === CLOSE_BRACE || code === CLOSE_BRACKET) && --this.#depth === 1) end = at + 1
    }
    return end
  }
}
