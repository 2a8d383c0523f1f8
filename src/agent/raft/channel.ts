/**
 * An outbound Raft connection to one peer. Requests are pipelined and responses matched in order. A pre-vote is sent
 * only after the peer has confirmed support on this connection (pre-vote.ts). Requests are reported as lost on a
 * timeout or connection failure, and the core retries them.
 */
import type { Instant, Millis } from '../../base/units.ts'
import type { PreVoteRequest, RaftReply, RaftRequest } from '../../core/raft/messages.ts'
import type { Cancel, Conn, Host } from '../../host/host.ts'
import { MsgpackError } from '../../wire/msgpack/msgpack.ts'
import { encodeRequest, type RaftResponse, ReplyReader } from '../../wire/raft/raft.ts'
import { parseHostPort } from '../rpc/pool.ts'
import { confirmsPreVote, PRE_VOTE_PROBE } from './pre-vote.ts'

/** The first byte of a Raft connection. */
export const RAFT_CONN_TYPE = new Uint8Array([1])
/** The same timeout as Consul's. */
export const RESPONSE_TIMEOUT_MS: Millis = 10_000
const IDLE_TIMEOUT_MS: Millis = 60_000

export interface Channel {
  /** @param bytes the encoded request, if the caller already has it */
  send(id: number, body: RaftRequest, bytes?: Uint8Array): void
  close(): void
}

export interface ChannelOwner {
  onResponse(id: number, body: RaftReply, tookMs: Millis): void
  /** @param unknownType the peer is alive but does not support the message */
  lost(id: number, unknownType?: boolean): void
  onClose(): void
}

/** Dials immediately. Requests are buffered until the connection is established. */
export function makeChannel(host: Pick<Host, 'now' | 'wake' | 'dial'>, address: string, owner: ChannelOwner): Channel {
  /**
   * Outstanding requests. For a pre-vote support probe, `after` is the pre-vote to send once the peer has confirmed
   * support.
   */
  const waiting: { id: number; type: RaftRequest['type']; sentAt: Instant; after?: PreVoteRequest }[] = []
  /** Tracked per connection, because a different server at the same address means a new connection. */
  let supportsPreVote = false
  const reader = new ReplyReader()
  let unsent: Uint8Array[] = [RAFT_CONN_TYPE]
  let conn: Conn | undefined
  let closed = false
  let usedAt = host.now()
  let cancel: Cancel | undefined

  function close(): void {
    if (closed) return
    closed = true
    cancel?.()
    conn?.destroy()
    owner.onClose()
    for (const { id } of waiting.splice(0)) owner.lost(id)
  }

  /** Uses one timer for the oldest request instead of one per request. */
  function checkTimeout(): void {
    const oldest = waiting[0]
    const until = oldest === undefined ? usedAt + IDLE_TIMEOUT_MS : oldest.sentAt + RESPONSE_TIMEOUT_MS
    if (host.now() >= until) close()
    else cancel = host.wake(until, checkTimeout)
  }

  function onResponse(response: RaftResponse): void {
    const { id, after, sentAt } = waiting.shift()!
    if (!response.ok) owner.lost(id)
    else if (after === undefined) owner.onResponse(id, response.body, host.now() - sentAt)
    else if (confirmsPreVote(response.body)) {
      supportsPreVote = true
      send(id, after)
    } else owner.lost(id, true)
  }

  function send(id: number, body: RaftRequest, encoded?: Uint8Array): void {
    if (closed) {
      owner.lost(id)
      return
    }
    usedAt = host.now()
    let outgoing = body
    if (body.type === 'pre-vote' && !supportsPreVote) {
      outgoing = PRE_VOTE_PROBE
      waiting.push({ id, type: outgoing.type, sentAt: usedAt, after: body })
    } else waiting.push({ id, type: body.type, sentAt: usedAt })
    const bytes = encoded ?? encodeRequest(outgoing)
    if (conn === undefined) unsent.push(bytes)
    else conn.write(bytes)
  }

  host
    .dial(parseHostPort(address), RESPONSE_TIMEOUT_MS)
    .then((opened) => {
      if (closed) {
        opened.destroy()
        return
      }
      conn = opened
      conn.open({
        data(chunk) {
          try {
            reader.push(chunk, () => waiting[0]?.type, onResponse)
          } catch (error) {
            if (!(error instanceof MsgpackError)) throw error
            close()
          }
        },
        end: close,
        close,
      })
      conn.cork()
      for (const bytes of unsent) conn.write(bytes)
      conn.uncork()
      unsent = []
      checkTimeout()
    })
    .catch(close)

  return { send, close }
}
