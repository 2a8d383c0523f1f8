/** Opens `node:dgram` sockets, and reaches the native handle behind them. */
import { type BindOptions, createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'

/** Node has no public API for the descriptor, or to stop receiving. */
export interface Handle {
  readonly fd: number
  recvStart(): number
  recvStop(): number
}

/** Completes without returning to the event loop, so no packet is read before the caller has added its listeners. */
export async function bindSocket(host: string, options: BindOptions): Promise<Socket> {
  const family = isIPv6(host) ? 6 : 4
  const socket = createSocket({
    type: `udp${family}`,
    // Hosts are already IP addresses. The default lookup would defer each send to a later tick.
    lookup: (address, _options, callback) => callback(null, address, family),
  })
  // Rejects on 'error'. Registered first, because with a synchronous lookup `bind` completes before it returns.
  const listening = once(socket, 'listening')
  try {
    socket.bind(options)
    await listening
  } catch (error) {
    socket.close()
    throw error
  }
  return socket
}

export async function closeSocket(socket: Socket): Promise<void> {
  const closed = once(socket, 'close')
  socket.close()
  await closed
}

/** Undefined on Windows, and if this version of Node keeps the handle elsewhere. */
export function handleOf(socket: Socket): Handle | undefined {
  const key = Object.getOwnPropertySymbols(socket).find((symbol) => symbol.description === 'state symbol')
  const state: { handle?: Partial<Handle> } | undefined = key && Reflect.get(socket, key)
  const { fd = -1, recvStart, recvStop } = state?.handle ?? {}
  return fd >= 0 && recvStart !== undefined && recvStop !== undefined ? (state?.handle as Handle) : undefined
}
