/**
 * The bytes of Go's `Time.MarshalBinary` and `Time.GobEncode`: a version, seconds since year 1, nanoseconds, and the
 * zone offset in minutes east of UTC. Version 2 adds the offset's seconds.
 */
import { type GoTime, ZERO_TIME } from './time.ts'

const UTC = -1
const BYTES = 15

const WORD = 2 ** 32

/** A view of each time's own bytes would move them off the heap, which costs more than all the rest. */
const scratch = new Uint8Array(BYTES + 1)
const view = new DataView(scratch.buffer)

export function marshalTime({ seconds, nanos, offsetMin, offsetSec }: GoTime): Uint8Array {
  const sinceYearOne = seconds - ZERO_TIME.seconds
  view.setUint8(0, offsetSec === 0 ? 1 : 2)
  view.setInt32(1, Math.floor(sinceYearOne / WORD))
  view.setUint32(5, sinceYearOne)
  view.setUint32(9, nanos)
  view.setInt16(13, offsetMin ?? UTC)
  view.setInt8(BYTES, offsetSec)
  return scratch.slice(0, offsetSec === 0 ? BYTES : BYTES + 1)
}

/** @returns undefined if the bytes are not a time */
export function unmarshalTime(bytes: Uint8Array): GoTime | undefined {
  if (bytes.length !== (bytes[0] === 1 ? BYTES : bytes[0] === 2 ? BYTES + 1 : -1)) return undefined
  scratch.set(bytes)
  const offset = view.getInt16(13)
  return {
    seconds: view.getInt32(1) * WORD + view.getUint32(5) + ZERO_TIME.seconds,
    nanos: view.getUint32(9),
    offsetMin: offset === UTC ? null : offset,
    offsetSec: bytes.length > BYTES ? view.getInt8(BYTES) : 0,
  }
}
