/** What the agent's HTTP/2 sessions share: socket shutdown, and the options of short-lived clients. */
import type { Duplex } from 'node:stream'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'

/** How long the peer has to close its side after ours, so that it can still read the GOAWAY. */
const LINGER_MS: Millis = 500

/** Push is disabled: a pushed stream has no 'error' listener, so its reset would be an uncaught exception. */
export const CLIENT_OPTIONS = { maxSessionMemory: 1, settings: { enablePush: false } }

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

function afterRealTime(ms: Millis, run: () => void): () => void {
  const timer = setTimeout(run, ms)
  return () => clearTimeout(timer)
}
