/**
 * Serves inbound Raft connections: passes each request to the core and writes the responses in request order. Snapshot
 * data is streamed to a sink (install.ts). Applies backpressure to a peer with too many pending requests.
 */
import { joinHostPort } from '../../base/host-port.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Term } from '../../base/units.ts'
import type { RaftInput, RaftReply, RaftRequest, SnapshotMeta } from '../../core/raft/messages.ts'
import type { Conn, ConnHandler, Host } from '../../host/host.ts'
import { MsgpackError } from '../../wire/msgpack/msgpack.ts'
import { encodeRefusal, encodeReply, type RaftIncoming, RequestReader } from '../../wire/raft/raft.ts'
import { rpcHandlerMeters } from '../telemetry/raft-meters.ts'
import type { Restore, SnapshotSink } from './install.ts'
import { isPreVoteProbe, PRE_VOTE_SUPPORTED } from './pre-vote.ts'

/** A connection is paused at this many pending requests. Consul leaders pipeline at most 128. */
const PENDING_REQUESTS_MAX = 512

/** Reserves a response's position in its connection's response order. */
interface ResponseSlot {
  bytes?: Uint8Array
  /** The request has been fully received. For a snapshot, that is long after the core has seen the request. */
  received: boolean
  flush(): void
  /** When the request arrived, for metrics. */
  at?: Instant
  heartbeat?: boolean
  id?: number
  begin?: ((restore: Restore) => void) | undefined
  meta?: SnapshotMeta
  sink?: SnapshotSink
  full?: boolean
  failed?: boolean
}

/** The transport's interface to the Raft core. */
export interface RaftHandle {
  step(input: RaftInput): void
  /** Like `step`, but performs the effects before returning. */
  stepNow(input: RaftInput): void
  /** A snapshot has been received and stored. `commit` replaces the state with it. */
  installed(id: number, meta: SnapshotMeta, commit: () => void): void
}

export interface InboundDeps {
  host: Pick<Host, 'now' | 'metrics'>
  /** Creates the sink for a snapshot that the core has accepted. */
  sink(restore: Restore, size: number, drained: () => void): SnapshotSink
  log: Log
}

export interface Inbound {
  /** Takes over an inbound connection. */
  accept(conn: Conn): ConnHandler
  respond(id: number, body: RaftReply): void
  /**
   * Starts receiving a snapshot that the core has accepted.
   * @returns false if its data is no longer available
   */
  restore(restore: Restore): boolean
  stop(): void
}

/** @param core returns the core, which exists before the first connection */
export function makeInbound({ host, sink, log }: InboundDeps, core: () => RaftHandle): Inbound {
  let stopped = false
  let lastRequestId = 0
  const recordResponse = rpcHandlerMeters(host.metrics)
  const conns = new Set<Conn>()
  const pending = new Map<number, ResponseSlot>()

  return {
    accept(conn) {
      conns.add(conn)
      return serve(conn)
    },

    respond(id, body) {
      const slot = pending.get(id)
      if (slot === undefined) return
      pending.delete(id)
      recordResponse(body, slot.heartbeat === true, host.now() - slot.at!)
      slot.bytes = encodeReply(body)
      slot.flush()
    },

    restore(restore) {
      const begin = pending.get(restore.id)?.begin
      begin?.(restore)
      return begin !== undefined
    },

    stop() {
      stopped = true
      for (const conn of conns) conn.destroy()
      pending.clear()
    },
  }

  function serve(conn: Conn): ConnHandler {
    const reader = new RequestReader()
    const slots: ResponseSlot[] = []
    let paused = false
    /** The highest term seen from the peer on this connection. */
    let peerTerm: Term | null = null
    let receiving: ResponseSlot | undefined

    function flush(): void {
      while (slots[0]?.bytes !== undefined && slots[0].received) conn.write(slots.shift()!.bytes!)
      if (paused && slots.length < PENDING_REQUESTS_MAX && !receiving?.full) {
        paused = false
        conn.resume()
      }
    }

    function pause(): void {
      if (paused) return
      paused = true
      conn.pause()
    }

    function dispatch(incoming: RaftIncoming): void {
      switch (incoming.kind) {
        case 'refused':
          push({ bytes: encodeRefusal(incoming.error), received: true, flush })
          return
        case 'request':
          request(incoming.body)
          return
        case 'snapshot':
          snapshotBytes(incoming.bytes, incoming.last)
          return
      }
    }

    function push(slot: ResponseSlot): void {
      slots.push(slot)
      if (slots.length >= PENDING_REQUESTS_MAX) pause()
    }

    function request(body: RaftRequest): void {
      if (isPreVoteProbe(body)) {
        push({ bytes: encodeReply(PRE_VOTE_SUPPORTED), received: true, flush })
        return
      }
      const id = ++lastRequestId
      const heartbeat = body.type === 'append' && body.entries === null
      const slot: ResponseSlot = { received: body.type !== 'install', flush, at: host.now(), heartbeat }
      push(slot)
      pending.set(id, slot)
      if (body.type === 'timeout-now') {
        core().step({ kind: 'request', id, body: { ...body, term: body.term ?? peerTerm } })
        return
      }
      if (body.type !== 'pre-vote' && body.term > (peerTerm ?? 0)) peerTerm = body.term
      if (body.type !== 'install') {
        core().step({ kind: 'request', id, body })
        return
      }
      receiving = slot
      slot.id = id
      slot.begin = (restore) => {
        slot.begin = undefined
        slot.meta = restore.meta
        slot.sink = sink(restore, body.size, () => {
          slot.full = false
          flush()
        })
      }
      // Step synchronously, so that the core decides before the first snapshot byte is handled.
      core().stepNow({ kind: 'request', id, body })
      slot.begin = undefined
    }

    function snapshotBytes(bytes: Uint8Array, last: boolean): void {
      const slot = receiving!
      if (slot.sink !== undefined && bytes.length > 0 && !slot.failed) {
        try {
          if (!slot.sink.write(bytes)) {
            slot.full = true
            pause()
          }
        } catch (error) {
          abortSnapshot(slot, error)
        }
      }
      if (!last) return
      receiving = undefined
      slot.received = true
      if (slot.sink === undefined || slot.failed) return
      slot.sink.finish().then(
        (commit) => core().installed(slot.id!, slot.meta!, commit),
        (error: unknown) => abortSnapshot(slot, error),
      )
    }

    function abortSnapshot(slot: ResponseSlot, error: unknown): void {
      if (slot.failed) return
      slot.failed = true
      log.error('failed to receive a snapshot', { error: messageOf(error) })
      slot.sink?.abort(error)
      core().step({ kind: 'restored', id: slot.id!, ok: false })
    }

    return {
      data(chunk) {
        if (stopped) return
        try {
          for (const incoming of reader.push(chunk)) dispatch(incoming)
        } catch (error) {
          if (!(error instanceof MsgpackError)) throw error
          log.error('failed to decode incoming command', {
            from: joinHostPort(conn.remote.host, conn.remote.port),
            error: error.message,
          })
          conn.destroy()
          return
        }
        flush()
      },
      end: () => conn.end(),
      close() {
        conns.delete(conn)
        slots.length = 0
        if (receiving?.sink !== undefined) abortSnapshot(receiving, new Error('the connection was lost'))
      },
    }
  }
}
