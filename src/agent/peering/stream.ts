/**
 * Runs one authenticated peering stream: connects the session (core/peering/session.ts) to a gRPC call, the exporter and
 * the importer. Resources are encoded and decoded in time slices. Reading pauses for decoding and for the importer, never for writing.
 */

import { unreachable } from '../../base/assert.ts'
import { type Contain, guarded } from '../../base/containment.ts'
import { messageOf } from '../../base/message-of.ts'
import { PeerSession, type Receipt, type SessionEffect } from '../../core/peering/session.ts'
import type { StreamEnd } from '../../core/peering/stream-end.ts'
import { drive } from '../../host/drive.ts'
import { guardedTimers } from '../../host/guards.ts'
import type { Host } from '../../host/host.ts'
import { schedulerOf } from '../../host/scheduler.ts'
import {
  type EncodedResource,
  PEER_MESSAGE_BYTES_MAX,
  type PeerMessage,
  type PeerResource,
  resourceIdOf,
} from '../../model/peering/peer-stream.ts'
import {
  decodePeerMessage,
  decodeResource,
  encodePeerMessage,
  encodeResourceInSteps,
} from '../../wire/grpc/peer-stream.ts'
import type { Exporter } from './exporter.ts'
import type { Importer, ImporterEvents } from './importer.ts'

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

export interface PeerStream extends TransportEvents {
  /** Resolves when it has ended. */
  readonly ended: Promise<void>
  /** See `PeerSession.isLive`. */
  isLive(): boolean
  imported(): readonly string[]
  exported(): readonly string[]
  /** Tells the peer that the peering was deleted, and then ends. */
  terminate(): void
  /** Ends the stream at once. */
  abort(end: StreamEnd): void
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
  host: Pick<Host, 'now' | 'wake' | 'soon'>
  /** The acceptor's ID of the peering at a dialer, and "" at an acceptor. */
  remoteId: string
  transport: Transport
  openExporter(wake: () => void): Exporter
  openImporter(events: ImporterEvents): Importer
  observer: StreamObserver
  contain?: Contain
}

export function runStream(deps: StreamDeps): PeerStream {
  const { remoteId, transport, openExporter, openImporter, observer } = deps
  const host = guardedTimers(deps.host, fail)
  const scheduler = schedulerOf(deps.host)
  const session = new PeerSession(host.now(), remoteId)
  const driven = drive(session, host, perform)
  const exporter = openExporter(scheduleExport)
  const importer = openImporter({
    drained: scheduleRead,
    failed: (error) => abort({ cause: 'lost', message: `failed to store imported data: ${messageOf(error)}` }),
  })
  /** Bounded by the HTTP/2 window, since reading pauses while it is not empty. */
  let inbox: (Uint8Array | StreamEnd)[] = []
  let taken = 0
  let decoding: { receipt: Receipt; bytes: number; steps: Generator<number, PeerResource> } | undefined
  let encoding: { id: string; steps: Generator<void, EncodedResource> } | undefined
  let phase: 'open' | 'draining' | 'ended' = 'open'
  let paused = false
  let readScheduled = false
  let exportScheduled = false
  let onEnded = () => {}

  function perform(effect: SessionEffect): void {
    switch (effect.kind) {
      case 'send':
        if (!transport.send(encodePeerMessage(effect.message))) driven.send({ kind: 'writable', writable: false })
        return
      case 'subscribe':
        exporter.subscribe(effect.type)
        return scheduleExport()
      case 'import': {
        const { receipt, value } = effect
        decoding = { receipt, bytes: value.length, steps: decodeResource(receipt.type, receipt.id, value) }
        return
      }
      case 'outcome':
        if (effect.direction === 'export') scheduleExport()
        return observer.outcome(effect.direction, effect.id, effect.error)
      case 'suspect':
        return observer.suspect(effect.suspect)
      case 'finish':
        stopReplicating('draining')
        setPaused(false)
        return transport.finish()
      case 'end':
        stopReplicating('ended')
        driven.stop()
        transport.close(effect.end)
        onEnded()
        return observer.ended(effect.end)
      default:
        unreachable(effect)
    }
  }

  function stopReplicating(next: 'draining' | 'ended'): void {
    if (phase === 'open') {
      exporter.close()
      importer.close()
    }
    phase = next
    inbox = []
    taken = 0
    decoding = undefined
    encoding = undefined
  }

  function abort(end: StreamEnd): void {
    driven.sendNow({ kind: 'failed', end })
  }

  /** A bug that a peer's data triggers must not take the server down. */
  function fail(error: unknown): void {
    deps.contain?.('peering', error)
    abort({ cause: 'lost', message: `failed to replicate: ${messageOf(error)}` })
  }

  function scheduleExport(): void {
    if (exportScheduled) return
    exportScheduled = true
    const run = guarded(() => {
      exportScheduled = false
      exportChanges()
    }, fail)
    if (encoding === undefined) queueMicrotask(run)
    else scheduler.defer('peering', run)
  }

  function exportChanges(): void {
    while (session.canExport) {
      if (encoding === undefined) {
        const next = exporter.next()
        if (next === undefined) return
        encoding = { id: resourceIdOf(next), steps: encodeResourceInSteps(next) }
      }
      const step = encoding.steps.next()
      if (!step.done) return scheduleExport()
      const [id, resource] = [encoding.id, step.value]
      encoding = undefined
      // Sending it would end this stream and every later one.
      if (resource.Value.length > PEER_MESSAGE_BYTES_MAX - ENVELOPE_BYTES) {
        observer.outcome(
          'export',
          id,
          `its ${resource.Value.length} bytes exceed the limit of ${PEER_MESSAGE_BYTES_MAX}`,
        )
        continue
      }
      driven.sendNow({ kind: 'export', id, resource })
      observer.exported()
    }
  }

  function scheduleRead(): void {
    if (readScheduled) return
    readScheduled = true
    scheduler.defer('peering', guarded(read, fail))
  }

  function read(): void {
    readScheduled = false
    while (phase === 'open' && (decoding !== undefined || taken < inbox.length)) {
      if (importer.isFull()) return setPaused(true)
      if (!scheduler.hasTime()) {
        setPaused(true)
        return scheduleRead()
      }
      if (decoding !== undefined) decodeSome(decoding)
      else receive(inbox[taken++]!)
    }
    inbox = []
    taken = 0
    setPaused(false)
  }

  function receive(item: Uint8Array | StreamEnd): void {
    if (!(item instanceof Uint8Array)) return abort(item)
    let message: PeerMessage
    try {
      message = decodePeerMessage(item)
    } catch (error) {
      return abort({ cause: 'invalid', message: `received a malformed message: ${messageOf(error)}` })
    }
    observer.received(message)
    driven.sendNow({ kind: 'received', message })
  }

  function decodeSome(current: NonNullable<typeof decoding>): void {
    const { receipt, bytes, steps } = current
    const done = (error?: string) => driven.send({ kind: 'imported', receipt, error })
    let step: IteratorResult<number, PeerResource>
    try {
      step = steps.next()
    } catch (error) {
      decoding = undefined
      return done(`failed to decode the resource: ${messageOf(error)}`)
    }
    if (!step.done) {
      current.bytes += step.value * OBJECT_BYTES
      return
    }
    decoding = undefined
    importer.accept(step.value, bytes, done)
  }

  function setPaused(now: boolean): void {
    if (now === paused || phase === 'ended') return
    paused = now
    transport.setPaused(paused)
    driven.send({ kind: 'paused', paused })
  }

  function enqueue(item: Uint8Array | StreamEnd): void {
    inbox.push(item)
    scheduleRead()
  }

  return {
    ended: new Promise((done) => {
      onEnded = done
    }),
    message: (bytes) => (phase === 'open' ? enqueue(bytes) : undefined),
    closed: (end) => (phase === 'open' ? enqueue(end) : abort(end)),
    progress: () => driven.send({ kind: 'progress' }),
    drain() {
      driven.send({ kind: 'writable', writable: true })
      scheduleExport()
    },
    isLive: () => session.isLive(host.now()),
    imported: () => importer.imported(),
    exported: () => exporter.exported(),
    terminate: () => driven.sendNow({ kind: 'deleted' }),
    abort,
  }
}
