/** Shared helpers for CLI tests: running a command in-process, and a fake agent with canned responses. */
import type { IncomingMessage, Server } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after } from 'node:test'
import { main } from '../main/main.ts'
import type { Io } from './command.ts'

export interface RunResult {
  code: number
  out: string
  err: string
}

/** Runs `consul ARGV` with an isolated environment. */
export async function run(
  argv: string[],
  options: { env?: Io['env']; stdin?: string; isTerminal?: boolean; status?: Io['status'] } = {},
): Promise<RunResult> {
  const out: Uint8Array[] = []
  let err = ''
  const io: Io = {
    out: (line) => out.push(Buffer.from(`${line}\n`)),
    outBytes: (bytes) => out.push(bytes),
    err: (line) => {
      err += `${line}\n`
    },
    stdin: () => Buffer.from(options.stdin ?? ''),
    env: options.env ?? {},
    isTerminal: options.isTerminal,
    status: options.status,
  }
  const code = await main(argv, io)
  return { code, out: Buffer.concat(out).toString('latin1'), err }
}

export interface RecordedRequest {
  method: string
  url: string
  headers: IncomingMessage['headers']
  body: string
  /** Identifies the connection. */
  clientPort: number | undefined
}

export interface CannedAgent {
  /** Value for CONSUL_HTTP_ADDR. */
  address: string
  env: Io['env']
  /** All requests received so far. */
  requests: RecordedRequest[]
}

type CannedResponse = { status?: number; headers?: Record<string, string>; body?: unknown }

/**
 * Starts a fake agent that looks up responses by method and URL, and returns 404 otherwise. Bodies other than strings
 * and bytes are sent as JSON. The server closes after the file's tests.
 */
export async function cannedAgent(responses: Record<string, CannedResponse>, socket?: string): Promise<CannedAgent> {
  const requests: RecordedRequest[] = []
  const server: Server = createServer((request, response) => {
    let body = ''
    request.setEncoding('latin1')
    request.on('data', (chunk: string) => {
      body += chunk
    })
    request.on('end', () => {
      const { method = '', url = '', headers } = request
      requests.push({ method, url, headers, body, clientPort: request.socket.remotePort })
      const canned = responses[`${method} ${url}`] ?? { status: 404 }
      response.writeHead(canned.status ?? 200, canned.headers)
      const isRaw = typeof canned.body === 'string' || canned.body instanceof Uint8Array
      response.end(isRaw ? canned.body : JSON.stringify(canned.body))
    })
  })
  await new Promise<void>((listening) => {
    if (socket === undefined) server.listen(0, '127.0.0.1', listening)
    else server.listen(socket, listening)
  })
  after(() => server.close())
  const address = socket === undefined ? `127.0.0.1:${(server.address() as AddressInfo).port}` : `unix://${socket}`
  return { address, env: { CONSUL_HTTP_ADDR: address }, requests }
}
