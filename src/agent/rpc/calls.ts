/**
 * Serves the RPCs of one stream sequentially (docs/internals/rpc.md): decodes each request, dispatches it and encodes
 * the response. Closing the stream aborts the call in progress.
 */

import { type Activity, startActivity } from '../../base/activity.ts'
import type { Contain } from '../../base/containment.ts'
import { IGNORE_LIMITS, type ReportLimit } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Slices } from '../../base/slices.ts'
import { isIdempotent } from '../../core/methods/idempotent.ts'
import { Cancellation } from '../../model/cancellation.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import type { QueryMeta, QueryOptions } from '../../model/query.ts'
import type { Args, Caller, Method } from '../../model/rpc.ts'
import { MsgpackError } from '../../wire/msgpack/msgpack.ts'
import { isBootstrapMethod, isService, type MethodCodec, methodCodec } from '../../wire/rpc/methods.ts'
import { isRevalidated } from '../../wire/rpc/revalidation.ts'
import {
  type CallHeader,
  CallReader,
  encodeConditionalResponse,
  encodeErrorResponse,
  encodeResponse,
  type Received,
  unknownMethod,
} from '../../wire/rpc/rpc.ts'
import type { PortMeters } from '../telemetry/meters.ts'
import { ARGUMENT_SIZE, argumentBytesMax } from './argument-limits.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { ARGUMENT_VALUES, ArgumentsTooLarge, type LargeWrites, readArguments } from './read-arguments.ts'
import type { ReplyEncoder } from './reply-encoder.ts'
import { type PeerBudget, StreamRequests } from './stream-requests.ts'
import type { Validators } from './validators.ts'

/** Maximum number of queued requests before backpressure. Consul waits for each response and never queues any. */
const WAITING_CALLS_MAX = 64

/** Maximum request size on a bootstrap connection, whose requests hold only a CSR and a token. */
const BOOTSTRAP_BYTES_MAX = 1 << 18

/** Maximum unsent response bytes. Beyond this, no further request is served until the peer reads. */
const UNSENT_BYTES_MAX = 1 << 20

export interface PortCaller extends Caller {
  largeWrites?: LargeWrites
  /** The configured limit of KV values and transactions. */
  valueBytesMax?: number
}

export interface CallsDeps {
  caller: PortCaller
  log: Log
  meters: PortMeters
  /** `bootstrap` serves only the methods for agents without a certificate, and `all` only the others. */
  methods: 'bootstrap' | 'all'
  contain: Contain
  encoder: ReplyEncoder
  reportLimit?: ReportLimit
  /** If absent, conditional reads are answered in full. */
  validators?: Validators
  /** If absent, requests are not counted. */
  requests?: PeerBudget | undefined
}

export function serveCalls(duplex: Duplex, deps: CallsDeps): DuplexHandler {
  const { caller, log, meters, methods, contain, encoder, reportLimit = IGNORE_LIMITS, validators } = deps
  const reader = new CallReader(methods === 'bootstrap' ? BOOTSTRAP_BYTES_MAX : undefined, (header) =>
    argumentBytesMax(header, caller.valueBytesMax),
  )
  const waiting: Received<CallHeader>[] = []
  let busy = false
  let blocked = false
  let closed = false
  /** Bytes received and not yet credited to the peer's flow control window. */
  let uncredited = 0
  /** Cancels the call in progress. */
  let cancellation: Cancellation | undefined
  /** Whether the call in progress may be aborted, since its client can repeat it. */
  let isRepeatable = false
  const requests = deps.requests && new StreamRequests(deps.requests, { reader, waiting, credit, abort })

  function abort(): boolean {
    if (busy && !isRepeatable) return false
    close()
    duplex.destroy()
    return true
  }

  function close(): void {
    closed = true
    waiting.length = 0
    requests?.close()
    cancellation?.abort()
  }

  function credit(): void {
    if (uncredited === 0 || waiting.length > WAITING_CALLS_MAX || requests?.mustWait) return
    duplex.consumed(uncredited)
    uncredited = 0
  }

  function finish(): void {
    if (closed) return
    closed = true
    waiting.length = 0
    requests?.close()
    duplex.end()
  }

  function run(): void {
    while (!busy && !closed && !blocked) {
      requests?.onServed()
      if (duplex.unsent > UNSENT_BYTES_MAX) {
        blocked = true
        duplex.whenSent(() => {
          blocked = false
          run()
        })
        return
      }
      const next = waiting.shift()
      if (next === undefined) return
      requests?.onServing(next)
      credit()
      serve(next)
    }
  }

  function serve({ header, body, exceededBytesMax, isDiscarded }: Received<CallHeader>): void {
    const { Seq: seq, ServiceMethod: name } = header
    meters.requests.add(1)
    const isServed = (method: string) => isBootstrapMethod(method) === (methods === 'bootstrap')
    const codec = isServed(name) ? methodCodec(name) : undefined
    if (codec === undefined) {
      failStream(
        seq,
        name,
        unknownMethod(name, (service) => isServed(`${service}.`) && isService(service)),
      )
      return
    }
    if (exceededBytesMax !== undefined) {
      reportLimit(ARGUMENT_SIZE, { method: name, client: duplex.from, max: exceededBytesMax })
      fail(seq, name, `RPC request too large: the arguments of ${name} are limited to ${exceededBytesMax} bytes`)
      return
    }
    if (isDiscarded) {
      // Agents retry after this error, writes too.
      fail(seq, name, ERRORS['retry-elsewhere'].text)
      return
    }
    startActivity(() => ({ name: `RPC ${name}`, from: duplex.from }))
    try {
      const args = readArguments(name as Method, codec.args, body, caller.largeWrites)
      if (args instanceof Promise) performLater(header, codec, args)
      else perform(header, codec, args)
    } catch (error) {
      refuse(header, error)
    }
  }

  function refuse({ Seq: seq, ServiceMethod: method }: CallHeader, error: unknown): void {
    if (error instanceof ArgumentsTooLarge) reportLimit(ARGUMENT_VALUES, { method, client: duplex.from })
    if (error instanceof MsgpackError) failStream(seq, method, error.message)
    else fail(seq, method, textOf(error))
  }

  function performLater(header: CallHeader, codec: MethodCodec<Method>, pending: Promise<Args<Method>>): void {
    busy = true
    void pending
      .then((args) => {
        busy = false
        if (!closed) perform(header, codec, args)
      })
      .then(run, (error: unknown) => {
        refuse(header, error)
        serveNext()
      })
  }

  /** Responds synchronously if possible, so that a fast read allocates no promise. */
  function perform(header: CallHeader, codec: MethodCodec<Method>, args: Args<Method>): void {
    const method = header.ServiceMethod as Method
    const activity = () => ({ name: `RPC ${method}`, token: (args as QueryOptions).Token ?? '', from: duplex.from })
    startActivity(activity)
    const peeked = caller.peek(method, args)
    if (peeked !== undefined && respond(header, codec, peeked, activity)) return
    busy = true
    isRepeatable = isIdempotent(method)
    if (peeked !== undefined) return
    caller.call(method, args, { signal: signal(), activity }).then(
      (reply) => deliver(header, codec, reply, activity),
      (error: unknown) => failCall(header, error),
    )
  }

  function signal(): Cancellation {
    cancellation ??= new Cancellation()
    return cancellation
  }

  /** Responds to the call in progress. */
  function deliver(header: CallHeader, codec: MethodCodec<Method>, reply: unknown, activity: Activity): void {
    // One change can wake all queries of a connection. Their replies share the rows until they are encoded.
    if (isRepeatable && !closed && duplex.unsent > UNSENT_BYTES_MAX)
      return duplex.whenSent(() => deliver(header, codec, reply, activity))
    startActivity(activity)
    try {
      if (!respond(header, codec, reply, activity)) return
    } catch (error) {
      return failCall(header, error)
    }
    serveNext()
  }

  function failCall({ Seq, ServiceMethod }: CallHeader, error: unknown): void {
    fail(Seq, ServiceMethod, textOf(error))
    serveNext()
  }

  function serveNext(): void {
    busy = false
    isRepeatable = false
    cancellation = undefined
    run()
  }

  /** As in net/rpc, a protocol-level error ends the stream. */
  function failStream(seq: number, method: string, text: string): void {
    fail(seq, method, text)
    finish()
  }

  /** @returns false if the reply is large; it is then sent later, and `serveNext` follows */
  function respond(header: CallHeader, codec: MethodCodec<Method>, reply: unknown, activity: Activity): boolean {
    if (closed) return true
    const parts = encoder.encode(encodeReply(header, codec, reply, validators), signal)
    if (Array.isArray(parts)) send(parts)
    else if (parts === undefined) encoder.whenFree(() => deliver(header, codec, reply, activity))
    else void parts.then(send).then(serveNext, (error: unknown) => failCall(header, error))
    return Array.isArray(parts)
  }

  function send(parts: Uint8Array[]): void {
    if (!closed) for (const part of parts) duplex.write(part)
  }

  function fail(seq: number, method: string, text: string): void {
    meters.failures.add(1)
    if (!closed) duplex.write(encodeErrorResponse(seq, method, text))
  }

  function textOf(error: unknown): string {
    if (error instanceof ConsulError) return error.message
    contain('rpc', error, { conn: `from=${duplex.from}` })
    return messageOf(error)
  }

  return {
    data(bytes) {
      if (closed) return
      uncredited += bytes.length
      try {
        const calls = reader.push(bytes)
        for (const call of calls) waiting.push(call)
        requests?.onReceived(bytes.length, calls)
      } catch (error) {
        if (!(error instanceof MsgpackError)) throw error
        log.error('RPC error', { conn: `from=${duplex.from}`, error: error.message })
        finish()
        return
      }
      credit()
      run()
    },
    end() {
      cancellation?.abort()
      finish()
    },
    close,
  }
}

function* encodeReply(
  header: CallHeader,
  codec: MethodCodec<Method>,
  reply: unknown,
  validators: Validators | undefined,
): Slices<Uint8Array[]> {
  const { Seq: seq, ServiceMethod: method, Validator: cached } = header
  if (cached === undefined || validators === undefined || !isRevalidated(method))
    return [yield* encodeResponse(seq, method, (w) => codec.reply.write(w, reply as never))]
  const { validator, body } = yield* validators.check(method as Method, reply as QueryMeta, cached)
  return encodeConditionalResponse(header, validator, reply as QueryMeta, body)
}
