/** Drives a generator that yields requests, such as a core that needs lookups in the middle of its work. */

/** Sends the generator the result of each request, or throws the request's error into it. */
export async function serveRequests<Request, Result>(
  generator: Generator<Request, Result, never>,
  perform: (request: Request) => unknown,
): Promise<Result> {
  let step = generator.next()
  while (step.done !== true) {
    const request = step.value
    const [outcome] = await Promise.allSettled([(async () => perform(request))()])
    step = outcome.status === 'fulfilled' ? generator.next(outcome.value as never) : generator.throw(outcome.reason)
  }
  return step.value
}
