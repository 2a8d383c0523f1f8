/** The work that large bodies make, cut into slices with a turn of the event loop between them. */
import type { HttpRequest } from '../../../host/host.ts'
import type { Backend } from '../../backend.ts'
import { HttpError } from './errors.ts'

/** What is left of a body's work; it yields where others may have their turn. */
export type Slices<T> = Generator<undefined, T, undefined>

/** Does the work of large bodies, of one at a time, in the order in which they came. */
export class Slicer {
  readonly #soon: Backend['soon']
  /** Resolves when the last of those that wait is done. */
  #last: Promise<unknown> = Promise.resolve()

  constructor(soon: Backend['soon']) {
    this.#soon = soon
  }

  /** Rejects with what the slices throw, and when nobody waits for the answer any more. */
  run<T>({ request }: { request: HttpRequest }, slices: Slices<T>): Promise<T> {
    let gone = false
    request.onGone(() => {
      gone = true
    })
    const work = async () => {
      for (;;) {
        await new Promise<void>((turned) => this.#soon(turned))
        if (gone) throw new HttpError(400, 'the client has closed the connection')
        const slice = slices.next()
        if (slice.done) return slice.value
      }
    }
    const mine = this.#last.then(work)
    this.#last = mine.catch(() => undefined)
    return mine
  }
}
