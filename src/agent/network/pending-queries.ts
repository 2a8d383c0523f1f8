/** The DNS queries over UDP that await their answer. At a restart, the next program answers them. */
import type { Address, Drainable, UdpPort } from '../../host/host.ts'

export interface PendingQuery {
  bytes: Uint8Array
  from: Address
  listener: Address
}

export class PendingQueries implements Drainable {
  readonly #ports: readonly UdpPort[]
  /** Queries are copied only while a restart is being prepared. Otherwise they are just counted. */
  readonly #copied = new Set<PendingQuery>()
  #counted = 0
  #phase: 'running' | 'preparing' | 'saved' = 'running'

  constructor(ports: readonly UdpPort[]) {
    this.#ports = ports
  }

  /** Sends the answer when it is ready. */
  add(bytes: Uint8Array, from: Address, port: UdpPort, answer: Promise<Uint8Array | undefined>): void {
    const copy = this.#phase === 'running' ? undefined : { bytes: Uint8Array.from(bytes), from, listener: port.address }
    if (copy === undefined) this.#counted += 1
    else this.#copied.add(copy)
    void answer.then((late) => {
      if (copy === undefined) this.#counted -= 1
      else this.#copied.delete(copy)
      // The shutdown makes the saved queries fail.
      if (late !== undefined && this.#phase !== 'saved') port.send(late, from)
    })
  }

  prepare(): string | undefined {
    this.#phase = 'preparing'
    return this.#counted > 0 ? 'DNS queries have not finished' : undefined
  }

  cancel(): void {
    this.#phase = 'running'
  }

  save(): PendingQuery[] {
    this.#phase = 'saved'
    return [...this.#copied]
  }

  /** Receives the previous program's queries again. */
  restore(queries: readonly PendingQuery[], receive: (bytes: Uint8Array, from: Address, port: UdpPort) => void): void {
    for (const { bytes, from, listener } of queries) {
      const port = this.#ports.find(({ address }) => address.host === listener.host && address.port === listener.port)
      if (port !== undefined) receive(Buffer.from(bytes), from, port)
    }
  }
}
