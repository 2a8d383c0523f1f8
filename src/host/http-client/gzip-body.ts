/** Decompresses a response body as it arrives. */
import type { Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'

export class GzipBody {
  readonly #gunzip = createGunzip()
  readonly #source: Readable
  #error: unknown

  /**
   * @param source of the compressed body. It is paused while decompression falls behind, and destroyed if that fails
   * @param onChunk receives the output. Throwing fails the body
   */
  constructor(source: Readable, onChunk: (chunk: Uint8Array, output: Readable) => void) {
    const gunzip = this.#gunzip
    this.#source = source
    gunzip.on('drain', () => source.resume())
    gunzip.on('error', (error) => this.#fail(inGoWords(error)))
    gunzip.on('data', (chunk: Uint8Array) => {
      try {
        if (this.#error === undefined) onChunk(chunk, gunzip)
      } catch (error) {
        this.#fail(error)
      }
    })
  }

  add(chunk: Uint8Array): void {
    if (this.#gunzip.writable && !this.#gunzip.write(chunk)) this.#source.pause()
  }

  /** Waits for the rest of the output, unless `signal` is aborted. @returns why the output is incomplete, if it is */
  async end(signal: AbortSignal): Promise<unknown> {
    const gunzip = this.#gunzip
    if (gunzip.closed) return this.#error
    const stop = () => this.#fail(signal.reason)
    const closed = new Promise((resolve) => gunzip.once('close', resolve))
    signal.addEventListener('abort', stop, { once: true })
    if (signal.aborted) stop()
    else gunzip.end()
    await closed
    signal.removeEventListener('abort', stop)
    return this.#error
  }

  #fail(error: unknown): void {
    this.#error ??= error
    this.#gunzip.destroy()
    this.#source.destroy(this.#error as Error)
  }
}

function inGoWords(cause: NodeJS.ErrnoException): Error {
  return new Error(cause.code === 'Z_BUF_ERROR' ? 'unexpected EOF' : `gzip: ${cause.message}`, { cause })
}
