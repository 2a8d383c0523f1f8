/**
 * One side of a yamux session, which multiplexes byte streams over one connection, as Consul agents do for RPC
 * (docs/internals/rpc.md; hashicorp/yamux's spec.md). It does no I/O: the owner feeds it received bytes and the time,
 * and takes the bytes to send.
 *
 * A peer may not exceed a stream's window or open more than `streamsMax` streams. A protocol violation ends the whole
 * session, as in hashicorp/yamux. Received payload is passed on as it arrives; only outgoing data that waits for window
 * space is buffered.
 */
import { RPC_STREAMS_MAX } from '../../base/limits/table.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { type Frame, FrameWriter, HEADER_BYTES, parseHeader } from './yamux-frame.ts'
import { WindowGrowth } from './yamux-growth.ts'

/** Initial window of each stream and direction. Only that for the responses on our own streams grows. */
export const WINDOW_BYTES = 256 * 1024
/**
 * Maximum number of our streams awaiting the peer's ACK. Beyond this accept backlog, hashicorp/yamux resets new
 * streams.
 */
export const UNACCEPTED_MAX = 256
/** Maximum payload per frame, small enough for streams to interleave. */
const PAYLOAD_BYTES_MAX = 64 * 1024
const PING_INTERVAL_MS: Millis = 30_000
/** How long a server waits for a client's next bytes before it pings. Clients ping sooner. */
const SILENCE_MS: Millis = PING_INTERVAL_MS + 5_000
/** The session fails if a ping is not acknowledged within this time. */
const PING_TIMEOUT_MS: Millis = 10_000

export type GoAwayCode = 'normal' | 'protocol-error' | 'internal-error'
const GO_AWAY_CODES: GoAwayCode[] = ['normal', 'protocol-error', 'internal-error']

export type YamuxEvent =
  /** The peer opened a stream. */
  | { kind: 'opened'; stream: number }
  /** A view of the received chunk. Call `consumed` after processing it to reopen the window. */
  | { kind: 'data'; stream: number; bytes: Uint8Array }
  /** The peer has half-closed the stream. */
  | { kind: 'ended'; stream: number }
  /** The peer has reset the stream. */
  | { kind: 'reset'; stream: number }
  /** The peer opened a stream beyond `streamsMax`, and was sent a reset. */
  | { kind: 'refused'; max: number }
  /** The peer accepts no new streams. Open ones continue. */
  | { kind: 'go-away'; code: GoAwayCode }

/** A protocol violation or keepalive timeout, which ends the session. */
export class YamuxError extends Error {
  override name = 'YamuxError'
}

interface Stream {
  id: number
  /** Bytes that we may still send. */
  sendWindow: number
  /** Bytes that the peer may still send. */
  receiveWindow: number
  /** Bytes consumed and not yet returned in a window update. */
  freed: number
  /** When the first of those arrived. Until the peer's ACK: when our SYN was sent. */
  since: Instant
  /** What was added to the initial receive window. */
  grownBytes: number
  /** Data waiting for window space. */
  queue: Uint8Array[]
  /** `end` was called. The FIN is sent once the queue is empty. */
  ended: boolean
  finSent: boolean
  peerEnded: boolean
  /** Our SYN was sent. Always true for streams that the peer opened. */
  announced: boolean
  /** The peer has acknowledged the stream. */
  accepted: boolean
}

export interface YamuxOptions {
  /** Clients use odd stream IDs and servers even ones. Consul servers never open streams. */
  role: 'client' | 'server'
  now: Instant
  /** Maximum number of streams that the peer may have open; 0 to accept none. */
  streamsMax?: number
}

export class Yamux {
  readonly #role: 'client' | 'server'
  readonly #streamsMax: number
  readonly #streams = new Map<number, Stream>()
  readonly #out = new FrameWriter()
  readonly #growth = new WindowGrowth()
  /** The latest time that the owner has given. */
  #now: Instant
  #nextId: number
  #peerStreams = 0
  #unaccepted = 0
  /** Our streams whose SYN is held back by the accept backlog. */
  #unannounced: Stream[] = []
  #header = new Uint8Array(HEADER_BYTES)
  #headerBytes = 0
  /** Remaining payload bytes of the incoming data frame. They are discarded if `#target` is undefined. */
  #payload = 0
  #target: Stream | undefined
  /** The frame has a FIN, which takes effect after its payload. */
  #endsAfter = false
  #pingAt: Instant
  #pingId = 0
  #pingSentAt: Instant | null = null
  #goneAway = false
  #queuedBytes = 0

  constructor({ role, now, streamsMax = RPC_STREAMS_MAX }: YamuxOptions) {
    this.#role = role
    this.#now = now
    this.#streamsMax = streamsMax
    this.#nextId = role === 'client' ? 1 : 2
    this.#pingAt = now + PING_INTERVAL_MS
  }

  /** Number of open streams. */
  get streams(): number {
    return this.#streams.size
  }

  /** The sum of `queued` over all streams. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  has(id: number): boolean {
    return this.#streams.has(id)
  }

  /** Whether the stream holds a part of the session's allowance for larger windows. */
  hasGrown(id: number): boolean {
    return (this.#streams.get(id)?.grownBytes ?? 0) > 0
  }

  /** False after a GoAway from the peer, or when stream IDs are exhausted. */
  get mayOpen(): boolean {
    return !this.#goneAway && this.#nextId < 2 ** 32
  }

  /**
   * @param chunk ownership passes to the session: `data` events are views of it
   * @throws YamuxError, after which the session is unusable and `take` returns the GoAway frame
   */
  receive(chunk: Uint8Array): YamuxEvent[] {
    const events: YamuxEvent[] = []
    let at = 0
    while (at < chunk.length) {
      if (this.#payload > 0) {
        const bytes = chunk.subarray(at, at + this.#payload)
        at += bytes.length
        this.#payload -= bytes.length
        const target = this.#target
        if (target !== undefined && this.#streams.get(target.id) === target) {
          if (target.ended && target.finSent) this.consumed(target.id, bytes.length)
          else events.push({ kind: 'data', stream: target.id, bytes })
        }
        if (this.#payload === 0) this.#afterPayload(events)
        continue
      }
      const missing = HEADER_BYTES - this.#headerBytes
      if (this.#headerBytes === 0 && chunk.length - at >= HEADER_BYTES) {
        this.#frame(parseHeader(chunk, at), events)
        at += HEADER_BYTES
        continue
      }
      const part = chunk.subarray(at, at + missing)
      this.#header.set(part, this.#headerBytes)
      this.#headerBytes += part.length
      at += part.length
      if (this.#headerBytes === HEADER_BYTES) {
        this.#headerBytes = 0
        this.#frame(parseHeader(this.#header, 0), events)
      }
    }
    return events
  }

  /** @returns the new stream, or undefined when `mayOpen` is false */
  open(now = this.#now): number | undefined {
    if (!this.mayOpen) return undefined
    this.#now = now
    const id = this.#nextId
    this.#nextId += 2
    const stream = this.#add(id, false)
    if (this.#unaccepted < UNACCEPTED_MAX) this.#announce(stream)
    else this.#unannounced.push(stream)
    return id
  }

  /** Sends as much as the window allows and queues the rest. Ignored on a closed or ended stream. */
  write(id: number, bytes: Uint8Array): void {
    const stream = this.#streams.get(id)
    if (stream === undefined || stream.ended || bytes.length === 0) return
    if (stream.queue.length === 0 && bytes.length <= Math.min(stream.sendWindow, PAYLOAD_BYTES_MAX)) {
      stream.sendWindow -= bytes.length
      return this.#out.data(id, bytes)
    }
    stream.queue.push(bytes)
    this.#queuedBytes += bytes.length
    this.#push(stream)
  }

  /** Bytes written to this stream that wait for the peer's window. */
  queued(id: number): number {
    if (this.#queuedBytes === 0) return 0
    let bytes = 0
    for (const { length } of this.#streams.get(id)?.queue ?? []) bytes += length
    return bytes
  }

  /** Half-closes the stream after the queued data. Data that the peer still sends is discarded. */
  end(id: number): void {
    const stream = this.#streams.get(id)
    if (stream === undefined || stream.ended) return
    stream.ended = true
    this.#push(stream)
  }

  /** Resets the stream in both directions. */
  reset(id: number): void {
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    if (stream.announced) this.#out.frame({ type: 'window', flags: { rst: true }, stream: id, length: 0 })
    this.#remove(stream)
  }

  /** Reports that bytes from `data` events have been processed, which may send a window update. */
  consumed(id: number, bytes: number): void {
    const stream = this.#streams.get(id)
    if (stream === undefined) return
    if (stream.freed === 0) stream.since = this.#now
    stream.freed += bytes
    const size = WINDOW_BYTES + stream.grownBytes
    if (stream.freed < size / 2 || stream.peerEnded) return
    // The windows of requests are part of a server's budget, and the data of an ended stream is unwanted.
    const mayGrow = this.#role === 'client' && !stream.ended
    const added = mayGrow ? this.#growth.take(size, stream.freed, this.#now - stream.since) : 0
    this.#out.frame({ type: 'window', flags: {}, stream: id, length: stream.freed + added })
    stream.receiveWindow += stream.freed + added
    stream.grownBytes += added
    stream.freed = 0
  }

  goAway(code: GoAwayCode): void {
    this.#out.frame({ type: 'go-away', flags: {}, stream: 0, length: GO_AWAY_CODES.indexOf(code) })
  }

  /**
   * Call it when bytes arrive. A server does not ping a client that it hears from, which halves the pings it handles.
   */
  onHeard(now: Instant): void {
    this.#now = now
    if (this.#role === 'server') this.#pingAt = now + SILENCE_MS
  }

  /** Sends a ping when one is due. @throws YamuxError if the last one timed out */
  tick(now: Instant): void {
    this.#out.shrink()
    if (this.#pingSentAt !== null) {
      if (now >= this.#pingSentAt + PING_TIMEOUT_MS) throw new YamuxError('keepalive failed: i/o deadline reached')
      return
    }
    if (now < this.#pingAt) return
    this.#pingSentAt = now
    this.#pingAt = now + PING_INTERVAL_MS
    this.#out.frame({ type: 'ping', flags: { syn: true }, stream: 0, length: this.#pingId })
  }

  /** Sends a ping whose acknowledgement the session does not wait for. */
  probe(): void {
    this.#out.frame({ type: 'ping', flags: { syn: true }, stream: 0, length: (this.#pingId - 1) >>> 0 })
  }

  /** When `tick` must next be called. */
  wakeAt(): Instant {
    return this.#pingSentAt === null ? this.#pingAt : this.#pingSentAt + PING_TIMEOUT_MS
  }

  get hasOutput(): boolean {
    return !this.#out.empty
  }

  /** Returns the pending output, in order. */
  take(): Uint8Array[] {
    return this.#out.take()
  }

  #frame(frame: Frame | undefined, events: YamuxEvent[]): void {
    if (frame === undefined) throw this.#protocolError('invalid frame header')
    switch (frame.type) {
      case 'ping':
        if (frame.flags.syn) this.#out.frame({ type: 'ping', flags: { ack: true }, stream: 0, length: frame.length })
        else if (this.#pingSentAt !== null && frame.length === this.#pingId) {
          this.#growth.onRoundTrip(this.#pingSentAt, this.#now)
          this.#pingSentAt = null
          this.#pingId = (this.#pingId + 1) >>> 0
        }
        return
      case 'go-away':
        this.#goneAway = true
        events.push({ kind: 'go-away', code: GO_AWAY_CODES[frame.length] ?? 'internal-error' })
        return
      case 'window':
      case 'data': {
        const stream = this.#streamOf(frame, events)
        if (frame.type === 'window') {
          if (stream !== undefined) {
            // Cap the window, which a malicious peer could otherwise grow without bound.
            stream.sendWindow = Math.min(stream.sendWindow + frame.length, 2 ** 32)
            this.#push(stream)
            if (frame.flags.fin) this.#peerEnded(stream, events)
          }
          return
        }
        if (stream !== undefined) {
          if (frame.length > stream.receiveWindow)
            throw this.#protocolError(`stream ${stream.id}: ${frame.length} bytes exceed its window`)
          stream.receiveWindow -= frame.length
        }
        this.#target = stream
        this.#payload = frame.length
        this.#endsAfter = frame.flags.fin === true
        if (frame.length === 0) this.#afterPayload(events)
        return
      }
    }
  }

  /**
   * Finds a frame's stream and applies its SYN, ACK and RST flags. Undefined if the stream does not exist or was reset.
   */
  #streamOf(frame: Frame, events: YamuxEvent[]): Stream | undefined {
    const { flags, stream: id } = frame
    if (flags.syn) return this.#accept(id, events)
    const stream = this.#streams.get(id)
    if (stream === undefined) return undefined
    if (flags.rst) {
      this.#remove(stream)
      events.push({ kind: 'reset', stream: id })
      return undefined
    }
    if (flags.ack) this.#acceptedByPeer(stream)
    return stream
  }

  #accept(id: number, events: YamuxEvent[]): Stream | undefined {
    if (id === 0 || this.#streams.has(id)) throw this.#protocolError(`stream ${id} was opened twice`)
    if (this.#peerStreams >= this.#streamsMax) {
      this.#out.frame({ type: 'window', flags: { rst: true }, stream: id, length: 0 })
      events.push({ kind: 'refused', max: this.#streamsMax })
      return undefined
    }
    this.#peerStreams += 1
    const stream = this.#add(id, true)
    this.#out.frame({ type: 'window', flags: { ack: true }, stream: id, length: 0 })
    events.push({ kind: 'opened', stream: id })
    return stream
  }

  #afterPayload(events: YamuxEvent[]): void {
    const target = this.#target
    this.#target = undefined
    if (target !== undefined && this.#endsAfter && this.#streams.get(target.id) === target) {
      this.#peerEnded(target, events)
    }
  }

  #peerEnded(stream: Stream, events: YamuxEvent[]): void {
    if (stream.peerEnded) throw this.#protocolError(`stream ${stream.id} was ended twice`)
    stream.peerEnded = true
    events.push({ kind: 'ended', stream: stream.id })
    if (stream.finSent) this.#remove(stream)
  }

  #acceptedByPeer(stream: Stream): void {
    if (stream.accepted) return
    stream.accepted = true
    this.#growth.onRoundTrip(stream.since, this.#now)
    this.#settleAcceptance()
  }

  #settleAcceptance(): void {
    this.#unaccepted -= 1
    const next = this.#unannounced.shift()
    if (next !== undefined) this.#announce(next)
  }

  #add(id: number, theirs: boolean): Stream {
    const stream: Stream = {
      id,
      sendWindow: theirs ? WINDOW_BYTES : 0,
      receiveWindow: WINDOW_BYTES,
      freed: 0,
      since: this.#now,
      grownBytes: 0,
      queue: [],
      ended: false,
      finSent: false,
      peerEnded: false,
      announced: theirs,
      accepted: theirs,
    }
    this.#streams.set(id, stream)
    return stream
  }

  #announce(stream: Stream): void {
    stream.announced = true
    stream.since = this.#now
    stream.sendWindow = WINDOW_BYTES
    this.#unaccepted += 1
    this.#out.frame({ type: 'window', flags: { syn: true }, stream: stream.id, length: 0 })
    this.#push(stream)
  }

  #remove(stream: Stream): void {
    if (!this.#streams.delete(stream.id)) return
    this.#growth.release(stream.grownBytes)
    const ours = stream.id % 2 === (this.#role === 'client' ? 1 : 0)
    if (!ours) this.#peerStreams -= 1
    else if (!stream.announced) this.#unannounced = this.#unannounced.filter((each) => each !== stream)
    else if (!stream.accepted) this.#settleAcceptance()
    for (const { length } of stream.queue) this.#queuedBytes -= length
    stream.queue = []
  }

  #push(stream: Stream): void {
    const { queue } = stream
    while (queue.length > 0 && stream.sendWindow > 0) {
      const first = queue[0]!
      const size = Math.min(first.length, stream.sendWindow, PAYLOAD_BYTES_MAX)
      this.#out.data(stream.id, size === first.length ? first : first.subarray(0, size))
      stream.sendWindow -= size
      this.#queuedBytes -= size
      if (size === first.length) queue.shift()
      else queue[0] = first.subarray(size)
    }
    if (!stream.ended || stream.finSent || queue.length > 0 || !stream.announced) return
    stream.finSent = true
    this.#out.frame({ type: 'window', flags: { fin: true }, stream: stream.id, length: 0 })
    if (stream.peerEnded) this.#remove(stream)
  }

  #protocolError(reason: string): YamuxError {
    this.goAway('protocol-error')
    return new YamuxError(reason)
  }
}
