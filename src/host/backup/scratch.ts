/**
 * Holds a backup in a temporary file while it is copied to its destinations, so that a slow upload keeps neither memory
 * nor the server's snapshot. The file is unlinked before anything is written to it: a crash leaves nothing behind.
 */
import { createHash, randomUUID } from 'node:crypto'
import { open, unlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BackupFile, Chunks } from './destination.ts'
import { readChunks, writeChunks } from './files.ts'

export const scratchFolder = (configured: string) => configured || tmpdir()

/** @param verify reads the file to its end, and rejects unless it is a good backup */
export async function writeScratch(
  folder: string,
  chunks: Chunks,
  verify: (written: Chunks) => Promise<void>,
  signal: AbortSignal,
): Promise<BackupFile & { close(): Promise<void> }> {
  const path = join(folder, `consul-snapshot-${randomUUID()}`)
  const file = await open(path, 'wx+', 0o600)
  try {
    await unlink(path)
    const size = await writeChunks(file, chunks, signal)
    const [sha256, md5] = [createHash('sha256'), createHash('md5')]
    async function* hashed(): Chunks {
      for await (const chunk of readChunks(file, signal)) {
        sha256.update(chunk)
        md5.update(chunk)
        yield chunk
      }
    }
    await verify(hashed())
    const read = () => readChunks(file, signal)
    return { size, sha256: sha256.digest(), md5: md5.digest(), read, close: () => file.close() }
  } catch (error) {
    await file.close()
    throw error
  }
}
