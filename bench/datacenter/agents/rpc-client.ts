/**
 * An agent's RPCs. As in Consul, any error moves it to the next server, and some are retried within the hold timeout.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Args, Method, Reply } from '../../../src/model/rpc.ts'
import { type MethodCodec, methodCodec } from '../../../src/wire/rpc/methods.ts'
import { countCall } from '../counts.ts'
import { RpcConnection, ServerError } from './rpc-connection.ts'
import type { ServerList } from './server-list.ts'
import { jitter } from './timing.ts'

const MULTIPLEXED_BYTE = 4
const HOLD_TIMEOUT_MS = 7000
const RETRY_WAIT_MS = HOLD_TIMEOUT_MS / 16
/** The protocol has only the text of an error. */
const RETRYABLE = /No cluster leader|rate limit exceeded/

export class RpcClient {
  readonly #servers: ServerList
  #current: { port: number; connection: Promise<RpcConnection> } | undefined
  #isStopped = false

  constructor(servers: ServerList) {
    this.#servers = servers
  }

  async call<M extends Method>(method: M, args: Args<M>, kind: 'read' | 'write'): Promise<Reply<M>> {
    const codec = methodCodec(method) as MethodCodec<M>
    const deadline = performance.now() + HOLD_TIMEOUT_MS
    for (let waitMs = RETRY_WAIT_MS; ; waitMs *= 2) {
      const port = this.#servers.first
      try {
        const connection = await this.#connection()
        countCall(method)
        return codec.reply.read(await connection.call(method, (w) => codec.args.write(w, args)))
      } catch (error) {
        this.#servers.failed(port)
        const isRetryable = error instanceof ServerError ? RETRYABLE.test(error.message) : kind === 'read'
        if (!isRetryable || this.#isStopped || performance.now() > deadline) throw error
      }
      await sleep((waitMs + jitter(waitMs)) / 2)
    }
  }

  /** Moves to a random server that answers a ping. */
  async rebalance(): Promise<void> {
    this.#servers.shuffle()
    await this.call('Status.Ping', {}, 'read')
  }

  stop(): void {
    this.#isStopped = true
    this.#retire()
  }

  async #connection(): Promise<RpcConnection> {
    const used = this.#current
    const connection = used?.port === this.#servers.first ? await used.connection.catch(() => undefined) : undefined
    if (connection?.isOpen) return connection
    if (this.#isStopped) throw new Error('the agent has stopped')
    if (this.#current === used) {
      this.#retire()
      const dialing = this.#servers.dial(MULTIPLEXED_BYTE).then((socket) => new RpcConnection(socket))
      this.#current = { port: this.#servers.first, connection: dialing }
    }
    return this.#current!.connection
  }

  #retire(): void {
    this.#current?.connection.then(
      (connection) => connection.retire(),
      () => {},
    )
    this.#current = undefined
  }
}
