/**
 * Returns the result of `action`, or undefined if it throws. For failures whose cause does not matter to the caller.
 */
export function attempt<T>(action: () => T): T | undefined {
  try {
    return action()
  } catch {
    return undefined
  }
}
