/** Reads and writes open files in chunks that are small enough to hash within one event loop tick. */
import type { FileHandle } from 'node:fs/promises'
import type { Chunks } from './destination.ts'

const CHUNK_BYTES = 1 << 18

/** Reads from the start, whatever the handle's position is. */
export async function* readChunks(file: FileHandle, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    signal.throwIfAborted()
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

/** @returns the number of bytes written */
export async function writeChunks(file: FileHandle, chunks: Chunks, signal: AbortSignal): Promise<number> {
  let size = 0
  for await (const chunk of chunks) {
    signal.throwIfAborted()
    await file.writeFile(chunk)
    size += chunk.length
  }
  return size
}
