/**
 * Text files as editors and shells of any system save them: UTF-8, with or without a byte-order mark, or UTF-16, which
 * PowerShell's `>` writes; lines that end in CR alone are given LF. For files that people write, such as configuration; values that are kept byte for byte, as those
 * of keys, do not come through here.
 */
import { textFromBytes } from './text.ts'

const UTF8_MARK = [0xef, 0xbb, 0xbf]

export function textOfFile(bytes: Uint8Array): string {
  return withLineFeeds(decodeFile(bytes))
}

const BARE_CR = /\r(?!\n)/g

/** Where most lines end in CR alone, they end in LF instead. Elsewhere a stray CR is content, and stays. */
export function withLineFeeds(text: string): string {
  const bare = text.match(BARE_CR)?.length ?? 0
  return bare > 0 && bare >= text.split('\n').length - 1 ? text.replace(BARE_CR, '\n') : text
}

function decodeFile(bytes: Uint8Array): string {
  const [first, second] = bytes
  if (UTF8_MARK.every((byte, i) => bytes[i] === byte)) return textFromBytes(bytes.subarray(UTF8_MARK.length))
  // Configuration begins with a letter or a brace: a zero byte beside it can only be the other half of its unit.
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return decode('utf-16le', bytes)
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined)) {
    return decode('utf-16be', bytes)
  }
  return textFromBytes(bytes)
}

/** The mark is left out. */
function decode(encoding: 'utf-16le' | 'utf-16be', bytes: Uint8Array): string {
  return new TextDecoder(encoding).decode(bytes)
}
