/**
 * @returns a function that makes the value at its first call. It keeps work that few processes need out of the start.
 */
export function lazy<T extends object>(make: () => T): () => T {
  let value: T | undefined
  return () => {
    value ??= make()
    return value
  }
}
