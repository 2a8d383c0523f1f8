/**
 * Holds back the reads of a client whose unread responses far exceed the listener's budget. Writes never wait for it.
 */
import type { ResponseBudget } from '../../base/limits/response-budget.ts'
import type { HttpHandler } from '../host.ts'

export function delayingReads(handle: HttpHandler, responses: ResponseBudget): HttpHandler {
  return (request) => {
    if (!responses.isExceeded || request.method !== 'GET' || !responses.mustWait(request.remote.host)) {
      return handle(request)
    }
    return new Promise<void>((start, abort) => {
      const cancel = responses.wait(request.remote.host, start)
      request.onAbort(() => {
        cancel()
        abort(new Error('the client has disconnected'))
      })
    }).then(() => handle(request))
  }
}
