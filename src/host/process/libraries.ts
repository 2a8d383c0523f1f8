/** Libraries that whoever wants them installs beside us. */
import { createRequire } from 'node:module'

/** What a library uses itself, found from where it lies: package managers need not show it to anybody else. */
export function dependencyOf(library: string, name: string): unknown {
  return createRequire(import.meta.resolve(library))(name)
}
