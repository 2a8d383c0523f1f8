/** Asks a member of the LAN for its servers without joining, by a push/pull that offers no state. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import { NODE_ALIVE, type PushPull, type StreamMessage } from '../../../core/gossip/messages.ts'
import type { Address, Conn, Host } from '../../../host/host.ts'
import { decodeTags } from '../../../wire/gossip/serf.ts'
import { encodeStream, StreamReader } from '../../../wire/gossip/stream.ts'
import { StreamCodec } from './stream-codec.ts'

const TIMEOUT_MS: Millis = 3_000
const REQUEST: PushPull = { type: 'pushPull', Join: false, nodes: [], userState: new Uint8Array() }

type PeekHost = Pick<Host, 'now' | 'soon' | 'dial' | 'random'>

/**
 * @param keys the primary one first
 * @returns the RPC addresses of its live servers, none if it is unreachable, or `unreadable` if it has other keys
 */
export async function peekServers(
  host: PeekHost,
  peer: Address,
  keys: readonly Uint8Array[],
): Promise<string[] | 'unreadable'> {
  const conn = await host.dial(peer, TIMEOUT_MS).catch(() => undefined)
  if (conn === undefined) return []
  try {
    const reply = await exchange(host, conn, keys)
    if (reply.type !== 'pushPull') return 'unreadable'
    return reply.nodes.flatMap(({ State, Addr, Meta }) => {
      const { role, port } = decodeTags(Meta)
      return State === NODE_ALIVE && role === 'consul' && port ? joinHostPort(Addr, port) : []
    })
  } catch {
    return 'unreadable'
  } finally {
    conn.destroy()
  }
}

async function exchange(host: PeekHost, conn: Conn, keys: readonly Uint8Array[]): Promise<StreamMessage> {
  const reader = new StreamReader({ keyring: { keys }, verifyIncoming: true })
  const decrypted = await new Promise<Uint8Array>((done, fail) => {
    conn.deadline(host.now() + TIMEOUT_MS)
    conn.open({
      data(chunk) {
        try {
          const whole = reader.collect(chunk)
          if (whole !== undefined) done(whole)
        } catch (error) {
          fail(error)
        }
      },
      end: () => conn.destroy(),
      close: fail,
    })
    conn.write(encodeStream(REQUEST, false, keys[0] && { key: keys[0], nonce: host.random.bytes(12) }))
  })
  conn.destroy()
  return new Promise((done, fail) => new StreamCodec(host).decode(decrypted, { isLate: () => false, done, fail }))
}
