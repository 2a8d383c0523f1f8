/** Sends gossip packets through mesh gateways, over one connection per member. As with UDP, packets may be dropped. */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Conn, Host } from '../../../host/host.ts'
import { framePacket } from '../../../wire/gossip/packet-frames.ts'

/**
 * A connection is replaced at this age. Nothing is read from it, so nothing else would reveal a path that silently
 * drops traffic. Receivers close connections that are idle for two minutes.
 */
const AGE_MS_MAX: Millis = 90_000
/** Time for a replaced connection to deliver its last packets. */
const LINGER_MS: Millis = 10_000
const QUEUED_PACKETS_MAX = 32
const UNSENT_BYTES_MAX = 256 * 1024
/** Maximum members with a connection. Names come from other members' packets. */
const LINKS_MAX = 4096
/** Minimum interval between warnings. */
const WARN_MS: Millis = 60_000

export interface PacketSenderDeps {
  host: Pick<Host, 'now'>
  dial(member: string): Promise<Conn>
  log: Log
}

export interface PacketSender {
  send(member: string, packet: Uint8Array): void
  stop(): void
}

interface Link {
  /** Undefined while it is being dialed. */
  conn: Conn | undefined
  queued: Uint8Array[]
  replaceAt: Instant
}

export function makePacketSender({ host, dial, log }: PacketSenderDeps): PacketSender {
  const links = new Map<string, Link>()
  const conns = new Set<Conn>()
  let warnAt: Instant = 0
  let stopped = false

  function connect(member: string, first: Uint8Array): void {
    const link: Link = { conn: undefined, queued: [first], replaceAt: host.now() + AGE_MS_MAX }
    const forget = () => links.get(member) === link && links.delete(member)
    links.set(member, link)
    dial(member).then(
      (conn) => {
        if (stopped) return conn.destroy()
        link.conn = conn
        conns.add(conn)
        conn.deadline(link.replaceAt + LINGER_MS)
        conn.open({
          data() {},
          end: () => conn.destroy(),
          close() {
            conns.delete(conn)
            forget()
          },
        })
        for (const frame of link.queued.splice(0)) conn.write(frame)
      },
      (error: unknown) => {
        forget()
        if (stopped) return
        const level = host.now() >= warnAt ? 'warn' : 'debug'
        if (level === 'warn') warnAt = host.now() + WARN_MS
        log[level]('failed to send gossip to another datacenter', { server: member, error: messageOf(error) })
      },
    )
  }

  return {
    send(member, packet) {
      if (stopped) return
      const frame = framePacket(packet)
      const link = links.get(member)
      if (link === undefined) {
        if (links.size < LINKS_MAX) connect(member, frame)
      } else if (link.conn === undefined) {
        if (link.queued.length < QUEUED_PACKETS_MAX) link.queued.push(frame)
      } else if (host.now() >= link.replaceAt) {
        link.conn.end()
        connect(member, frame)
      } else if (link.conn.unsent < UNSENT_BYTES_MAX) link.conn.write(frame)
    },
    stop() {
      stopped = true
      for (const conn of conns) conn.destroy()
    },
  }
}
