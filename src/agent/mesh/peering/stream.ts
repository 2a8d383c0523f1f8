/**
 * Runs one authenticated peering stream: connects the session (core/peering/session.ts) to a gRPC call, the exporter
 * and the importer. Resources are encoded and decoded in time slices. Reading pauses for decoding and for the importer,
 * never for writing.
 */

import { unreachable } from '../../../base/assert.ts'
import { type Contain, guarded } from '../../../base/containment.ts'
import { messageOf } from '../../../base/message-of.ts'
import { PeerSession, type Receipt, type SessionEffect, type SessionInput } from '../../../core/peering/session.ts'
import type { StreamEnd } from '../../../core/peering/stream-end.ts'
import { type Driven, drive } from '../../../host/drive.ts'
import { guardedTimers } from '../../../host/guards.ts'
import type { Host } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import {
  type EncodedResource,
  PEER_MESSAGE_BYTES_MAX,
  type PeerMessage,
  type PeerResource,
  resourceIdOf,
} from '../../../model/peering/peer-stream.ts'
import {
  decodePeerMessage,
  decodeResource,
  encodePeerMessage,
  encodeResourceInSteps,
} from '../../../wire/grpc/peer-stream.ts'
import type { Exporter } from './exporter.ts'
import type { Importer, ImporterEvents } from './importer.ts'
import { skippingReplay } from './replay.ts'

/** Space for a response's nonce, name and type URLs. */
const ENVELOPE_BYTES = 4 << 10
/** Counted in the importer's queue for each decoded instance or check, which two bytes are enough to send. */
const OBJECT_BYTES = 128

/** A gRPC call, on the client or the server. */
export interface Transport {
  /** @returns false if the caller should wait for `drain` */
  send(message: Uint8Array): boolean
  setPaused(paused: boolean): void
  /** Nothing more will be sent. */
  finish(): void
  close(end: StreamEnd): void
}

export interface TransportEvents {
  message(bytes: Uint8Array): void
  progress(): void
  drain(): void
  /** Takes effect after the messages before it, one of which may be `Terminated`. */
  closed(end: StreamEnd): void
}

export interface StreamObserver {
  received(message: PeerMessage): void
  exported(): void
  outcome(direction: 'export' | 'import', id: string, error: string | undefined): void
  suspect(suspect: boolean): void
  /** The final event. */
  ended(end: StreamEnd): void
}

export interface StreamDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'scheduler'>
  /** The acceptor's ID of the peering at a dialer, and "" at an acceptor. */
  remoteId: string
  transport: Transport
  openExporter(wake: () => void): Exporter
  openImporter(events: ImporterEvents): Importer
  observer: StreamObserver
  contain?: Contain
}

type Decoding = { receipt: Receipt; bytes: number; steps: Generator<number, PeerResource> }

export class PeerStream implements TransportEvents {
  readonly #ending = Promise.withResolvers<void>()
  /** Resolves when it has ended. */
  readonly ended = this.#ending.promise
  readonly #deps: StreamDeps
  readonly #scheduler: Scheduler
  readonly #session: PeerSession
  readonly #driven: Driven<SessionInput>
  readonly #exporter: Exporter
  readonly #importer: Importer
  /** Bounded by the HTTP/2 window, since reading pauses while it is not empty. */
  #inbox: (Uint8Array | StreamEnd)[] = []
  #taken = 0
  #decoding: Decoding | undefined
  #encoding: { id: string; steps: Generator<void, EncodedResource> } | undefined
  #phase: 'open' | 'draining' | 'ended' = 'open'
  #paused = false
  #readScheduled = false
  #exportScheduled = false

  constructor(deps: StreamDeps) {
    this.#deps = deps
    this.#scheduler = deps.host.scheduler
    this.#session = new PeerSession(deps.host.now(), deps.remoteId)
    const timers = guardedTimers(deps.host, this.#fail)
    this.#driven = drive(this.#session, timers, (effect) => this.#perform(effect))
    this.#exporter = deps.openExporter(() => this.#scheduleExport())
    const importer = deps.openImporter({
      drained: () => this.#scheduleRead(),
      failed: (error) => this.abort({ cause: 'lost', message: `failed to store imported data: ${messageOf(error)}` }),
    })
    this.#importer = skippingReplay(importer, timers)
  }

  message(bytes: Uint8Array): void {
    if (this.#phase === 'open') this.#enqueue(bytes)
  }

  closed(end: StreamEnd): void {
    if (this.#phase === 'open') this.#enqueue(end)
    else this.abort(end)
  }

  progress(): void {
    this.#driven.send({ kind: 'progress' })
  }

  drain(): void {
    this.#driven.send({ kind: 'writable', writable: true })
    this.#scheduleExport()
  }

  /** See `PeerSession.isLive`. */
  isLive(): boolean {
    return this.#session.isLive(this.#deps.host.now())
  }

  imported(): readonly string[] {
    return this.#importer.imported()
  }

  exported(): readonly string[] {
    return this.#exporter.exported()
  }

  /** Tells the peer that the peering was deleted, and then ends. */
  terminate(): void {
    this.#driven.sendNow({ kind: 'deleted' })
  }

  /** Ends the stream at once. */
  abort(end: StreamEnd): void {
    this.#driven.sendNow({ kind: 'failed', end })
  }

  #perform(effect: SessionEffect): void {
    switch (effect.kind) {
      case 'send':
        if (!this.#deps.transport.send(encodePeerMessage(effect.message)))
          this.#driven.send({ kind: 'writable', writable: false })
        return
      case 'subscribe':
        this.#exporter.subscribe(effect.type)
        return this.#scheduleExport()
      case 'import': {
        const { receipt, value } = effect
        this.#decoding = { receipt, bytes: value.length, steps: decodeResource(receipt.type, receipt.id, value) }
        return
      }
      case 'outcome':
        if (effect.direction === 'export') this.#scheduleExport()
        return this.#deps.observer.outcome(effect.direction, effect.id, effect.error)
      case 'suspect':
        return this.#deps.observer.suspect(effect.suspect)
      case 'finish':
        this.#stopReplicating('draining')
        this.#setPaused(false)
        return this.#deps.transport.finish()
      case 'end':
        this.#stopReplicating('ended')
        this.#driven.stop()
        this.#deps.transport.close(effect.end)
        this.#ending.resolve()
        return this.#deps.observer.ended(effect.end)
      default:
        unreachable(effect)
    }
  }

  #stopReplicating(next: 'draining' | 'ended'): void {
    if (this.#phase === 'open') {
      this.#exporter.close()
      this.#importer.close()
    }
    this.#phase = next
    this.#inbox = []
    this.#taken = 0
    this.#decoding = undefined
    this.#encoding = undefined
  }

  /** A bug that a peer's data triggers must not take the server down. */
  readonly #fail = (error: unknown): void => {
    this.#deps.contain?.('peering', error)
    this.abort({ cause: 'lost', message: `failed to replicate: ${messageOf(error)}` })
  }

  #scheduleExport(): void {
    if (this.#exportScheduled) return
    this.#exportScheduled = true
    const run = guarded(() => {
      this.#exportScheduled = false
      this.#exportChanges()
    }, this.#fail)
    if (this.#encoding === undefined) queueMicrotask(run)
    else this.#scheduler.defer('peering', run)
  }

  #exportChanges(): void {
    while (this.#session.canExport) {
      if (this.#encoding === undefined) {
        const next = this.#exporter.next()
        if (next === undefined) return
        this.#encoding = { id: resourceIdOf(next), steps: encodeResourceInSteps(next) }
      }
      const step = this.#encoding.steps.next()
      if (!step.done) return this.#scheduleExport()
      const [id, resource] = [this.#encoding.id, step.value]
      this.#encoding = undefined
      // Sending it would end this stream and every later one.
      if (resource.Value.length > PEER_MESSAGE_BYTES_MAX - ENVELOPE_BYTES) {
        const error = `its ${resource.Value.length} bytes exceed the limit of ${PEER_MESSAGE_BYTES_MAX}`
        this.#deps.observer.outcome('export', id, error)
        continue
      }
      this.#driven.sendNow({ kind: 'export', id, resource })
      this.#deps.observer.exported()
    }
  }

  #scheduleRead(): void {
    if (this.#readScheduled) return
    this.#readScheduled = true
    const run = guarded(() => this.#read(), this.#fail)
    this.#scheduler.defer('peering', run)
  }

  #read(): void {
    this.#readScheduled = false
    while (this.#phase === 'open' && (this.#decoding !== undefined || this.#taken < this.#inbox.length)) {
      if (this.#importer.isFull()) return this.#setPaused(true)
      if (!this.#scheduler.hasTime()) {
        this.#setPaused(true)
        return this.#scheduleRead()
      }
      if (this.#decoding !== undefined) this.#decodeSome(this.#decoding)
      else this.#receive(this.#inbox[this.#taken++]!)
    }
    this.#inbox = []
    this.#taken = 0
    this.#setPaused(false)
  }

  #receive(item: Uint8Array | StreamEnd): void {
    if (!(item instanceof Uint8Array)) return this.abort(item)
    let message: PeerMessage
    try {
      message = decodePeerMessage(item)
    } catch (error) {
      return this.abort({ cause: 'invalid', message: `received a malformed message: ${messageOf(error)}` })
    }
    this.#deps.observer.received(message)
    this.#driven.sendNow({ kind: 'received', message })
  }

  #decodeSome(current: Decoding): void {
    const { receipt, bytes, steps } = current
    const done = (error?: string) => this.#driven.send({ kind: 'imported', receipt, error })
    let step: IteratorResult<number, PeerResource>
    try {
      step = steps.next()
    } catch (error) {
      this.#decoding = undefined
      return done(`failed to decode the resource: ${messageOf(error)}`)
    }
    if (!step.done) {
      current.bytes += step.value * OBJECT_BYTES
      return
    }
    this.#decoding = undefined
    this.#importer.accept(step.value, bytes, done)
  }

  #setPaused(now: boolean): void {
    if (now === this.#paused || this.#phase === 'ended') return
    this.#paused = now
    this.#deps.transport.setPaused(this.#paused)
    this.#driven.send({ kind: 'paused', paused: now })
  }

  #enqueue(item: Uint8Array | StreamEnd): void {
    this.#inbox.push(item)
    this.#scheduleRead()
  }
}
