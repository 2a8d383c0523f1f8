/**
 * The bytes of Go's `Time.MarshalBinary` and `Time.GobEncode`: a version, seconds since year 1, nanoseconds, and the
 * zone offset in minutes east of UTC. Version 2 adds the offset's seconds.
 */
import { type GoTime, ZERO_TIME } from './time.ts'

const UTC = -1
const BYTES = 15

export function marshalTime({ seconds, nanos, offsetMin, offsetSec }: GoTime): Uint8Array {
  const bytes = new Uint8Array(offsetSec === 0 ? BYTES : BYTES + 1)
  const view = new DataView(bytes.buffer)
  bytes[0] = offsetSec === 0 ? 1 : 2
  view.setBigInt64(1, BigInt(seconds - ZERO_TIME.seconds))
  view.setUint32(9, nanos)
  view.setInt16(13, offsetMin ?? UTC)
  if (offsetSec !== 0) view.setInt8(BYTES, offsetSec)
  return bytes
}

/** @returns undefined if the bytes are not a time */
export function unmarshalTime(bytes: Uint8Array): GoTime | undefined {
  if (bytes.length !== (bytes[0] === 1 ? BYTES : bytes[0] === 2 ? BYTES + 1 : -1)) return undefined
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const offset = view.getInt16(13)
  return {
    seconds: Number(view.getBigInt64(1)) + ZERO_TIME.seconds,
    nanos: view.getUint32(9),
    offsetMin: offset === UTC ? null : offset,
    offsetSec: bytes.length > BYTES ? view.getInt8(BYTES) : 0,
  }
}
