/** Optional libraries that users install next to this package. */
import { createRequire } from 'node:module'

/** The dependencies of those libraries that we use. The executable includes each (scripts/command.ts). */
export const DEPENDENCIES = [
  '@opentelemetry/core',
  '@opentelemetry/otlp-transformer',
  '@opentelemetry/resources',
] as const

/** Loads a library's own dependency relative to that library, since package managers need not hoist it. */
export function dependencyOf(library: string, name: (typeof DEPENDENCIES)[number]): unknown {
  return createRequire(import.meta.resolve(library))(name)
}
