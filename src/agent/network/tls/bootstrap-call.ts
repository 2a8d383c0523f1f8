/**
 * Bootstrap RPCs of an agent that has no certificate yet. Each uses its own connection, both to the first server and
 * from there to the leader. Source: Consul's agent/pool/pool.go (rpcInsecure).
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Address, Host } from '../../../host/host.ts'
import { dialErrorMessage } from '../../../host/net/dial-error.ts'
import { dialFrom } from '../../../host/net/source-address.ts'
import { errorFromText } from '../../../model/errors.ts'
import type { Args, CancelSignal, Method, Reply } from '../../../model/rpc.ts'
import { isBootstrapMethod, METHOD_CODECS } from '../../../wire/rpc/methods.ts'
import { encodeCall, ResponseReader } from '../../../wire/rpc/rpc.ts'
import { type CallOptions, ConnectionLost, type Pool, parseHostPort } from '../rpc/pool.ts'
import type { AgentTls } from './tls.ts'

export type BootstrapMethod = Extract<Method, `${'AutoEncrypt' | 'AutoConfig' | 'Enrollment'}.${string}`>

export interface BootstrapCallDeps {
  host: Pick<Host, 'now' | 'dial'>
  tls: Pick<AgentTls, 'secureBootstrap'>
  datacenter: string
  bindAddr: string
  /** Called after the TLS handshake. */
  onConnected?(): void
}

/** Timeout of a bootstrap connection; covers the handshake, an election and the signing. */
const TIMEOUT_MS: Millis = 60_000
const DIAL_MS: Millis = 10_000

/** Rejects with `ConsulError` for an error response, and with `ConnectionLost` if there is no response. */
export async function bootstrapCall<M extends BootstrapMethod>(
  { host, tls, datacenter, bindAddr, onConnected }: BootstrapCallDeps,
  address: Address,
  method: M,
  args: Args<M>,
  signal?: CancelSignal,
): Promise<Reply<M>> {
  const lost = (what: string, error: unknown, sent: boolean) =>
    new ConnectionLost(`rpcinsecure: error ${what}: ${messageOf(error)}`, sent, { cause: error })
  const dial = dialFrom(host, bindAddr)
  const plain = await dial(address, DIAL_MS).catch((error: unknown) => {
    throw lost('establishing connection', dialErrorMessage(error, address, '<nil>->'), false)
  })
  const hangUp = () => plain.destroy()
  signal?.addEventListener('abort', hangUp)
  if (signal?.aborted) hangUp()
  plain.deadline(host.now() + TIMEOUT_MS)
  try {
    const conn = await tls.secureBootstrap(plain, datacenter).catch((error: unknown) => {
      throw lost('establishing connection', error, false)
    })
    onConnected?.()
    const codec = METHOD_CODECS[method]
    const reader = new ResponseReader()
    return await new Promise<Reply<M>>((resolve, reject) => {
      conn.open({
        data(chunk) {
          try {
            for (const { header, body } of reader.push(chunk)) {
              if (header.Error !== '') reject(errorFromText(header.Error))
              else resolve(codec.reply.read(body) as Reply<M>)
            }
          } catch (error) {
            reject(lost('making call', error, true))
          }
        },
        end: () => reject(lost('making call', 'EOF', true)),
        close: (error) => reject(lost('making call', error ?? 'EOF', true)),
      })
      conn.write(encodeCall(1, method, (w) => codec.args.write(w, args as never)))
    })
  } finally {
    signal?.removeEventListener('abort', hangUp)
    plain.destroy()
  }
}

const isBootstrap = (method: string): method is BootstrapMethod => isBootstrapMethod(method)

/**
 * Wraps a connection pool so that bootstrap RPCs use their own bootstrap connections. This applies to forwarding too,
 * since the leader serves these RPCs only on such connections.
 */
export function withBootstrapCalls(pool: Pick<Pool, 'call'>, deps: BootstrapCallDeps): Pick<Pool, 'call'> {
  return {
    async call<M extends Method>(address: string, method: M, args: Args<M>, options?: CallOptions) {
      if (!isBootstrap(method)) return pool.call(address, method, args, options)
      const signal = options?.signal
      const reply = await bootstrapCall<BootstrapMethod>(
        deps,
        parseHostPort(address),
        method,
        args as Args<BootstrapMethod>,
        signal,
      )
      return reply as Reply<M>
    },
  }
}
