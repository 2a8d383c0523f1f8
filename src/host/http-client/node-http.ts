/**
 * The only use of the client of `node:http`, for those who need a body as a stream of Node's, or a pool of connections: the
 * API client, container engines, Envoy's admin API and the metrics proxy. Others use our own client (client.ts).
 */
import type { Agent, ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import type { Socket } from 'node:net'

export type NodeResponse = IncomingMessage & { req: ClientRequest }
export type RequestBody = string | Uint8Array | AsyncIterable<Uint8Array>

/** Without a socket, a pool or `createConnection`, the request gets a connection of its own. */
export interface NodeRequest extends Omit<RequestOptions, 'agent'> {
  /** An open connection to send it on. */
  socket?: Socket
  pool?: Agent
}

/** Importing node:http would initialize all its exports, including `fetch`, which costs 60 ms and 16 MB. */
const http = () => process.getBuiltinModule('node:http')

/** Its idle connections do not keep the process alive. It dials with the request's `createConnection`, if there is one. */
export function makePool(): Agent {
  const pool = new (http().Agent)({ keepAlive: true })
  const dial = pool.createConnection.bind(pool)
  pool.createConnection = (request, done) => (request.createConnection ?? dial)(request, done!)
  return pool
}

/** Chooses the connection, and sends nothing yet. An error is never thrown as an event; `send` reports it. */
export function openRequest({ socket, pool, ...options }: NodeRequest): ClientRequest {
  const createConnection = socket === undefined ? options.createConnection : () => socket
  // Node ignores `createConnection` beside an agent, and takes its global agent without either.
  const agent = socket === undefined ? (pool ?? (createConnection ? undefined : false)) : undefined
  return http()
    .request({ ...options, createConnection, agent })
    .on('error', () => {})
}

/** Resolves with the response's head. A later failure, or the request's signal, fails the reading of its body. */
export function send(request: ClientRequest, body?: RequestBody): Promise<NodeResponse> {
  return new Promise((resolve, reject) => {
    request.once('response', (response) => resolve(Object.assign(response, { req: request }))).once('error', reject)
    if (body === undefined) request.end()
    else if (typeof body === 'string' || body instanceof Uint8Array) {
      request.setHeader('Content-Length', Buffer.byteLength(body))
      request.end(typeof body === 'string' ? Buffer.from(body) : body)
    } else sendChunks(request, body).catch((error: Error) => request.destroy(error))
  })
}

async function sendChunks(request: ClientRequest, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let resume = () => {}
  request.on('drain', () => resume()).on('close', () => resume())
  for await (const chunk of chunks) {
    if (request.destroyed) return
    if (request.write(chunk)) continue
    await new Promise<void>((done) => {
      resume = done
    })
  }
  request.end()
}

/** @throws Error if the body is cut off or too large */
export function readBody(response: NodeResponse, bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    response.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size > bytesMax) response.destroy(new Error(`the response has over ${bytesMax >> 20} MiB`))
      else chunks.push(chunk)
    })
    response.on('end', () => resolve(Buffer.concat(chunks))).on('error', reject)
    // The request's error, such as an abort, comes first and names the cause. The response's says only "aborted".
    response.req.on('error', reject)
  })
}
