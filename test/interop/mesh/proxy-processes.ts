/** Runs Consul's and Proconsul's built-in proxies as processes, and an echo service to put behind them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { CONSUL, realConsul } from '../../support/process.ts'

export const REAL = process.env.REAL_CONSUL_1_16 ?? realConsul()
export const COMMANDS = { ours: CONSUL, real: REAL! }
export type Kind = keyof typeof COMMANDS
/** Later Consul versions open a gRPC TLS port unless it is disabled; 1.8 has no such setting. */
export const ARGS: Record<Kind, string[]> = {
  ours: [],
  real: process.env.REAL_CONSUL_1_16 === undefined ? [] : ['-hcl=ports { grpc_tls = -1 }'],
}
export const PAYLOAD: Buffer = Buffer.alloc(300_000, 'all that is said comes back. ')

export const pause = (): Promise<void> => new Promise((done) => setTimeout(done, 100))

export interface ProxyProcess {
  output(): string
  stop(): Promise<void>
}

export function startProxy(kind: Kind, args: string[], env: Record<string, string>): ProxyProcess {
  const child = spawn(COMMANDS[kind], ['connect', 'proxy', ...args], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
  const closed = once(child, 'close')
  return {
    output: () => output,
    async stop() {
      child.kill('SIGINT')
      await closed
    },
  }
}

/** Starts an echo server. */
export async function startEcho(): Promise<{ port: number; close(): void }> {
  const server = createServer({ allowHalfOpen: true }, (socket) => void socket.on('error', () => {}).pipe(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => server.close() }
}

/**
 * @param closesHalf half-closes after sending, on which Consul's proxy closes both directions
 * @returns the echoed bytes; empty if the connection was denied
 */
export function exchange(port: number, closesHalf = false, payload: Buffer = PAYLOAD): Promise<Buffer> {
  return new Promise((done) => {
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true })
    const chunks: Buffer[] = []
    let length = 0
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      length += chunk.length
      if (length === payload.length && !closesHalf) socket.destroy()
    })
    socket.on('error', () => {})
    socket.on('close', () => done(Buffer.concat(chunks)))
    socket.on('end', () => socket.destroy())
    if (closesHalf) socket.end(payload)
    else socket.write(payload)
  })
}
