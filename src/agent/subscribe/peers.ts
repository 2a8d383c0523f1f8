/** Pool of gRPC connections to servers: one per server, opened on first use and shared by all calls. */

import type { Host } from '../../host/host.ts'
import { type Http2Peer, openHttp2 } from '../../host/http2/client.ts'
import { PacedConn } from '../../host/net/paced-conn.ts'
import { type EventLoop, schedulerOf } from '../../host/scheduler.ts'
import { parseHostPort } from '../rpc/pool.ts'
import { dialServer, type ServerDialer } from '../rpc/protocols.ts'

const RECEIVING = { method: 'events of subscriptions' }

export interface Peers {
  /** @param address `host:port`. Rejects if the server is unreachable */
  at(address: string): Promise<Http2Peer>
  /** Closes the connection to a failed server, which fails its calls in flight. */
  drop(address: string): void
  stop(): void
}

export function makePeers(host: ServerDialer & EventLoop & Pick<Host, 'wake'>): Peers {
  const peers = new Map<string, Promise<Http2Peer>>()
  let stopped = false

  async function open(address: string): Promise<Http2Peer> {
    const conn = await dialServer(host, parseHostPort(address), 'consul/rpc-grpc')
    const peer = openHttp2(host, new PacedConn(conn, schedulerOf(host), RECEIVING))
    if (stopped) peer.destroy()
    return peer
  }

  function drop(address: string): void {
    const dropped = peers.get(address)
    peers.delete(address)
    dropped?.then((peer) => peer.destroy()).catch(() => {})
  }

  async function at(address: string): Promise<Http2Peer> {
    const existing = peers.get(address)
    if (existing !== undefined) {
      const peer = await existing
      if (!peer.closed) return peer
      // Another caller may have reconnected meanwhile.
      if (peers.get(address) !== existing) return at(address)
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
