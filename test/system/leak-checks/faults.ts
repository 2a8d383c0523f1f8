/**
 * Preloaded into an agent process: it never closes a socket that it has accepted, and `/debug/pprof/cmdline` throws.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'

subscribe('net.server.socket', (message) => {
  const { socket } = message as { socket: Socket }
  socket.destroy = () => socket
  // The command has read its arguments by now.
  Object.assign(process, { argv: undefined })
})
