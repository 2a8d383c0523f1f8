/**
 * The snapshot protocol of the server port (protocol byte 5, docs/internals/rpc.md). The client sends a request and,
 * for a restore, the archive, then half-closes. The server sends a response and, for a save, the archive, then closes.
 * Archives are streamed with TCP backpressure and never buffered whole.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Cancel, Conn, ConnHandler, Host } from '../../../host/host.ts'
import type { SnapshotCaller, SnapshotRequest, SnapshotResponse } from '../../../model/cluster/snapshot.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import { verifyingGzip } from '../../../wire/archive/gzip.ts'
import { encodeWith, Reader } from '../../../wire/msgpack/msgpack.ts'
import { ValueScanner } from '../../../wire/msgpack/stream.ts'
import { shortError } from '../../../wire/rpc/rpc.ts'
import type { Codec } from '../../../wire/schema.ts'
import { SNAPSHOT_OPS, snapshotRequest, snapshotResponse } from '../../../wire/structs/snapshot.ts'
import { parseHostPort } from './pool.ts'
import { dialServer, type ServerDialer } from './protocols.ts'

/** Maximum size of a request or response, which hold only a token or an error text. */
const VALUE_BYTES_MAX = 64 << 10
/** Maximum unprocessed bytes before reading is paused. */
const WAITING_BYTES_MAX = 256 << 10
/**
 * How long the rest of a rejected archive is drained. The peer reads the response only after sending the whole archive.
 */
const DRAIN_MS: Millis = 60_000
/** Timeout for a peer that neither sends nor reads. */
const IDLE_MS: Millis = 60_000
/** Timeout for the response. Taking or restoring a snapshot can take minutes. */
const RESPONSE_MS: Millis = 30 * 60_000

/** A connection with async read and write operations. */
interface Stream {
  handler: ConnHandler
  /** Ends when the peer half-closes; throws if the connection fails first. */
  chunks: AsyncGenerator<Uint8Array>
  /** Resolves when more may be written. Rejects if the connection is closed. */
  write(bytes: Uint8Array): Promise<void>
}

/** @param idleTimeoutMs how long the peer may neither send nor read */
function makeStream(host: Pick<Host, 'now'>, conn: Conn, idleTimeoutMs: Millis): Stream {
  const waiting: Uint8Array[] = []
  let waitingBytes = 0
  let paused = false
  let ended = false
  let closed: Error | null | undefined
  let wakeReader = () => {}
  let wakeWriter = () => {}
  const resetDeadline = () => conn.deadline(host.now() + idleTimeoutMs)

  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const next = waiting.shift()
      if (next !== undefined) {
        waitingBytes -= next.length
        if (paused && waitingBytes < WAITING_BYTES_MAX / 2) {
          paused = false
          resetDeadline()
          conn.resume()
        }
        yield next
      } else if (ended) return
      else if (closed !== undefined) throw closed ?? new Error('unexpected EOF')
      else {
        await new Promise<void>((done) => {
          wakeReader = done
        })
      }
    }
  }

  resetDeadline()
  return {
    chunks: chunks(),
    async write(bytes) {
      if (closed !== undefined) throw closed ?? new Error('write: broken pipe')
      resetDeadline()
      if (conn.write(bytes) || conn.unsent === 0) return
      await new Promise<void>((done) => {
        wakeWriter = done
      })
      if (closed !== undefined) throw closed ?? new Error('write: broken pipe')
    },
    handler: {
      data(chunk) {
        resetDeadline()
        waiting.push(chunk)
        waitingBytes += chunk.length
        if (!paused && waitingBytes > WAITING_BYTES_MAX) {
          paused = true
          // The idle timeout does not apply while reading is paused.
          conn.deadline(null)
          conn.pause()
        }
        wakeReader()
      },
      end() {
        ended = true
        conn.deadline(null)
        wakeReader()
      },
      drain() {
        resetDeadline()
        wakeWriter()
      },
      close(error) {
        closed = error ?? null
        wakeReader()
        wakeWriter()
      },
    },
  }
}

/** @returns the first MessagePack value of the stream, and the bytes after it */
async function readValue<T>(codec: Codec<T>, chunks: AsyncGenerator<Uint8Array>): Promise<[T, Uint8Array]> {
  const scanner = new ValueScanner(VALUE_BYTES_MAX)
  const pieces: Uint8Array[] = []
  for (;;) {
    const { value: chunk, done } = await chunks.next()
    if (done === true) throw new Error('EOF')
    const end = scanner.push(chunk)
    pieces.push(end < 0 ? chunk : chunk.subarray(0, end))
    if (end < 0) continue
    const joined = Buffer.concat(pieces)
    return [codec.read(new Reader(joined, 0, joined.length)), chunk.subarray(end)]
  }
}

/**
 * Yields `first`, then the chunks of `rest`. It avoids `yield*`, with which a reader that stops early would close
 * `rest`, so that the remainder could not be drained.
 */
async function* after(first: Uint8Array, rest: AsyncGenerator<Uint8Array>): AsyncGenerator<Uint8Array> {
  if (first.length > 0) yield first
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value
}

/**
 * Serves one request.
 * @returns the handler for the connection's events
 */
export function serveSnapshot(
  host: Pick<Host, 'now'>,
  conn: Conn,
  from: string,
  perform: SnapshotCaller,
  log: Log,
  transfers = new Set<Conn>(),
): ConnHandler {
  const { handler, chunks, write } = makeStream(host, conn, IDLE_MS)
  let isClosed = false
  const serve = async () => {
    const [{ Op, ...rest }, first] = await readValue(snapshotRequest, chunks)
    const archive = after(first, chunks)
    const { meta, archive: saved, failure, previousState } = await execute({ ...rest }, Op, archive)
    const response = {
      ...meta,
      ConsistencyLevel: '',
      Error: failure,
      ...(previousState && { PreviousState: previousState }),
    }
    await write(encodeWith((w) => snapshotResponse.write(w, response)))
    if (saved !== undefined) for await (const chunk of saved) await write(chunk)
    conn.end()
  }

  async function execute(request: Omit<SnapshotRequest, 'Op'>, op: number, archive: AsyncGenerator<Uint8Array>) {
    const none = { Index: 0, LastContact: 0, KnownLeader: false }
    try {
      const Op = op === SNAPSHOT_OPS.save ? 'save' : op === SNAPSHOT_OPS.restore ? 'restore' : undefined
      if (Op === undefined) throw new ConsulError('refused', `unrecognized snapshot op '${op}'`)
      if (!isClosed) transfers.add(conn)
      const { meta, archive: saved, previousState } = await perform({ ...request, Op }, archive)
      return { meta, archive: Op === 'save' ? saved : undefined, failure: '', previousState }
    } catch (error) {
      transfers.delete(conn)
      const until = host.now() + DRAIN_MS
      for await (const _ of chunks) if (host.now() > until) throw error
      return { meta: none, archive: undefined, failure: shortError(messageOf(error)) }
    }
  }

  serve().catch((error: unknown) => {
    log.error('snapshot request failed', { conn: `from=${from}`, error: messageOf(error) })
    conn.destroy()
  })
  return {
    ...handler,
    close(error) {
      isClosed = true
      transfers.delete(conn)
      handler.close(error)
    },
  }
}

/**
 * Sends a snapshot request to a server. Rejects with the dial error if it is unreachable, and with `ConsulError`
 * otherwise.
 * @param address `host:port`
 */
export async function requestSnapshot(
  host: Pick<Host, 'now' | 'wake' | 'gzip'> & ServerDialer,
  address: string,
  { Op, ...request }: SnapshotRequest,
  archive: AsyncIterable<Uint8Array>,
): Promise<SnapshotResponse> {
  const conn = await dialServer(host, parseHostPort(address), 'consul/rpc-snapshot').catch((cause: unknown) => {
    throw new ConsulError('refused', messageOf(cause), { cause, kind: 'server-failure' })
  })
  let closed = false
  let cancelUnread: Cancel | undefined
  try {
    const { handler, chunks, write } = makeStream(host, conn, RESPONSE_MS)
    conn.open({
      ...handler,
      close(error) {
        closed = true
        cancelUnread?.()
        handler.close(error)
      },
    })
    await write(encodeWith((w) => snapshotRequest.write(w, { ...request, Op: SNAPSHOT_OPS[Op] })))
    if (Op === 'restore') for await (const chunk of archive) await write(chunk)
    // The archive has no length prefix: the half-close marks its end.
    conn.end()
    const [response, first] = await readValue(snapshotResponse, chunks)
    const { Error: failure, ConsistencyLevel: _, PreviousState: previousState, ...meta } = response
    if (failure !== '') throw errorFromText(failure)
    // Close the connection if the caller does not start reading the archive, as when its own client has disconnected.
    // It would otherwise leak, since a paused connection does not see the server's FIN.
    if (!closed) cancelUnread = host.wake(host.now() + IDLE_MS, () => conn.destroy())
    // A server that gives up closes the connection just as at the archive's end.
    const saved = Op === 'save' ? verifyingGzip(after(first, chunks), host.gzip) : after(first, chunks)
    return { meta, archive: closing(conn, saved, () => cancelUnread?.()), previousState }
  } catch (error) {
    conn.destroy()
    if (error instanceof ConsulError) throw error
    throw new ConsulError('refused', `failed to decode response: ${messageOf(error)}`, { cause: error })
  }
}

async function* closing(
  conn: Conn,
  chunks: AsyncGenerator<Uint8Array>,
  started: () => void,
): AsyncGenerator<Uint8Array> {
  started()
  try {
    yield* chunks
  } finally {
    conn.destroy()
  }
}
