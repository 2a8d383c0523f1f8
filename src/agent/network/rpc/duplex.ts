/**
 * A byte stream between two agents that carries RPCs: either a whole connection or one stream of a multiplexed
 * connection (mux.ts).
 */
import type { ResponseBudget } from '../../../base/limits/response-budget.ts'
import type { Transfer } from '../../../base/limits/transfer-budget.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Conn, ConnHandler } from '../../../host/host.ts'

export interface Duplex {
  /** The remote address, for logging: `10.0.0.1:41234`. */
  readonly from: string
  write(bytes: Uint8Array): void
  /** Bytes written but still buffered because of backpressure. */
  readonly unsent: number
  /** The connection has so much to send that a large response should wait for `whenSent`. */
  readonly isCongested?: boolean
  /** Its window has grown at the expense of the connection's other streams, so it should not be kept idle. */
  hasGrown?(): boolean
  /** Calls back once when the buffer has drained. */
  whenSent(run: () => void): void
  /** Closes the sending side. */
  end(): void
  /** Closes both directions immediately. */
  destroy(): void
  /** Flow control: reports that received bytes have been processed, so that the peer may send more. */
  consumed(bytes: number): void
}

export interface DuplexHandler {
  /** The handler takes ownership of the bytes. */
  data(bytes: Uint8Array): void
  /** The peer has closed its sending side. */
  end(): void
  /** Called exactly once, as the last event. */
  close(error: Error | undefined): void
}

/** How long a client may read nothing of a response. */
export const RESPONSE_TIMEOUT_MS: Millis = 300_000

/** Maximum unprocessed bytes before reading is paused. Equals the window of a multiplexed stream. */
const WAITING_BYTES_MAX = 256 * 1024

/**
 * Wraps a connection as a single stream. @returns the handler for its events
 * @param server a server's budget for unread responses, and its clock for their timeout
 */
export function plainDuplex(
  conn: Conn,
  from: string,
  serve: (duplex: Duplex) => DuplexHandler,
  server?: { responses: ResponseBudget; now(): Instant },
): ConnHandler {
  let written = 0
  const response: Transfer = {
    client: conn.remote.host,
    movedBytes: () => written - conn.unsent,
    shed() {
      conn.destroy()
      server?.responses.hold(response, 0)
      return true
    },
  }
  let waiting = 0
  let paused = false
  let onSent: (() => void) | undefined
  const handler = serve({
    from,
    write(bytes) {
      written += bytes.length
      if (conn.write(bytes) || server === undefined || conn.unsent === 0) return
      conn.deadline(server.now() + RESPONSE_TIMEOUT_MS)
      server.responses.hold(response, server.responses.counted(conn.unsent))
    },
    get unsent() {
      return conn.unsent
    },
    whenSent(run) {
      onSent = run
    },
    end: () => conn.end(),
    destroy: () => conn.destroy(),
    consumed(bytes) {
      waiting -= bytes
      if (!paused || waiting > WAITING_BYTES_MAX / 2) return
      paused = false
      conn.resume()
    },
  })
  return {
    data(chunk) {
      waiting += chunk.length
      if (!paused && waiting > WAITING_BYTES_MAX) {
        paused = true
        conn.pause()
      }
      handler.data(chunk)
    },
    end: () => handler.end(),
    drain() {
      if (server !== undefined) conn.deadline(null)
      server?.responses.hold(response, 0)
      const run = onSent
      onSent = undefined
      run?.()
    },
    close(error) {
      server?.responses.hold(response, 0)
      handler.close(error)
    },
  }
}
