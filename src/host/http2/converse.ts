/** Runs a `ClientSession` on a socket, for checks and outbound requests. */
import type { Duplex } from 'node:stream'
import type { ClientEvent, ClientSession } from '../../wire/http2/client-session.ts'
import { CutOffError } from '../http-client/response-reader.ts'
import { endSoon } from './session.ts'

/**
 * Passes the session's events to `handle` until that returns a result, and then closes the connection.
 * @throws what `handle` throws; ConnectionError; CutOffError at the end of the input; the socket's error; or the
 *   signal's reason
 */
export function converse<Result>(
  socket: Duplex,
  session: ClientSession,
  signal: AbortSignal,
  handle: (event: Exclude<ClientEvent, { kind: 'failed' }>) => Result | undefined,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    function detach(): void {
      socket.off('data', receive).off('end', cutOff).off('close', cutOff)
      signal.removeEventListener('abort', stop)
    }
    function fail(error: unknown): void {
      detach()
      socket.destroy()
      reject(error)
    }
    /** The server logs no error if it gets a GOAWAY and a FIN. */
    function finish(result: Result): void {
      detach()
      session.close()
      endSoon(socket, session.take())
      resolve(result)
    }
    function flush(): void {
      const output = session.take()
      if (output.length > 0) socket.write(output)
    }
    function receive(chunk: Buffer): void {
      try {
        for (const event of session.receive(chunk)) {
          if (event.kind === 'failed') throw event.error
          const result = handle(event)
          if (result !== undefined) return finish(result)
        }
        flush()
      } catch (error) {
        fail(error)
      }
    }
    const stop = () => fail(signal.reason)
    const cutOff = () => fail(new CutOffError('unexpected EOF'))
    signal.addEventListener('abort', stop, { once: true })
    socket.on('data', receive).on('error', fail).on('end', cutOff).on('close', cutOff).resume()
    if (signal.aborted) stop()
    else flush()
  })
}
