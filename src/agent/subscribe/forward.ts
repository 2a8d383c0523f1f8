/**
 * Subscriptions to another datacenter: passed on to one of its servers as they came, and the answer back, byte by byte.
 * One connection to each server carries them all.
 */
import type { Host } from '../../host/host.ts'
import type { Http2Answer, Http2Peer } from '../../host/http2/client.ts'
import type { Http2Call } from '../../host/http2/http2.ts'
import { ERRORS } from '../../model/errors.ts'
import { frame, GRPC, GRPC_HEADERS, GrpcError } from '../../wire/grpc/frames.ts'
import type { Router } from '../dispatch/router.ts'
import { type Answering, endCall } from './follower.ts'
import { makePeers } from './peers.ts'

const LOST = new GrpcError(GRPC.unavailable, 'the connection to the other datacenter was lost')

export interface Forwarding {
  /** @param message the request, as it came. @returns undefined when the call is over */
  forward(call: Http2Call, datacenter: string, message: Uint8Array): Promise<Answering | undefined>
  stop(): void
}

export function makeForwarding(host: Pick<Host, 'dial'>, router: Pick<Router, 'of' | 'failed'>): Forwarding {
  const peers = makePeers(host)

  function pass(call: Http2Call, peer: Http2Peer, message: Uint8Array): Answering {
    let gone = false
    const headers = { ...GRPC_HEADERS, te: 'trailers' }
    const answer: Http2Answer = peer.call(call.path, headers, frame(message), {
      data(chunk) {
        if (!call.write(chunk)) answer.pause()
      },
      close(trailers) {
        if (gone) return
        if (trailers === undefined) endCall(call, LOST)
        else call.end({ 'grpc-status': trailers['grpc-status']!, 'grpc-message': trailers['grpc-message'] ?? '' })
      },
    })
    return {
      drained: () => answer.resume(),
      gone() {
        gone = true
        answer.cancel()
      },
    }
  }

  return {
    async forward(call, datacenter, message) {
      const servers = router.of(datacenter)
      for (const server of servers) {
        if (server.failed) break
        try {
          return pass(call, await peers.at(server.address), message)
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
