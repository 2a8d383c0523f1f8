/** Sends one HTTP/1 request on a connection and reads its response. */
import type { Duplex } from 'node:stream'
import type { ResponseHead, ResponseReader } from './response-reader.ts'

export interface RoundTripOptions {
  signal: AbortSignal
  /** Called once the headers are parsed. @returns true to skip the body */
  skipBody(response: ResponseHead): boolean
}

export interface Received {
  response: ResponseHead
  /** Why the body is incomplete; undefined if it is complete or was skipped. */
  bodyError: unknown
}

/**
 * Resolves once the response has ended, in whatever way, after its headers. The connection stays open; the caller
 * closes or reuses it.
 * @throws ResponseError, the system error, or the signal's reason, if the headers are incomplete
 */
export function roundTrip(
  socket: Duplex,
  request: Uint8Array,
  reader: ResponseReader,
  { signal, skipBody }: Partial<RoundTripOptions>,
): Promise<Received> {
  return new Promise((resolve, reject) => {
    const end = (error?: unknown) => {
      socket.off('data', data).off('error', end).off('end', ended).off('close', closed)
      signal?.removeEventListener('abort', stop)
      socket.pause()
      if (reader.headersDone) resolve({ response: reader, bodyError: error })
      else reject(error)
    }
    const stop = () => end(signal?.reason)
    const ended = () => end(reader.endsAtEof ? undefined : reader.eofError())
    const closed = () => end(reader.eofError())
    const data = (chunk: Buffer) => {
      const hadHeaders = reader.headersDone
      try {
        if (reader.add(chunk) || (!hadHeaders && reader.headersDone && skipBody?.(reader))) end()
      } catch (error) {
        end(error)
      }
    }
    signal?.addEventListener('abort', stop, { once: true })
    socket.on('data', data).on('error', end).on('end', ended).on('close', closed)
    socket.resume()
    socket.write(request)
    if (signal?.aborted) stop()
  })
}
