/**
 * Calls by an agent that has no certificate yet, each on a connection of its own: to its first server, and from there to the
 * leader. Source: Consul's agent/pool/pool.go (rpcInsecure).
 */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { Address, Host } from '../../host/host.ts'
import { dialWords } from '../../host/net/dial-words.ts'
import { errorFromText } from '../../model/errors.ts'
import type { Args, Gone, Method, Reply } from '../../model/rpc.ts'
import { isFirstMethod, METHOD_CODECS } from '../../wire/rpc/methods.ts'
import { AnswerReader, encodeCall } from '../../wire/rpc/rpc.ts'
import { type CallOptions, ConnectionLost, type Pool, parseHostPort } from '../rpc/pool.ts'
import type { AgentTls } from './tls.ts'

export type FirstMethod = 'AutoEncrypt.Sign' | 'AutoConfig.InitialConfiguration'

export interface FirstCallParts {
  host: Pick<Host, 'now' | 'dial'>
  tls: Pick<AgentTls, 'secureFirst'>
  datacenter: string
}

/** Connecting, the handshake, an election and a signature. */
const TIMEOUT_MS: Millis = 60_000
const DIAL_MS: Millis = 10_000

/** Rejects with `ConsulError` for what the server answers, `ConnectionLost` for what it does not. */
export async function firstCall<M extends FirstMethod>(
  { host, tls, datacenter }: FirstCallParts,
  address: Address,
  method: M,
  args: Args<M>,
  gone?: Gone,
): Promise<Reply<M>> {
  const lost = (what: string, error: unknown, sent: boolean) =>
    new ConnectionLost(`rpcinsecure: error ${what}: ${messageOf(error)}`, sent, { cause: error })
  const plain = await host.dial(address, DIAL_MS).catch((error: unknown) => {
    throw lost('establishing connection', dialWords(error, address, '<nil>->'), false)
  })
  const hangUp = () => plain.destroy()
  gone?.addEventListener('abort', hangUp)
  if (gone?.aborted) hangUp()
  plain.deadline(host.now() + TIMEOUT_MS)
  try {
    const conn = await tls.secureFirst(plain, datacenter).catch((error: unknown) => {
      throw lost('establishing connection', error, false)
    })
    const codec = METHOD_CODECS[method]
    const reader = new AnswerReader()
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
    gone?.removeEventListener('abort', hangUp)
    plain.destroy()
  }
}

const isFirst = (method: string): method is FirstMethod => isFirstMethod(method)

/** Leaders, too, answer these calls nowhere else. */
export function withFirstCalls(pool: Pick<Pool, 'call'>, parts: FirstCallParts): Pick<Pool, 'call'> {
  return {
    async call<M extends Method>(address: string, method: M, args: Args<M>, options?: CallOptions) {
      if (!isFirst(method)) return pool.call(address, method, args, options)
      const gone = options?.signal
      const reply = await firstCall<FirstMethod>(parts, parseHostPort(address), method, args as Args<FirstMethod>, gone)
      return reply as Reply<M>
    },
  }
}
