/** An agent's order of servers, and its TLS connections to them. It uses the first server until that fails. */
import { connect } from 'node:net'
import { connect as connectTls, type SecureContext, type TLSSocket } from 'node:tls'
import type { DialCounter } from '../counts.ts'
import { jitter } from './timing.ts'

const TLS_BYTE = 3
/**
 * Real agents have a CPU each. If a process began thousands of handshakes at once, the server would time them out.
 * Any number may still wait for a slow server.
 */
const DIALS_PER_TICK = 8

const waitingDials: (() => void)[] = []

function dialTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (waitingDials.push(resolve) === 1) setImmediate(startDials)
  })
}

function startDials(): void {
  for (const start of waitingDials.splice(0, DIALS_PER_TICK)) start()
  if (waitingDials.length > 0) setImmediate(startDials)
}

export class ServerList {
  readonly #ports: number[]
  readonly #localAddress: string
  readonly #secureContext: SecureContext
  readonly #counter: DialCounter

  constructor(ports: number[], localAddress: string, secureContext: SecureContext, counter: DialCounter) {
    this.#ports = [...ports]
    this.#localAddress = localAddress
    this.#secureContext = secureContext
    this.#counter = counter
    this.shuffle()
  }

  get first(): number {
    return this.#ports[0]!
  }

  shuffle(): void {
    const left = this.#ports.splice(0)
    while (left.length > 0) this.#ports.push(...left.splice(Math.floor(jitter(left.length)), 1))
  }

  failed(port: number): void {
    if (port === this.first) this.#ports.push(this.#ports.shift()!)
  }

  /**
   * Connects to the first server, without session resumption or a deadline for the handshake, as Consul does. Unlike
   * Consul, it does not verify the server.
   * @param protocol the byte that selects the protocol inside TLS
   */
  async dial(protocol: number): Promise<TLSSocket> {
    const port = this.first
    await dialTurn()
    const dialing = new Promise<TLSSocket>((resolve, reject) => {
      const socket = connect({ host: '127.0.0.1', port, localAddress: this.#localAddress, noDelay: true })
      socket.on('error', reject)
      socket.once('close', () => reject(new Error('connection closed during the TLS handshake')))
      socket.write(Uint8Array.of(TLS_BYTE), (error) => {
        if (error) return
        const onEnd = this.#counter.onConnected()
        dialing.then(
          () => onEnd(true),
          () => onEnd(false),
        )
        const secured = connectTls({
          socket,
          secureContext: this.#secureContext,
          servername: 'server.dc1.consul',
          rejectUnauthorized: false,
        })
        secured.on('error', reject)
        secured.once('secureConnect', () => {
          secured.write(Uint8Array.of(protocol))
          resolve(secured)
        })
      })
    })
    return dialing
  }
}
