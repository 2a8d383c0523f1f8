/**
 * RPC connection pool (docs/internals/rpc.md): one multiplexed connection per server, opened on first use and closed
 * when idle. Each call in flight has its own stream, and idle streams are reused. The pool never retries, because only
 * the caller knows whether that is safe.
 */
import type { Slices } from '../../base/slices.ts'
import type { Millis } from '../../base/units.ts'
import type { Address, Cancel, Host } from '../../host/host.ts'
import { dialErrorMessage } from '../../host/net/dial-error.ts'
import { runInSlices } from '../../host/run-slices.ts'
import { ConsulError, errorFromText } from '../../model/errors.ts'
import type { Args, CancelSignal, Method, Reply } from '../../model/rpc.ts'
import { decodeInSlices, MsgpackError } from '../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../wire/rpc/methods.ts'
import { encodeCall, type Received, type ResponseHeader, ResponseReader } from '../../wire/rpc/rpc.ts'
import type { Codec } from '../../wire/schema.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { type Mux, makeMux } from './mux.ts'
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

interface Stream {
  /** Sends a call. A stream carries one call at a time. */
  call(method: Method, args: unknown, condition: Condition | undefined, settle: Settle): void
  abort(reason: Error): void
}

interface Settle {
  resolve(reply: unknown): void
  reject(error: Error): void
}

interface Server {
  mux: Mux
  idle: Stream[]
  usedAt: number
}

/** Parses `host:port`, with an IPv6 host in brackets. @throws ConnectionLost */
export function parseHostPort(address: string): Address {
  const colon = address.lastIndexOf(':')
  const port = Number(address.slice(colon + 1))
  if (colon < 1 || !Number.isInteger(port)) throw new ConnectionLost(`address ${address}: missing port`, false)
  return { host: address.slice(0, colon).replace(/^\[(.*)\]$/, '$1'), port }
}

/** Parses an error response, replacing net/rpc's "can't find method" with a message that names the outdated server. */
function responseError(address: string, method: Method, text: string): ConsulError {
  if (!text.startsWith("rpc: can't find ")) return errorFromText(text)
  const reason = `the server at ${address} runs a version without ${method}: upgrade the servers`
  return new UnknownMethod('refused', reason, { cause: errorFromText(text) })
}

function* decodeReply(
  method: Method,
  { header, body, joining }: Received<ResponseHeader>,
  condition: Condition | undefined,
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
      conn = await dialServer(host, to, 'consul/rpc-multi')
    } catch (error) {
      const reason = dialErrorMessage(error, to, '<nil>->')
      throw new ConnectionLost(`rpc error getting client: failed to get conn: ${reason}`, false, { cause: error })
    }
    if (stopped) {
      conn.destroy()
      throw new ConnectionLost('rpc error getting client: shutdown', false)
    }
    const mux = makeMux({ host, conn, role: 'client', from: address, closed: () => drop(address, created) })
    const created: Server = { mux, idle: [], usedAt: host.now() }
    servers.set(address, created)
    conn.open(mux.handler)
    cancelReap ??= host.wake(host.now() + idleMs, reap)
    return created
  }

  function drop(address: string, dropped: Server): void {
    if (servers.get(address) === dropped) servers.delete(address)
  }

  function reap(): void {
    cancelReap = undefined
    const before = host.now() - idleMs
    for (const [address, each] of servers) {
      if (each.mux.streams > each.idle.length || each.usedAt > before) continue
      drop(address, each)
      each.mux.destroy()
    }
    if (servers.size > 0) cancelReap = host.wake(host.now() + idleMs / 2, reap)
  }

  function openStream(session: Server, address: string): Stream {
    const reader = new ResponseReader()
    let current: { method: Method; condition: Condition | undefined; settle: Settle } | undefined
    let duplex: Duplex | undefined
    const lost = (error: Error | undefined): void => {
      session.idle = session.idle.filter((each) => each !== stream)
      const { settle } = current ?? {}
      current = undefined
      settle?.reject(new ConnectionLost(error?.message || 'EOF', true, { cause: error }))
    }
    const handler: DuplexHandler = {
      data(bytes) {
        duplex?.consumed(bytes.length)
        try {
          for (const response of reader.push(bytes)) {
            const { header } = response
            if (current === undefined) throw new MsgpackError('malformed', 'a response without a request', 0)
            const { method, condition, settle } = current
            session.usedAt = host.now()
            if (header.Error === '') {
              const slices = decodeReply(method, response, condition)
              const first = slices.next()
              current = undefined
              release()
              if (first.done === true) settle.resolve(first.value)
              else runInSlices(host, slices).then(settle.resolve, (error: Error) => settle.reject(undecodable(error)))
            } else {
              current = undefined
              // Some errors make the server close the stream, so do not reuse it.
              duplex?.end()
              settle.reject(responseError(address, method, header.Error))
            }
          }
        } catch (error) {
          if (!(error instanceof MsgpackError)) throw error
          duplex?.destroy()
          lost(error)
        }
      },
      end() {
        duplex?.end()
        lost(undefined)
      },
      close: lost,
    }
    function release(): void {
      if (session.idle.length < idleStreamsMax) session.idle.push(stream)
      else duplex?.end()
    }
    const stream: Stream = {
      call(method, args, condition, settle) {
        const codec = methodCodec(method)!
        let bytes: Uint8Array
        try {
          bytes = encodeCall(++seq, method, (w) => codec.args.write(w, args as never), condition?.validator)
        } catch (error) {
          release()
          settle.reject(tooLarge(error))
          return
        }
        current = { method, condition, settle }
        duplex?.write(bytes)
      },
      abort(reason) {
        const { settle } = current ?? {}
        if (settle === undefined) return
        current = undefined
        // A late response is discarded. Closing our side makes the server abort the call.
        duplex?.end()
        settle.reject(reason)
      },
    }
    duplex = session.mux.open(() => handler)
    if (duplex === undefined) {
      drop(address, session)
      throw new ConnectionLost('session shutdown', false)
    }
    return stream
  }

  return {
    async call<M extends Method>(address: string, method: M, args: Args<M>, options: CallOptions = {}) {
      if (stopped) throw new ConnectionLost('rpc error getting client: shutdown', false)
      const existing = server(address)
      const session = existing instanceof Promise ? await existing : existing
      const { signal, timeoutMs, condition } = options
      if (signal?.aborted) throw new ConnectionLost('request canceled', false)
      const stream = session.idle.pop() ?? openStream(session, address)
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
        stream.call(method, args, condition, {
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
      drop(address, dropped)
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
