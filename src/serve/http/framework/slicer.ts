/** Processes large request bodies in time slices, yielding to the event loop between them. */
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
    const activity = currentActivity()
    let disconnected = false
    request.onAbort(() => {
      disconnected = true
    })
    const work = async () => {
      for (;;) {
        await new Promise<void>((resolve) => this.#soon(resolve))
        if (disconnected) throw new HttpError(400, 'the client has closed the connection')
        startActivity(activity)
        const slice = slices.next()
        if (slice.done) return slice.value
      }
    }
    const job = this.#last.then(work)
    this.#last = job.catch(() => undefined)
    return job
  }
}
