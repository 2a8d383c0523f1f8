/** Builds gRPC methods that take one request message: unary ones and server streams. */
import { guarded } from '../../base/containment.ts'
import type { CancelSignal } from '../../model/rpc.ts'
import { GRPC, GrpcError } from '../../wire/grpc/frames.ts'
import { decode, encode, type Message } from '../../wire/protobuf/protobuf.ts'
import type { CallListener, GrpcMethod, ServerCall } from './call.ts'
import { statusOf } from './status.ts'

/** Fits any bearer token, CSR or DNS message. */
const REQUEST_BYTES_MAX = 1 << 20
/** Counts nested fields too. Only the metadata of a login repeats, with three fields for each pair. */
const REQUEST_FIELDS_MAX = 8192
const NO_MESSAGE = new GrpcError(GRPC.invalidArgument, 'the request has no message')

export interface Signature<Request, Response> {
  request: Message<Request>
  response: Message<Response>
}

/** The events of a call after its request. */
export type ResponseListener = Pick<CallListener, 'drain' | 'close'>

/** A rejection of `handle` ends the call with the error's status. `signal` aborts when the call has closed. */
export function unary<Request, Response>(
  { request, response }: Signature<Request, Response>,
  handle: (request: Request, call: ServerCall, signal: CancelSignal) => Promise<Response>,
): GrpcMethod {
  return rawUnary(REQUEST_BYTES_MAX, async (call, message, signal) => {
    call.send(encode(response, await handle(decode(request, message, REQUEST_FIELDS_MAX), call, signal)))
  })
}

/** Like `unary`, for a handler that decodes the request and sends the response itself. */
export function rawUnary(
  messageBytesMax: number,
  handle: (call: ServerCall, message: Uint8Array, signal: CancelSignal) => Promise<void>,
): GrpcMethod {
  const method = oneRequest(messageBytesMax, (call, message) => {
    const controller = new AbortController()
    let done = false
    const end = (error?: GrpcError) => {
      done = true
      call.end(error)
    }
    handle(call, message, controller.signal).then(
      () => end(),
      (error: unknown) => end(statusOf(error)),
    )
    return { drain() {}, close: () => void (done || controller.abort()) }
  })
  return { ...method, unary: true }
}

/**
 * A stream in which each response supersedes the previous one. Repeats are dropped, and a client that falls behind gets
 * only the latest.
 * @param watch starts publishing, and resolves to the function that stops it
 */
export function serverStream<Request, Response>(
  { request, response }: Signature<Request, Response>,
  watch: (request: Request, call: ServerCall, publish: (response: Response) => void) => Promise<() => void>,
): GrpcMethod {
  return oneRequest(REQUEST_BYTES_MAX, async (call, message) => {
    let latest: Uint8Array | undefined
    let sent: Uint8Array | undefined
    let writable = true
    function flush(): void {
      if (!writable || latest === undefined || (sent !== undefined && Buffer.compare(sent, latest) === 0)) return
      sent = latest
      writable = call.send(sent)
    }
    const close = await watch(
      decode(request, message, REQUEST_FIELDS_MAX),
      call,
      guarded(
        (value) => {
          latest = encode(response, value)
          flush()
        },
        (error) => call.end(statusOf(error)),
      ),
    )
    return {
      close,
      drain() {
        writable = true
        flush()
      },
    }
  })
}

/** Calls `start` with the first request message. The events for its listener wait until it has returned one. */
export function oneRequest<Call extends ServerCall = ServerCall>(
  messageBytesMax: number,
  start: (call: Call, message: Uint8Array) => ResponseListener | Promise<ResponseListener>,
): GrpcMethod<Call> {
  return {
    messageBytesMax,
    open(call) {
      let started: Promise<ResponseListener | undefined> | undefined
      const fail = (error: unknown) => void call.end(statusOf(error))
      return {
        message(bytes) {
          started ??= Promise.resolve(start(call, bytes)).catch(fail)
        },
        halfClose() {
          if (started === undefined) call.end(NO_MESSAGE)
        },
        drain: () => void started?.then((listener) => listener?.drain()).catch(fail),
        close: () => void started?.then((listener) => listener?.close()).catch(fail),
      }
    },
  }
}
