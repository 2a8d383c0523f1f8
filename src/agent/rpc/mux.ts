/**
 * Runs a yamux session over a connection: feeds bytes, timers and close events to the pure session (wire/rpc/yamux.ts)
 * and dispatches its streams to their handlers. The frames of one event loop tick are written together.
 */
import type { Limit, ReportLimit } from '../../base/limits.ts'
import type { ResponseBudget } from '../../base/response-budget.ts'
import type { Cancel, Conn, ConnHandler, Host } from '../../host/host.ts'
import { Yamux, YamuxError, type YamuxEvent } from '../../wire/rpc/yamux.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { MuxBacklog } from './mux-backlog.ts'

/** The connection is closed if the peer reads nothing for this long. */
const WRITE_TIMEOUT_MS = 30_000
/** Maximum unsent response bytes. Beyond this, a server stops reading requests until the peer catches up. */
const UNSENT_BYTES_MAX = 4 << 20
const STREAMS: Limit = {
  name: 'rpc_max_streams',
  message: 'rejected RPC stream: too many on one connection; spread blocking queries over more agents',
}
const RESPONSE_TIMEOUT: Limit = {
  name: 'rpc_response_timeout',
  message: 'aborted RPC: the client stopped reading its response; check the client and its network',
}

export interface Mux {
  /** The handler for the connection's events. */
  readonly handler: ConnHandler
  /** Number of open streams. */
  readonly streams: number
  /** Opens a stream; undefined if the session accepts no new ones. */
  open(owner: (duplex: Duplex) => DuplexHandler): Duplex | undefined
  /** Closes the session and all its streams with `error`. */
  destroy(error?: Error): void
}

export interface MuxDeps {
  host: Pick<Host, 'now' | 'wake' | 'soon'>
  conn: Conn
  role: 'client' | 'server'
  from: string
  /** Serves a stream that the peer opened. If absent, such streams are refused. */
  serve?: (duplex: Duplex) => DuplexHandler
  closed(error: Error | undefined): void
  reportLimit?: ReportLimit
  /** A server's budget for unread responses. */
  responses?: ResponseBudget | undefined
}

export function makeMux({ host, conn, role, from, serve, closed, reportLimit, responses }: MuxDeps): Mux {
  const session = new Yamux({ role, now: host.now(), ...(serve === undefined && { streamsMax: 0 }) })
  const owners = new Map<number, DuplexHandler>()
  /** Drain callbacks, by stream ID. */
  const unsent = new Map<number, () => void>()
  const backlog = responses && new MuxBacklog(responses, conn, session, { reset, heldBack: () => unsent.keys() })
  let ended = false
  let receiving = false
  let scheduled = false
  let blocked = false
  let paused = false
  let cancelTick: Cancel = () => {}

  function flush(): void {
    scheduled = false
    if (ended) return
    const chunks = session.take()
    if (chunks.length > 0) write(chunks)
    backlog?.update(chunks.reduce((sum, { length }) => sum + length, 0))
    if (backlog !== undefined) notifySent()
  }

  function write(chunks: Uint8Array[]): void {
    let writable = true
    if (chunks.length > 1) conn.cork()
    for (const chunk of chunks) writable = conn.write(chunk)
    if (chunks.length > 1) conn.uncork()
    if (writable || conn.unsent === 0) return
    if (!blocked) {
      blocked = true
      conn.deadline(host.now() + WRITE_TIMEOUT_MS)
    }
    if (role === 'server' && !paused && conn.unsent > UNSENT_BYTES_MAX) {
      paused = true
      conn.pause()
    }
  }

  function notifySent(): void {
    for (const [id, run] of unsent) {
      if (backlog?.isFull) return
      if (session.queued(id) > 0) continue
      unsent.delete(id)
      run()
    }
  }

  function reset(id: number): void {
    session.reset(id)
    schedule()
    closeStream(id, undefined)
  }

  function schedule(): void {
    if (receiving || scheduled || ended) return
    scheduled = true
    host.soon(flush)
  }

  function arm(): void {
    cancelTick = host.wake(session.wakeAt(), () => {
      if (!guarded(() => session.tick(host.now()))) return
      if (backlog?.expire(host.now())) reportLimit?.(RESPONSE_TIMEOUT, { client: from })
      flush()
      arm()
    })
  }

  /** @returns false if the session has failed or closed */
  function guarded(run: () => void): boolean {
    try {
      run()
      return !ended
    } catch (error) {
      if (!(error instanceof YamuxError)) throw error
      flush()
      conn.destroy(error)
      return false
    }
  }

  function duplexOf(id: number): Duplex {
    return {
      from,
      write(bytes) {
        session.write(id, bytes)
        backlog?.onWritten(id, bytes.length)
        schedule()
      },
      get unsent() {
        // A full connection holds back the calls of all its streams.
        return backlog?.isFull ? Number.POSITIVE_INFINITY : session.queued(id)
      },
      whenSent: (run) => void unsent.set(id, run),
      end() {
        session.end(id)
        schedule()
        if (!session.has(id)) closeStream(id, undefined)
      },
      destroy: () => reset(id),
      consumed(bytes) {
        session.consumed(id, bytes)
        schedule()
      },
    }
  }

  function closeStream(id: number, error: Error | undefined): void {
    const owner = owners.get(id)
    if (owner === undefined) return
    owners.delete(id)
    unsent.delete(id)
    owner.close(error)
  }

  function handle(event: YamuxEvent): void {
    switch (event.kind) {
      case 'opened':
        if (serve !== undefined) owners.set(event.stream, serve(duplexOf(event.stream)))
        return
      case 'data':
        owners.get(event.stream)?.data(event.bytes)
        return
      case 'ended':
        owners.get(event.stream)?.end()
        if (!session.has(event.stream)) closeStream(event.stream, undefined)
        return
      case 'reset':
        closeStream(event.stream, new Error('stream reset'))
        return
      case 'refused':
        reportLimit?.(STREAMS, { client: from, max: event.max })
        return
      case 'go-away':
        return
    }
  }

  arm()
  return {
    handler: {
      data(chunk) {
        if (ended) return
        receiving = true
        guarded(() => {
          for (const event of session.receive(chunk)) handle(event)
          notifySent()
        })
        receiving = false
        // A server responds at once, which also applies its backpressure before the next chunk. A client may make more
        // requests in this tick.
        if (role === 'server') flush()
        else if (session.hasOutput) schedule()
      },
      end() {
        conn.end()
      },
      drain() {
        blocked = false
        conn.deadline(null)
        if (backlog !== undefined) schedule()
        if (paused) {
          paused = false
          conn.resume()
        }
      },
      close(error) {
        ended = true
        cancelTick()
        backlog?.close()
        const remaining = [...owners.values()]
        owners.clear()
        unsent.clear()
        for (const owner of remaining) owner.close(error ?? new Error('session shutdown'))
        closed(error)
      },
    },
    get streams() {
      return session.streams
    },
    open(owner) {
      const id = ended ? undefined : session.open()
      if (id === undefined) return undefined
      const duplex = duplexOf(id)
      owners.set(id, owner(duplex))
      schedule()
      return duplex
    },
    destroy: (error) => conn.destroy(error),
  }
}
