/**
 * Decodes text files written by people, such as configuration. A byte-order mark names the encoding, as in the files of
 * Notepad and PowerShell's `>`; without one it is UTF-8. Line endings are left to the parsers.
 */
import { textFromBytes } from './text.ts'

const MARKS = [
  { encoding: 'utf-8', bytes: [0xef, 0xbb, 0xbf] },
  { encoding: 'utf-16le', bytes: [0xff, 0xfe] },
  { encoding: 'utf-16be', bytes: [0xfe, 0xff] },
] as const

export const markOf = (start: Uint8Array) => MARKS.find(({ bytes }) => bytes.every((byte, at) => start[at] === byte))

/** Never fails, so it suits content that may not be text. Invalid UTF-8 is kept as `textFromBytes` keeps it. */
export function decodeByMark(bytes: Uint8Array): string {
  const mark = markOf(bytes)
  if (mark === undefined || mark.encoding === 'utf-8') return textFromBytes(bytes.subarray(mark?.bytes.length))
  return new TextDecoder(mark.encoding).decode(bytes)
}

/**
 * @param errorOf makes the error, for a caller that does not name the file itself
 * @throws Error for what UTF-16 without a mark decodes to, in which no parser would find the cause
 */
export function textOfFile(bytes: Uint8Array, errorOf = (reason: string) => new Error(reason)): string {
  const text = decodeByMark(bytes)
  if (!/^(\0[^\0]|[^\0]\0)/.test(text)) return text
  throw errorOf('the text has null bytes, like UTF-16 without a byte-order mark: save it as UTF-8')
}

/** For a file that may be too large to hold. */
export async function* textOfChunks(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined
  for await (const chunk of chunks) {
    decoder ??= new TextDecoder(markOf(chunk)?.encoding)
    yield decoder.decode(chunk, { stream: true })
  }
}

/** Whether a file has only white space and zero bytes, as one that was being written during a power cut may. */
export function isBlank(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte === 0 || byte === 0x20 || (byte >= 0x09 && byte <= 0x0d))
}
