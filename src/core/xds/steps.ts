/**
 * Loops for the parts of a generator that grow with the mesh. Like `Reader.each`, they start the reads of all items at
 * once. They also yield after each item, so that the agent can do other work; the results of reads stay the same
 * throughout a run.
 */
import type { Slices } from '../../base/slices.ts'

/** Thrown by a read that has no result yet. Not an `Error`, since a stack trace would be wasted. */
export const PENDING = Symbol('pending')

/** One step per item. @throws PENDING at the end, if an item did */
export function* eachInSteps<T, U>(items: Iterable<T>, fn: (item: T) => U): Slices<U[]> {
  const results: U[] = []
  let isPending = false
  for (const item of items) {
    try {
      results.push(fn(item))
    } catch (error) {
      if (error !== PENDING) throw error
      isPending = true
    }
    yield
  }
  if (isPending) throw PENDING
  return results
}

/** For items that have steps of their own. @throws PENDING at the end, if an item did */
export function* eachWithSteps<T, U>(items: Iterable<T>, fn: (item: T) => Slices<U>): Slices<U[]> {
  const results: U[] = []
  let isPending = false
  for (const item of items) {
    try {
      results.push(yield* fn(item))
    } catch (error) {
      if (error !== PENDING) throw error
      isPending = true
    }
    yield
  }
  if (isPending) throw PENDING
  return results
}
