/** Built-in proxies of both kinds as processes, and the service that they carry: it gives back what it is told. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { CONSUL, realConsul } from '../../support/process.ts'

export const REAL = process.env.REAL_CONSUL_1_16 ?? realConsul()
export const COMMANDS = { ours: CONSUL, real: REAL! }
export type Kind = keyof typeof COMMANDS
/** Later ones open a port of their own choice unless told not to, and Consul 1.8 knows no such port. */
export const ARGS: Record<Kind, string[]> = {
  ours: [],
  real: process.env.REAL_CONSUL_1_16 === undefined ? [] : ['-hcl=ports { grpc_tls = -1 }'],
}
export const SAID: Buffer = Buffer.alloc(300_000, 'all that is said comes back. ')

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
  let said = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (said += data))
  const closed = once(child, 'close')
  return {
    output: () => said,
    async stop() {
      child.kill('SIGINT')
      await closed
    },
  }
}

/** @returns its port */
export async function startEcho(): Promise<{ port: number; close(): void }> {
  const server = createServer({ allowHalfOpen: true }, (socket) => void socket.on('error', () => {}).pipe(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => server.close() }
}

/**
 * @param closesHalf says that it has said all; the real proxy ends both directions then
 * @returns what comes back; nothing when the connection is not let through
 */
export function exchange(port: number, closesHalf = false, said: Buffer = SAID): Promise<Buffer> {
  return new Promise((done) => {
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true })
    const chunks: Buffer[] = []
    let length = 0
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      length += chunk.length
      if (length === said.length && !closesHalf) socket.destroy()
    })
    socket.on('error', () => {})
    socket.on('close', () => done(Buffer.concat(chunks)))
    socket.on('end', () => socket.destroy())
    if (closesHalf) socket.end(said)
    else socket.write(said)
  })
}
