/**
 * Two connections as one: what comes in at either end goes out at the other, no faster than that takes it. An end that has
 * said all it has to say may still listen.
 */
import type { Socket } from 'node:net'
import type { Millis } from '../base/units.ts'

/** TLS hands over what it has read in pieces of this size; a smaller one is the last for now. */
const RECORD_BYTES = 16 * 1024

/** For sockets: how much each holds before whoever sends must wait. Less makes streams stop and start all the time. */
export const ROOMY = { highWaterMark: 256 * 1024 }

/** Small writes leave at once, and TCP keepalive detects a peer that vanished. Go's defaults. */
export const TCP_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 }

const HALF_CLOSED_POLL_MS: Millis = 1_000
const EMPTY = new Uint8Array(0)

/** Resolves when both are closed. A failure of one closes the other. Either may have ended or closed already. */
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
        pass(from, to)
      }
    }
  })
}

function pass(from: Socket, to: Socket): void {
  let isGathering = false
  const send = () => {
    isGathering = false
    to.uncork()
  }
  from.on('data', (chunk: Buffer) => {
    // Of a stream, the pieces that came together leave together: each write costs a call of the system.
    if (chunk.length === RECORD_BYTES && !isGathering) {
      isGathering = true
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
 * Node stops polling a socket after its FIN, so a later RST or keepalive failure would go unnoticed for as long as the other
 * side is silent. An empty write sends nothing, but returns the socket's pending error.
 */
function pollHalfClosed(socket: Socket): void {
  if (!socket.writable) return
  const timer = setInterval(() => {
    if (socket.writable && socket.writableLength === 0) socket.write(EMPTY)
  }, HALF_CLOSED_POLL_MS)
  socket.once('close', () => clearInterval(timer))
}
