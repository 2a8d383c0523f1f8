/**
 * Charges a response to its caller (base/metrics/callers.ts): its bytes, and the time for a body that is encoded as it
 * is sent.
 */
import { startActivity } from '../../../base/metrics/activity.ts'
import type { CallerActivity } from '../../../base/metrics/callers.ts'
import type { HttpRequest, HttpResponse } from '../../../host/host.ts'
import type { Params } from './params.ts'

export function isBlocking(params: Params): boolean {
  const index = params.get('index')
  return (index !== '' && index !== '0') || params.get('hash') !== ''
}

/** Text counts by its characters, since counting its bytes would scan it once more. */
export function chargeResponse(activity: CallerActivity, request: HttpRequest, response: HttpResponse): void {
  const { body } = response
  if (body === undefined) return
  if (typeof body === 'string' || body instanceof Uint8Array) return activity.addSent(body.length)
  response.body = Symbol.iterator in body ? chargedChunks(activity, body) : chargedStream(activity, body)
  if (!response.live) return
  activity.beginWatch()
  request.onAbort(() => activity.endWatch())
}

function* chargedChunks<T extends string | Uint8Array>(activity: CallerActivity, chunks: Iterable<T>): Generator<T> {
  try {
    startActivity(activity)
    for (const chunk of chunks) {
      activity.addSent(chunk.length)
      yield chunk
      startActivity(activity)
    }
  } finally {
    activity.endWatch()
  }
}

/** Not a generator, whose `return` would wait for the next chunk, and not reach a source that has not started. */
function chargedStream(activity: CallerActivity, chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  return {
    [Symbol.asyncIterator]() {
      const source = chunks[Symbol.asyncIterator]()
      return {
        async next() {
          let step: IteratorResult<Uint8Array> | undefined
          try {
            startActivity(activity)
            step = await source.next()
            return step
          } finally {
            if (step === undefined || step.done === true) activity.endWatch()
            else activity.addSent(step.value.length)
          }
        },
        async return() {
          activity.endWatch()
          return (await source.return?.()) ?? { done: true, value: undefined }
        },
      }
    },
  }
}
