/**
 * Decodes a large value in time slices. A slice ends by throwing from a list or map. The next one reads the value from
 * its start again, but the lists and maps that were interrupted continue where they stopped.
 */
import type { Slices } from '../../base/slices.ts'
import type { ReadLimits } from './read-limits.ts'
import type { Loops, Reader } from './reader.ts'

/** About two milliseconds of decoding small rows. */
export const SLICE_BYTES = 128 << 10

/** A list element or map entry counts as so many bytes more, since it takes time however short it is. */
const ELEMENT_BYTES = 32

const PAUSE = Symbol('pause')

interface Interrupted {
  out: unknown
  done: number
  /** The offset of the next element. */
  at: number
}

class PausingLoops implements Loops {
  readonly #sliceBytes: number
  readonly #limits: ReadLimits | undefined
  /** By the position of the first element. Finished ones stay, so that they are skipped. */
  readonly #interrupted = new Map<number, Interrupted>()
  /** The loop that ended the previous slice, until this slice has got there again. */
  #pausedIn: number | undefined
  #resumeLimits: (() => void) | undefined
  /** The position of the value, plus what this slice has skipped. */
  #skippedTo = 0
  #pauseAt: number

  constructor(r: Reader, sliceBytes: number) {
    this.#sliceBytes = sliceBytes
    this.#limits = r.limits
    this.#pauseAt = r.origin + r.at + sliceBytes
  }

  get isRereading(): boolean {
    return this.#pausedIn !== undefined
  }

  /** What is read again has been charged to the limits. */
  restart(r: Reader): void {
    this.#resumeLimits = this.#limits?.suspend()
    this.#skippedTo = r.origin + r.at
    this.#pauseAt = Number.POSITIVE_INFINITY
  }

  run<T>(r: Reader, count: number, begin: (r: Reader, count: number) => T, add: (r: Reader, out: T) => void): T {
    if (count === 0) return begin(r, count)
    const start = r.origin + r.at
    const saved = this.#interrupted.get(start)
    const out = saved === undefined ? begin(r, count) : (saved.out as T)
    let done = saved?.done ?? 0
    let at = saved?.at ?? r.at
    this.#skippedTo += at - r.at
    if (start === this.#pausedIn) this.#resume(r.origin + at)
    try {
      for (r.at = at; done < count; done++, at = r.at) {
        if (r.origin + at >= this.#pauseAt) {
          this.#pausedIn = start
          throw PAUSE
        }
        this.#pauseAt -= ELEMENT_BYTES
        add(r, out)
      }
      return out
    } finally {
      if (done < count || saved !== undefined) this.#interrupted.set(start, { out, done, at })
    }
  }

  /** A slice reads at least as much that is new as it has read again, which keeps the total linear. */
  #resume(position: number): void {
    this.#pausedIn = undefined
    this.#resumeLimits?.()
    this.#pauseAt = position + Math.max(this.#sliceBytes, position - this.#skippedTo)
  }
}

/**
 * Gives the same result as `read(r)`, within the same limits. A value that fits one slice does not yield.
 * @param read must not change a list or map that it has read
 */
export function* decodeInSlices<T>(r: Reader, read: (r: Reader) => T, sliceBytes = SLICE_BYTES): Slices<T> {
  if (r.remaining <= sliceBytes) return read(r)
  const start = r.at
  const loops = new PausingLoops(r, sliceBytes)
  r.loops = loops
  for (;;) {
    try {
      return read(r)
    } catch (thrown) {
      if (thrown !== PAUSE) throw thrown
    }
    yield
    r.at = start
    loops.restart(r)
  }
}
