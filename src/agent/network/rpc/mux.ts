/**
 * Runs a yamux session over a connection: feeds bytes, timers and close events to the pure session (wire/rpc/yamux.ts)
 * and dispatches its streams to their handlers. The frames of one event loop tick are written together.
 */
import type { Limit, ReportLimit } from '../../../base/limits/limits.ts'
import type { ResponseBudget } from '../../../base/limits/response-budget.ts'
import { TRANSFER_LIMITS } from '../../../base/limits/transfer-budget.ts'
import type { Cancel, Conn, ConnHandler, Host } from '../../../host/host.ts'
import { Yamux, YamuxError, type YamuxEvent } from '../../../wire/rpc/yamux.ts'
import type { Duplex, DuplexHandler } from './duplex.ts'
import { MuxBacklog } from './mux-backlog.ts'

/** The connection is closed if the peer reads nothing for this long. */
const WRITE_TIMEOUT_MS = 30_000
/** Maximum unsent response bytes. Beyond this, a server stops reading requests until the peer catches up. */
const UNSENT_BYTES_MAX = 4 << 20
/** What a connection from another server may have to send, as a fraction of the budget for responses. */
const SERVER_RESPONSE_SHARE = 1 / 4
const STREAMS: Limit = {
  name: 'rpc_max_streams',
  message: 'rejected RPC stream: too many on one connection; spread blocking queries over more agents',
}
const RESPONSE_TIMEOUT: Limit = {
  name: 'rpc_response_timeout',
  message: 'aborted RPC: the client stopped reading its response; check the client and its network',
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

export class Mux {
  readonly #deps: MuxDeps
  readonly #session: Yamux
  readonly #owners = new Map<number, DuplexHandler>()
  /** Drain callbacks, by stream ID. */
  readonly #unsent = new Map<number, () => void>()
  readonly #backlog: MuxBacklog | undefined
  #ended = false
  #receiving = false
  #scheduled = false
  #blocked = false
  #paused = false
  #unflushedBytes = 0
  #cancelTick: Cancel = () => {}
  /** The handler for the connection's events. */
  readonly handler: ConnHandler = {
    data: (chunk) => this.#onData(chunk),
    end: () => this.#deps.conn.end(),
    drain: () => this.#onDrain(),
    close: (error) => this.#onClose(error),
  }

  constructor(deps: MuxDeps) {
    const { host, conn, role, serve, responses } = deps
    this.#deps = deps
    this.#session = new Yamux({ role, now: host.now(), ...(serve === undefined && { streamsMax: 0 }) })
    const streams = { reset: (id: number) => this.#reset(id), heldBack: () => this.#unsent.keys() }
    this.#backlog = responses && new MuxBacklog(responses, conn, this.#session, streams)
    this.#arm()
  }

  /** Number of open streams. */
  get streams(): number {
    return this.#session.streams
  }

  /** Opens a stream; undefined if the session accepts no new ones. */
  open(owner: (duplex: Duplex) => DuplexHandler): Duplex | undefined {
    const id = this.#ended ? undefined : this.#session.open(this.#deps.host.now())
    if (id === undefined) return undefined
    const duplex = this.#duplexOf(id)
    this.#owners.set(id, owner(duplex))
    this.#schedule()
    return duplex
  }

  /** Makes the peer send an acknowledgement. */
  ping(): void {
    this.#session.probe()
    this.#schedule()
  }

  /** Closes the session and all its streams with `error`. */
  destroy(error?: Error): void {
    this.#deps.conn.destroy(error)
  }

  #onData(chunk: Uint8Array): void {
    if (this.#ended) return
    this.#receiving = true
    this.#session.onHeard(this.#deps.host.now())
    this.#guarded(() => {
      for (const event of this.#session.receive(chunk)) this.#handle(event)
      this.#notifySent()
    })
    this.#receiving = false
    // A server responds at once, which also applies its backpressure before the next chunk. A client may make more
    // requests in this tick.
    if (this.#deps.role === 'server') this.#flush()
    else if (this.#session.hasOutput) this.#schedule()
  }

  #onDrain(): void {
    this.#blocked = false
    this.#deps.conn.deadline(null)
    if (this.#backlog !== undefined || this.#unsent.size > 0) this.#schedule()
    if (!this.#paused) return
    this.#paused = false
    this.#deps.conn.resume()
  }

  #onClose(error: Error | undefined): void {
    this.#ended = true
    this.#cancelTick()
    this.#backlog?.close()
    const remaining = [...this.#owners.values()]
    this.#owners.clear()
    this.#unsent.clear()
    for (const owner of remaining) owner.close(error ?? new Error('session shutdown'))
    this.#deps.closed(error)
  }

  #flush(): void {
    this.#scheduled = false
    if (this.#ended) return
    const chunks = this.#session.take()
    this.#unflushedBytes = 0
    if (chunks.length > 0) this.#write(chunks)
    this.#backlog?.update(chunks.reduce((sum, { length }) => sum + length, 0))
    if (this.#deps.role === 'server') this.#notifySent()
  }

  /** Another server is exempt from the budget and never aborted, so its large responses take turns instead. */
  #isCongested(): boolean {
    if (this.#backlog !== undefined || this.#deps.role === 'client') return false
    const bytes = this.#session.queuedBytes + this.#unflushedBytes + this.#deps.conn.unsent
    return bytes > TRANSFER_LIMITS.responseBytes * SERVER_RESPONSE_SHARE
  }

  #write(chunks: Uint8Array[]): void {
    const { conn, host, role } = this.#deps
    let writable = true
    if (chunks.length > 1) conn.cork()
    for (const chunk of chunks) writable = conn.write(chunk)
    if (chunks.length > 1) conn.uncork()
    if (writable || conn.unsent === 0) return
    if (!this.#blocked) {
      this.#blocked = true
      conn.deadline(host.now() + WRITE_TIMEOUT_MS)
    }
    if (role === 'server' && !this.#paused && conn.unsent > UNSENT_BYTES_MAX) {
      this.#paused = true
      conn.pause()
    }
  }

  #notifySent(): void {
    for (const [id, run] of this.#unsent) {
      if (this.#backlog?.isFull || this.#isCongested()) return
      if (this.#session.queued(id) > 0) continue
      this.#unsent.delete(id)
      run()
    }
  }

  #reset(id: number): void {
    this.#session.reset(id)
    this.#schedule()
    this.#closeStream(id, undefined)
  }

  #schedule(): void {
    if (this.#receiving || this.#scheduled || this.#ended) return
    this.#scheduled = true
    this.#deps.host.soon(() => this.#flush())
  }

  #arm(): void {
    const { host, reportLimit, from } = this.#deps
    this.#cancelTick = host.wake(this.#session.wakeAt(), () => {
      if (!this.#guarded(() => this.#session.tick(host.now()))) return
      if (this.#backlog?.expire(host.now())) reportLimit?.(RESPONSE_TIMEOUT, { client: from })
      this.#flush()
      this.#arm()
    })
  }

  /** @returns false if the session has failed or closed */
  #guarded(run: () => void): boolean {
    try {
      run()
      return !this.#ended
    } catch (error) {
      if (!(error instanceof YamuxError)) throw error
      this.#flush()
      this.#deps.conn.destroy(error)
      return false
    }
  }

  #duplexOf(id: number): Duplex {
    return new Mux.#Stream(this, id)
  }

  /**
   * A class, since V8 gives each object literal with getters a shape of its own. Nested, to reach the private members.
   */
  static readonly #Stream = class implements Duplex {
    readonly from: string
    readonly #mux: Mux
    readonly #id: number

    constructor(mux: Mux, id: number) {
      this.from = mux.#deps.from
      this.#mux = mux
      this.#id = id
    }

    write(bytes: Uint8Array): void {
      const mux = this.#mux
      mux.#session.write(this.#id, bytes)
      mux.#unflushedBytes += bytes.length
      mux.#backlog?.onWritten(this.#id, bytes.length)
      mux.#schedule()
    }

    /** A full connection holds back the calls of all its streams. */
    get unsent(): number {
      return this.#mux.#backlog?.isFull ? Number.POSITIVE_INFINITY : this.#mux.#session.queued(this.#id)
    }

    get isCongested(): boolean {
      return this.#mux.#isCongested()
    }

    hasGrown(): boolean {
      return this.#mux.#session.hasGrown(this.#id)
    }

    whenSent(run: () => void): void {
      this.#mux.#unsent.set(this.#id, run)
    }

    end(): void {
      const mux = this.#mux
      mux.#session.end(this.#id)
      mux.#schedule()
      if (!mux.#session.has(this.#id)) mux.#closeStream(this.#id, undefined)
    }

    destroy(): void {
      this.#mux.#reset(this.#id)
    }

    consumed(bytes: number): void {
      this.#mux.#session.consumed(this.#id, bytes)
      if (this.#mux.#session.hasOutput) this.#mux.#schedule()
    }
  }

  #closeStream(id: number, error: Error | undefined): void {
    const owner = this.#owners.get(id)
    if (owner === undefined) return
    this.#owners.delete(id)
    this.#unsent.delete(id)
    owner.close(error)
  }

  #handle(event: YamuxEvent): void {
    switch (event.kind) {
      case 'opened':
        if (this.#deps.serve) this.#owners.set(event.stream, this.#deps.serve(this.#duplexOf(event.stream)))
        return
      case 'data':
        return this.#owners.get(event.stream)?.data(event.bytes)
      case 'ended':
        this.#owners.get(event.stream)?.end()
        if (!this.#session.has(event.stream)) this.#closeStream(event.stream, undefined)
        return
      case 'reset':
        return this.#closeStream(event.stream, new Error('stream reset'))
      case 'refused':
        return this.#deps.reportLimit?.(STREAMS, { client: this.#deps.from, max: event.max })
      case 'go-away':
        return
    }
  }
}
