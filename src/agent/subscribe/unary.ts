/** Methods that Consul's agents call by gRPC, answered as any other call. */
import type { Http2Call } from '../../host/http2/http2.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Caller, Gone } from '../../model/rpc.ts'
import { frame, GRPC, GrpcError } from '../../wire/grpc/frames.ts'
import { decode, encode, type Message } from '../../wire/protobuf/protobuf.ts'
import { GRPC_METHODS, grpcMethodAt, metaHeaders, optionsOf } from '../../wire/rpc/grpc-methods.ts'
import type { Answering } from './follower.ts'

/** `done` rejects with GrpcError for what nobody here answers, and ConsulError for what is refused. */
export function answerUnary(caller: Caller, call: Http2Call, message: Uint8Array): { done: Promise<void> } & Answering {
  const leaving = new AbortController()
  return { done: answer(caller, call, message, leaving.signal), drained() {}, gone: () => leaving.abort() }
}

async function answer(caller: Caller, call: Http2Call, message: Uint8Array, signal: Gone): Promise<void> {
  const method = grpcMethodAt(call.path)
  if (method === undefined) {
    const isPeering = call.path.startsWith('/hashicorp.consul.internal.peering.')
    const why = isPeering ? 'cluster peering is not built yet in Proconsul' : `unknown method ${call.path}`
    throw new GrpcError(GRPC.unimplemented, why)
  }
  const { args, reply } = GRPC_METHODS[method]
  const asked = { ...decode(args as Message<object>, message), ...optionsOf(call.headers) }
  const found = await caller.call(method, asked as never, { signal })
  call.write(frame(encode(reply as Message<unknown>, found)), metaHeaders(found as Partial<QueryMeta>))
  call.end({ 'grpc-status': String(GRPC.ok) })
}
