/**
 * Decodes a large value in time slices. A slice ends by throwing from a list or map. The next one reads the value from
 * its start again, but the lists and maps that were interrupted continue where they stopped.
 */
import type { Slices } from '../../base/slices.ts'
import type { Loops, Reader } from './reader.ts'

/** About two milliseconds of decoding small rows. */
const SLICE_BYTES = 128 << 10

const PAUSE = Symbol('pause')

interface Interrupted {
  out: unknown
  done: number
  /** The offset of the next element. */
  at: number
}

class PausingLoops implements Loops {
  pauseAt = 0
  /** By the offset of the first element. Finished ones stay, so that they are skipped. */
  readonly #interrupted = new Map<number, Interrupted>()

  run<T>(r: Reader, count: number, begin: (r: Reader, count: number) => T, add: (r: Reader, out: T) => void): T {
    const start = r.at
    const saved = this.#interrupted.get(start)
    const out = saved === undefined ? begin(r, count) : (saved.out as T)
    let done = saved?.done ?? 0
    let at = saved?.at ?? start
    try {
      for (r.at = at; done < count; done++, at = r.at) {
        if (at >= this.pauseAt) throw PAUSE
        add(r, out)
      }
      return out
    } finally {
      if (done < count || saved !== undefined) this.#interrupted.set(start, { out, done, at })
    }
  }
}

/**
 * Gives the same result as `read(r)`. A value that fits one slice does not yield.
 * @param read must not change a list or map that it has read
 */
export function* decodeInSlices<T>(r: Reader, read: (r: Reader) => T, sliceBytes = SLICE_BYTES): Slices<T> {
  if (r.remaining <= sliceBytes) return read(r)
  const start = r.at
  const loops = new PausingLoops()
  r.loops = loops
  for (;;) {
    loops.pauseAt = r.at + sliceBytes
    r.at = start
    try {
      return read(r)
    } catch (thrown) {
      if (thrown !== PAUSE) throw thrown
    }
    yield
  }
}
