/** Client for the methods that Consul servers offer only over gRPC. */

import type { Host } from '../../../host/host.ts'
import type { Http2ClientCall, Http2Peer } from '../../../host/http2/client.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Reply } from '../../../model/rpc.ts'
import { frame, GRPC, GRPC_HEADERS, GrpcError, makeUnframe, textOfHeader } from '../../../wire/grpc/frames.ts'
import { decode, encode, type Message, ProtobufError } from '../../../wire/protobuf/protobuf.ts'
import {
  GRPC_METHODS,
  type GrpcMethod,
  type Headers,
  hasPeerStatus,
  isGrpcMethod,
  metaOf,
  optionHeaders,
  PEER_STATUSES,
} from '../../../wire/rpc/grpc-methods.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import { type GrpcPool, makePeers, type PeersHost } from './peers.ts'
import { type CallOptions, ConnectionLost, type Pool, UnknownMethod } from './pool.ts'

/** grpc-go's default maximum message size. */
const REPLY_BYTES_MAX = 4 << 20

/** @param pool handles all other methods */
export function withGrpcMethods(pool: Pool, host: PeersHost): Pool {
  const peers = makePeers(host)
  return {
    ...pool,
    stop() {
      peers.stop()
      pool.stop()
    },
    drop(address) {
      peers.evict(address)
      pool.drop(address)
    },
    call(address, method, args, options) {
      if (!isGrpcMethod(method)) return pool.call(address, method, args, options)
      const overGrpc = () => call(host, peers, address, method, args as never, options)
      if (methodCodec(method) === undefined) return overGrpc() as never
      // Try net/rpc first, which every Proconsul release supports. Consul has the method only over gRPC.
      return pool.call(address, method, args, options).catch(async (rpcError: unknown) => {
        if (!(rpcError instanceof UnknownMethod)) throw rpcError
        return overGrpc().catch((error: unknown) => {
          // Server versions without gRPC close the connection; report the original net/rpc error in that case.
          throw error instanceof ConnectionLost ? rpcError : error
        })
      }) as never
    },
  }
}

async function call<M extends GrpcMethod>(
  host: Pick<Host, 'now' | 'wake'>,
  peers: GrpcPool,
  address: string,
  method: M,
  args: Args<M>,
  options: CallOptions = {},
): Promise<Reply<M>> {
  const { path, args: argsType, reply } = GRPC_METHODS[method]
  const request = encode(argsType as Message<unknown>, args)
  try {
    const outgoing = { path, request, headers: optionHeaders(args as QueryOptions) }
    const limits = { ...options, replyBytesMax: REPLY_BYTES_MAX }
    const blocks = Boolean((args as QueryOptions).MinQueryIndex)
    const { head, message } = await peers.use(address, (peer) => unaryCall(host, peer, outgoing, limits), blocks)
    return { ...decode(reply as Message<object>, message), ...metaOf(head) } as Reply<M>
  } catch (error) {
    if (error instanceof ProtobufError) throw new ConnectionLost(error.message, true, { cause: error })
    if (!(error instanceof GrpcError)) throw error
    const byText = errorFromText(error.message)
    // Consul's rate limiter uses the status UNAVAILABLE too.
    if (!hasPeerStatus(method) || byText.code === 'retry-later') throw byText
    const code = PEER_STATUSES.find(([status]) => status === error.status)?.[1] ?? byText.code
    throw new ConsulError(code, error.message, { kind: byText.kind })
  }
}

/**
 * Makes one unary call. Giving it up leaves the connection open for others.
 * @throws GrpcError with the server's status; ConnectionLost if there was none
 */
export async function unaryCall(
  host: Pick<Host, 'now' | 'wake'>,
  peer: Pick<Http2Peer, 'call'>,
  { path, request, headers }: { path: string; request: Uint8Array; headers?: Record<string, string> },
  { signal, timeoutMs, replyBytesMax }: CallOptions & { replyBytesMax: number },
): Promise<{ head: Headers; message: Uint8Array }> {
  const unframe = makeUnframe(replyBytesMax)
  let message: Uint8Array | undefined
  let head: Headers = {}
  const closed = Promise.withResolvers<Record<string, string> | undefined>()
  let stream: Http2ClientCall | undefined
  // A canceled stream closes only once its reset is written, which a silent server can delay.
  function fail(error: unknown): void {
    closed.reject(error)
    stream?.cancel()
  }
  const giveUp = (reason: string) => fail(new ConnectionLost(reason, true))
  const abort = () => giveUp('request canceled')
  const cancel = timeoutMs === undefined ? undefined : host.wake(host.now() + timeoutMs, () => giveUp('i/o timeout'))
  signal?.addEventListener('abort', abort)
  try {
    stream = peer.call(path, { ...GRPC_HEADERS, te: 'trailers', ...headers }, frame(request), {
      head(received) {
        head = received
      },
      data(chunk) {
        try {
          const [first] = unframe(chunk)
          message ??= first
        } catch (error) {
          fail(error)
        }
      },
      close: closed.resolve,
    })
    const trailers = await closed.promise
    if (trailers === undefined) throw new ConnectionLost('the server closed the stream', true)
    const status = Number(trailers['grpc-status'])
    if (status !== GRPC.ok) throw new GrpcError(status, textOfHeader(trailers['grpc-message'] ?? ''))
    return { head, message: message ?? new Uint8Array() }
  } finally {
    cancel?.()
    signal?.removeEventListener('abort', abort)
  }
}
