/** The part of a request that tells its handler when the client half-closes or disconnects. */
import type { HttpRequest } from '../host.ts'

/** Null once the event has occurred. Most requests never get a listener. */
type Listeners = (() => void)[] | undefined | null

export class ClientEvents implements Pick<HttpRequest, 'isAborted' | 'onAbort' | 'onHalfClose'> {
  #abortListeners: Listeners
  #halfCloseListeners: Listeners

  get isAborted(): boolean {
    return this.#abortListeners === null
  }

  onAbort(run: () => void): void {
    this.#abortListeners = add(this.#abortListeners, run)
  }

  onHalfClose(run: () => void): void {
    this.#halfCloseListeners = add(this.#halfCloseListeners, run)
  }

  /** Notifies the handler that the response is no longer needed. */
  abort(): void {
    const listeners = this.#abortListeners
    this.#abortListeners = null
    for (const run of listeners ?? []) run()
  }

  halfClose(): void {
    const listeners = this.#halfCloseListeners
    this.#halfCloseListeners = null
    for (const run of listeners ?? []) run()
  }
}

function add(listeners: Listeners, run: () => void): Listeners {
  if (listeners === undefined) return [run]
  if (listeners === null) queueMicrotask(run)
  else listeners.push(run)
  return listeners
}
