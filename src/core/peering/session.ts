/**
 * One authenticated peering stream, in either role: subscriptions, nonces, heartbeats, timeouts and termination
 * (docs/internals/peering.md). Resources pass through encoded; the exporter and the importer know their content.
 * Nothing here makes reading depend on writing, since two peers that both wait to write would deadlock.
 */

import { unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import { NAME_LENGTH_MAX } from '../../base/limits/table.ts'
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import {
  type EncodedResource,
  type PeerMessage,
  type PeerRequest,
  type PeerResourceType,
  type PeerResponse,
  RESOURCE_URLS,
  resourceTypeOf,
  UPSERT,
} from '../../model/peering/peer-stream.ts'
import { peerText, type StreamEnd } from './stream-end.ts'

export const HEARTBEAT_MS: Millis = 1_000
/** The interval of a peer that announces none, and the longest that one may announce. */
const CONSUL_HEARTBEAT_MS: Millis = 15_000
const LIVE_MS: Millis = 1.5 * HEARTBEAT_MS
/** How overdue a heartbeat is when a dialer starts to look for another leader, and when the stream is ended. */
const SUSPECT_MS: Millis = 1_500
const SILENT_MS: Millis = 5_000
/** Timeout for a peer that is alive but neither reads nor acknowledges. */
const STALL_MS: Millis = 120_000
/** How long the peer gets to read `Terminated`. Closing at once could make it fail on a write before it does. */
const DRAIN_MS: Millis = 5_000
/** The window of unacknowledged responses. It keeps heartbeats from queueing behind minutes of a slow peer's work. */
export const UNACKED_MAX = 1_024
export const UNACKED_BYTES_MAX = 1 << 20
/**
 * Further acknowledgements are dropped while writing is blocked. Only Consul sends that far ahead, and waits for none.
 */
export const HELD_ACKS_MAX = 4 * UNACKED_MAX
const NONCE_CHARS_MAX = 128
/** Messages that neither carry nor acknowledge a resource. */
const OVERHEAD_PER_SECOND = 100
const OVERHEAD_BURST = 1_000

/** The gRPC status code of a rejection. */
const INVALID_ARGUMENT = 3

/** Identifies a received response until it is acknowledged. */
export interface Receipt {
  nonce: string
  type: PeerResourceType
  id: string
}

export type SessionInput =
  | { kind: 'received'; message: PeerMessage }
  /** Bytes have arrived, perhaps of a message that takes long to complete. */
  | { kind: 'progress' }
  /** While this side does not read, the peer's silence means nothing. */
  | { kind: 'paused'; paused: boolean }
  | { kind: 'writable'; writable: boolean }
  /** Only while `canExport`. */
  | { kind: 'export'; id: string; resource: EncodedResource }
  | { kind: 'imported'; receipt: Receipt; error: string | undefined }
  /** The peering was deleted in this cluster. */
  | { kind: 'deleted' }
  /** The transport or the importer has failed. */
  | { kind: 'failed'; end: StreamEnd }

export type SessionEffect =
  | { kind: 'send'; message: PeerMessage }
  /** The peer has subscribed. */
  | { kind: 'subscribe'; type: PeerResourceType }
  /** To be answered with `imported`. */
  | { kind: 'import'; receipt: Receipt; value: Uint8Array }
  /** The outcome of a response, for the status. */
  | { kind: 'outcome'; direction: 'export' | 'import'; id: string; error: string | undefined }
  | { kind: 'suspect'; suspect: boolean }
  /** `Terminated` was the last message; `end` follows. */
  | { kind: 'finish' }
  | { kind: 'end'; end: StreamEnd }

export class PeerSession implements Core<SessionInput, SessionEffect> {
  /** The acceptor's ID of the peering at a dialer, and "" at an acceptor. */
  readonly #remoteId: string
  readonly #wanted: readonly PeerResourceType[]
  readonly #subscribed = new Set<PeerResourceType>()
  readonly #unacked = new Map<string, { id: string; bytes: number }>()
  readonly #overhead: TokenBucket
  #effects: SessionEffect[] = []
  #heldAcks: PeerMessage[] = []
  #phase: 'open' | 'draining' | 'ended' = 'open'
  #writable = true
  #paused = false
  #suspect = false
  #owesHeartbeat = false
  #nonce = 0
  #unackedBytes = 0
  #peerHeartbeatMs = CONSUL_HEARTBEAT_MS
  #heardAt: Instant
  /** The next heartbeat or, while draining, the end. */
  #dueAt: Instant
  #blockedSince: Instant | undefined
  /** The last acknowledgement, or the first response after none was outstanding. */
  #ackedAt: Instant

  constructor(now: Instant, remoteId: string) {
    this.#remoteId = remoteId
    this.#heardAt = this.#ackedAt = this.#dueAt = now
    this.#overhead = new TokenBucket(OVERHEAD_PER_SECOND, OVERHEAD_BURST, now)
    // An acceptor that stored addresses would turn into a dialer.
    this.#wanted = [
      'service',
      'service-list',
      'trust-bundle',
      ...(remoteId === '' ? [] : ['server-addresses' as const]),
    ]
    for (const type of this.#wanted) this.#send(this.#request(type, '', undefined))
    this.#heartbeat(now)
  }

  get canExport(): boolean {
    return (
      this.#phase === 'open' &&
      this.#writable &&
      this.#unacked.size < UNACKED_MAX &&
      this.#unackedBytes < UNACKED_BYTES_MAX
    )
  }

  /**
   * Whether the peer has just been heard. A new stream replaces this one only otherwise: a deposed leader falls silent,
   * but two clusters with the same secret, one restored from the other's snapshot, would overwrite each other's
   * exports.
   */
  isLive(now: Instant): boolean {
    return this.#phase === 'open' && now - this.#heardAt < LIVE_MS
  }

  step(now: Instant, input: SessionInput | Tick): void {
    if (this.#phase === 'ended') return
    if (this.#phase === 'draining') {
      if (input.kind === 'failed' || now >= this.#dueAt)
        this.#end({ cause: 'deleted', message: 'the peering was deleted' })
      return
    }
    switch (input.kind) {
      case 'tick':
        return this.#onTick(now)
      case 'received':
        this.#onHeard(now)
        return this.#onMessage(now, input.message)
      case 'progress':
        return this.#onHeard(now)
      case 'paused':
        this.#paused = input.paused
        return this.#onHeard(now)
      case 'writable':
        return this.#onWritable(now, input.writable)
      case 'export':
        return this.#export(now, input.id, input.resource)
      case 'imported':
        return this.#acknowledge(input.receipt, input.error)
      case 'deleted':
        this.#send({ type: 'terminated' })
        this.#effects.push({ kind: 'finish' })
        this.#phase = 'draining'
        this.#dueAt = now + DRAIN_MS
        return
      case 'failed':
        return this.#end(input.end)
      default:
        unreachable(input)
    }
  }

  take(): SessionEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  wakeAt(): Instant | null {
    if (this.#phase === 'ended') return null
    if (this.#phase === 'draining' || this.#paused) return this.#dueAt
    return Math.min(this.#dueAt, this.#heardAt + this.#peerHeartbeatMs + (this.#suspect ? SILENT_MS : SUSPECT_MS))
  }

  #onTick(now: Instant): void {
    // This process has stalled, and what the peer sent meanwhile may be unread.
    if (now - this.#dueAt > HEARTBEAT_MS) this.#heardAt = Math.min(now, this.#heardAt + (now - this.#dueAt))
    if (now >= this.#dueAt) this.#heartbeat(now)
    const silentMs = this.#paused ? 0 : now - this.#heardAt
    if (silentMs >= this.#peerHeartbeatMs + SILENT_MS) {
      const message = `heartbeat timeout: nothing received from the peer for ${Math.round(silentMs / 1000)}s`
      return this.#end({ cause: 'lost', message })
    }
    if (silentMs >= this.#peerHeartbeatMs + SUSPECT_MS) this.#setSuspect(true)
    const waitingSince = Math.min(this.#blockedSince ?? now, this.#unacked.size > 0 ? this.#ackedAt : now)
    if (now - waitingSince >= STALL_MS) {
      this.#end({ cause: 'limit', message: `the peer has not read or acknowledged updates for ${STALL_MS / 1000}s` })
    }
  }

  #heartbeat(now: Instant): void {
    this.#dueAt = now + HEARTBEAT_MS
    this.#owesHeartbeat = !this.#writable
    if (this.#writable) this.#send({ type: 'heartbeat', IntervalMs: HEARTBEAT_MS })
  }

  #onHeard(now: Instant): void {
    this.#heardAt = now
    this.#setSuspect(false)
  }

  #setSuspect(suspect: boolean): void {
    if (suspect !== this.#suspect) this.#effects.push({ kind: 'suspect', suspect })
    this.#suspect = suspect
  }

  #onWritable(now: Instant, writable: boolean): void {
    this.#writable = writable
    this.#blockedSince = writable ? undefined : (this.#blockedSince ?? now)
    if (!writable) return
    // A busy stream may be blocked whenever a heartbeat is due, and Consul accepts no other sign of life.
    if (this.#owesHeartbeat) this.#heartbeat(now)
    for (const message of this.#heldAcks.splice(0)) this.#send(message)
  }

  #onMessage(now: Instant, message: PeerMessage): void {
    switch (message.type) {
      case 'request':
        return this.#onRequest(now, message)
      case 'response':
        return this.#onResponse(message)
      case 'terminated':
        return this.#end({ cause: 'terminated', message: 'the peer has deleted the peering' })
      case 'heartbeat':
        this.#peerHeartbeatMs = Math.max(HEARTBEAT_MS, Math.min(message.IntervalMs || Infinity, CONSUL_HEARTBEAT_MS))
        return this.#onOverhead(now)
      case 'open':
      case 'unknown':
        return this.#onOverhead(now)
      default:
        unreachable(message)
    }
  }

  #onOverhead(now: Instant): void {
    if (!this.#overhead.take(now)) this.#end({ cause: 'limit', message: 'the peer sent too many control messages' })
  }

  #onRequest(now: Instant, request: PeerRequest): void {
    const type = resourceTypeOf(request.ResourceURL)
    if (type === undefined) {
      return this.#invalid(`subscription request to unknown resource URL: ${peerText(request.ResourceURL)}`)
    }
    if (!this.#subscribed.has(type)) return this.#onSubscribe(type, request)
    const sent = this.#unacked.get(request.ResponseNonce)
    if (sent === undefined) return this.#onOverhead(now)
    this.#unacked.delete(request.ResponseNonce)
    this.#unackedBytes -= sent.bytes
    this.#ackedAt = now
    const error = request.Error === null ? undefined : peerText(request.Error.Message)
    this.#effects.push({ kind: 'outcome', direction: 'export', id: sent.id, error })
  }

  #onSubscribe(type: PeerResourceType, { PeerID, ResponseNonce, Error: error }: PeerRequest): void {
    const what = 'initial subscription requests for a resource type must'
    if (this.#remoteId !== '' && PeerID !== '' && PeerID !== this.#remoteId) {
      return this.#invalid(`${what} have consistent PeerID values`)
    }
    if (ResponseNonce !== '') return this.#invalid(`${what} not contain a nonce`)
    if (error !== null) return this.#invalid(`${what} not contain an error`)
    this.#subscribed.add(type)
    this.#effects.push({ kind: 'subscribe', type })
  }

  #onResponse({ Nonce, ResourceURL, ResourceID, Resource, Operation }: PeerResponse): void {
    const type = resourceTypeOf(ResourceURL)
    // A rejection would name the type, and Consul takes that for a subscription.
    if (type === undefined || !this.#wanted.includes(type)) {
      return this.#invalid(`received a resource type that was not subscribed to: ${peerText(ResourceURL)}`)
    }
    if (Nonce === '' || Nonce.length > NONCE_CHARS_MAX)
      return this.#invalid('received a response without a valid nonce')
    const receipt = { nonce: Nonce, type, id: ResourceID }
    // Refused here, since a receipt stays in memory while its resource is queued.
    if (ResourceID.length > NAME_LENGTH_MAX) {
      return this.#acknowledge(receipt, `the resource ID is longer than ${NAME_LENGTH_MAX} characters`)
    }
    if (Operation !== UPSERT) return this.#acknowledge(receipt, `unsupported operation: ${Operation}`)
    if (Resource === null) return this.#acknowledge(receipt, 'received upsert response with no content')
    if (Resource.TypeUrl !== ResourceURL) return this.#acknowledge(receipt, 'the resource is not of the announced type')
    this.#effects.push({ kind: 'import', receipt, value: Resource.Value })
  }

  #acknowledge({ nonce, type, id }: Receipt, reason: string | undefined): void {
    const error = reason === undefined ? undefined : peerText(reason)
    this.#effects.push({ kind: 'outcome', direction: 'import', id: peerText(id), error })
    const message = this.#request(type, nonce, error)
    if (this.#writable) this.#send(message)
    else if (this.#heldAcks.length < HELD_ACKS_MAX) this.#heldAcks.push(message)
  }

  #export(now: Instant, id: string, Resource: EncodedResource): void {
    const Nonce = (++this.#nonce).toString(16).padStart(8, '0')
    if (this.#unacked.size === 0) this.#ackedAt = now
    this.#unacked.set(Nonce, { id, bytes: Resource.Value.length })
    this.#unackedBytes += Resource.Value.length
    this.#send({ type: 'response', Nonce, ResourceURL: Resource.TypeUrl, ResourceID: id, Resource, Operation: UPSERT })
  }

  #request(type: PeerResourceType, ResponseNonce: string, error: string | undefined): PeerMessage {
    return {
      type: 'request',
      ResourceURL: RESOURCE_URLS[type],
      ResponseNonce,
      PeerID: ResponseNonce === '' ? this.#remoteId : '',
      Error: error === undefined ? null : { Code: INVALID_ARGUMENT, Message: error },
    }
  }

  #send(message: PeerMessage): void {
    this.#effects.push({ kind: 'send', message })
  }

  #invalid(message: string): void {
    this.#end({ cause: 'invalid', message })
  }

  #end(end: StreamEnd): void {
    this.#phase = 'ended'
    this.#effects.push({ kind: 'end', end })
  }
}
