/** Times single HTTPS requests. It works on the socket, since Node's HTTP client would take as long as the agent. */
import { once } from 'node:events'
import { connect, type TLSSocket } from 'node:tls'

const TIMEOUT_MS = 10_000

export interface TimedResponse {
  ms: number
  head: string
  body: string
}

/** Keeps its connections open, and adds one when all are busy. */
export class TimedHttp {
  readonly #port: number
  readonly #token: string
  #idle: TLSSocket[] = []

  constructor(port: number, token: string) {
    this.#port = port
    this.#token = token
  }

  close(): void {
    for (const socket of this.#idle.splice(0)) socket.destroy()
  }

  /** Throws unless the status is 200. The response must have a `Content-Length`. */
  async send(method: 'GET' | 'PUT', path: string, body = ''): Promise<TimedResponse> {
    const fields = `Host: localhost\r\nX-Consul-Token: ${this.#token}\r\nContent-Length: ${body.length}`
    const request = Buffer.from(`${method} ${path} HTTP/1.1\r\n${fields}\r\n\r\n${body}`)
    const socket = this.#idle.pop() ?? (await this.#connect())
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const nextChunk = () => once(socket, 'data', { signal }) as Promise<[Buffer]>
    let arrivedAt = 0
    const stamp = () => {
      arrivedAt = performance.now()
    }
    socket.on('data', stamp)
    let chunk = nextChunk()
    const sentAt = performance.now()
    socket.write(request)
    for (let text = ''; ; chunk = nextChunk()) {
      text += (await chunk)[0].toString('latin1')
      const [head = '', content] = text.split('\r\n\r\n')
      if (content?.length !== Number(/^content-length: (\d+)/im.exec(head)?.[1])) continue
      this.#idle.push(socket.off('data', stamp))
      if (!head.startsWith('HTTP/1.1 200')) throw new Error(`${method} ${path}: ${text}`)
      return { ms: arrivedAt - sentAt, head, body: content! }
    }
  }

  async #connect(): Promise<TLSSocket> {
    const socket = connect({ host: '127.0.0.1', port: this.#port, rejectUnauthorized: false }).setNoDelay()
    await once(socket, 'secureConnect')
    // A request in flight gets the error itself.
    socket.on('error', () => {})
    return socket.on('close', () => {
      this.#idle = this.#idle.filter((each) => each !== socket)
    })
  }
}
