/** The unary gRPC methods that Consul agents call on the server port, served through the ordinary RPC dispatch. */
import { ConsulError } from '../../../model/errors.ts'
import type { QueryMeta } from '../../../model/query.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { GrpcMethod } from '../../../serve/grpc/call.ts'
import { rawUnary } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { decode, encode, type Message } from '../../../wire/protobuf/protobuf.ts'
import {
  GRPC_METHODS,
  grpcMethodAt,
  hasPeerStatus,
  metaHeaders,
  optionsOf,
  PEER_STATUSES,
} from '../../../wire/rpc/grpc-methods.ts'

/** Twice the HTTP limit of the largest request, which holds a peering token. */
const REQUEST_BYTES_MAX = 256 << 10

/** @returns undefined for an unknown path */
export function unaryMethodAt(path: string, caller: Caller): GrpcMethod | undefined {
  const method = grpcMethodAt(path)
  if (method === undefined) return undefined
  const { args, reply } = GRPC_METHODS[method]
  return rawUnary(REQUEST_BYTES_MAX, async (call, message, signal) => {
    const request = { ...decode(args as Message<object>, message), ...optionsOf(call.metadata) }
    const { activity } = call
    activity?.identify(request.Token ?? '')
    const result = await caller.call(method, request as never, { signal, activity }).catch((error: Error) => {
      // As in Consul, whose agents go by the text of most errors.
      const isPeerError = error instanceof ConsulError && hasPeerStatus(method)
      throw new GrpcError(
        (isPeerError && PEER_STATUSES.find(([, code]) => code === error.code)?.[0]) || GRPC.unknown,
        error.message,
      )
    })
    call.send(encode(reply as Message<unknown>, result), metaHeaders(result as Partial<QueryMeta>))
  })
}
