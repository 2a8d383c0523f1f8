/**
 * Serves the HTTP/1 connections that have begun a request in this event loop tick. They are all read, then served, then
 * written to: alternating between system calls, TLS and handlers evicts each from the CPU's caches.
 */

import type { Socket } from 'node:net'
import { threadClock } from '../clock.ts'
import { threadScheduler } from '../scheduler.ts'

/** Maximum connections served before their responses are written, which bounds the delay of the first. */
const CORKED_CONNECTIONS_MAX = 32

export interface Batched {
  readonly socket: Socket
  /** Processes the buffered input. */
  advance(): void
}

const pending: { connection: Batched; since: number }[] = []

export function advanceInBatch(connection: Batched): void {
  if (pending.push({ connection, since: threadClock.now() }) === 1) schedule()
}

const schedule = () => threadScheduler.defer('http', advanceGroup, pending[0]!.since)

function advanceGroup(): void {
  let count = 0
  try {
    do {
      const { connection } = pending[count++]!
      connection.socket.cork()
      connection.advance()
    } while (count < pending.length && count < CORKED_CONNECTIONS_MAX && threadScheduler.hasTime())
  } finally {
    const group = pending.splice(0, count)
    if (pending.length > 0) schedule()
    for (const { connection } of group) connection.socket.uncork()
  }
}
