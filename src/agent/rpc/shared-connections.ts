/**
 * Lets concurrent gRPC calls to a server share a connection, which closes with the last of them. Each proxy of an exported
 * service has a blocking call, and servers limit the connections per client.
 */
import type { Http2Peer } from '../../host/http2/client.ts'

interface Shared {
  opening: Promise<Http2Peer>
  peer?: Http2Peer
  users: number
}

/** @returns a function that gives a view of the connection to an address. Destroying a view ends only its own calls. */
export function sharedConnections(
  open: (address: string) => Promise<Http2Peer>,
): (address: string) => Promise<Http2Peer> {
  const connections = new Map<string, Shared>()
  return async (address) => {
    const known = connections.get(address)
    const shared: Shared = known !== undefined && !known.peer?.closed ? known : { opening: open(address), users: 0 }
    connections.set(address, shared)
    shared.users++
    function release(): void {
      if (--shared.users > 0) return
      if (connections.get(address) === shared) connections.delete(address)
      shared.peer?.destroy()
    }
    try {
      shared.peer = await shared.opening
    } catch (error) {
      release()
      throw error
    }
    return viewOf(shared.peer, release)
  }
}

function viewOf(peer: Http2Peer, release: () => void): Http2Peer {
  const cancels = new Set<() => void>()
  let isDestroyed = false
  return Object.assign(Object.create(peer) as Http2Peer, {
    call(path, headers, body, handler) {
      // A canceled stream closes only once its reset is written, which a silent server can delay.
      const cancel = () => {
        call.cancel()
        close(undefined)
      }
      const close: typeof handler.close = (trailers) => {
        if (cancels.delete(cancel)) handler.close(trailers)
      }
      const call = peer.call(path, headers, body, { ...handler, close })
      cancels.add(cancel)
      return call
    },
    destroy() {
      if (isDestroyed) return
      isDestroyed = true
      for (const cancel of cancels) cancel()
      release()
    },
  } satisfies Pick<Http2Peer, 'call' | 'destroy'>)
}
