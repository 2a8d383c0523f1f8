/** Pipes two connections into each other, with backpressure and support for half-close. */
import type { Socket } from 'node:net'
import type { Millis } from '../base/text/units.ts'

/** TLS delivers data in records of this size; a smaller chunk ends a burst. */
const RECORD_BYTES = 16 * 1024

/** Socket buffer size before backpressure applies. A smaller one makes bulk transfers pause and resume constantly. */
export const LARGE_BUFFER = { highWaterMark: 256 * 1024 }

/** Go's defaults: small writes are sent immediately, and TCP keepalive detects a dead peer. */
export const TCP_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 }

const HALF_CLOSED_POLL_MS: Millis = 1_000
const EMPTY = new Uint8Array(0)

/** Resolves when both are closed. An error on one closes the other. Either may have ended or closed already. */
export function relay(one: Socket, other: Socket): Promise<void> {
  return new Promise((done) => {
    let open = 2
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      from.on('error', () => to.destroy())
      const closed = () => {
        if (to.writableEnded) to.destroySoon()
        else to.destroy()
        open -= 1
        if (open === 0) done()
      }
      if (from.destroyed) closed()
      else {
        from.on('close', closed)
        pipe(from, to)
      }
    }
  })
}

function pipe(from: Socket, to: Socket): void {
  let isCorked = false
  const send = () => {
    isCorked = false
    to.uncork()
  }
  from.on('data', (chunk: Buffer) => {
    // Coalesce the chunks of a burst, since each write costs a system call.
    if (chunk.length === RECORD_BYTES && !isCorked) {
      isCorked = true
      to.cork()
      setImmediate(send)
    }
    if (!to.write(chunk)) from.pause()
  })
  to.on('drain', () => from.resume())
  const ended = () => {
    to.end()
    pollHalfClosed(from)
  }
  if (from.readableEnded) ended()
  else from.once('end', ended)
}

/**
 * Node stops polling a socket after its FIN, so a later RST or keepalive failure would go unnoticed for as long as the
 * other side is silent. An empty write sends nothing, but returns the socket's pending error.
 */
function pollHalfClosed(socket: Socket): void {
  if (!socket.writable) return
  const timer = setInterval(() => {
    if (socket.writable && socket.writableLength === 0) socket.write(EMPTY)
  }, HALF_CLOSED_POLL_MS)
  socket.once('close', () => clearInterval(timer))
}
