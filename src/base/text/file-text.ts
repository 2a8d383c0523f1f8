/**
 * Decodes text files written by people, such as configuration: UTF-8 with or without a byte-order mark, or UTF-16 as
 * written by PowerShell's `>`. CR-only line endings become LF. Not for data that must be preserved byte for byte, such
 * as KV values.
 */
import { textFromBytes } from './text.ts'

const UTF8_BOM = [0xef, 0xbb, 0xbf]

export function textOfFile(bytes: Uint8Array): string {
  return withLineFeeds(decodeFile(bytes))
}

const BARE_CR = /\r(?!\n)/g

/** Converts bare CR to LF if most lines end that way. Otherwise a stray CR is treated as content. */
export function withLineFeeds(text: string): string {
  const bare = text.match(BARE_CR)?.length ?? 0
  return bare > 0 && bare >= text.split('\n').length - 1 ? text.replace(BARE_CR, '\n') : text
}

const hasUtf8Bom = (bytes: Uint8Array) => UTF8_BOM.every((byte, i) => bytes[i] === byte)

/** Whether the file has no byte-order mark and is not UTF-16. Consul reads no other configuration file. */
export const isPlainUtf8 = (bytes: Uint8Array): boolean => !hasUtf8Bom(bytes) && encodingOf(bytes) === 'utf-8'

function decodeFile(bytes: Uint8Array): string {
  if (hasUtf8Bom(bytes)) return textFromBytes(bytes.subarray(UTF8_BOM.length))
  const encoding = encodingOf(bytes)
  // TextDecoder strips the byte-order mark.
  return encoding === 'utf-8' ? textFromBytes(bytes) : new TextDecoder(encoding).decode(bytes)
}

/** For a file that may be too large to hold. Line endings stay as they are. */
export async function* textOfChunks(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  for await (const chunk of chunks) {
    decoder ??= new TextDecoder(encodingOf(chunk))
    yield decoder.decode(chunk, { stream: true })
  }
}

function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  // Configuration starts with an ASCII character, so a zero byte next to it indicates UTF-16 without a byte-order mark.
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined)) return 'utf-16be'
  return 'utf-8'
}

/** Whether a file has only white space and zero bytes, as one that was being written during a power cut may. */
export function isBlank(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === 0 || byte === 0x20 || (byte >= 0x09 && byte <= 0x0d))
}
