/**
 * Proconsul's preamble of a TLS connection to a server, with which a client agent tells a server that is busy from one
 * that is silent (docs/internals/rpc.md). The client announces its protocol, and starts the handshake once the server has
 * admitted it (handshake-queue.ts). Until then the server sends notices.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Conn, Host } from '../../../host/host.ts'

/** The first byte of the preamble. */
export const PREAMBLE = 0xf3
/**
 * The others are that of the protocol which will follow inside TLS, the flags, and two zeros. A server that does not know
 * the preamble takes it for the header of a TLS record, and rejects it only once it has that many bytes.
 */
export const PREAMBLE_BYTES = 5
/** The flag of a client that has been sent away and is back, and so has nowhere else to go. */
export const STAYS = 1
/**
 * The server's bytes, none of which begins a TLS record. One between these is a notice: it exceeds `admitted` by the time
 * until the next byte, in units of `NOTICE_UNIT_MS`.
 */
export const REPLY = { admitted: 0x80, busy: 0xff } as const
export const NOTICE_UNIT_MS: Millis = 100
/** The longest such times with which calls still leave a silent server within 5 s, and streams within 10 s. */
export const NOTICE_MS_MAX = { calls: 2_500, streams: 6_000 } as const satisfies Record<string, Millis>
/** A server closes a connection that has waited for two minutes. */
const WAIT_MS_MAX: Millis = 125_000

/**
 * Reports a byte of the server.
 * @param nextMs the time within which it will send more; 0 once it has admitted the connection
 * @returns false to give up the dial
 */
export type QueueListener = (nextMs: Millis) => boolean

export interface Preamble {
  protocolByte: number
  noticeMsMax: Millis
  listener: QueueListener
}

/** The server has sent a TLS alert or nothing, as one does that has just been replaced by Consul. */
export class PreambleRefused extends Error {}

export class SentAway extends Error {}

/**
 * Resolves when the handshake may start, and leaves the connection to TLS. Otherwise it closes the connection.
 * @param timeoutMs how long the server may be silent, and the time for the handshake
 */
export function awaitAdmission(
  host: Pick<Host, 'now'>,
  conn: Conn,
  { protocolByte, noticeMsMax, listener, stays }: Preamble & { stays: boolean },
  timeoutMs: Millis,
): Promise<void> {
  const until = host.now() + WAIT_MS_MAX
  let hasReply = false
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => {
      reject(error)
      conn.destroy()
    }
    const onClosed = (error?: NodeJS.ErrnoException) => {
      const isRefused = !hasReply && error?.code !== 'ETIMEDOUT'
      fail(isRefused ? new PreambleRefused('EOF') : (error ?? new Error('EOF')))
    }
    conn.open({
      data(bytes) {
        if (bytes.some((byte) => byte < REPLY.admitted)) return fail(new PreambleRefused('not a reply to the preamble'))
        hasReply = true
        const reply = bytes.at(-1)!
        if (reply === REPLY.busy) return fail(new SentAway('the server is busy, and another one is not'))
        const nextMs = Math.min((reply - REPLY.admitted) * NOTICE_UNIT_MS, noticeMsMax)
        if (!listener(nextMs)) return fail(new Error('the server is busy'))
        conn.deadline(Math.min(host.now() + nextMs, until) + timeoutMs)
        if (reply === REPLY.admitted) resolve()
      },
      end: onClosed,
      close: onClosed,
    })
    conn.write(Uint8Array.of(PREAMBLE, protocolByte, stays ? STAYS : 0, 0, 0))
  })
}
