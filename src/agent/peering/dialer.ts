/** Keeps a stream to one peer open: performs the attempts that core/peering/dial-policy.ts decides on. */
import { unreachable } from '../../base/assert.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import { UNKNOWN_PEER_ID } from '../../core/peering/admission.ts'
import { type DialEffect, type DialFailure, DialPolicy } from '../../core/peering/dial-policy.ts'
import { peerText } from '../../core/peering/stream-end.ts'
import { drive } from '../../host/drive.ts'
import type { Conn, Host } from '../../host/host.ts'
import { openHttp2 } from '../../host/http2/client.ts'
import { PEER_MESSAGE_BYTES_MAX, type PeerOpen } from '../../model/peering/peer-stream.ts'
import { frame, GRPC, GRPC_HEADERS, MessageReader, textOfHeader } from '../../wire/grpc/frames.ts'
import { decodeLeaderHint, encodePeerMessage } from '../../wire/grpc/peer-stream.ts'
import { STREAM_RESOURCES_PATH } from '../../wire/rpc/grpc-methods.ts'
import type { Transport, TransportEvents } from './stream.ts'

const LINGER_MS: Millis = 1_000
const HEADERS = { ...GRPC_HEADERS, te: 'trailers' }
const ESTABLISH_AGAIN = 'delete the peering here, or establish it with a new token'

export interface DialerDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'random'>
  open: PeerOpen
  connect(address: string, signal: AbortSignal): Promise<Conn>
  /** The peer's leader has accepted a stream. Any previous one must end. */
  onAccepted(transport: Transport, address: string): TransportEvents
  onFailing(message: string): void
}

export interface Dialer {
  setAddresses(addresses: readonly string[]): void
  suspect(suspect: boolean): void
  streamEnded(): void
  /** Cancels the attempts. An accepted stream is not the dialer's to end. */
  stop(): void
}

interface Attempt {
  address: string
  conn?: Conn
  isOpen?: true
}

export function runDialer({ host, open, connect, onAccepted, onFailing }: DialerDeps): Dialer {
  const attempts = new Map<number, Attempt>()
  const connecting = new Set<AbortController>()
  let isStopped = false
  const driven = drive(new DialPolicy(host.now(), host.random), host, perform)

  function perform(effect: DialEffect): void {
    switch (effect.kind) {
      case 'connect':
        return void start(effect.attempt, effect.address)
      case 'open':
        return openStream(effect.attempt)
      case 'cancel':
        return cancel(effect.attempt)
      case 'failing':
        return onFailing(effect.message)
      default:
        unreachable(effect)
    }
  }

  async function start(id: number, address: string): Promise<void> {
    const attempt: Attempt = { address }
    const controller = new AbortController()
    attempts.set(id, attempt)
    connecting.add(controller)
    try {
      attempt.conn = await connect(address, controller.signal)
    } catch (error) {
      return fail(id, { kind: 'error', message: peerText(messageOf(error)) })
    } finally {
      connecting.delete(controller)
    }
    if (attempts.has(id)) driven.send({ kind: 'connected', attempt: id })
    else discard(attempt.conn)
  }

  /** A handshake in progress is completed first: the peer would log an aborted one as an error. */
  function cancel(id: number): void {
    const attempt = attempts.get(id)
    attempts.delete(id)
    if (attempt?.isOpen) attempt.conn?.destroy()
    else if (attempt?.conn !== undefined) discard(attempt.conn)
  }

  /** Closes an unused connection after the end of its handshake has been sent. */
  function discard(conn: Conn): void {
    if (isStopped) return conn.destroy()
    conn.open({ data() {}, end: () => conn.destroy(), close() {} })
    conn.end()
    conn.deadline(host.now() + LINGER_MS)
  }

  function fail(id: number, failure: DialFailure): void {
    cancel(id)
    driven.send({ kind: 'failed', attempt: id, failure })
  }

  function openStream(id: number): void {
    const attempt = attempts.get(id)
    if (attempt?.conn === undefined) return
    const { conn, address } = attempt
    attempt.isOpen = true
    const reader = new MessageReader(PEER_MESSAGE_BYTES_MAX)
    let events: TransportEvents | undefined
    let isBroken = false

    function onEnd(failure: DialFailure): void {
      isBroken = true
      conn.destroy()
      if (events === undefined) fail(id, failure)
      else events.closed({ cause: 'lost', message: failure.message })
    }

    function onData(chunk: Uint8Array): void {
      if (isBroken) return
      let messages: Uint8Array[]
      try {
        messages = reader.read(chunk)
      } catch (error) {
        return onEnd({ kind: 'error', message: `invalid response from ${address}: ${messageOf(error)}` })
      }
      // A leader subscribes as soon as it has accepted the secret; any other server sends only a status.
      if (events === undefined && messages.length > 0 && attempts.delete(id)) {
        events = onAccepted(transport, address)
        driven.sendNow({ kind: 'accepted', attempt: id })
      }
      events?.progress()
      for (const message of messages) events?.message(message)
    }

    const call = openHttp2(conn).stream(STREAM_RESOURCES_PATH, HEADERS, {
      data: onData,
      drain: () => events?.drain(),
      close: (trailers) => (isBroken ? undefined : onEnd(failureOf(address, trailers))),
    })
    const transport: Transport = {
      send: (message) => call.write(frame(message)),
      setPaused: (paused) => (paused ? call.pause() : call.resume()),
      finish: () => call.end(),
      close({ cause }) {
        if (cause !== 'terminated') return conn.destroy()
        // Only the end of the request tells the peer that its `Terminated` was read.
        call.end()
        call.resume()
        conn.deadline(host.now() + LINGER_MS)
      },
    }
    transport.send(encodePeerMessage({ type: 'open', ...open }))
  }

  return {
    setAddresses: (addresses) => driven.send({ kind: 'addresses', addresses }),
    suspect: (suspect) => driven.send({ kind: 'suspect', suspect }),
    streamEnded: () => driven.send({ kind: 'ended' }),
    stop() {
      driven.stop()
      isStopped = true
      for (const controller of connecting) controller.abort()
      for (const id of attempts.keys()) cancel(id)
    },
  }
}

function failureOf(address: string, trailers: Record<string, string> | undefined): DialFailure {
  if (trailers === undefined) return { kind: 'error', message: `the connection to ${address} was lost` }
  const status = Number(trailers['grpc-status'])
  const text = peerText(textOfHeader(String(trailers['grpc-message'] ?? '')))
  const message = `${address} ended the stream${text === '' ? '' : `: ${text}`}`
  if (status === GRPC.failedPrecondition) {
    const details = Buffer.from(String(trailers['grpc-status-details-bin'] ?? ''), 'base64')
    return { kind: 'follower', message, leader: decodeLeaderHint(details) }
  }
  if (status === GRPC.aborted || text.startsWith(UNKNOWN_PEER_ID)) {
    const message = `the peer no longer knows this peering, it was probably deleted there: ${ESTABLISH_AGAIN}`
    return { kind: 'rejected', message }
  }
  if (status === GRPC.permissionDenied || text.endsWith('must be re-established')) {
    return { kind: 'rejected', message: `the peer rejected the stream secret (${text}): ${ESTABLISH_AGAIN}` }
  }
  return { kind: 'error', message }
}
