/**
 * Serves the RPCs of one stream sequentially (docs/internals/rpc.md): decodes each request, dispatches it and encodes
 * the response. Closing the stream aborts the call in progress.
 */

import type { Contain } from '../../../base/containment.ts'
import type { InFlightMap } from '../../../base/data/in-flight.ts'
import { IGNORE_LIMITS, type Limit, type ReportLimit } from '../../../base/limits/limits.ts'
import { WATCHES_MAX } from '../../../base/limits/table.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { startActivity } from '../../../base/metrics/activity.ts'
import { CallerActivity, type Callers } from '../../../base/metrics/callers.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { LongClaim } from '../../../host/long-work.ts'
import { refusal } from '../../../host/overloaded.ts'
import { actsOnTree, type DenialSink } from '../../../model/acl/denial-sink.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { SERVER_OF_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import type { ServerStats, WatchProbe } from '../../../model/cluster/status.ts'
import type { UseSink } from '../../../model/cluster/use-sink.ts'
import { ConsulError, ERRORS, isShuttingDown } from '../../../model/errors.ts'
import { isRepeatable, traitsOf } from '../../../model/method-traits.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Args, Caller, Method } from '../../../model/rpc.ts'
import { type StreamMark, WatchAge } from '../../../model/watch-age.ts'
import { MsgpackError } from '../../../wire/msgpack/msgpack.ts'
import { isBootstrapMethod, isService, type MethodCodec, methodCodec } from '../../../wire/rpc/methods.ts'
import {
  type CallHeader,
  CallReader,
  encodeConditionalResponse,
  encodeErrorResponse,
  encodeResponse,
  type Received,
  unknownMethod,
} from '../../../wire/rpc/rpc.ts'
import type { PortMeters } from '../../telemetry/meters.ts'
import { ARGUMENT_SIZE, argumentBytesMax, argumentSizeAdvice } from './argument-limits.ts'
import { ConnectionLost } from './call-stream.ts'
import { recognizeConsulCache } from './consul-cache.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { ARGUMENT_VALUES, ArgumentsTooLarge, type LargeWrites, readArguments } from './read-arguments.ts'
import { encodeIfSmall, type ReplyEncoder } from './reply-encoder.ts'
import { type PeerBudget, StreamRequests } from './stream-requests.ts'
import type { Validators } from './validators.ts'
import { answerProbe, type ServedWatches } from './watch-probes.ts'

/** Maximum number of queued requests before backpressure. Consul waits for each response and never queues any. */
const WAITING_CALLS_MAX = 64

/** Maximum request size on a bootstrap connection, whose requests hold only a CSR and a token. */
const BOOTSTRAP_BYTES_MAX = 1 << 18

/** Maximum unsent response bytes. Beyond this, no further request is served until the peer reads. */
const UNSENT_BYTES_MAX = 1 << 20

const WATCHES: Limit = {
  name: 'rpc_max_watches',
  message: 'refused blocking query: too many on one connection; spread them over more agents',
}

const HOST_AND_PORT = /^\[?(.*?)\]?:(\d+)$/

export interface PortCaller extends Caller {
  largeWrites?: LargeWrites
  /** The configured limit of KV values and transactions. */
  valueBytesMax?: number
  /** What is known of the subscription with this `WatchID`. */
  markOf?(id: number): StreamMark | undefined
  /** Whether a caller with this qualified cluster ID is refused. */
  isOtherCluster?(callerId: string): boolean
}

export interface CallsDeps {
  caller: PortCaller
  log: Log
  meters: PortMeters
  /** `bootstrap` serves only the methods for agents without a certificate, and `all` only the others. */
  methods: 'bootstrap' | 'all'
  contain: Contain
  encoder: ReplyEncoder
  callers?: Callers | undefined
  denials?: DenialSink | undefined
  uses?: UseSink | undefined
  reportLimit?: ReportLimit
  /** If absent, conditional reads are answered in full. */
  validators?: Validators
  /** If absent, requests are not counted. */
  requests?: PeerBudget | undefined
  /** The streams of this connection that have a blocking query. */
  watches?: Set<CallServer>
  /** The ages of those that their caller may ask about, by sequence number. */
  ages?: InFlightMap<number, WatchAge>
  /** If absent, each call is served in the tick that reads it. */
  host?: Pick<Host, 'now' | 'scheduler'>
  /** Defers a call in its connection's turn. If absent, the stream takes turns of its own. */
  defer?(run: () => void, since: Instant): void
}

export class CallServer implements DuplexHandler {
  readonly #duplex: Duplex
  readonly #deps: CallsDeps
  readonly #reader: CallReader
  readonly #waiting: Received<CallHeader>[] = []
  #busy = false
  #blocked = false
  #closed = false
  /** Bytes received and not yet credited to the peer's flow control window. */
  #uncredited = 0
  /** Cancels the call in progress. */
  #cancellation: Cancellation | undefined
  /** Whether the call in progress may be aborted, since its client can repeat it. */
  #isRepeatable = false
  #isWatch = false
  /** Whether the call in progress names a prefix of keys, which its error would not tell. */
  #isTree = false
  /** The caller's qualified cluster ID, if it has sent one. */
  #callerId = ''
  /** The key of the call in progress in `ages`. */
  #agedSeq: number | undefined
  readonly #requests: StreamRequests | undefined
  /** The call in progress. */
  #activity: CallerActivity | undefined
  readonly #address: string
  readonly #port: number

  constructor(duplex: Duplex, deps: CallsDeps) {
    const { caller, methods } = deps
    this.#duplex = duplex
    this.#deps = deps
    const [, address = duplex.from, port = 0] = HOST_AND_PORT.exec(duplex.from) ?? []
    this.#address = address
    this.#port = Number(port)
    this.#reader = new CallReader(methods === 'bootstrap' ? BOOTSTRAP_BYTES_MAX : undefined, (header) =>
      argumentBytesMax(header, caller.valueBytesMax),
    )
    const stream = {
      reader: this.#reader,
      waiting: this.#waiting,
      credit: () => this.#credit(),
      abort: () => this.#abort(),
    }
    this.#requests = deps.requests && new StreamRequests(deps.requests, stream)
  }

  data(bytes: Uint8Array): void {
    if (this.#closed) return
    this.#uncredited += bytes.length
    try {
      const calls = this.#reader.push(bytes)
      for (const call of calls) this.#waiting.push(call)
      this.#requests?.onReceived(bytes.length, calls)
    } catch (error) {
      if (!(error instanceof MsgpackError)) throw error
      this.#deps.log.error('RPC error', { conn: `from=${this.#duplex.from}`, error: error.message })
      this.#deps.meters.rejections.add(1)
      return this.#finish()
    }
    this.#credit()
    this.#run()
  }

  end(): void {
    this.#cancellation?.abort()
    this.#finish()
  }

  close(): void {
    this.#endWatch()
    this.#closed = true
    this.#waiting.length = 0
    this.#requests?.close()
    this.#cancellation?.abort()
  }

  #abort(): boolean {
    if (this.#busy && !this.#isRepeatable) return false
    this.close()
    this.#duplex.destroy()
    return true
  }

  #credit(): void {
    if (this.#uncredited === 0 || this.#waiting.length > WAITING_CALLS_MAX || this.#requests?.mustWait) return
    this.#duplex.consumed(this.#uncredited)
    this.#uncredited = 0
  }

  #finish(): void {
    if (this.#closed) return
    this.#closed = true
    this.#waiting.length = 0
    this.#requests?.close()
    this.#duplex.end()
  }

  /** @param hasTurn whether the scheduler has given this stream a turn, which is good for one call */
  #run(hasTurn = false): void {
    const { host, defer } = this.#deps
    for (let isDue = hasTurn; !this.#busy && !this.#closed && !this.#blocked; isDue = false) {
      this.#activity = undefined
      this.#requests?.onServed()
      if (this.#duplex.unsent > UNSENT_BYTES_MAX) return this.#duplex.whenSent(this.#block(false))
      if (this.#waiting.length === 0) return
      // The calls of thousands of agents can arrive in one tick, and Raft and gossip must not wait for them all.
      if (!isDue && host?.scheduler.hasTime() === false) {
        const resume = this.#block(true)
        return defer ? defer(resume, host.now()) : host.scheduler.defer('rpc', resume, host.now())
      }
      const next = this.#waiting.shift()!
      this.#requests?.onServing(next)
      this.#credit()
      this.#serve(next)
    }
  }

  /** @returns a function that continues serving */
  #block(hasTurn: boolean): () => void {
    this.#blocked = true
    return () => {
      this.#blocked = false
      this.#run(hasTurn)
    }
  }

  #serve({ header, body, joining, bytes, exceededBytesMax, isDiscarded }: Received<CallHeader>): void {
    const { meters, methods, reportLimit, caller } = this.#deps
    const name = header.ServiceMethod
    meters.requests.add(1)
    this.#callerId = header.Cluster ?? this.#callerId
    // A ping tests only the connection and its certificates.
    if (caller.isOtherCluster?.(this.#callerId) && name !== 'Status.Ping')
      return this.#fail(header, SERVER_OF_OTHER_CLUSTER)
    const isServed = (method: string) => isBootstrapMethod(method) === (methods === 'bootstrap')
    const codec = isServed(name) ? methodCodec(name) : undefined
    if (codec === undefined) {
      const text = unknownMethod(name, (service) => isServed(`${service}.`) && isService(service))
      return this.#failStream(header, text)
    }
    this.#activity = new CallerActivity(this.#deps.callers, activityName(name), this.#address, this.#port)
    startActivity(this.#activity)
    this.#activity.addReceived(bytes)
    if (exceededBytesMax !== undefined) {
      reportLimit?.(ARGUMENT_SIZE, { method: name, client: this.#duplex.from, max: exceededBytesMax })
      const text = `RPC request too large: the arguments of ${name} are limited to ${exceededBytesMax} bytes${argumentSizeAdvice(name)}`
      return this.#fail(header, text)
    }
    // Agents retry after this error, writes too.
    if (isDiscarded) return this.#fail(header, ERRORS['retry-elsewhere'].text)
    try {
      const args = readArguments(name as Method, codec.args, body, caller.largeWrites, joining)
      if (args instanceof Promise) void this.#performLater(header, codec, args)
      else this.#perform(header, codec, args)
    } catch (error) {
      this.#refuse(header, error)
    }
  }

  #refuse(header: CallHeader, error: unknown): void {
    if (error instanceof ArgumentsTooLarge)
      this.#deps.reportLimit?.(ARGUMENT_VALUES, { method: header.ServiceMethod, client: this.#duplex.from })
    if (error instanceof MsgpackError) this.#failStream(header, error.message)
    else this.#fail(header, this.#textOf(error))
  }

  async #performLater(header: CallHeader, codec: MethodCodec<Method>, pending: Promise<Args<Method>>): Promise<void> {
    this.#busy = true
    try {
      const args = await pending
      this.#busy = false
      if (!this.#closed) this.#perform(header, codec, args)
    } catch (error) {
      this.#refuse(header, error)
      return this.#serveNext()
    }
    this.#run()
  }

  /** Responds synchronously if possible, so that a fast read allocates no promise. */
  #perform(header: CallHeader, codec: MethodCodec<Method>, args: Args<Method>): void {
    const method = header.ServiceMethod as Method
    recognizeConsulCache(args as QueryOptions)
    const { Token = '', MinQueryIndex } = args as QueryOptions
    const activity = this.#activity!
    startActivity(activity)
    activity.identify(Token)
    const { caller, watches, reportLimit, denials, uses } = this.#deps
    if (MinQueryIndex && watches?.size === WATCHES_MAX) {
      reportLimit?.(WATCHES, { client: this.#duplex.from, max: WATCHES_MAX })
      return this.#fail(header, ERRORS['retry-elsewhere'].text)
    }
    this.#isTree = actsOnTree(args)
    const peeked = caller.peek(method, args)
    if (peeked !== undefined) {
      denials?.replied(activity, method, args, peeked)
      uses?.replied('rpc', this.#address, method, args, peeked)
    }
    this.#isWatch = Boolean(MinQueryIndex)
    if (peeked !== undefined && this.#respond(header, codec, peeked)) return
    this.#busy = true
    this.#isRepeatable = isRepeatable(method)
    if (peeked !== undefined) return
    if (this.#isWatch) {
      activity.beginWatch()
      activity.noteReads = () => uses?.replied('rpc', this.#address, method, args, undefined)
      watches?.add(this)
    }
    const writeId = traitsOf(method).retry === 'identified' ? header.WriteId : undefined
    const age = this.#isWatch ? this.#trackAge(header.Seq, args as QueryOptions) : undefined
    caller.call(method, args, { signal: this.#signal(), activity, isRemote: true, age, writeId }).then(
      (reply) => {
        denials?.replied(activity, method, args, reply)
        uses?.replied('rpc', this.#address, method, args, reply)
        this.#deliver(
          header,
          codec,
          method === 'Status.RaftStats' ? this.#withAges(args as WatchProbe, reply as ServerStats) : reply,
        )
      },
      (error: unknown) => this.#failCall(header, error),
    )
  }

  /** Caches and views make stale reads, and the holders of locks consistent ones. */
  #trackAge(seq: number, { AllowStale, RequireConsistent }: QueryOptions): WatchAge | undefined {
    const { ages } = this.#deps
    if (ages === undefined || !(AllowStale || RequireConsistent)) return undefined
    const age = new WatchAge()
    this.#agedSeq = seq
    ages.set(seq, age)
    return age
  }

  #withAges(probe: WatchProbe, stats: ServerStats): ServerStats {
    const { host, ages, caller } = this.#deps
    if (host === undefined || ages === undefined) return stats
    const served: ServedWatches = { ageOf: (seq) => ages.get(seq), markOf: (id) => caller.markOf?.(id) }
    return { ...stats, WatchAges: answerProbe(host, probe, served) }
  }

  readonly #signal = (): Cancellation => {
    this.#cancellation ??= new Cancellation()
    return this.#cancellation
  }

  /** Responds to the call in progress. */
  #deliver(header: CallHeader, codec: MethodCodec<Method>, reply: unknown): void {
    // One change can wake all queries of a connection. Their replies share the rows until they are encoded.
    if (this.#isRepeatable && !this.#closed && this.#duplex.unsent > UNSENT_BYTES_MAX)
      return this.#duplex.whenSent(() => this.#deliver(header, codec, reply))
    startActivity(this.#activity)
    try {
      if (!this.#respond(header, codec, reply)) return
    } catch (error) {
      return this.#failCall(header, error)
    }
    this.#serveNext()
  }

  #failCall(header: CallHeader, error: unknown): void {
    this.#fail(header, this.#textOf(error))
    this.#serveNext()
  }

  #endWatch(): void {
    this.#activity?.endWatch()
    if (this.#isWatch) this.#deps.watches?.delete(this)
    if (this.#agedSeq !== undefined) this.#deps.ages?.delete(this.#agedSeq)
    this.#agedSeq = undefined
  }

  #serveNext(): void {
    this.#endWatch()
    this.#busy = false
    this.#isRepeatable = false
    this.#cancellation = undefined
    this.#run()
  }

  /** As in net/rpc, a protocol-level error ends the stream. */
  #failStream(header: CallHeader, text: string): void {
    this.#deps.meters.rejections.add(1)
    this.#fail(header, text)
    this.#finish()
  }

  /** @returns false if the reply is large; it is then sent later, and `serveNext` follows */
  #respond(header: CallHeader, codec: MethodCodec<Method>, reply: unknown): boolean {
    const { encoder, validators } = this.#deps
    if (this.#closed) return true
    const slices = encodeReply(header, codec, reply, validators)
    const { isCongested } = this.#duplex
    const parts = isCongested ? encodeIfSmall(slices) : encoder.encode(slices, this.#signal)
    if (Array.isArray(parts)) this.#send(parts)
    else if (parts === undefined) {
      const retry = () => this.#deliver(header, codec, reply)
      if (isCongested) this.#duplex.whenSent(retry)
      else encoder.inTurn(this.#activity, this.#claim(header), retry).catch((error) => this.#failCall(header, error))
    } else {
      const sent = parts.then((encoded) => this.#send(encoded))
      sent.then(
        () => this.#serveNext(),
        (error: unknown) => this.#failCall(header, error),
      )
    }
    return Array.isArray(parts)
  }

  /** The reply to a write is never refused, nor that to a watch, which only a change has caused. */
  #claim({ ServiceMethod }: CallHeader): LongClaim {
    const { reportLimit = IGNORE_LIMITS } = this.#deps
    const mayRefuse = !this.#isWatch && traitsOf(ServiceMethod as Method).retry === 'hedged'
    const refuse = mayRefuse ? () => refusal(reportLimit, 'large_reads', this.#activity) : undefined
    return { isContinued: !this.#isWatch, signal: this.#signal(), refuse }
  }

  #send(parts: Uint8Array[]): void {
    if (this.#closed) return
    for (const part of parts) {
      this.#activity?.addSent(part.length)
      this.#duplex.write(part)
    }
  }

  #fail({ Seq, ServiceMethod }: CallHeader, text: string): void {
    const { meters } = this.#deps
    meters.failures.add(1)
    // The refusal of another server arrives with a prefix, and is counted there.
    if (text === ERRORS['retry-elsewhere'].text || text === ERRORS['retry-later'].text) meters.rejections.add(1)
    // The arguments may not have been read.
    this.#activity?.identify(null)
    if (this.#activity !== undefined) this.#deps.denials?.failed(this.#activity, text, { isTree: this.#isTree })
    if (!this.#closed) this.#duplex.write(encodeErrorResponse(Seq, ServiceMethod, text))
  }

  #textOf(error: unknown): string {
    // Consul's agents repeat a read at another server only if the error ends like that of a closed connection.
    if (isShuttingDown(error)) return `${messageOf(error)}: EOF`
    // A handler's own call to another server may fail, which is no bug either.
    if (error instanceof ConsulError || error instanceof ConnectionLost) return error.message
    this.#deps.contain('rpc', error, { conn: `from=${this.#duplex.from}` })
    return messageOf(error)
  }
}

const activityNames = new Map<string, string>()

/** @param method a known method */
function activityName(method: string): string {
  let name = activityNames.get(method)
  if (name === undefined) {
    name = `RPC ${method}`
    activityNames.set(method, name)
  }
  return name
}

function* encodeReply(
  header: CallHeader,
  codec: MethodCodec<Method>,
  reply: unknown,
  validators: Validators | undefined,
): Slices<Uint8Array[]> {
  const { Seq: seq, ServiceMethod: method, Validator: cached } = header
  if (cached === undefined || validators === undefined || !traitsOf(method as Method).isShareable)
    return [yield* encodeResponse(seq, method, (w) => codec.reply.write(w, reply as never))]
  const { validator, body } = yield* validators.check(method as Method, reply as QueryMeta, cached)
  return encodeConditionalResponse(header, validator, reply as QueryMeta, body)
}
