/**
 * Sends one request whose body or response is too large to buffer. It may take any time while it makes
 * progress. Redirects are not followed.
 */
import type { Duplex } from 'node:stream'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { exchange } from './exchange.ts'
import { headerLists } from './request.ts'
import { describeRequestError } from './request-error.ts'
import type { ResponseHead, ResponseReader } from './response-reader.ts'
import { type HttpUrl, parseUrl } from './url.ts'

/** How long an upload waits for `100 Continue`, or for a refusal, which the body could otherwise cut off. */
const CONTINUE_MS: Millis = 1_000

export interface Transfer {
  method: 'GET' | 'HEAD' | 'PUT' | 'DELETE'
  url: string
  headers: Record<string, string>
  body?: { size: number; chunks: AsyncIterable<Uint8Array> } | undefined
  /** Receives the response's body, in chunks that are valid only during the call. Throwing ends the transfer. */
  onBody(chunk: Uint8Array, status: number): void
  /** Called once the response is complete. */
  onResponse?: ((response: ResponseHead) => void) | undefined
  /** Maximum time without a chunk sent or received. */
  idleMs: Millis
  signal: AbortSignal
}

/**
 * @returns the status, once the response is complete
 * @throws Error with Go's message
 */
export async function transfer(request: Transfer): Promise<number> {
  const url = parseUrl(request.url)
  const failure = new AbortController()
  const signal = AbortSignal.any([failure.signal, request.signal])
  const timer = setTimeout(() => failure.abort(new Error(`no progress for ${request.idleMs / 1000}s`)), request.idleMs)
  try {
    return await send(request, url, signal, { progress: () => void timer.refresh(), fail: (e) => failure.abort(e) })
  } catch (error) {
    throw new Error(describeRequestError(url, signal.aborted ? signal.reason : error), { cause: error })
  } finally {
    clearTimeout(timer)
  }
}

interface Monitor {
  progress(): void
  fail(error: unknown): void
}

async function send(transfer: Transfer, url: HttpUrl, signal: AbortSignal, monitor: Monitor): Promise<number> {
  const { method, body, onBody, idleMs } = transfer
  const given = { 'Accept-Encoding': 'identity', ...transfer.headers, ...(body && { Expect: '100-continue' }) }
  const head = await exchange(
    { method, url, headers: headerLists(given), body: '' },
    {
      tls: { skipVerify: false, serverName: '' },
      timeoutMs: idleMs,
      signal,
      upload: body && {
        size: body.size,
        start: (socket, reader) => void upload(socket, body.chunks, reader, monitor).catch(monitor.fail),
      },
      onBody(chunk, response, source) {
        monitor.progress()
        // One chunk per event loop tick: a fast server would otherwise deliver megabytes at once.
        source.pause()
        setImmediate(() => source.resume())
        onBody(chunk, response.status)
      },
    },
  )
  transfer.onResponse?.(head)
  return head.status
}

async function upload(socket: Duplex, chunks: AsyncIterable<Uint8Array>, reader: ResponseReader, monitor: Monitor) {
  await new Promise<void>((resolve) => {
    const proceed = () => {
      clearTimeout(timer)
      resolve()
    }
    const timer = setTimeout(proceed, CONTINUE_MS)
    socket.once('data', proceed).once('close', proceed)
  })
  const isOver = () => reader.headersDone || socket.destroyed
  if (isOver()) return
  for await (const chunk of chunks) {
    if (isOver()) return
    await new Promise((resolve) => socket.write(chunk, resolve))
    if (!isOver()) monitor.progress()
  }
}
