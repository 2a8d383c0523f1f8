/**
 * The streams of a gossip pool: what members tell each other over TCP, a message each way. Bytes and sockets end here; what
 * is asked and answered is the core's.
 */
import { joinHostPort } from '../../base/host-port.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { StreamMessage } from '../../core/gossip/messages.ts'
import type { GossipAddress, SerfEffect, SerfInput } from '../../core/gossip/serf.ts'
import type { Conn, Host } from '../../host/host.ts'
import { dialWords } from '../../host/net/dial-words.ts'
import { encodeStream, type StreamOptions, StreamReader } from '../../wire/gossip/stream.ts'
import { GossipError } from '../../wire/gossip/structs.ts'
import type { PoolMeters } from '../telemetry/pool-meters.ts'

export interface StreamsParts {
  host: Pick<Host, 'now' | 'dial' | 'random'>
  options: StreamOptions
  /** What we say is sealed with it; undefined where we speak openly. */
  sealingKey(): Uint8Array | undefined
  /** By then a peer that has opened a stream must have said what it wants. */
  timeoutMs: Millis
  tell(input: SerfInput): void
  /** What the core does about it is done before this returns. */
  tellNow(input: SerfInput): void
  /** Numbers that nobody else uses towards the core. */
  nextId(): number
  meters: PoolMeters
  log: Log
}

export interface Streams {
  /** Asks a member; the core is told the reply, or that there is none. */
  ask(effect: Extract<SerfEffect, { kind: 'open-stream' }>): void
  /** Takes over a stream that a member has opened. */
  accept(conn: Conn): void
  /** @param message null ends the stream without a word */
  answer(id: number, message: StreamMessage | null): void
  stop(): void
}

export function makeStreams(parts: StreamsParts): Streams {
  const { host, options, tell, meters, log } = parts
  const answers = new Map<number, (message: StreamMessage | null) => void>()
  const conns = new Set<Conn>()
  let stopped = false

  function toBytes(message: StreamMessage): Uint8Array {
    const key = parts.sealingKey()
    const bytes = encodeStream(message, true, key && { key, nonce: host.random.bytes(12) })
    meters.streamBytesOut.add(bytes.length)
    if (message.type === 'pushPull') meters.stateBytes = bytes.length
    return bytes
  }

  function ask({ id, to, message, timeoutMs }: Extract<SerfEffect, { kind: 'open-stream' }>): void {
    const bytes = toBytes(message)
    const deadline = host.now() + timeoutMs
    let over = false
    const finish = (input: SerfInput, conn?: Conn) => {
      conn?.destroy()
      if (over) return
      over = true
      tell(input)
    }
    const fail = (error: unknown, conn?: Conn) =>
      finish({ kind: 'stream-failed', id, error: dialWords(error, to) + expectedOf(error, message, to) }, conn)
    host.dial(to, timeoutMs).then((conn) => {
      if (stopped) {
        conn.destroy()
        return
      }
      conns.add(conn)
      meters.streamOut.add(1)
      conn.deadline(deadline)
      const reader = new StreamReader(options)
      conn.open({
        data(chunk) {
          try {
            const reply = reader.feed(chunk)
            if (reply !== undefined) finish({ kind: 'stream-reply', id, message: reply }, conn)
          } catch (error) {
            fail(error, conn)
          }
        },
        end: () => fail(new Error('EOF'), conn),
        close(error) {
          conns.delete(conn)
          fail(error ?? new Error('EOF'))
        },
      })
      conn.write(bytes)
    }, fail)
  }

  function accept(conn: Conn): void {
    if (stopped) {
      conn.destroy()
      return
    }
    const { remote } = conn
    log.debug(`memberlist: Stream connection from=${remote.host}:${remote.port}`)
    conns.add(conn)
    meters.streamIn.add(1)
    conn.deadline(host.now() + parts.timeoutMs)
    const reader = new StreamReader(options)
    const id = parts.nextId()
    let asked = false
    const answer = (message: StreamMessage | null) => {
      if (message !== null) conn.write(toBytes(message))
      conn.end()
    }
    conn.open({
      data(chunk) {
        if (asked) return
        try {
          const message = reader.feed(chunk)
          if (message === undefined) return
          asked = true
          answers.set(id, answer)
          parts.tellNow({ kind: 'stream-request', id, from: remote, message })
        } catch (error) {
          asked = true
          meters.fault.add(1)
          log.error(`memberlist: failed to receive: ${messageOf(error)} from=${remote.host}:${remote.port}`)
          answer({ type: 'err', Error: messageOf(error) })
        }
      },
      end() {
        if (!asked) conn.destroy()
      },
      close() {
        conns.delete(conn)
        answers.delete(id)
      },
    })
  }

  return {
    ask,
    accept,
    answer(id, message) {
      answers.get(id)?.(message)
      answers.delete(id)
    },
    stop() {
      stopped = true
      for (const conn of conns) conn.destroy()
    },
  }
}

/** What belongs behind the complaint of one that speaks another protocol: most often its port is that of HTTP. */
function expectedOf(error: unknown, { type }: StreamMessage, { host, port }: GossipAddress): string {
  const isOther = error instanceof GossipError && error.message.startsWith('received invalid msgType')
  return isOther && type === 'pushPull' ? `, expected pushPullMsg (6) from=${joinHostPort(host, port)}` : ''
}
