/** Processes large request bodies, and other long work of a request, in time slices, yielding to the event loop between them. */
import { currentActivity, startActivity } from '../../../base/activity.ts'
import type { HttpRequest } from '../../../host/host.ts'
import type { Backend } from '../../backend.ts'
import { HttpError } from './errors.ts'

/** The work for one body, as a generator that yields between time slices. */
export type Slices<T> = Generator<undefined, T, undefined>

/** Processes large bodies one at a time, in arrival order. */
export class Slicer {
  readonly #soon: Backend['soon']
  /** Resolves when the last queued job has finished. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(soon: Backend['soon']) {
    this.#soon = soon
  }

  /** Rejects if a slice throws or the client disconnects. */
  run<T>({ request }: { request: HttpRequest }, slices: Slices<T>): Promise<T> {
    const job = this.#last.then(sliceRunner(this.#soon, request, slices))
    this.#last = job.catch(() => undefined)
    return job
  }
}

/** Runs the first slice at once, and does not wait for the work of other requests. */
export function runSlices<T>(
  { request, backend }: { request: HttpRequest; backend: Pick<Backend, 'soon'> },
  slices: Generator<void, T>,
): T | Promise<T> {
  const first = slices.next()
  return first.done ? first.value : sliceRunner(backend.soon, request, slices)()
}

function sliceRunner<T>(soon: Backend['soon'], request: HttpRequest, slices: Generator<void, T>): () => Promise<T> {
  const activity = currentActivity()
  let disconnected = false
  request.onAbort(() => {
    disconnected = true
  })
  return async () => {
    for (;;) {
      await new Promise<void>((resolve) => soon(resolve))
      if (disconnected) throw new HttpError(400, 'the client has closed the connection')
      startActivity(activity)
      const slice = slices.next()
      if (slice.done) return slice.value
    }
  }
}
