/** The client side of an RPC stream: encodes a call, and decodes its response or error. */
import type { Slices } from '../../../base/slices.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { SERVER_OF_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import type { Method } from '../../../model/rpc.ts'
import type { WriteId } from '../../../model/write-id.ts'
import { decodeInSlices, MsgpackError, type Writer } from '../../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import { encodeCallInSlices, type Received, type ResponseHeader, ResponseReader } from '../../../wire/rpc/rpc.ts'
import type { Codec } from '../../../wire/schema.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import type { Mux } from './mux.ts'
import { tooLarge } from './too-large.ts'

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

/** Makes a read conditional (conditional-reads.ts). */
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

export interface Call {
  method: Method
  condition: Condition | undefined
  writeId?: WriteId | undefined
  resolve(reply: unknown): void
  reject(error: Error): void
}

/** Ties an agent's calls to its cluster, since another may have taken the address of one of its servers. */
export interface OwnCluster {
  /** See `qualifyId`. */
  qualifiedId(): string
  /** @param address the RPC address at which a server of another cluster has responded */
  onOtherCluster(address: string): void
}

/** The connection of a stream. */
export interface StreamOwner {
  readonly address: string
  readonly mux: Mux | undefined
  readonly idleMax: number
  readonly cluster?: OwnCluster | undefined
  idle: CallStream[]
  usedAt: Instant
}

/** A stream of a multiplexed connection. It carries one call at a time. */
export class CallStream implements DuplexHandler {
  readonly #host: Pick<Host, 'now' | 'soon' | 'scheduler'>
  readonly #server: StreamOwner
  readonly #duplex: Duplex | undefined
  readonly #reader = new ResponseReader()
  #current: Call | undefined
  /** The cluster ID that the server has for this stream. */
  #sentId = ''

  constructor(host: Pick<Host, 'now' | 'soon' | 'scheduler'>, server: StreamOwner) {
    this.#host = host
    this.#server = server
    this.#duplex = server.mux!.open(() => this)
  }

  /** False if the session accepted no new stream. */
  get isOpen(): boolean {
    return this.#duplex !== undefined
  }

  call(seq: number, args: unknown, call: Call): void {
    const codec = methodCodec(call.method)!
    const write = (w: Writer) => codec.args.write(w, args as never)
    const id = this.#server.cluster?.qualifiedId() ?? ''
    const slices = encodeCallInSlices(seq, call.method, write, {
      Validator: call.condition?.validator,
      WriteId: call.writeId,
      Cluster: id === this.#sentId ? undefined : id,
    })
    this.#current = call
    let first: IteratorResult<void, Uint8Array>
    try {
      first = slices.next()
    } catch (error) {
      return this.#failUnsent(call, error)
    }
    if (first.done === true) return this.#send(call, first.value, id)
    this.#host.scheduler.run(slices).then(
      (bytes) => this.#send(call, bytes, id),
      (error) => this.#failUnsent(call, error),
    )
  }

  /** The call may have been aborted while it was encoded. */
  #send(call: Call, bytes: Uint8Array, id: string): void {
    if (this.#current !== call) return
    this.#sentId = id
    this.#duplex?.write(bytes)
  }

  #failUnsent(call: Call, error: unknown): void {
    if (this.#current !== call) return
    this.#current = undefined
    this.#release()
    call.reject(tooLarge(error))
  }

  /**
   * Fails the call and gives up the stream. That makes the server abort the call; a late response is discarded. It has
   * no effect once the response has arrived, when the stream may already carry another call.
   */
  abort(reason: Error, call: Call): void {
    if (call !== this.#current) return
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
    if (header.Error !== '') return this.abort(this.#errorOf(call, header.Error), call)
    const slices = decodeReply(call, response)
    const first = slices.next()
    this.#current = undefined
    this.#release()
    if (first.done === true) call.resolve(first.value)
    else this.#host.scheduler.run(slices).then(call.resolve, (error: Error) => call.reject(undecodable(error)))
  }

  /** For the caller, the server of another cluster is as good as none. */
  #errorOf({ method }: Call, text: string): Error {
    const { address, cluster } = this.#server
    if (text !== SERVER_OF_OTHER_CLUSTER) return responseError(address, method, text)
    cluster?.onOtherCluster(address)
    return new ConnectionLost(text, false)
  }

  #release(): void {
    if (this.#server.idle.length < this.#server.idleMax && !this.#duplex?.hasGrown?.()) this.#server.idle.push(this)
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
