/** Follows the change feed of a prefix, across lost connections and leader changes. A Proconsul extension. */
import type { Index, Millis } from '../../base/text/units.ts'
import { ApiDecodeError, ApiError, type Caller, escapePath, type RequestOptions } from '../transport/client.ts'
import { UnsupportedFeatureError } from '../transport/features.ts'
import { Backoff, isTransient, pause } from '../transport/retry.ts'
import { type ServerEvent, serverEvents } from '../transport/server-events.ts'
import { expectHistory, HistoryGoneError, type KVVersion } from './history.ts'
import { decodePairs } from './pairs.ts'

export interface KVChange extends KVVersion {
  /** Pass it as `after` to resume with the next change. */
  id: string
}

export interface ChangesOptions extends RequestOptions {
  /** An index, or the `id` of a change. By default, the feed starts when the iteration does. */
  after?: Index | string
  /** Allow any server to respond. Changes may then arrive later, but none is missed. */
  stale?: boolean
  /** Called when a connection has opened, and when the feed has advanced without a change under the prefix. */
  onPosition?(id: string): void
  /** Called before each attempt to reconnect. */
  onRetry?(error: unknown, delayMs: Millis): void
}

/** The agent sends an event at least every 5 s, unless it waits for a leader. */
const SILENCE_MS_MAX: Millis = 60_000

export async function* followChanges(
  caller: Caller,
  prefix: string,
  options: ChangesOptions = {},
): AsyncGenerator<KVChange, void, undefined> {
  const { signal } = options
  let after = options.after?.toString()
  /** Without a position, a retry would silently start later than the caller expects. */
  const canResume = () => after !== undefined
  const backoff = new Backoff()
  while (!signal?.aborted) {
    let token: string | undefined
    let failure: unknown = new Error('the agent closed the change feed')
    try {
      token = await caller.token(options)
      for await (const { type, id, data } of connection(caller, prefix, options, after)) {
        if (signal?.aborted) return
        if (type === 'gone' || type === 'failure') throw errorOf(type, data)
        if (id === undefined) continue
        after = id
        backoff.reset()
        if (type === 'position') options.onPosition?.(id)
        else if (type === 'message') yield { ...decodePairs<KVVersion>(`[${data}]`)[0]!, id }
      }
    } catch (error) {
      failure = error
    }
    if (signal?.aborted) return
    const isReplaced = failure instanceof ApiError && failure.status === 403 && token !== (await caller.token(options))
    if (!canResume() || !(isReplaced || isTransient(failure))) throw failure
    const delayMs = backoff.next()
    options.onRetry?.(failure, delayMs)
    await pause(delayMs, signal)
  }
}

/** Opens the feed at its present end, and closes it after the first event. */
export async function currentPosition(caller: Caller, prefix: string, options: RequestOptions = {}): Promise<Index> {
  options.signal?.throwIfAborted()
  for await (const { type, id, data } of connection(caller, prefix, options, undefined)) {
    if (type === 'gone' || type === 'failure') throw errorOf(type, data)
    if (type === 'position') return Number(id)
  }
  throw new ApiDecodeError('the change feed ended before its first position')
}

/** The events of one request, which is aborted if the agent falls silent. */
async function* connection(
  caller: Caller,
  prefix: string,
  { signal: callerSignal, ...options }: ChangesOptions,
  after: string | undefined,
): AsyncGenerator<ServerEvent> {
  const controller = new AbortController()
  const abort = () => controller.abort()
  callerSignal?.addEventListener('abort', abort)
  let timer = setTimeout(abort, SILENCE_MS_MAX)
  async function* watched(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      // The time that the consumer takes is not silence.
      clearTimeout(timer)
      yield chunk
      timer = setTimeout(abort, SILENCE_MS_MAX)
    }
  }
  try {
    const request = { ...options, signal: controller.signal }
    const response = await caller.send(
      'GET',
      `/v1/kv-changes/${escapePath(prefix)}`,
      request,
      { after },
      undefined,
      true,
    )
    if (response.status === 404) throw new UnsupportedFeatureError('kv-history', false)
    yield* serverEvents(watched(expectHistory(caller, response).chunks ?? [response.body]))
  } finally {
    clearTimeout(timer)
    callerSignal?.removeEventListener('abort', abort)
  }
}

function errorOf(type: 'gone' | 'failure', data: string): ApiError {
  const body: { Status: number; Reason: string; OldestIndex: Index; OldestTime: string | null } = JSON.parse(data)
  return type === 'gone'
    ? new HistoryGoneError(body.Reason, body.OldestIndex, body.OldestTime)
    : new ApiError(body.Status, body.Reason)
}
