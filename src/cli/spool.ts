/**
 * Holds output in a temporary file until it is known to be wanted. The output may contain secrets, so the file has no
 * name once it is open, and is encrypted with a key that only this process has.
 */
import { createCipheriv, createDecipheriv, randomBytes, randomUUID } from 'node:crypto'
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const CIPHER = 'aes-256-ctr'
const READ_BYTES = 256 << 10

export interface Spool {
  write(bytes: Uint8Array): void
  /** Passes all that was written to `out`, in pieces. */
  replay(out: (bytes: Uint8Array) => void): void
  close(): void
}

/** This and the methods throw the system's errors, for example if the temporary folder is read-only or full. */
export function openSpool(folder = tmpdir()): Spool {
  const path = join(folder, `consul-${randomUUID()}`)
  const fd = openSync(path, 'wx+', 0o600)
  unlinkSync(path)
  const [key, iv] = [randomBytes(32), randomBytes(16)]
  const cipher = createCipheriv(CIPHER, key, iv)
  return {
    write: (bytes) => writeFileSync(fd, cipher.update(bytes)),
    replay(out) {
      const decipher = createDecipheriv(CIPHER, key, iv)
      const buffer = Buffer.allocUnsafe(READ_BYTES)
      for (let position = 0; ;) {
        const length = readSync(fd, buffer, 0, READ_BYTES, position)
        if (length === 0) return
        out(decipher.update(buffer.subarray(0, length)))
        position += length
      }
    },
    close: () => closeSync(fd),
  }
}
