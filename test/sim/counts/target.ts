/** Sends requests to a simulated agent through the real HTTP server, on sockets in memory. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import dnsPacket from 'dns-packet'
import { type Connections, openConnections } from '../../../src/host/http-server/connections.ts'
import type { Datacenter } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { keyOf } from '../agents/network.ts'
import type { HttpResult, Target } from './operations.ts'

const DNS_PORT = 8600
const ANSWER_COUNT_OFFSET = 6

/** The server's end of a connection. */
class MemorySocket extends Duplex {
  readonly remoteAddress = '127.0.0.1'
  readonly remotePort = 1
  onResponse: (head: string, body: string) => void = () => {}
  #received = ''

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#received += chunk.toString('latin1')
    const [head, body] = this.#received.split('\r\n\r\n') as [string, string?]
    if (body?.length === Number(/^Content-Length: (\d+)/im.exec(head)?.[1])) {
      this.#received = ''
      this.onResponse(head, body)
    }
    done()
  }
}

export class SimTarget implements Target {
  readonly #dc: Datacenter
  readonly #machine: Machine
  readonly #token: string
  readonly #idle: MemorySocket[] = []
  readonly #queries = new Map<string, Uint8Array>()
  #connections: Connections | undefined

  /** The machine must not have started yet. */
  constructor(dc: Datacenter, machine: Machine, token: string) {
    this.#dc = dc
    this.#machine = machine
    this.#token = token
    machine.onHost = (host) => {
      const listen = host.http
      host.http = async (address, bodyBytesMax, handle, limits = {}) => {
        this.#connections = await openConnections(bodyBytesMax, handle, limits)
        return listen(address, bodyBytesMax, handle, limits)
      }
    }
  }

  async http(method: string, path: string, content = ''): Promise<HttpResult> {
    const socket = this.#idle.pop() ?? this.#connect()
    const headers = `Host: localhost\r\nX-Consul-Token: ${this.#token}\r\nContent-Length: ${content.length}`
    this.#dc.world.after(0, () => socket.push(`${method} ${path} HTTP/1.1\r\n${headers}\r\n\r\n${content}`))
    const [head, body] = await new Promise<[string, string]>((resolve) => {
      socket.onResponse = (...response) => resolve(response)
    })
    this.#idle.push(socket)
    assert.ok(head.startsWith('HTTP/1.1 200'), body)
    return { body, index: /^X-Consul-Index: (\d+)/im.exec(head)?.[1] ?? '' }
  }

  /** Unlike `Machine.queryDns` it runs no codec each time, which would allocate more than the agent does. */
  lookUp(name: string): Promise<number> {
    const { network } = this.#dc
    const local = { host: this.#machine.ip, port: 1 }
    if (!this.#queries.has(name)) this.#queries.set(name, dnsPacket.encode({ questions: [{ type: 'A', name }] }))
    return new Promise((resolve) => {
      network.udpPorts.set(keyOf(local), (bytes) => resolve(Buffer.from(bytes).readUInt16BE(ANSWER_COUNT_OFFSET)))
      network.sendPacket(local, { ...local, port: DNS_PORT }, this.#queries.get(name)!)
    })
  }

  #connect(): MemorySocket {
    const socket = new MemorySocket()
    this.#connections!.serve(socket as Duplex as Socket)
    return socket
  }
}
