/** The dialer's side of `ExchangeSecret`: trades a token's one-time secret for the secret that opens streams. */
import { quoteGo } from '../../../base/go/quote.ts'
import { withoutSecret } from '../../../base/logging/secrets.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { sleep } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Peering } from '../../../model/peering/peering.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { decode, encode } from '../../../wire/protobuf/protobuf.ts'
import { GRPC_METHODS } from '../../../wire/rpc/grpc-methods.ts'
import { unaryCall } from '../../network/rpc/grpc-calls.ts'
import type { ControlDeps } from './control-deps.ts'
import { dialPeer } from './dial.ts'

/** Rounds over the addresses are repeated for this long by default. */
const RETRY_WINDOW_MS: Millis = 3_000
const RETRY_MS: Millis = 150
/** No attempt of a round starts later, however many addresses time out. */
const ROUND_MS_MAX: Millis = 12_000
/** Outlasts an election in the peer's cluster. */
const CALL_MS: Millis = 10_000
const REPLY_BYTES_MAX = 1 << 10
/** Limits of the peer's text in our errors. */
const REASON_CHARS_MAX = 300
const REASONS_MAX = 8

export interface SecretExchange {
  /**
   * @returns the stream secret, or undefined if no address gave an answer
   * @throws ConsulError permission-denied if the peer rejects the secret
   */
  through(addresses: readonly string[], retryWindowMs?: Millis): Promise<string | undefined>
  /** The error that lists the last failure of each address. */
  unreachable(): ConsulError
}

export function makeExchange(
  { host, stopped: signal }: Pick<ControlDeps, 'host' | 'stopped'>,
  peering: Peering,
  EstablishmentSecret: string,
): SecretExchange {
  const { path, args, reply } = GRPC_METHODS['Peering.ExchangeSecret']
  const request = encode(args, { PeerID: peering.PeerID, EstablishmentSecret })
  const failures = new Map<string, string>()

  async function attempt(address: string): Promise<string | undefined> {
    try {
      const peer = await dialPeer(host, peering, address, { signal })
      const limits = { signal, timeoutMs: CALL_MS, replyBytesMax: REPLY_BYTES_MAX }
      const { message } = await unaryCall(host, peer, { path, request }, limits).finally(() => peer.destroy())
      const { StreamSecret } = decode(reply, message)
      if (StreamSecret === '') throw new Error('the peer sent no stream secret')
      return StreamSecret
    } catch (error) {
      const text = withoutSecret(messageOf(error), EstablishmentSecret)
      const reason = text.slice(0, REASON_CHARS_MAX).replace(/\p{Cc}/gu, ' ')
      if (error instanceof GrpcError && error.status === GRPC.permissionDenied) {
        throw new ConsulError('permission-denied', `a new peering token must be generated: ${reason}`)
      }
      failures.set(address, reason)
      return undefined
    }
  }

  return {
    async through(addresses, retryWindowMs = RETRY_WINDOW_MS) {
      const start = host.now()
      for (;;) {
        for (const address of addresses) {
          if (signal.aborted) throw new ConsulError('shutting-down')
          if (host.now() - start >= ROUND_MS_MAX) return undefined
          const secret = await attempt(address)
          if (secret !== undefined) return secret
        }
        if (host.now() - start >= retryWindowMs) return undefined
        await sleep(host, RETRY_MS, signal)
      }
    },
    unreachable() {
      const lines = [...failures]
        .slice(-REASONS_MAX)
        .map(([address, reason]) => `failed to exchange peering secret through address ${quoteGo(address)}: ${reason}`)
      return new ConsulError('unavailable', lines.join('\n'))
    },
  }
}
