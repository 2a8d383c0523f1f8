/** A `CancelSignal` with its trigger. It replaces `AbortController` on hot paths, at a fraction of the cost. */
import type { CancelSignal } from './rpc.ts'

export class Cancellation implements CancelSignal {
  aborted = false
  #listeners: (() => void)[] = []

  addEventListener(_: 'abort', listener: () => void): void {
    this.#listeners.push(listener)
  }

  removeEventListener(_: 'abort', listener: () => void): void {
    const at = this.#listeners.indexOf(listener)
    if (at >= 0) this.#listeners.splice(at, 1)
  }

  /** Aborts this with `parent`. @returns a function that ends that */
  follow(parent: CancelSignal | undefined): () => void {
    const abort = () => this.abort()
    if (parent?.aborted) abort()
    parent?.addEventListener('abort', abort)
    return () => parent?.removeEventListener('abort', abort)
  }

  abort(): void {
    if (this.aborted) return
    this.aborted = true
    for (const listener of this.#listeners.splice(0)) listener()
  }
}
