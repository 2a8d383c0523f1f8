/** Allocates the memory of large messages, for which zeroing would cost as much as filling. */
import { Buffer } from 'node:buffer'

/** @returns memory of its own, which the caller must overwrite entirely */
export function uninitialized(size: number): Uint8Array<ArrayBuffer> {
  return new Uint8Array(Buffer.allocUnsafeSlow(size).buffer, 0, size)
}
