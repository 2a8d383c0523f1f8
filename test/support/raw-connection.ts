/** An open HTTP/1.1 connection to an agent of a quorum, for tests that control when each byte of a request is sent. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { HTTP_PORT, type QuorumServer, type Reply } from './quorum.ts'

export type RawReply = Pick<Reply, 'status' | 'body'>

export const getRequest = (path: string) => `GET ${path} HTTP/1.1\r\nHost: agent\r\n\r\n`

export class RawConnection {
  readonly #socket: Socket
  readonly #chunks: AsyncIterator<string>

  private constructor(socket: Socket) {
    // `receive` reports a closed connection.
    this.#socket = socket.on('error', () => {})
    this.#chunks = socket.setEncoding('latin1')[Symbol.asyncIterator]()
  }

  static async open({ host }: QuorumServer): Promise<RawConnection> {
    const socket = connect({ host, port: HTTP_PORT, noDelay: true })
    await once(socket, 'connect')
    return new RawConnection(socket)
  }

  /** Resolves once the kernel has the bytes, which on loopback are then in the agent's receive queue. */
  send(text: string): Promise<void> {
    return new Promise((done) => this.#socket.write(text, () => done()))
  }

  /**
   * Reads the response to the one request in flight, which must have a Content-Length.
   * @returns undefined if the agent has closed the connection, as a server does to move a client to another thread
   */
  async receive(): Promise<RawReply | undefined> {
    for (let received = ''; ;) {
      const { done, value } = await this.#chunks.next().catch(() => ({ done: true, value: '' }))
      if (done) return undefined
      received += value
      const [head, body] = received.split('\r\n\r\n') as [string, string?]
      const length = Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0)
      if (body?.length === length) return { status: Number(head.split(' ')[1]), body }
    }
  }

  async get(path: string): Promise<RawReply | undefined> {
    await this.send(getRequest(path))
    return this.receive()
  }

  close(): void {
    this.#socket.destroy()
  }
}
