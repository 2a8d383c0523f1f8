/**
 * Serves `StreamResources` up to the point where a dialer is authenticated. Anyone who reaches the port gets this far,
 * so until then a call may send only small messages, for a short time, and only so many calls are kept.
 */
import type { Limit, ReportLimit } from '../../../base/limits/limits.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { admit } from '../../../core/peering/admission.ts'
import type { StreamEnd } from '../../../core/peering/stream-end.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { PEER_MESSAGE_BYTES_MAX, type PeerOpen } from '../../../model/peering/peer-stream.ts'
import type { Peering } from '../../../model/peering/peering.ts'
import type { CallListener, ServerCall } from '../../../serve/grpc/call.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { decodePeerMessage, encodeLeaderHint, encodePeerMessage } from '../../../wire/grpc/peer-stream.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Transport, TransportEvents } from './stream.ts'

const OPEN_MS: Millis = 10_000
/** The oldest call is evicted: a real dialer sends `Open` at once, so idle calls cannot lock it out. */
export const UNAUTHENTICATED_MAX = 256
/** A dialer sends its subscriptions, and perhaps a heartbeat, without waiting for a response. */
const EARLY_MESSAGES_MAX = 32

const UNAUTHENTICATED: Limit = {
  name: 'peering_unauthenticated_streams',
  message: 'ended peering stream: too many have not authenticated yet; restrict who can reach the gRPC TLS port',
}
const REFUSED: Limit = {
  name: 'peering_refused_streams',
  message:
    'refused peering stream; if the client is a peer, it must delete the peering or establish it with a new token',
}

const FOLLOWER: StreamEnd = { cause: 'not-leader', message: 'cannot establish a peering stream on a follower node' }
const LOST: StreamEnd = { cause: 'lost', message: 'the connection from the peer was lost' }

const STATUSES: Record<StreamEnd['cause'], number> = {
  deleted: GRPC.ok,
  terminated: GRPC.ok,
  'not-leader': GRPC.failedPrecondition,
  denied: GRPC.permissionDenied,
  inactive: GRPC.aborted,
  invalid: GRPC.invalidArgument,
  limit: GRPC.resourceExhausted,
  lost: GRPC.unavailable,
}

export interface AcceptorDeps {
  host: Pick<Host, 'now' | 'wake'>
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'propose'>
  serialize<T>(run: () => Promise<T>): Promise<T>
  isLeading(): boolean
  /** "" if it is unknown. */
  leaderAddress(): string
  /** Starts the stream of an authenticated dialer, or returns the reason for refusing it. */
  onAccepted(peering: Peering, transport: Transport, address: string): TransportEvents | StreamEnd
  reportLimit: ReportLimit
}

export function makeAcceptor(deps: AcceptorDeps): (call: ServerCall) => CallListener {
  const { host, store, replica, serialize, isLeading, leaderAddress, onAccepted, reportLimit } = deps
  const unauthenticated = new Set<ServerCall>()

  function end(call: ServerCall, { cause, message }: StreamEnd): void {
    unauthenticated.delete(call)
    const Code = STATUSES[cause]
    const details = cause === 'not-leader' ? encodeLeaderHint({ Code, Message: message }, leaderAddress()) : undefined
    call.end(Code === GRPC.ok ? undefined : new GrpcError(Code, message, details))
  }

  /** Serialized, because the command rewrites the whole peering. */
  function promote(open: PeerOpen): Promise<unknown> {
    return serialize(async () => {
      const admission = store.read((txn) => admit(txn, open))
      if (admission.kind === 'promote') await replica.propose(admission.command)
    })
  }

  return (call) => {
    let events: TransportEvents | undefined
    let isWritable = true
    /** What has followed `Open`; undefined before it. */
    let early: Uint8Array[] | undefined
    const cancelTimer = host.wake(host.now() + OPEN_MS, () =>
      end(call, { cause: 'lost', message: 'timed out waiting for the stream to be opened' }),
    )
    const transport: Transport = {
      send(message) {
        isWritable = call.send(message)
        return isWritable
      },
      setPaused: (paused) => call.setPaused(paused),
      finish() {},
      // A peer that reconnects without reading must not pile up the output of its earlier streams.
      close: (reason) => (isWritable ? end(call, reason) : call.cancel()),
    }

    function decide(open: PeerOpen, mayPromote: boolean): void {
      if (!unauthenticated.has(call)) return
      if (!isLeading()) return end(call, FOLLOWER)
      const admission = store.read((txn) => admit(txn, open))
      if (admission.kind === 'accept') return accept(admission.peering)
      if (admission.kind === 'refuse') {
        reportLimit(REFUSED, { client: call.remoteAddress, error: admission.end.message })
        if (admission.terminated) call.send(encodePeerMessage({ type: 'terminated' }))
        return end(call, admission.end)
      }
      const failed = (error: unknown) =>
        end(call, { cause: 'lost', message: `failed to persist peering: ${messageOf(error)}` })
      if (mayPromote)
        promote(open)
          .then(() => decide(open, false))
          .catch(failed)
      else failed('the stream secret was not promoted')
    }

    function accept(peering: Peering): void {
      cancelTimer()
      unauthenticated.delete(call)
      const accepted = onAccepted(peering, transport, call.remoteAddress)
      if ('cause' in accepted) return end(call, accepted)
      events = accepted
      call.setMessageBytesMax(PEER_MESSAGE_BYTES_MAX)
      for (const bytes of early?.splice(0) ?? []) events.message(bytes)
    }

    if (!isLeading()) end(call, FOLLOWER)
    else if (unauthenticated.add(call).size > UNAUTHENTICATED_MAX) {
      const [oldest] = unauthenticated
      reportLimit(UNAUTHENTICATED, { client: oldest!.remoteAddress, max: UNAUTHENTICATED_MAX })
      end(oldest!, { cause: 'limit', message: 'too many peering streams are being opened' })
    }

    return {
      message(bytes) {
        if (events !== undefined) return events.message(bytes)
        if (early !== undefined) {
          if (early.push(bytes) > EARLY_MESSAGES_MAX)
            end(call, { cause: 'limit', message: 'too many messages before the stream was accepted' })
          return
        }
        early = []
        const first = decodePeerMessage(bytes)
        if (first.type === 'open') decide(first, true)
        else end(call, { cause: 'invalid', message: 'first message when initiating a peering must be: Open' })
      },
      progress: () => events?.progress(),
      drain() {
        isWritable = true
        events?.drain()
      },
      halfClose() {
        const ended: StreamEnd = { cause: 'lost', message: 'stream ended unexpectedly' }
        if (events === undefined) end(call, ended)
        else events.closed(ended)
      },
      close(error) {
        cancelTimer()
        unauthenticated.delete(call)
        events?.closed(error === undefined ? LOST : { cause: 'lost', message: error.message })
      },
    }
  }
}
