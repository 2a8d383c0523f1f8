/** Performs a series of requests: those of a list, or of a generator such as a core that needs lookups in its work. */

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

const REQUESTS_AT_ONCE = 8

/** Like `Promise.all` of a `map`, with few requests at a time. */
export async function mapRequests<T, R>(
  inputs: readonly T[],
  request: (input: T) => Promise<R>,
  atOnce = REQUESTS_AT_ONCE,
): Promise<R[]> {
  const results: R[] = []
  const remaining = inputs.entries()
  const work = async () => {
    for (const [at, input] of remaining) results[at] = await request(input)
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  return results
}
