/**
 * Keeps intentions current while a proxy's configuration cannot be generated. The generator then runs on the results
 * that its last successful run read, with only the intentions and their JWT providers read again.
 *
 * Results are recorded by position, which takes little memory. So no other read may depend on those two.
 */

import { assert } from '../../../base/assert.ts'
import type { Slices } from '../../../base/slices.ts'
import type { ProxyReader } from '../../../core/xds/reader.ts'
import { PENDING } from './graph.ts'

/** For each read in order, the query, entry kind or derivation function, and then the result. */
export type Recording = unknown[]

type Intercept = <T>(what: unknown, read: () => T) => T

/** @param live intercepts the reads of intentions and JWT providers; `other` gets the rest */
function intercepted(reader: ProxyReader, live: <T>(read: () => T, empty: T) => T, other: Intercept): ProxyReader {
  return {
    ...reader,
    read(query, args) {
      const read = () => reader.read(query, args)
      return query === 'intentions' ? live(read, [] as never) : other(query, read)
    },
    entry(kind, name) {
      const read = () => reader.entry(kind, name)
      return kind === 'jwt-provider' ? live(read, null) : other(kind, read)
    },
    derive: (compute, args) => other(compute, () => reader.derive(compute, args)),
  }
}

/** @returns a reader that appends its results to `recording` */
export function recorded(reader: ProxyReader, recording: Recording): ProxyReader {
  return intercepted(
    reader,
    (read) => read(),
    (what, read) => {
      const result = read()
      recording.push(what, result)
      return result
    },
  )
}

/** Repeats a recorded run. @throws PENDING */
export function* replay<T>(
  reader: ProxyReader,
  recording: Recording,
  run: (reader: ProxyReader) => Slices<T>,
): Slices<T> {
  let position = 0
  let isPending = false
  const result = yield* run(
    intercepted(
      // The recorded run has logged its warnings.
      { ...reader, warn() {} },
      (read, empty) => {
        try {
          return read()
        } catch (error) {
          if (error !== PENDING) throw error
          // Unwinding here would skip recorded results.
          isPending = true
          return empty
        }
      },
      (what) => {
        assert(recording[position++] === what, 'a read of the generator depends on intentions')
        return recording[position++] as never
      },
    ),
  )
  if (isPending) throw PENDING
  return result
}
