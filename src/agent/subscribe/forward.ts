/**
 * Forwards subscriptions for another datacenter to one of its servers and relays the response bytes unchanged. All
 * subscriptions to a server share one connection.
 */
import type { Host } from '../../host/host.ts'
import type { Http2ClientCall, Http2Peer } from '../../host/http2/client.ts'
import type { Http2Call } from '../../host/http2/http2.ts'
import { ERRORS } from '../../model/errors.ts'
import { frame, GRPC, GRPC_HEADERS, GrpcError } from '../../wire/grpc/frames.ts'
import type { Router } from '../dispatch/router.ts'
import { makePeers } from './peers.ts'
import { type CallListener, endCall } from './subscriber.ts'

const LOST = new GrpcError(GRPC.unavailable, 'the connection to the other datacenter was lost')

export interface Forwarding {
  /**
   * @param message the encoded request
   * @returns undefined if the call has already ended
   */
  forward(call: Http2Call, datacenter: string, message: Uint8Array): Promise<CallListener | undefined>
  stop(): void
}

export function makeForwarding(host: Pick<Host, 'dial'>, router: Pick<Router, 'of' | 'failed'>): Forwarding {
  const peers = makePeers(host)

  function relay(call: Http2Call, peer: Http2Peer, message: Uint8Array): CallListener {
    let closed = false
    const headers = { ...GRPC_HEADERS, te: 'trailers' }
    const upstream: Http2ClientCall = peer.call(call.path, headers, frame(message), {
      data(chunk) {
        if (!call.write(chunk)) upstream.pause()
      },
      close(trailers) {
        if (closed) return
        if (trailers === undefined) endCall(call, LOST)
        else call.end({ 'grpc-status': trailers['grpc-status']!, 'grpc-message': trailers['grpc-message'] ?? '' })
      },
    })
    return {
      drained: () => upstream.resume(),
      gone() {
        closed = true
        upstream.cancel()
      },
    }
  }

  return {
    async forward(call, datacenter, message) {
      const servers = router.of(datacenter)
      for (const server of servers) {
        if (server.failed) break
        try {
          return relay(call, await peers.at(server.address), message)
        } catch {
          router.failed(server)
        }
      }
      const code = servers.length === 0 ? 'no-path-to-datacenter' : 'datacenter-unreachable'
      endCall(call, new GrpcError(GRPC.unknown, ERRORS[code].text))
      return undefined
    },

    stop: peers.stop,
  }
}
