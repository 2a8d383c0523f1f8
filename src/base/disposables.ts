/**
 * A stack of cleanup callbacks that run in reverse order, so that a failed start and a normal shutdown share the same
 * code. This is the subset of the standard `AsyncDisposableStack` that we use; Node.js has that only from version 24.
 */
export class Disposables {
  #stack: (() => unknown)[] = []

  /** Registers a cleanup callback. Its result is awaited before the next callback runs. */
  defer(dispose: () => unknown): void {
    this.#stack.push(dispose)
  }

  /** Registers a cleanup callback for `value` and returns `value`. */
  adopt<T>(value: T, dispose: (value: T) => unknown): T {
    this.defer(() => dispose(value))
    return value
  }

  /**
   * Runs all callbacks even if some fail, then rejects with the first error. Safe to call again.
   * @param limit replaces the result of each callback, to end the wait for it
   */
  async disposeAsync(limit = (result: unknown) => result): Promise<void> {
    const failures: unknown[] = []
    for (let dispose = this.#stack.pop(); dispose !== undefined; dispose = this.#stack.pop()) {
      try {
        await limit(dispose())
      } catch (error) {
        failures.push(error)
      }
    }
    if (failures.length > 0) throw failures[0]
  }
}

/** Callback for `adopt` that calls the resource's `stop`. */
export function stop<T>(resource: { stop(): T }): T {
  return resource.stop()
}

/** Callback for `adopt` that calls the resource's `close`. */
export function close<T>(resource: { close(): T }): T {
  return resource.close()
}
