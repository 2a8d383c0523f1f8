/** Runs a recursive function on the heap, for input whose depth may not be limited. */

/** The body of such a function. It makes a recursive call with `yield`, which returns the call's result. */
export interface Recursion<T> extends Generator<Recursion<T>, T, T> {}

/** An exception ends all calls at once: none of them can catch it. */
export function recurse<T>(root: Recursion<T>): T {
  const calls = [root]
  let result: T | undefined
  while (calls.length > 0) {
    const step = calls.at(-1)!.next(result as T)
    if (step.done) {
      calls.pop()
      result = step.value
    } else calls.push(step.value)
  }
  return result as T
}
