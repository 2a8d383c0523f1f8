/** Serves the unary gRPC methods that Consul agents call, through the ordinary RPC dispatch. */
import type { Http2Call } from '../../host/http2/http2.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Caller, CancelSignal } from '../../model/rpc.ts'
import { frame, GRPC, GrpcError } from '../../wire/grpc/frames.ts'
import { decode, encode, type Message } from '../../wire/protobuf/protobuf.ts'
import { GRPC_METHODS, grpcMethodAt, metaHeaders, optionsOf } from '../../wire/rpc/grpc-methods.ts'
import type { CallListener } from './subscriber.ts'

/** `done` rejects with GrpcError for an unknown method, and with ConsulError if the call fails. */
export function serveUnary(
  caller: Caller,
  call: Http2Call,
  message: Uint8Array,
): { done: Promise<void> } & CallListener {
  const controller = new AbortController()
  return { done: respond(caller, call, message, controller.signal), drained() {}, gone: () => controller.abort() }
}

async function respond(caller: Caller, call: Http2Call, message: Uint8Array, signal: CancelSignal): Promise<void> {
  const method = grpcMethodAt(call.path)
  if (method === undefined) {
    const isPeering = call.path.startsWith('/hashicorp.consul.internal.peering.')
    const reason = isPeering ? 'cluster peering is not implemented in Proconsul' : `unknown method ${call.path}`
    throw new GrpcError(GRPC.unimplemented, reason)
  }
  const { args, reply } = GRPC_METHODS[method]
  const request = { ...decode(args as Message<object>, message), ...optionsOf(call.headers) }
  const result = await caller.call(method, request as never, { signal })
  call.write(frame(encode(reply as Message<unknown>, result)), metaHeaders(result as Partial<QueryMeta>))
  call.end({ 'grpc-status': String(GRPC.ok) })
}
