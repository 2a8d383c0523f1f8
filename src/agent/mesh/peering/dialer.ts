/** Keeps a stream to one peer open: performs the attempts that core/peering/dial-policy.ts decides on. */
import { unreachable } from '../../../base/assert.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { UNKNOWN_PEER_ID } from '../../../core/peering/admission.ts'
import { type DialEffect, type DialFailure, type DialInput, DialPolicy } from '../../../core/peering/dial-policy.ts'
import { peerText } from '../../../core/peering/stream-end.ts'
import { type Driven, drive } from '../../../host/drive.ts'
import type { Conn, Host } from '../../../host/host.ts'
import { openHttp2 } from '../../../host/http2/client.ts'
import { PEER_MESSAGE_BYTES_MAX, type PeerOpen } from '../../../model/peering/peer-stream.ts'
import { frame, GRPC, GRPC_HEADERS, MessageReader, textOfHeader } from '../../../wire/grpc/frames.ts'
import { decodeLeaderHint, encodePeerMessage } from '../../../wire/grpc/peer-stream.ts'
import { STREAM_RESOURCES_PATH } from '../../../wire/rpc/grpc-methods.ts'
import type { Transport, TransportEvents } from './stream.ts'

const LINGER_MS: Millis = 1_000
const HEADERS = { ...GRPC_HEADERS, te: 'trailers' }
const ESTABLISH_AGAIN = 'delete the peering here, or establish it with a new token'

export interface DialerDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler' | 'random'>
  open: PeerOpen
  connect(address: string, signal: AbortSignal): Promise<Conn>
  /** The peer's leader has accepted a stream. Any previous one must end. */
  onAccepted(transport: Transport, address: string): TransportEvents
  onFailing(message: string): void
}

interface Attempt {
  address: string
  conn?: Conn
  isOpen?: true
}

export class Dialer {
  readonly #deps: DialerDeps
  readonly #attempts = new Map<number, Attempt>()
  readonly #connecting = new Set<AbortController>()
  readonly #driven: Driven<DialInput>
  #isStopped = false

  constructor(deps: DialerDeps) {
    const { host } = deps
    this.#deps = deps
    this.#driven = drive(new DialPolicy(host.now(), host.random), host, (effect) => this.#perform(effect))
  }

  setAddresses(addresses: readonly string[]): void {
    this.#driven.send({ kind: 'addresses', addresses })
  }

  suspect(suspect: boolean): void {
    this.#driven.send({ kind: 'suspect', suspect })
  }

  streamEnded(): void {
    this.#driven.send({ kind: 'ended' })
  }

  /** Cancels the attempts. An accepted stream is not the dialer's to end. */
  stop(): void {
    this.#driven.stop()
    this.#isStopped = true
    for (const controller of this.#connecting) controller.abort()
    for (const id of this.#attempts.keys()) this.#cancel(id)
  }

  #perform(effect: DialEffect): void {
    switch (effect.kind) {
      case 'connect':
        return void this.#start(effect.attempt, effect.address)
      case 'open':
        return this.#openStream(effect.attempt)
      case 'cancel':
        return this.#cancel(effect.attempt)
      case 'failing':
        return this.#deps.onFailing(effect.message)
      default:
        unreachable(effect)
    }
  }

  async #start(id: number, address: string): Promise<void> {
    const attempt: Attempt = { address }
    const controller = new AbortController()
    this.#attempts.set(id, attempt)
    this.#connecting.add(controller)
    try {
      attempt.conn = await this.#deps.connect(address, controller.signal)
    } catch (error) {
      return this.#fail(id, { kind: 'error', message: peerText(messageOf(error)) })
    } finally {
      this.#connecting.delete(controller)
    }
    if (this.#attempts.has(id)) this.#driven.send({ kind: 'connected', attempt: id })
    else this.#discard(attempt.conn)
  }

  /** A handshake in progress is completed first: the peer would log an aborted one as an error. */
  #cancel(id: number): void {
    const attempt = this.#attempts.get(id)
    this.#attempts.delete(id)
    if (attempt?.isOpen) attempt.conn?.destroy()
    else if (attempt?.conn !== undefined) this.#discard(attempt.conn)
  }

  /** Closes an unused connection after the end of its handshake has been sent. */
  #discard(conn: Conn): void {
    if (this.#isStopped) return conn.destroy()
    conn.open({ data() {}, end: () => conn.destroy(), close() {} })
    conn.end()
    conn.deadline(this.#deps.host.now() + LINGER_MS)
  }

  #fail(id: number, failure: DialFailure): void {
    this.#cancel(id)
    this.#driven.send({ kind: 'failed', attempt: id, failure })
  }

  #openStream(id: number): void {
    const attempt = this.#attempts.get(id)
    if (attempt?.conn === undefined) return
    const { conn, address } = attempt
    attempt.isOpen = true
    const reader = new MessageReader(PEER_MESSAGE_BYTES_MAX)
    let events: TransportEvents | undefined
    let isBroken = false

    const onEnd = (failure: DialFailure): void => {
      isBroken = true
      conn.destroy()
      if (events === undefined) this.#fail(id, failure)
      else events.closed({ cause: 'lost', message: failure.message })
    }

    const onData = (chunk: Uint8Array): void => {
      if (isBroken) return
      let messages: Uint8Array[]
      try {
        messages = reader.read(chunk)
      } catch (error) {
        return onEnd({ kind: 'error', message: `invalid response from ${address}: ${messageOf(error)}` })
      }
      // A leader subscribes as soon as it has accepted the secret; any other server sends only a status.
      if (events === undefined && messages.length > 0 && this.#attempts.delete(id)) {
        events = this.#deps.onAccepted(transport, address)
        this.#driven.sendNow({ kind: 'accepted', attempt: id })
      }
      events?.progress()
      for (const message of messages) events?.message(message)
    }

    const call = openHttp2(this.#deps.host, conn).stream(STREAM_RESOURCES_PATH, HEADERS, {
      data: onData,
      drain: () => events?.drain(),
      close: (trailers) => (isBroken ? undefined : onEnd(failureOf(address, trailers))),
    })
    const transport: Transport = {
      send: (message) => call.write(frame(message)),
      setPaused: (paused) => (paused ? call.pause() : call.resume()),
      finish: () => call.end(),
      close: ({ cause }) => {
        if (cause !== 'terminated') return conn.destroy()
        // Only the end of the request tells the peer that its `Terminated` was read.
        call.end()
        call.resume()
        conn.deadline(this.#deps.host.now() + LINGER_MS)
      },
    }
    transport.send(encodePeerMessage({ type: 'open', ...this.#deps.open }))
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
