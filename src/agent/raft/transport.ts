/**
 * Raft's messages between servers, over connections that begin with byte 1 (docs/internals/raft.md): what the core wants sent
 * goes out (raft/channel.ts, send-snapshot.ts), and comes back as `reply` or `lost`; what peers ask goes in, and the
 * core's answers go back (raft/answers.ts). Heartbeats have a connection of their own, so that no append holds them up;
 * appends are pipelined; a snapshot has a connection for itself.
 */
import { messageOf } from '../../base/message-of.ts'
import type { ServerId } from '../../base/units.ts'
import type { InstallRequest, RaftEffect, RaftReply, RaftRequest } from '../../core/raft/messages.ts'
import type { Conn, ConnHandler, Host } from '../../host/host.ts'
import { encodeRequest } from '../../wire/raft/raft.ts'
import { parseHostPort } from '../rpc/pool.ts'
import { type PeerMeters, peerMeters } from '../telemetry/raft-meters.ts'
import { type AnswersParts, makeAnswers, type RaftEnd } from './answers.ts'
import { type Channel, makeChannel } from './channel.ts'
import type { Restore, SnapshotSource } from './install.ts'
import { paced, sendSnapshot } from './send-snapshot.ts'

type Send = Extract<RaftEffect, { kind: 'send' }>

export interface Transport {
  start(end: RaftEnd): void
  send(effect: Send): void
  answer(id: number, body: RaftReply): void
  restore(restore: Restore): void
  /** Takes over a connection that a peer opened. */
  accept(conn: Conn): ConnHandler
  stop(): void
}

export interface TransportParts extends AnswersParts {
  host: Pick<Host, 'now' | 'wake' | 'dial' | 'metrics'>
  source: SnapshotSource
  /** Where a server is now, as far as gossip knows: the log tells where it was when it joined. */
  addressOf(id: ServerId): string | undefined
}

export function makeTransport({ host, source, sink, addressOf, log }: TransportParts): Transport {
  let end: RaftEnd | undefined
  let stopped = false
  const channels = new Map<string, Channel>()
  /** Those that carry a snapshot away. */
  const sending = new Set<Conn>()
  /** The append that was written last, and its bytes: the same goes to every follower that keeps pace. */
  let written: { body: RaftRequest; bytes: Uint8Array } | undefined
  /** Appends with entries in them: the leader has writes to spread. */
  let appends = 0
  const answers = makeAnswers({ host, sink, log }, () => end!)
  const meters = new Map<ServerId, PeerMeters>()

  const lost = (id: number, unknownType = false): void => {
    if (!stopped) end?.tell({ kind: 'lost', id, unknownType })
  }

  function meterOf(peer: ServerId): PeerMeters {
    let found = meters.get(peer)
    if (found === undefined) {
      found = peerMeters(host.metrics, peer)
      meters.set(peer, found)
    }
    return found
  }

  function channel(peer: ServerId, address: string, kind: 'heartbeat' | 'append'): Channel {
    const key = `${kind} ${address}`
    let found = channels.get(key)
    if (found === undefined) {
      const meter = meterOf(peer)
      found = makeChannel(host, address, {
        answered(id, body, tookMs) {
          meter.answered(body, kind === 'heartbeat', tookMs)
          end?.tell({ kind: 'reply', id, body })
        },
        lost,
        over: () => channels.delete(key),
      })
      channels.set(key, found)
    }
    return found
  }

  async function install(id: number, peer: ServerId, address: string, body: InstallRequest): Promise<void> {
    const began = host.now()
    const snapshot = await source.open(body.lastIndex)
    if (snapshot === null) return lost(id)
    try {
      // A server that was stopped meanwhile says nothing more.
      if (stopped) return
      const conn = await host.dial(parseHostPort(address))
      if (stopped) return conn.destroy()
      sending.add(conn)
      const chunks = paced(host, snapshot.chunks(), () => appends)
      try {
        const reply = await sendSnapshot(host, conn, { ...body, size: snapshot.size }, chunks)
        meterOf(peer).installed.add(host.now() - began)
        if (!stopped) end?.tell({ kind: 'reply', id, body: reply })
      } finally {
        sending.delete(conn)
        conn.destroy()
      }
    } finally {
      snapshot.release()
    }
  }

  return {
    start(given) {
      end = given
    },

    send({ id, peer, address: logged, body, heartbeat }) {
      const address = addressOf(peer) ?? logged
      switch (body.type) {
        case 'append':
          if (heartbeat) {
            channel(peer, address, 'heartbeat').send(id, body)
            return
          }
          if (body.entries !== null && body.entries.length > 0) {
            appends++
            meterOf(peer).entries.add(body.entries.length)
          }
          if (written?.body !== body) written = { body, bytes: encodeRequest(body) }
          channel(peer, address, 'append').send(id, body, written.bytes)
          return
        case 'vote':
        case 'pre-vote':
        case 'timeout-now':
          channel(peer, address, 'heartbeat').send(id, body)
          return
        case 'install':
          install(id, peer, address, body).catch((error: unknown) => {
            log.debug('failed to send a snapshot', { peer: address, error: messageOf(error) })
            lost(id)
          })
          return
      }
    },

    answer: answers.answer,

    restore(restore) {
      if (!answers.restore(restore)) end?.tell({ kind: 'restored', id: restore.id, ok: false })
    },

    accept: answers.accept,

    stop() {
      stopped = true
      for (const each of channels.values()) each.close()
      for (const conn of sending) conn.destroy()
      answers.stop()
      source.stop()
    },
  }
}
