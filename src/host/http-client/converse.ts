/** Sends one HTTP/1 request on a connection and reads its response. */
import type { Socket } from 'node:net'
import type { Answer, AnswerReader } from './answer.ts'

export interface Conversation {
  signal: AbortSignal
  /** Called once the headers are parsed. @returns true to skip the body */
  enough(response: Answer): boolean
}

/**
 * Resolves when the response is complete or its body is skipped, and also on an error or abort after the headers. The
 * connection stays open; the caller closes or reuses it.
 * @throws ResponseError, the system error, or the signal's reason
 */
export function converse(
  socket: Socket,
  request: Uint8Array,
  reader: AnswerReader,
  { signal, enough }: Conversation,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (error?: unknown) => {
      socket.off('data', data).off('error', end).off('end', closed).off('close', closed)
      signal.removeEventListener('abort', stop)
      socket.pause()
      if (error === undefined || reader.headed) resolve()
      else reject(error)
    }
    const stop = () => end(signal.reason)
    const closed = () => end(reader.cutShort())
    const data = (chunk: Buffer) => {
      const hadHeaders = reader.headed
      try {
        if (reader.add(chunk) || (!hadHeaders && reader.headed && enough(reader))) end()
      } catch (error) {
        end(error)
      }
    }
    signal.addEventListener('abort', stop, { once: true })
    socket.on('data', data).on('error', end).on('end', closed).on('close', closed)
    socket.resume()
    socket.write(request)
    if (signal.aborted) stop()
  })
}
