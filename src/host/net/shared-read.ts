/**
 * Reads sockets through one buffer per thread. By default Node allocates an ArrayBuffer for each read and passes it
 * through the readable stream, which costs more than parsing a small request.
 *
 * This is Node's `onread` option, which has no public form for accepted sockets or for TLS on an existing socket. So it
 * is set through internals, and a socket keeps to `data` events where those are missing.
 */
import type { Socket } from 'node:net'

/** The size of libuv's own reads. */
const BUFFER_BYTES = 64 << 10

/**
 * @param buffer its first `length` bytes are the data. Copy them first: the next read of any socket overwrites them.
 */
export type OnRead = (buffer: Buffer, length: number) => void

interface Internals {
  [key: symbol]: unknown
  _handle?: { useUserBuffer?(buffer: Buffer): void } | null
}

let shared: Buffer | undefined
let bufferKey: symbol | undefined
let callbackKey: symbol | undefined

/**
 * Passes all input of the socket to `onRead`. Only the first read is certain to emit a `data` event too; `pause`,
 * `resume` and the other events work as usual.
 */
export function readShared(socket: Socket, onRead: OnRead): void {
  socket.on('data', (chunk: Buffer) => {
    // Data that the stream has already buffered must not be overtaken.
    if (socket.readableLength === 0) useSharedBuffer(socket, onRead)
    onRead(chunk, chunk.length)
  })
}

function useSharedBuffer(socket: Socket, onRead: OnRead): void {
  const internals = socket as unknown as Internals
  if (internals._handle?.useUserBuffer === undefined) return
  bufferKey ??= symbolOf(socket, 'kBuffer')
  callbackKey ??= symbolOf(socket, 'kBufferCb')
  if (bufferKey === undefined || callbackKey === undefined) return
  shared ??= Buffer.allocUnsafeSlow(BUFFER_BYTES)
  internals[bufferKey] = shared
  internals[callbackKey] = (length: number, buffer: Buffer): boolean => {
    onRead(buffer, length)
    // False stops reading. The stream's read-ahead restarts it after a `pause` during the first read.
    return !socket.isPaused()
  }
  internals._handle.useUserBuffer(shared)
}

function symbolOf(object: object, description: string): symbol | undefined {
  return Object.getOwnPropertySymbols(object).find((symbol) => symbol.description === description)
}
