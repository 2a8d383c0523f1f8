/** Splits work that is done for each of many services into steps. */
import type { Slices } from '../../../base/slices.ts'

/** Writing a service's row, or looking up its config entries, takes about 10 µs. */
export const SERVICES_PER_STEP = 256

export function* forEachService<T>(services: Iterable<T>, visit: (service: T) => void): Slices<void> {
  let count = 0
  for (const service of services) {
    if (++count % SERVICES_PER_STEP === 0) yield
    visit(service)
  }
}

/** `Array.from` in steps, for items that cost about as much as a service. */
export function* mapInSteps<T, U>(items: Iterable<T>, convert: (item: T) => U): Slices<U[]> {
  const converted: U[] = []
  yield* forEachService(items, (item) => converted.push(convert(item)))
  return converted
}
