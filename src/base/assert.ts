/**
 * Assertions. A violated invariant is a bug and stops the process, in production too. Operational errors never use
 * this.
 */
export class InvariantError extends Error {
  override name = 'InvariantError'
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantError(message)
}

/** Exhaustiveness check for a switch: an unhandled case fails to compile. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${JSON.stringify(value)}`)
}
