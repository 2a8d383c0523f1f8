/**
 * Forwards subscriptions for another datacenter to one of its servers and relays the response bytes unchanged. All
 * subscriptions to a server share one connection.
 */
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import type { Http2ClientCall, Http2Peer } from '../../../host/http2/client.ts'
import type { SubscribeRequest } from '../../../model/catalog/subscribe.ts'
import { ERRORS } from '../../../model/errors.ts'
import type { StreamMark } from '../../../model/watch-age.ts'
import type { FramedCall } from '../../../serve/grpc/call.ts'
import type { ResponseListener } from '../../../serve/grpc/methods.ts'
import { frame, GRPC, GRPC_HEADERS, GrpcError, textOfHeader } from '../../../wire/grpc/frames.ts'
import type { Router } from '../../dispatch/servers/router.ts'
import { makePeers } from '../../network/rpc/peers.ts'
import type { Pool } from '../../network/rpc/pool.ts'

const LOST = new GrpcError(GRPC.unavailable, 'the connection to the other datacenter was lost')

/** An open subscription. */
export interface Probed extends Required<ResponseListener> {
  mark(): StreamMark | undefined
}

export interface Forwarding {
  /**
   * @param message the encoded request
   * @throws GrpcError if no server of the datacenter can be reached
   */
  forward(call: FramedCall, request: SubscribeRequest, message: Uint8Array): Promise<Probed>
  stop(): void
}

export function makeForwarding(
  host: Pick<Host, 'dial' | 'now' | 'scheduler' | 'wake'>,
  router: Pick<Router, 'of' | 'failed' | 'monitor'>,
  pool: Pick<Pool, 'watchStream'>,
): Forwarding {
  const peers = makePeers(host)
  router.monitor.watch(peers)

  function relay(
    call: FramedCall,
    server: ServerInfo,
    peer: Pick<Http2Peer, 'call'>,
    message: Uint8Array,
    { Index, WatchID }: SubscribeRequest,
  ): Probed {
    let closed = false
    const byStatus = () => ({ index: 1, freshAt: router.monitor.statusOf(server)?.freshAt ?? Number.NEGATIVE_INFINITY })
    // A snapshot has all that the server had applied before. An older server never tells more than its status.
    let mark: StreamMark | undefined = Index === 0 ? byStatus() : undefined
    const onProbe = (told: StreamMark | undefined) => {
      mark = told ?? byStatus()
    }
    const stopProbing = WatchID ? pool.watchStream(server.address, WatchID, onProbe) : undefined
    const headers = { ...GRPC_HEADERS, te: 'trailers' }
    const upstream: Http2ClientCall = peer.call(call.path, headers, frame(message), {
      data(chunk) {
        if (!call.write(chunk)) upstream.pause()
      },
      close(trailers) {
        if (closed) return
        if (trailers === undefined) {
          router.failed(server)
          return call.end(LOST)
        }
        call.end(new GrpcError(Number(trailers['grpc-status']), textOfHeader(trailers['grpc-message'] ?? '')))
      },
    })
    return {
      mark: () => mark,
      drain: () => upstream.resume(),
      close() {
        stopProbing?.()
        closed = true
        upstream.cancel()
      },
    }
  }

  return {
    async forward(call, request, message) {
      const servers = router.of(request.Datacenter)
      for (const server of servers) {
        if (server.failed) break
        try {
          const [peer] = await Promise.all([peers.at(server), request.WatchID && router.monitor.onSubscribe(server)])
          return relay(call, server, peer, message, request)
        } catch {
          router.failed(server)
        }
      }
      const code = servers.length === 0 ? 'no-path-to-datacenter' : 'datacenter-unreachable'
      throw new GrpcError(GRPC.unknown, ERRORS[code].text)
    },

    stop: peers.stop,
  }
}
