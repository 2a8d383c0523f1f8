/** What the agent's HTTP/2 sessions share: socket shutdown. */
import type { Duplex } from 'node:stream'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'

/** How long the peer has to close its side after ours, so that it can still read the GOAWAY. */
const LINGER_MS: Millis = 500

/**
 * Closes a session's socket once either side has ended. HTTP/2 has no half-close, but Node's sessions ignore a FIN on a
 * half-open socket, and after a GOAWAY they wait for the peer's FIN without a timeout.
 */
export function closeWithPeer(socket: Duplex, after = afterRealTime): void {
  socket.once('end', () => socket.destroy())
  socket.once('finish', () => {
    if (socket.destroyed) return
    const cancel = after(LINGER_MS, () => socket.destroy())
    socket.once('close', cancel)
  })
}

/** Sends the last bytes, and closes the socket even if the peer neither reads them nor closes its side. */
export function endSoon(socket: Duplex, bytes: Uint8Array): void {
  const destroy = () => void socket.destroy()
  socket.once('end', destroy).once('close', afterRealTime(LINGER_MS, destroy))
  socket.end(bytes).resume()
}

function afterRealTime(ms: Millis, run: () => void): () => void {
  const timer = setTimeout(run, ms)
  return () => clearTimeout(timer)
}
