/** The process that answers the probes (targets.ts). It parses only the path, and closes each connection. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'

/** `fail`: the path answers one more probe, which is the worst moment to fail, and then 503. */
export type TargetCommand = { kind: 'count' } | { kind: 'fail'; path: string }
export type TargetMessage =
  | { kind: 'ports'; ports: number[] }
  | { kind: 'count'; probes: number }
  | { kind: 'failed'; path: string; atMs: number }

/** Closed connections linger for a minute, and one port would not have enough of them. */
const PORTS = 16

const response = (status: string) => Buffer.from(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`)
const [HEALTHY, FAILED] = [response('200 OK'), response('503 Service Unavailable')]
const failures = new Map<string, 'next' | 'failed'>()
const send = (message: TargetMessage) => process.send!(message)
let probes = 0

function serve(socket: Socket): void {
  socket.on('error', () => {})
  socket.once('data', (request: Buffer) => {
    const path = request.toString('latin1', 'GET '.length, request.indexOf(' HTTP/'))
    const failure = failures.get(path)
    probes += 1
    socket.end(failure === 'failed' ? FAILED : HEALTHY)
    if (failure !== 'next') return
    failures.set(path, 'failed')
    send({ kind: 'failed', path, atMs: Number(process.hrtime.bigint()) / 1e6 })
  })
}

process.on('message', (command: TargetCommand) => {
  if (command.kind === 'count') send({ kind: 'count', probes })
  else failures.set(command.path, 'next')
})
process.on('disconnect', () => process.exit())

const servers = Array.from({ length: PORTS }, () => createServer(serve).listen(0, '127.0.0.1'))
await Promise.all(servers.map((server) => once(server, 'listening')))
send({ kind: 'ports', ports: servers.map((server) => (server.address() as AddressInfo).port) })
