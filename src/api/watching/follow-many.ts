/** Follows several reads over one stream, since browsers open only six connections per host. A Proconsul extension. */
import { type Caller, expectOk, type RequestOptions } from '../transport/client.ts'
import { Backoff, pause } from '../transport/retry.ts'
import { isUnknownToken } from '../transport/token.ts'

/** The current result of one read. */
export interface FollowedRead {
  /** The URL as requested. */
  Url: string
  /**
   * `failure`: `Body` is the agent's error message, and the read is retried. `too-large`: the response does not fit
   * into an event and must be fetched separately.
   */
  Kind: 'value' | 'not-found' | 'failure' | 'too-large'
  Body: unknown
  /** Set if ACLs removed some results, as the header `X-Consul-Results-Filtered-By-ACLs` is. */
  Filtered?: true
  /** Position in the stream. Pass it as `after` to resume from here. */
  mark: string
}

export interface FollowOptions extends RequestOptions {
  after?: string
}

/**
 * @param urls paths with query parameters, such as `/v1/health/service/web?passing`
 * @returns the result of each read, and then every change, until the agent stops or the signal aborts
 */
export async function* followMany(
  caller: Caller,
  urls: readonly string[],
  { after, ...options }: FollowOptions = {},
): AsyncGenerator<FollowedRead> {
  const backoff = new Backoff()
  // The agent ends the stream of a deleted token, with a failure of each read. Its successor takes over.
  for (let position = after, isReplaced = true; isReplaced;) {
    isReplaced = false
    const token = await caller.token(options)
    for await (const read of stream(caller, urls, position, options)) {
      const isRefused = read.Kind === 'failure' && isUnknownToken(String(read.Body))
      isReplaced = isRefused && token !== (await caller.token(options))
      if (isReplaced) break
      if (!isRefused) backoff.reset()
      position = read.mark
      yield read
    }
    if (isReplaced) await pause(backoff.next(), options.signal)
  }
}

async function* stream(caller: Caller, urls: readonly string[], after: string | undefined, options: RequestOptions) {
  const response = expectOk(await caller.send('GET', '/v1/follow', options, { url: urls, after }, undefined, true))
  const decoder = new TextDecoder()
  let text = ''
  for await (const chunk of response.chunks ?? [response.body]) {
    const { reads, rest } = parseEvents(text + decoder.decode(chunk, { stream: true }))
    text = rest
    yield* reads
  }
}

/** Parses server-sent events. @returns `rest`: the incomplete event at the end */
export function parseEvents(text: string): { reads: FollowedRead[]; rest: string } {
  const events = text.split('\n\n')
  const rest = events.pop()!
  const reads = events.flatMap((event): FollowedRead[] => {
    const [, mark, data] = /^id: (.*)\ndata: (.*)$/s.exec(event) ?? []
    return mark === undefined || data === undefined ? [] : [{ ...JSON.parse(data), mark }]
  })
  return { reads, rest }
}
