/** Optional libraries that users install next to this package. */
import { createRequire } from 'node:module'

/** Loads a library's own dependency relative to that library, since package managers need not hoist it. */
export function dependencyOf(library: string, name: string): unknown {
  return createRequire(import.meta.resolve(library))(name)
}
