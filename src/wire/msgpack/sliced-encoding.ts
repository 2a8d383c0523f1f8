/**
 * Encodes a large value in time slices. Once a slice has filled the writer, lists leave a gap for their remaining
 * elements (`Writer.defer`), and each gap is filled by a later slice. The value must not change meanwhile.
 */
import { Buffer } from 'node:buffer'
import type { Slices } from '../../base/slices.ts'
import { encodeWith, type Gap, Writer } from './writer.ts'

/** About a millisecond of encoding small rows. */
const SLICE_BYTES = 128 << 10
/** About a millisecond of copying into new memory. */
const COPY_BYTES = 1 << 20

type Write = (w: Writer) => void

/** It is empty between slices, so all encodings share it. */
const writer = new Writer(4096).borrowing()

/** Gives the same bytes as `encodeWith`. A value that fits one slice does not yield. */
export function* encodeInSlices(write: Write, sliceBytes = SLICE_BYTES): Slices<Uint8Array> {
  const parts: Uint8Array[] = []
  /** What follows `parts`, last first. */
  const rest: (Uint8Array | Gap)[] = [{ at: 0, fill: write }]
  for (let next = rest.pop(); next !== undefined; next = rest.pop()) {
    if (next instanceof Uint8Array) {
      parts.push(next)
      continue
    }
    if (parts.length > 0) yield
    if (next.isEmbedded) {
      const inner = yield* encodeInSlices(next.fill, sliceBytes)
      parts.push(
        encodeWith((w) => w.bytesHeader(inner.length)),
        inner,
      )
      continue
    }
    writer.clear()
    writer.deferFrom = sliceBytes
    next.fill(writer)
    const gaps = writer.takeGaps()
    const bytes = writer.take()
    if (gaps.length === 0 && parts.length === 0) return bytes
    let end = bytes.length
    for (const gap of gaps.reverse()) {
      rest.push(bytes.subarray(gap.at, end), gap)
      end = gap.at
    }
    parts.push(bytes.subarray(0, end))
  }
  return yield* joined(parts)
}

function* joined(parts: readonly Uint8Array[]): Slices<Uint8Array> {
  const whole = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  let yieldAt = COPY_BYTES
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
    if (at < yieldAt) continue
    yieldAt = at + COPY_BYTES
    yield
  }
  return whole
}
