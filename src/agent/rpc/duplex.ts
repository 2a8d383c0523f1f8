/**
 * A byte stream between two agents that carries RPCs: either a whole connection or one stream of a multiplexed
 * connection (mux.ts).
 */
import type { Conn, ConnHandler } from '../../host/host.ts'

export interface Duplex {
  /** The remote address, for logging: `10.0.0.1:41234`. */
  readonly from: string
  write(bytes: Uint8Array): void
  /** Bytes written but still buffered because of backpressure. */
  readonly unsent: number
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

/** Maximum unprocessed bytes before reading is paused. Equals the window of a multiplexed stream. */
const WAITING_BYTES_MAX = 256 * 1024

/** Wraps a connection as a single stream. @returns the handler for its events */
export function plainDuplex(conn: Conn, from: string, serve: (duplex: Duplex) => DuplexHandler): ConnHandler {
  let waiting = 0
  let paused = false
  let onSent: (() => void) | undefined
  const handler = serve({
    from,
    write: (bytes) => void conn.write(bytes),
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
      const run = onSent
      onSent = undefined
      run?.()
    },
    close: (error) => handler.close(error),
  }
}
