/** What a program reads that this process starts. */
import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * What a child reads, as a file without a name. A program may open it again as /dev/stdin, which it cannot with the
 * sockets that Node gives to children, and with a named pipe only while somebody writes (fifo(7)).
 * @returns undefined where no file can be made: `'pipe'` must do then
 */
export async function childInput(text: string): Promise<FileHandle | undefined> {
  const path = join(tmpdir(), `consul-input-${randomUUID()}`)
  try {
    await writeFile(path, text, { flag: 'wx', mode: 0o600 })
    return await open(path, 'r')
  } catch {
    return undefined
  } finally {
    await rm(path, { force: true }).catch(() => {})
  }
}

/** For a child that has been given `'pipe'`. It need not read what it is given. */
export function writeInput(stdin: NodeJS.WritableStream | null, text: string): void {
  stdin?.on('error', () => {})
  stdin?.end(text)
}
