/** One yamux session to a server. Like Consul's pool, it opens a stream per concurrent call and reuses idle ones. */
import type { TLSSocket } from 'node:tls'
import type { Reader, Writer } from '../../../src/wire/msgpack/msgpack.ts'
import { encodeCall, ResponseReader } from '../../../src/wire/rpc/rpc.ts'
import { Yamux } from '../../../src/wire/rpc/yamux.ts'

/** The server returned an error, so the connection still works. */
export class ServerError extends Error {}

interface Stream {
  id: number
  reader: ResponseReader
  call?: PromiseWithResolvers<Reader>
}

const KEEPALIVE_CHECK_MS = 10_000

export class RpcConnection {
  readonly #socket: TLSSocket
  readonly #yamux = new Yamux({ role: 'client', now: performance.now(), streamsMax: 0 })
  readonly #streams = new Map<number, Stream>()
  #sequence = 0
  #isRetired = false

  constructor(socket: TLSSocket) {
    this.#socket = socket
    const keepalive = setInterval(() => this.#run(() => this.#yamux.tick(performance.now())), KEEPALIVE_CHECK_MS)
    socket.on('data', (chunk: Buffer) => this.#run(() => this.#receive(chunk)))
    socket.on('close', () => {
      clearInterval(keepalive)
      for (const { call } of this.#streams.values()) call?.reject(new Error('EOF'))
    })
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed && this.#yamux.mayOpen
  }

  /** @returns the body of the response */
  call(method: string, writeArgs: (w: Writer) => void): Promise<Reader> {
    if (!this.isOpen) return Promise.reject(new Error('EOF'))
    const stream = [...this.#streams.values()].find(({ call }) => call === undefined) ?? this.#open()
    const call = Promise.withResolvers<Reader>()
    stream.call = call
    this.#run(() => this.#yamux.write(stream.id, encodeCall(++this.#sequence, method, writeArgs)))
    return call.promise
  }

  /** Closes the connection once its calls have returned. */
  retire(): void {
    this.#isRetired = true
    if ([...this.#streams.values()].every(({ call }) => call === undefined)) this.#socket.destroy()
  }

  #open(): Stream {
    const stream = { id: this.#yamux.open()!, reader: new ResponseReader() }
    this.#streams.set(stream.id, stream)
    return stream
  }

  #receive(chunk: Buffer): void {
    for (const event of this.#yamux.receive(chunk)) {
      if (event.kind === 'ended' || event.kind === 'reset') {
        this.#streams.get(event.stream)?.call?.reject(new Error('EOF'))
        this.#streams.delete(event.stream)
      }
      if (event.kind !== 'data') continue
      const stream = this.#streams.get(event.stream)!
      this.#yamux.consumed(stream.id, event.bytes.length)
      for (const { header, body } of stream.reader.push(event.bytes)) {
        if (header.Error === '') stream.call?.resolve(body)
        else stream.call?.reject(new ServerError(header.Error))
        stream.call = undefined
      }
    }
    if (this.#isRetired) this.retire()
  }

  /** Runs a step of the session, and sends its output. */
  #run(step: () => void): void {
    try {
      step()
    } catch (error) {
      this.#socket.destroy(error as Error)
    }
    if (this.#yamux.hasOutput && !this.#socket.destroyed) this.#socket.write(Buffer.concat(this.#yamux.take()))
  }
}
