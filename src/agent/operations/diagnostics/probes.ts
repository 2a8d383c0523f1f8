/**
 * Tests the ports of another agent, each on a new connection and without changing anything there. An agent uses these
 * for its diagnostics, and `consul doctor` in place of an agent that does not run.
 */
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { StreamMessage } from '../../../core/gossip/messages.ts'
import type { Address, Host } from '../../../host/host.ts'
import { dialErrorMessage } from '../../../host/net/dial-error.ts'
import { Paths } from '../../../host/net/paths.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { NONCE_BYTES } from '../../../wire/gossip/crypto.ts'
import { encodeStream, type StreamOptions, StreamReader } from '../../../wire/gossip/stream.ts'
import { makePool } from '../../network/rpc/pool.ts'
import { type PeersHostDeps, peersHost } from '../../network/tls/dial.ts'

/** Far above the round trip of a busy cluster, and short enough for two probes in a row within doctor's 15 seconds. */
export const PROBE_MS: Millis = 4_000

const noResponse = (ms: Millis) => `no response within ${ms / 1000}s`
export const NO_RESPONSE = noResponse(PROBE_MS)

/** Rejects if the work takes longer. The work itself goes on. */
export async function within<T>(host: Pick<Host, 'now' | 'wake'>, work: Promise<T>, ms = PROBE_MS): Promise<T> {
  if (await settledWithin(host, ms, work)) return work
  throw new Error(noResponse(ms))
}

/** @returns the error's message, or "" for success */
export const errorOf = (work: Promise<unknown>): Promise<string> => work.then(() => '', messageOf)

export interface GossipKeys extends StreamOptions {
  /** The key that encrypts; undefined to send plaintext. */
  key: Uint8Array | undefined
}

/** Sends one message to the TCP port of a gossip pool. @returns the reply */
export async function gossipExchange(
  host: Pick<Host, 'dial' | 'now' | 'random'>,
  keys: GossipKeys,
  to: Address,
  message: StreamMessage,
): Promise<StreamMessage> {
  const deadline = host.now() + PROBE_MS
  const conn = await host.dial(to, PROBE_MS).catch((error: unknown) => {
    throw new Error(dialErrorMessage(error, to))
  })
  conn.deadline(deadline)
  const reader = new StreamReader(keys)
  try {
    const reply = await new Promise<StreamMessage>((resolve, reject) => {
      conn.open({
        data(chunk) {
          try {
            const received = reader.feed(chunk)
            if (received !== undefined) resolve(received)
          } catch (error) {
            reject(error)
          }
        },
        end: () => reject(new Error('the connection was closed without a response')),
        close: (error) => reject(host.now() >= deadline || error === undefined ? new Error(NO_RESPONSE) : error),
      })
      const { key } = keys
      conn.write(encodeStream(message, false, key && { key, nonce: host.random.bytes(NONCE_BYTES) }))
    })
    if (reply.type === 'err') throw new Error(`remote error: ${reply.Error}`)
    return reply
  } finally {
    conn.destroy()
  }
}

/** Calls a server's RPC port. An open connection would hide an expired certificate or a new firewall rule. */
export async function pingRpcPort(deps: PeersHostDeps, to: Address): Promise<void> {
  const { host } = deps
  const servers = peersHost(deps)
  let isConnected = false
  const pool = makePool({
    ...host,
    paths: new Paths(),
    async dial(address) {
      const conn = await servers.dial(address, PROBE_MS)
      isConnected = true
      return conn
    },
  })
  try {
    await within(host, pool.call(joinHostPort(to.host, to.port), 'Status.Ping', {}))
  } catch (error) {
    throw isConnected || !(error instanceof Error) || error.cause === undefined
      ? error
      : new Error(dialErrorMessage(error.cause, to))
  } finally {
    pool.stop()
  }
}
