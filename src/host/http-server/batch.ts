/**
 * Serves the HTTP/1 connections that have begun a request in this event loop tick. They are all read, then served, then
 * written to: alternating between system calls, TLS and handlers evicts each from the CPU's caches.
 */
import type { Socket } from 'node:net'

/** Maximum connections served before their responses are written, which bounds the delay of the first. */
const CORKED_CONNECTIONS_MAX = 32

export interface Batched {
  readonly socket: Socket
  /** Processes the buffered input. */
  advance(): void
}

let pending: Batched[] = []

export function advanceInBatch(connection: Batched): void {
  if (pending.push(connection) === 1) setImmediate(advanceBatch)
}

function advanceBatch(): void {
  const batch = pending
  pending = []
  for (let at = 0; at < batch.length; at += CORKED_CONNECTIONS_MAX) {
    const group = batch.slice(at, at + CORKED_CONNECTIONS_MAX)
    for (const connection of group) connection.socket.cork()
    for (const connection of group) connection.advance()
    for (const connection of group) connection.socket.uncork()
  }
}
