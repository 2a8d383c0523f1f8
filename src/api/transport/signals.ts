/**
 * Ties work to an abort signal or to an `await using` block. A shutdown signal lives as long as the program, and many
 * requests share it: one listener for each would cause a warning.
 */
/// <reference lib="esnext.disposable" preserve="true" />

const callbacks = new WeakMap<AbortSignal, Set<() => void>>()

/** Calls `run` when the signal aborts, or at once if it has. @returns a function that cancels this */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted) run()
  if (signal === undefined || signal.aborted) return () => {}
  const waiting = callbacks.get(signal) ?? new Set()
  if (!callbacks.has(signal)) {
    callbacks.set(signal, waiting)
    signal.addEventListener('abort', () => {
      for (const each of waiting) each()
    })
  }
  waiting.add(run)
  return () => void waiting.delete(run)
}

/** A controller that also aborts with any of its parents. Abort it in the end, which detaches it from them. */
export function childOf(...parents: (AbortSignal | undefined)[]): AbortController {
  const child = new AbortController()
  for (const parent of parents) {
    const unlink = onAbort(parent, () => child.abort(parent?.reason))
    onAbort(child.signal, unlink)
  }
  return child
}

/** Makes `object` usable with `await using`. Where the symbol is missing, compilers look for the registered one. */
export function disposable<T extends object>(object: T, dispose: () => Promise<void>): T & AsyncDisposable {
  const key: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')
  return Object.assign(object, { [key]: dispose } satisfies AsyncDisposable)
}
