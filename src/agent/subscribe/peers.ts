/** Connections to servers that carry gRPC: one to each, for all calls there, opened with the first. */
import type { Host } from '../../host/host.ts'
import { type Http2Peer, openHttp2 } from '../../host/http2/client.ts'
import { parseHostPort } from '../rpc/pool.ts'

/** First byte of such a connection. */
const GRPC_BYTE = new Uint8Array([8])

export interface Peers {
  /** @param address `host:port`. Rejects when the server cannot be reached */
  at(address: string): Promise<Http2Peer>
  /** That server is gone: calls under way there break off. */
  drop(address: string): void
  stop(): void
}

export function makePeers(host: Pick<Host, 'dial'>): Peers {
  const peers = new Map<string, Promise<Http2Peer>>()
  let stopped = false

  async function open(address: string): Promise<Http2Peer> {
    const peer = openHttp2(await host.dial(parseHostPort(address)), GRPC_BYTE)
    if (stopped) peer.destroy()
    return peer
  }

  function drop(address: string): void {
    const gone = peers.get(address)
    peers.delete(address)
    gone?.then((peer) => peer.destroy()).catch(() => {})
  }

  async function at(address: string): Promise<Http2Peer> {
    const known = peers.get(address)
    if (known !== undefined) {
      const peer = await known
      if (!peer.closed) return peer
      // Another may have opened a new one meanwhile.
      if (peers.get(address) !== known) return at(address)
    }
    const opening = open(address)
    peers.set(address, opening)
    opening.catch(() => {
      if (peers.get(address) === opening) peers.delete(address)
    })
    return opening
  }

  return {
    at,
    drop,
    stop() {
      stopped = true
      for (const address of [...peers.keys()]) drop(address)
    },
  }
}
