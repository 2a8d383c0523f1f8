/** Applications that report who they are and what they received, and clients for them. */
import { once } from 'node:events'
import { type Agent, createServer as createHttpServer, type IncomingHttpHeaders, request } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, connect, createServer as createTcpServer, type Server, type Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'

/** Only a hung request waits this long. */
export const REQUEST_TIMEOUT_MS = 30_000

/** The JSON body with which an HTTP application responds. */
export interface Echo {
  name: string
  method: string
  /** With the query. */
  path: string
  headers: IncomingHttpHeaders
  body: string
}

export interface App {
  readonly name: string
  readonly port: number
  /** The number of requests, or for TCP of lines, received so far. */
  count: number
  /** The status of HTTP responses; tests may change it. */
  status: number
  /** Awaited before each HTTP response; a number that it returns replaces the status. */
  onRequest?: (echo: Echo) => number | undefined | Promise<number | undefined>
  stop(): Promise<void>
}

/**
 * An HTTP application responds with an `Echo`. A TCP application answers each line with `NAME:LINE`.
 * @param port of 127.0.0.1, or the path of a Unix socket
 */
export async function startApp(
  name: string,
  protocol: 'http' | 'http2' | 'tcp' = 'http',
  port: number | string = 0,
): Promise<App> {
  async function respond(
    incoming: Readable & { method?: string; url?: string; headers: IncomingHttpHeaders },
    response: { writeHead(status: number, headers: Record<string, string>): { end(body: string): unknown } },
  ): Promise<void> {
    const { method = '', url: path = '', headers } = incoming
    const echo: Echo = { name, method, path, headers, body: await text(incoming).catch(() => '') }
    app.count++
    const status = (await app.onRequest?.(echo)) ?? app.status
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(echo))
  }
  function answerLines(socket: Socket): void {
    let pending = ''
    socket.on('data', (data) => {
      const lines = (pending + data).split('\n')
      pending = lines.pop()!
      app.count += lines.length
      for (const line of lines) socket.write(`${name}:${line}\n`)
    })
  }
  const server: Server =
    protocol === 'tcp'
      ? createTcpServer(answerLines)
      : protocol === 'http2'
        ? createHttp2Server(respond)
        : // Closing an idle connection would race with the proxy's next request on it.
          createHttpServer({ keepAliveTimeout: 0 }, respond)
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.on('error', () => {}).on('close', () => sockets.delete(socket))
  })
  await once(server.listen(typeof port === 'string' ? { path: port } : { port, host: '127.0.0.1' }), 'listening')
  const app: App = {
    name,
    port: (server.address() as AddressInfo).port,
    count: 0,
    status: 200,
    async stop() {
      const closed = new Promise((done) => server.close(done))
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
  return app
}

export interface HttpOptions {
  /** Defaults to 127.0.0.1. */
  host?: string
  /** Sent as it is, without normalization. */
  path?: string
  method?: string
  headers?: Record<string, string | string[]>
  body?: string
  /** Keeps connections open. By default each request has its own. */
  agent?: Agent
}

export interface HttpReply {
  status: number
  headers: IncomingHttpHeaders
  body: string
  /** Set if an application responded, and not a proxy. */
  echo?: Echo
}

/** Sends one request to a port of 127.0.0.1. Rejects if there is no complete response. */
export function http(port: number, { body, agent, ...options }: HttpOptions = {}): Promise<HttpReply> {
  return new Promise((done, fail) => {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)
    request({ host: '127.0.0.1', port, agent: agent ?? false, signal, ...options }, (response) => {
      text(response).then((received) => {
        const echo = received.startsWith('{"name":') ? JSON.parse(received) : undefined
        done({ status: response.statusCode!, headers: response.headers, body: received, echo })
      }, fail)
    })
      .on('error', fail)
      .end(body)
  })
}

/**
 * Sends one line over a new connection to a TCP application.
 * @returns the application's name; rejects if the connection closes first
 */
export function tcp(port: number): Promise<string> {
  return new Promise((done, fail) => {
    let received = ''
    const socket = connect({ host: '127.0.0.1', port, timeout: REQUEST_TIMEOUT_MS })
    socket.on('data', (data) => {
      received += data
      if (!received.endsWith(':hello\n')) return
      done(received.slice(0, -':hello\n'.length))
      socket.end()
    })
    socket.on('timeout', () => socket.destroy(new Error('timed out')))
    socket.on('error', fail).on('close', () => fail(new Error('connection closed without a reply')))
    socket.write('hello\n')
  })
}
