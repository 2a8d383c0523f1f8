/** Captures the tail of an HTTP response body, decompressing it if necessary. */
import type { Duplex } from 'node:stream'
import { createGunzip, type Gunzip } from 'node:zlib'
import { Tail } from './tail.ts'

export class HttpOutput {
  readonly #tail: Tail
  readonly #socket: Duplex
  #gunzip: Gunzip | undefined

  /** @param socket the response's socket, which is paused when decompression falls behind */
  constructor(max: number, socket: Duplex) {
    this.#tail = new Tail(max)
    this.#socket = socket
  }

  add(chunk: Uint8Array, isGzip: boolean): void {
    if (!isGzip) return this.#tail.add(chunk)
    this.#gunzip ??= this.#makeGunzip()
    if (this.#gunzip.writable && !this.#gunzip.write(chunk)) this.#socket.pause()
  }

  /** Corrupt gzip data ends the output without an error. */
  #makeGunzip(): Gunzip {
    const gunzip = createGunzip()
    gunzip.on('data', (chunk: Uint8Array) => this.#tail.add(chunk))
    gunzip.on('drain', () => this.#socket.resume())
    gunzip.on('error', () => this.#socket.resume())
    return gunzip
  }

  /** @param signal when aborted, returns what has been decompressed so far */
  async text(signal: AbortSignal): Promise<string> {
    const gunzip = this.#gunzip
    if (gunzip !== undefined && !gunzip.closed) {
      await new Promise<void>((done) => {
        gunzip.on('close', done)
        signal.addEventListener('abort', () => gunzip.destroy(), { once: true })
        if (signal.aborted) gunzip.destroy()
        else gunzip.end()
      })
    }
    return this.#tail.text()
  }
}
