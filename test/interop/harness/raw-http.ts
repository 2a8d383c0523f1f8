/**
 * An HTTP/1.1 client over a raw socket. It escapes, follows, retries and adds nothing, and returns every header as the
 * server spelled it. It reuses one connection for as long as the server keeps it open, so later requests expose a wrong
 * body length or an unexpected close.
 */
import { connect, type Socket } from 'node:net'
import { gunzipSync } from 'node:zlib'

export interface RawRequest {
  method: string
  url: string
  body?: string | Uint8Array
  headers?: Record<string, string>
}

export interface RawResponse {
  /** 0 if the server closed the connection without responding, as Go does when a handler panics. */
  status: number
  /** The reason phrase of the status line. */
  reason: string
  /** `Name: value`, in the server's order. */
  headers: string[]
  /** De-chunked and decompressed. */
  body: Buffer
}

/** Response timeout. The blocking queries in the request tables wait only for milliseconds. */
const RESPONSE_TIMEOUT_MS = 60_000

export class RawHttp {
  readonly #port: number
  #socket: Socket | undefined
  /** Received bytes that have not been consumed. */
  #bytes: Buffer = Buffer.alloc(0)
  #ended = false
  #wake: () => void = () => {}

  constructor(port: number) {
    this.#port = port
  }

  /** @throws Error naming the request if the response is incomplete or times out */
  async send(request: RawRequest): Promise<RawResponse> {
    try {
      return await this.#send(request)
    } catch (cause) {
      throw new Error(`${request.method} ${request.url}`, { cause })
    }
  }

  async #send(request: RawRequest): Promise<RawResponse> {
    if (this.#socket === undefined || this.#ended) await this.#connect()
    this.#socket!.write(requestBytes(request))
    if (!(await this.#some())) return { status: 0, reason: 'hung up', headers: [], body: Buffer.alloc(0) }
    const response = await this.#readResponse(request.method)
    if (response.headers.includes('Connection: close')) this.close()
    return response
  }

  close(): void {
    this.#socket?.destroy()
    this.#socket = undefined
  }

  #connect(): Promise<void> {
    this.close()
    this.#bytes = Buffer.alloc(0)
    this.#ended = false
    const socket = connect(this.#port, '127.0.0.1')
    this.#socket = socket
    socket.setNoDelay(true)
    const onClose = () => {
      if (this.#socket !== socket) return
      this.#ended = true
      this.#wake()
    }
    socket.on('data', (chunk: Buffer) => {
      if (this.#socket !== socket) return
      this.#bytes = Buffer.concat([this.#bytes, chunk])
      this.#wake()
    })
    socket.on('close', onClose)
    return new Promise((resolve, reject) => {
      socket.once('connect', resolve)
      socket.once('error', reject)
      socket.on('error', onClose)
    })
  }

  /** Whether any data arrives before the connection closes. */
  async #some(): Promise<boolean> {
    while (this.#bytes.length === 0) if (!(await this.#more())) return false
    return true
  }

  /** Waits for more data; false if the connection has closed. */
  #more(): Promise<boolean> {
    if (this.#ended) return Promise.resolve(false)
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('response timed out')), RESPONSE_TIMEOUT_MS)
      this.#wake = () => {
        clearTimeout(timer)
        this.#wake = () => {}
        resolve(!this.#ended || this.#bytes.length > 0)
      }
    })
  }

  async #line(): Promise<string> {
    while (true) {
      const end = this.#bytes.indexOf('\r\n')
      if (end >= 0)
        return this.#take(end + 2)
          .toString('latin1')
          .slice(0, -2)
      if (this.#ended) throw new Error(`the connection ended within a line: ${this.#bytes.toString('latin1')}`)
      await this.#more()
    }
  }

  async #exactly(length: number): Promise<Buffer> {
    while (this.#bytes.length < length) {
      if (this.#ended) throw new Error(`the connection ended ${length - this.#bytes.length} bytes before the body did`)
      await this.#more()
    }
    return this.#take(length)
  }

  #take(length: number): Buffer {
    const taken = this.#bytes.subarray(0, length)
    this.#bytes = this.#bytes.subarray(length)
    return taken
  }

  async #readResponse(method: string): Promise<RawResponse> {
    const first = await this.#line()
    const found = /^HTTP\/1\.1 (\d{3}) (.*)$/.exec(first)
    if (found === null) throw new Error(`invalid HTTP/1.1 status line: ${first}`)
    const status = Number(found[1])
    const headers: string[] = []
    for (let line = await this.#line(); line !== ''; line = await this.#line()) headers.push(line)
    const body = method === 'HEAD' || status === 204 || status === 304 ? Buffer.alloc(0) : await this.#body(headers)
    const compressed = body.length > 0 && headers.includes('Content-Encoding: gzip')
    return { status, reason: found[2]!, headers, body: compressed ? gunzipSync(body) : body }
  }

  async #body(headers: string[]): Promise<Buffer> {
    if (headers.includes('Transfer-Encoding: chunked')) {
      const chunks: Buffer[] = []
      while (true) {
        const size = Number.parseInt(await this.#line(), 16)
        if (size > 0) chunks.push(await this.#exactly(size))
        if ((await this.#line()) !== '') throw new Error('chunk is longer than its declared size')
        if (size === 0) return Buffer.concat(chunks)
      }
    }
    const length = headers.find((header) => header.startsWith('Content-Length: '))
    if (length !== undefined) return this.#exactly(Number(length.slice('Content-Length: '.length)))
    while (!this.#ended) await this.#more()
    return this.#take(this.#bytes.length)
  }
}

function requestBytes({ method, url, body, headers = {} }: RawRequest): Buffer {
  const lines = [`${method} ${url} HTTP/1.1`, 'Host: consul']
  for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`)
  const bytes = body === undefined ? Buffer.alloc(0) : Buffer.from(body)
  if (body !== undefined) lines.push(`Content-Length: ${bytes.length}`)
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), bytes])
}
