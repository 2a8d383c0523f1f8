/**
 * Keeps the output buffer of a TLS socket small. Node.js grows it to the largest write and never shrinks it, so
 * thousands of idle connections would each hold the size of their first response.
 */
import { TLSSocket } from 'node:tls'

/** With the overhead of a TLS record, it fits the 16 KiB by which Node.js grows the buffer at least. */
export const PIECE_BYTES = (16 << 10) - 128
/** A write of this size belongs to a bulk transfer. It is not split, since each piece takes an event loop tick. */
export const BULK_BYTES = 64 << 10

type Done = (error?: Error | null) => void

export function useSmallWrites(socket: TLSSocket): void {
  socket._write = write
  socket._writev = writev
}

const isSplit = (bytes: number) => bytes > PIECE_BYTES && bytes < BULK_BYTES

function write(this: TLSSocket, chunk: Buffer, encoding: BufferEncoding, done: Done): void {
  if (!isSplit(chunk.length)) return TLSSocket.prototype._write.call(this, chunk, encoding, done)
  TLSSocket.prototype._write.call(this, chunk.subarray(0, PIECE_BYTES), encoding, (error) => {
    if (error) done(error)
    else write.call(this, chunk.subarray(PIECE_BYTES), encoding, done)
  })
}

function writev(this: TLSSocket, writes: { chunk: Buffer; encoding: BufferEncoding }[], done: Done): void {
  const bytes = writes.reduce((sum, { chunk }) => sum + chunk.length, 0)
  if (!isSplit(bytes)) return TLSSocket.prototype._writev!.call(this, writes, done)
  write.call(this, Buffer.concat(writes.map(({ chunk }) => chunk)), writes[0]!.encoding, done)
}
