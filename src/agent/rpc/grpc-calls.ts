/** Calls to other servers of methods that are called by gRPC alone. They are rare, so each has a connection of its own. */
import type { Host } from '../../host/host.ts'
import { openHttp2 } from '../../host/http2/client.ts'
import { errorFromText } from '../../model/errors.ts'
import type { QueryOptions } from '../../model/query.ts'
import type { Args, Reply } from '../../model/rpc.ts'
import { frame, GRPC_HEADERS, makeUnframe, textOfHeader } from '../../wire/grpc/frames.ts'
import { decode, encode, type Message, ProtobufError } from '../../wire/protobuf/protobuf.ts'
import {
  GRPC_METHODS,
  type GrpcMethod,
  type Headers,
  isByGrpc,
  metaOf,
  optionHeaders,
} from '../../wire/rpc/grpc-methods.ts'
import { methodCodec } from '../../wire/rpc/methods.ts'
import { type CallOptions, ConnectionLost, type Pool, parseHostPort, UnknownMethod } from './pool.ts'

/** First byte of such a connection. */
const GRPC_BYTE = new Uint8Array([8])
/** As of any message of Go's gRPC. */
const REPLY_BYTES_MAX = 4 << 20

/** @param pool calls all others */
export function alsoByGrpc(pool: Pool, host: Pick<Host, 'dial' | 'now' | 'wake'>): Pool {
  return {
    ...pool,
    call(address, method, args, options) {
      if (!isByGrpc(method)) return pool.call(address, method, args, options)
      if (methodCodec(method) === undefined) return call(host, address, method, args, options) as never
      // Proconsul's servers have the method as an RPC, which every release understands; Consul's have it by gRPC only.
      return pool.call(address, method, args, options).catch(async (refusal: unknown) => {
        if (!(refusal instanceof UnknownMethod)) throw refusal
        return call(host, address, method, args, options).catch((error: unknown) => {
          // Versions without the gRPC port close the connection.
          throw error instanceof ConnectionLost ? refusal : error
        })
      }) as never
    },
  }
}

async function call<M extends GrpcMethod>(
  host: Pick<Host, 'dial' | 'now' | 'wake'>,
  address: string,
  method: M,
  args: Args<M>,
  { signal, timeoutMs }: CallOptions = {},
): Promise<Reply<M>> {
  const { path, args: asked, reply } = GRPC_METHODS[method]
  const conn = await host.dial(parseHostPort(address)).catch((cause: Error) => {
    throw new ConnectionLost(`rpc error getting client: ${cause.message}`, false, { cause })
  })
  const peer = openHttp2(conn, GRPC_BYTE)
  const unframe = makeUnframe(REPLY_BYTES_MAX)
  const said: Uint8Array[] = []
  let head: Headers = {}
  let why = new ConnectionLost('the server broke off', true)
  const giveUp = (reason: string) => {
    why = new ConnectionLost(reason, true)
    peer.destroy()
  }
  const abort = () => giveUp('the caller is gone')
  const cancel = timeoutMs === undefined ? undefined : host.wake(host.now() + timeoutMs, () => giveUp('i/o timeout'))
  signal?.addEventListener('abort', abort)
  try {
    const body = frame(encode(asked as Message<unknown>, args))
    const headers = { ...GRPC_HEADERS, te: 'trailers', ...optionHeaders(args as QueryOptions) }
    const trailers = await new Promise<Record<string, string> | undefined>((close, fail) =>
      peer.call(path, headers, body, {
        head(given) {
          head = given
        },
        data(chunk) {
          try {
            said.push(...unframe(chunk))
          } catch (error) {
            fail(error)
          }
        },
        close,
      }),
    )
    if (trailers === undefined) throw why
    if (Number(trailers['grpc-status']) !== 0) throw errorFromText(textOfHeader(trailers['grpc-message'] ?? ''))
    return { ...decode(reply as Message<object>, said[0] ?? new Uint8Array()), ...metaOf(head) } as Reply<M>
  } catch (error) {
    if (error instanceof ProtobufError) throw new ConnectionLost(error.message, true, { cause: error })
    throw error
  } finally {
    cancel?.()
    signal?.removeEventListener('abort', abort)
    peer.destroy()
  }
}
