/**
 * RPC connection pool (docs/internals/rpc.md): one multiplexed connection per server, opened on first use and closed
 * when idle. Each call in flight has its own stream, and idle streams are reused. The pool never retries, because only
 * the caller knows whether that is safe.
 */
import type { Slices } from '../../base/slices.ts'
import type { Millis } from '../../base/units.ts'
import type { Address, Cancel, Host } from '../../host/host.ts'
import { dialErrorMessage } from '../../host/net/dial-error.ts'
import { PacedConn } from '../../host/net/paced-conn.ts'
import { schedulerOf } from '../../host/scheduler.ts'
import { ConsulError, errorFromText } from '../../model/errors.ts'
import type { Args, CancelSignal, Method, Reply } from '../../model/rpc.ts'
import { decodeInSlices, MsgpackError, type Writer } from '../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../wire/rpc/methods.ts'
import { encodeCallInSlices, type Received, type ResponseHeader, ResponseReader } from '../../wire/rpc/rpc.ts'
import type { Codec } from '../../wire/schema.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { Mux } from './mux.ts'
import { dialServer, type ServerDialer } from './protocols.ts'
import { tooLarge } from './too-large.ts'

/** Idle timeout of a connection, and maximum number of idle streams on it. */
export interface PoolLimits {
  idleMs: Millis
  idleStreamsMax: number
}

/** Consul's values for servers and for client agents. */
const SERVER_POOL: PoolLimits = { idleMs: 120_000, idleStreamsMax: 64 }
export const CLIENT_POOL: PoolLimits = { idleMs: 127_000, idleStreamsMax: 32 }

/** A call failed without a response: the connection could not be established or was lost. */
export class ConnectionLost extends Error {
  override name = 'ConnectionLost'
  /** Whether the call may have reached the server. */
  readonly sent: boolean
  constructor(message: string, sent: boolean, options?: ErrorOptions) {
    super(message, options)
    this.sent = sent
  }
}

/** The server's version does not have the RPC method. */
export class UnknownMethod extends ConsulError {}

export interface CallOptions {
  /** Aborts the call, which then rejects. */
  signal?: CancelSignal
  timeoutMs?: Millis | undefined
  condition?: Condition | undefined
}

/** Makes a read conditional (result-cache.ts). */
export interface Condition {
  validator: string
  /** The cached reply, if a successful response says that it is unchanged. */
  unchangedReply(header: ResponseHeader): object | undefined
  /**
   * Builds the reply from any other successful response, which may come from a server that ignored the validator.
   * @param data the decoded body, whose encoding took `bytes`
   */
  replyOf(header: ResponseHeader, data: object, bytes: number): unknown
}

export interface Pool {
  /**
   * Rejects with `ConsulError` for an error response, and with `ConnectionLost` if there was no response.
   * @param address `host:port`
   */
  call<M extends Method>(address: string, method: M, args: Args<M>, options?: CallOptions): Promise<Reply<M>>
  /** Closes the connection to a failed server. Its calls in flight reject with `ConnectionLost`. */
  drop(address: string): void
  stop(): void
}

interface Call {
  method: Method
  condition: Condition | undefined
  resolve(reply: unknown): void
  reject(error: Error): void
}

interface Server {
  address: string
  mux: Mux
  idle: CallStream[]
  idleMax: number
  usedAt: number
}

const RECEIVING = { method: 'replies of servers' }

/** Parses `host:port`, with an IPv6 host in brackets. @throws ConnectionLost */
export function parseHostPort(address: string): Address {
  const colon = address.lastIndexOf(':')
  const port = Number(address.slice(colon + 1))
  if (colon < 1 || !Number.isInteger(port)) throw new ConnectionLost(`address ${address}: missing port`, false)
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port }
}

export function makePool(
  host: Pick<Host, 'now' | 'wake' | 'soon'> & ServerDialer,
  { idleMs, idleStreamsMax }: PoolLimits = SERVER_POOL,
): Pool {
  const servers = new Map<string, Server>()
  const opening = new Map<string, Promise<Server>>()
  let stopped = false
  let seq = 0
  let cancelReap: Cancel | undefined

  function server(address: string): Promise<Server> | Server {
    const existing = servers.get(address)
    if (existing !== undefined) return existing
    let dialing = opening.get(address)
    if (dialing === undefined) {
      dialing = dial(address).finally(() => opening.delete(address))
      opening.set(address, dialing)
    }
    return dialing
  }

  async function dial(address: string): Promise<Server> {
    let conn: Awaited<ReturnType<Host['dial']>>
    let to: Address = { host: address, port: 0 }
    try {
      to = parseHostPort(address)
      conn = new PacedConn(await dialServer(host, to, 'consul/rpc-multi'), schedulerOf(host), RECEIVING)
    } catch (error) {
      const reason = dialErrorMessage(error, to, '<nil>->')
      throw new ConnectionLost(`rpc error getting client: failed to get conn: ${reason}`, false, { cause: error })
    }
    if (stopped) {
      conn.destroy()
      throw new ConnectionLost('rpc error getting client: shutdown', false)
    }
    const mux = new Mux({ host, conn, role: 'client', from: address, closed: () => drop(created) })
    const created: Server = { address, mux, idle: [], idleMax: idleStreamsMax, usedAt: host.now() }
    servers.set(address, created)
    conn.open(mux.handler)
    cancelReap ??= host.wake(host.now() + idleMs, reap)
    return created
  }

  function drop(dropped: Server): void {
    if (servers.get(dropped.address) === dropped) servers.delete(dropped.address)
  }

  function reap(): void {
    cancelReap = undefined
    const before = host.now() - idleMs
    for (const each of servers.values()) {
      if (each.mux.streams > each.idle.length || each.usedAt > before) continue
      drop(each)
      each.mux.destroy()
    }
    if (servers.size > 0) cancelReap = host.wake(host.now() + idleMs / 2, reap)
  }

  function openStream(session: Server): CallStream {
    const stream = new CallStream(host, session)
    if (stream.isOpen) return stream
    drop(session)
    throw new ConnectionLost('session shutdown', false)
  }

  return {
    async call<M extends Method>(address: string, method: M, args: Args<M>, options: CallOptions = {}) {
      if (stopped) throw new ConnectionLost('rpc error getting client: shutdown', false)
      const existing = server(address)
      const session = existing instanceof Promise ? await existing : existing
      const { signal, timeoutMs, condition } = options
      if (signal?.aborted) throw new ConnectionLost('request canceled', false)
      const stream = session.idle.pop() ?? openStream(session)
      return new Promise<Reply<M>>((resolve, reject) => {
        const abort = () => stream.abort(new ConnectionLost('request canceled', true))
        const cancel =
          timeoutMs === undefined
            ? undefined
            : host.wake(host.now() + timeoutMs, () => stream.abort(new ConnectionLost('i/o timeout', true)))
        const done = () => {
          cancel?.()
          signal?.removeEventListener('abort', abort)
        }
        signal?.addEventListener('abort', abort)
        stream.call(++seq, args, {
          method,
          condition,
          resolve(reply) {
            done()
            resolve(reply as Reply<M>)
          },
          reject(error) {
            done()
            reject(error)
          },
        })
      })
    },
    drop(address) {
      const dropped = servers.get(address)
      if (dropped === undefined) return
      drop(dropped)
      dropped.mux.destroy(new Error('the server has failed'))
    },
    stop() {
      stopped = true
      cancelReap?.()
      for (const { mux } of servers.values()) mux.destroy()
      servers.clear()
    },
  }
}

/** A stream of a multiplexed connection. It carries one call at a time. */
class CallStream implements DuplexHandler {
  readonly #host: Pick<Host, 'now' | 'soon'>
  readonly #server: Server
  readonly #duplex: Duplex | undefined
  readonly #reader = new ResponseReader()
  #current: Call | undefined

  constructor(host: Pick<Host, 'now' | 'soon'>, server: Server) {
    this.#host = host
    this.#server = server
    this.#duplex = server.mux.open(() => this)
  }

  /** False if the session accepted no new stream. */
  get isOpen(): boolean {
    return this.#duplex !== undefined
  }

  call(seq: number, args: unknown, call: Call): void {
    const codec = methodCodec(call.method)!
    const write = (w: Writer) => codec.args.write(w, args as never)
    const slices = encodeCallInSlices(seq, call.method, write, call.condition?.validator)
    this.#current = call
    let first: IteratorResult<void, Uint8Array>
    try {
      first = slices.next()
    } catch (error) {
      return this.#failUnsent(call, error)
    }
    if (first.done === true) return this.#send(call, first.value)
    schedulerOf(this.#host)
      .run(slices)
      .then(
        (bytes) => this.#send(call, bytes),
        (error) => this.#failUnsent(call, error),
      )
  }

  /** The call may have been aborted while it was encoded. */
  #send(call: Call, bytes: Uint8Array): void {
    if (this.#current === call) this.#duplex?.write(bytes)
  }

  #failUnsent(call: Call, error: unknown): void {
    if (this.#current !== call) return
    this.#current = undefined
    this.#release()
    call.reject(tooLarge(error))
  }

  /** Fails the call and gives up the stream. That makes the server abort the call; a late response is discarded. */
  abort(reason: Error): void {
    const call = this.#current
    if (call === undefined) return
    this.#current = undefined
    this.#duplex?.end()
    call.reject(reason)
  }

  data(bytes: Uint8Array): void {
    this.#duplex?.consumed(bytes.length)
    try {
      for (const response of this.#reader.push(bytes)) this.#onResponse(response)
    } catch (error) {
      if (!(error instanceof MsgpackError)) throw error
      this.#duplex?.destroy()
      this.close(error)
    }
  }

  end(): void {
    this.#duplex?.end()
    this.close(undefined)
  }

  close(error: Error | undefined): void {
    this.#server.idle = this.#server.idle.filter((each) => each !== this)
    const call = this.#current
    this.#current = undefined
    call?.reject(new ConnectionLost(error?.message || 'EOF', true, { cause: error }))
  }

  #onResponse(response: Received<ResponseHeader>): void {
    const { header } = response
    const call = this.#current
    if (call === undefined) throw new MsgpackError('malformed', 'a response without a request', 0)
    this.#server.usedAt = this.#host.now()
    // Some errors make the server close the stream, so do not reuse it.
    if (header.Error !== '') return this.abort(responseError(this.#server.address, call.method, header.Error))
    const slices = decodeReply(call, response)
    const first = slices.next()
    this.#current = undefined
    this.#release()
    if (first.done === true) call.resolve(first.value)
    else
      schedulerOf(this.#host)
        .run(slices)
        .then(call.resolve, (error: Error) => call.reject(undecodable(error)))
  }

  #release(): void {
    if (this.#server.idle.length < this.#server.idleMax) this.#server.idle.push(this)
    else this.#duplex?.end()
  }
}

/** Parses an error response, replacing net/rpc's "can't find method" with a message that names the outdated server. */
export function responseError(address: string, method: Method, text: string): ConsulError {
  if (!text.startsWith("rpc: can't find ")) return errorFromText(text)
  const reason = `the server at ${address} runs a version without ${method}: upgrade the servers`
  return new UnknownMethod('refused', reason, { cause: errorFromText(text) })
}

function* decodeReply(
  { method, condition }: Call,
  { header, body, joining }: Received<ResponseHeader>,
): Slices<unknown> {
  const unchanged = condition?.unchangedReply(header)
  if (unchanged !== undefined) return unchanged
  const codec = methodCodec(method)!.reply as Codec<unknown>
  const bytes = body.remaining
  if (joining !== undefined) yield* joining
  const data = yield* decodeInSlices(body, (r) => codec.read(r))
  return condition === undefined ? data : condition.replyOf(header, data as object, bytes)
}

function undecodable(error: Error): Error {
  return error instanceof MsgpackError ? new ConnectionLost(error.message, true, { cause: error }) : error
}
