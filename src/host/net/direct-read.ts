/**
 * Passes a socket's input on without its readable stream, which schedules a tick for read-ahead after every chunk. Unlike
 * with shared-read.ts, the receiver owns the chunks, and gets none while the socket is paused.
 */
import type { Socket } from 'node:net'

/** Like a listener of `data` events, which must be the only one. @returns a function that removes it */
export function readDirectly(socket: Socket, onData: (chunk: Buffer) => void): () => void {
  const { push } = socket
  socket.on('data', onData)
  socket.push = (chunk: Buffer | null) => {
    const isNext = socket.readableFlowing === true && socket.readableLength === 0
    if (chunk === null || !isNext) return push.call(socket, chunk)
    onData(chunk)
    return true
  }
  return () => {
    socket.off('data', onData).push = push
  }
}
