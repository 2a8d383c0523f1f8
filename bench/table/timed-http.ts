/** Times single HTTP requests. It works on the socket, since Node's HTTP client would take as long as the agent. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'

const LAST_CHUNK = Buffer.from('0\r\n\r\n')

export interface TimedRequest {
  method: string
  path: string
  body?: string | Buffer
  token?: string
  /** For a stream without TLS: the response counts as complete once it contains this text, and its connection is closed. */
  until?: string
}

export interface TimedResponse<Body = string> {
  ms: number
  /** On the clock of `performance.now()`. */
  arrivedAt: number
  status: number
  head: string
  body: Body
}

/** Keeps its connections open, and adds one when all are busy. */
export class TimedHttp {
  readonly #port: number
  readonly #token: string
  readonly #tls: boolean
  readonly #timeoutMs: number
  #idle: Socket[] = []

  constructor(port: number, token: string, { tls = true, timeoutMs = 10_000 } = {}) {
    this.#port = port
    this.#token = token
    this.#tls = tls
    this.#timeoutMs = timeoutMs
  }

  close(): void {
    for (const socket of this.#idle.splice(0)) socket.destroy()
  }

  /** Throws unless the status is 200. */
  async send(method: 'GET' | 'PUT', path: string, body = ''): Promise<TimedResponse> {
    const response = await this.exchange({ method, path, body })
    if (response.status !== 200) throw new Error(`${method} ${path}: ${response.head}\n\n${response.body}`)
    return { ...response, body: response.body.toString('latin1') }
  }

  /** Accepts any status. */
  async exchange({
    method,
    path,
    body = '',
    token = this.#token,
    until,
  }: TimedRequest): Promise<TimedResponse<Buffer>> {
    const fields = `Host: localhost\r\nX-Consul-Token: ${token}\r\nContent-Length: ${Buffer.byteLength(body)}`
    const request = Buffer.concat(
      [`${method} ${path} HTTP/1.1\r\n${fields}\r\n\r\n`, body].map((part) => Buffer.from(part)),
    )
    const socket = this.#idle.pop() ?? (await this.#connect())
    const { promise, resolve, reject } = Promise.withResolvers<TimedResponse<Buffer>>()
    const reader = new ResponseReader(until)
    const onData = (data: Buffer) => {
      const arrivedAt = performance.now()
      const response = reader.add(data)
      if (response !== undefined) resolve({ ...response, arrivedAt, ms: arrivedAt - sentAt })
    }
    const onClose = () => reject(new Error(`${method} ${path}: the connection closed, or the response timed out`))
    const timer = setTimeout(() => socket.destroy(), this.#timeoutMs)
    socket.on('data', onData).on('close', onClose)
    const sentAt = performance.now()
    socket.write(request)
    const response = await promise.finally(() => clearTimeout(timer))
    socket.off('data', onData).off('close', onClose)
    // An agent takes a mere close for a half-close, and counts the stream against its limit for a while.
    if (until !== undefined) socket.resetAndDestroy()
    else if (/^connection: close/im.test(response.head)) socket.destroy()
    else this.#idle.push(socket)
    return response
  }

  async #connect(): Promise<Socket> {
    const address = { host: '127.0.0.1', port: this.#port }
    const socket = this.#tls ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address)
    await once(socket.setNoDelay(), this.#tls ? 'secureConnect' : 'connect')
    // A request in flight fails when the socket closes.
    socket.on('error', () => {})
    return socket.on('close', () => {
      this.#idle = this.#idle.filter((each) => each !== socket)
    })
  }
}

/** Finds the end of a response. It copies no large body before that, which would count as the agent's time. */
export class ResponseReader {
  readonly #until: string | undefined
  #parts: Buffer[] = []
  #bytes = 0
  #tail = Buffer.alloc(0)
  #head: string | undefined

  constructor(until?: string) {
    this.#until = until
  }

  /** @returns the response, once it is complete */
  add(data: Buffer): { status: number; head: string; body: Buffer } | undefined {
    this.#parts.push(data)
    this.#bytes += data.length
    this.#tail = Buffer.concat([this.#tail, data.subarray(-LAST_CHUNK.length)]).subarray(-LAST_CHUNK.length)
    if (this.#head === undefined) {
      const start = Buffer.concat(this.#parts)
      const end = start.indexOf('\r\n\r\n')
      if (end < 0) return undefined
      this.#head = start.toString('latin1', 0, end)
      this.#parts = [start.subarray(end + 4)]
      this.#bytes -= end + 4
    }
    const body = this.#body(this.#head)
    return body && { status: Number(this.#head.slice(9, 12)), head: this.#head, body }
  }

  #body(head: string): Buffer | undefined {
    if (!/^transfer-encoding: chunked/im.test(head)) {
      const length = Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0)
      return this.#bytes < length ? undefined : Buffer.concat(this.#parts)
    }
    if (this.#until === undefined && !this.#tail.equals(LAST_CHUNK)) return undefined
    const { body, ended } = decodeChunks(Buffer.concat(this.#parts))
    return ended || (this.#until !== undefined && body.includes(this.#until)) ? body : undefined
  }
}

function decodeChunks(bytes: Buffer): { body: Buffer; ended: boolean } {
  const chunks: Buffer[] = []
  for (let at = 0; ;) {
    const lineEnd = bytes.indexOf('\r\n', at)
    const size = lineEnd < 0 ? Number.NaN : Number.parseInt(bytes.toString('latin1', at, lineEnd), 16)
    at = lineEnd + 2 + size + 2
    if (!(size > 0)) return { body: Buffer.concat(chunks), ended: at <= bytes.length }
    chunks.push(bytes.subarray(lineEnd + 2, at - 2))
  }
}
