/** The framing of DNS over TCP: a 16-bit length before each message. */
import { ByteCollector } from '../../base/bytes/byte-collector.ts'

/**
 * Splits a stream into length-prefixed messages.
 * @param onMessage returns false to stop; the rest of the chunk is then returned and must be passed in again
 * @param onPartial called with what has arrived of an incomplete message, and what is still due
 */
export function makeFrameReader(
  onMessage: (message: Uint8Array) => boolean,
  onPartial: (bytes: number, dueBytes: number) => void = () => {},
): { (chunk: Uint8Array): Uint8Array | undefined; isInMessage(): boolean } {
  /** First byte of an incomplete length prefix, or -1. */
  let lengthHigh = -1
  let partial: ByteCollector | undefined
  let dueBytes = 0
  function read(chunk: Uint8Array): Uint8Array | undefined {
    let at = 0
    while (at < chunk.length) {
      let message: Uint8Array | undefined
      if (partial !== undefined) {
        const taken = Math.min(dueBytes, chunk.length - at)
        partial.append(chunk.subarray(at, at + taken))
        dueBytes -= taken
        at += taken
        if (dueBytes > 0) {
          onPartial(partial.length, dueBytes)
          return undefined
        }
        message = Buffer.concat(partial.takeParts())
        partial = undefined
      } else if (lengthHigh === -1) lengthHigh = chunk[at++]!
      else {
        const length = (lengthHigh << 8) | chunk[at++]!
        lengthHigh = -1
        if (chunk.length - at >= length) {
          message = chunk.subarray(at, at + length)
          at += length
        } else {
          partial = new ByteCollector()
          dueBytes = length
        }
      }
      if (message !== undefined && !onMessage(message) && at < chunk.length) return chunk.subarray(at)
    }
    return undefined
  }
  read.isInMessage = () => lengthHigh !== -1 || partial !== undefined
  return read
}
