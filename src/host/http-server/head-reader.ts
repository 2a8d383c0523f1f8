/** Finds and parses the request line and headers in the input of an HTTP/1 connection. */
import { HeadError, HeadParser, headEnd, parseRequestLine, type RequestHead, TOO_LARGE } from '../../wire/http.ts'
import type { ReadBuffer } from '../net/read-buffer.ts'

export class HeadReader {
  /** The size of the head that was last returned. */
  headBytes = 0
  readonly #parser = new HeadParser()
  /** Number of unread bytes already searched for the end of the headers. */
  #scanned = 0

  /** Consumes the next head. @returns undefined if it is incomplete */
  read(unread: ReadBuffer, bytesMax: number): RequestHead | HeadError | undefined {
    const { bytes } = unread
    const end = headEnd(bytes, this.#scanned)
    if (end < 0 || end > bytesMax) {
      this.#scanned = Math.max(0, bytes.length - 2)
      return bytes.length > bytesMax ? TOO_LARGE : undefined
    }
    const head = this.#parser.parse(bytes.toString('latin1', 0, end))
    unread.consume(end)
    this.#scanned = 0
    this.headBytes = end
    return head
  }
}

/** Detects a client that speaks another protocol, without waiting for complete headers. */
export function firstLineError(unread: Buffer): HeadError | undefined {
  const lf = unread.indexOf(10)
  if (lf < 0) return undefined
  const line = parseRequestLine(unread.toString('latin1', 0, lf + 1))
  return line instanceof HeadError ? line : undefined
}
