/**
 * Turns the monitor's decisions into batches of ordinary transactions. Each operation is a check-and-set on the row
 * that the decision was about, so it neither recreates a deleted check nor overwrites a newer one. A check has at most
 * one write in flight, and one queued behind it. A failed write is dropped: its owner decides again.
 *
 * Writes go in order, but every other batch is of those for which a renewal waits. Such a renewal occupies a connection
 * of its client, and behind a long queue all of them would, so that the client's other leases expired too.
 *
 * One conflict fails a whole batch. Its other writes are proposed again first, and without new ones, so each failure
 * leaves fewer. Otherwise a client that keeps rewriting its own checks could hold up the expiry of others for ever.
 */

import { assert } from '../../base/assert.ts'
import { countOf, isScannable } from '../../base/invariants.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import { serviceKey } from '../store/engine/tables.ts'
import { approximateBytes } from './definition.ts'
import type { Change, MonitorContext, Watched } from './messages.ts'
import { nodeOperations } from './node-probes.ts'

/** A batch then applies in about 2 ms. */
const BATCH_WRITES_MAX = 64
const BATCH_BYTES_MAX = 256 << 10
const BATCHES_MAX = 4
/** Enough to refill the pipeline. */
const QUEUED_TIMEOUTS_MAX = BATCHES_MAX * BATCH_WRITES_MAX

interface Write {
  watched: Watched
  change: Change
  /** The renewals that wait for it. */
  tickets: number[]
  /** Whether the end of a timer has caused it. */
  isTimeout: boolean
  /** Set in flight, if it must not be proposed again. */
  isCancelled?: true
}

/** The positions of the operations that failed, in which case none was applied; or that the proposal itself failed. */
export type WriteOutcome = readonly number[] | 'failed'

export class Writes {
  readonly #context: MonitorContext
  readonly #nextId: () => number
  readonly #queued = new Map<string, Write>()
  /** The queued writes that have tickets. */
  readonly #awaited = new Set<Write>()
  #isTurnOfAwaited = false
  #queuedTimeouts = 0
  readonly #inFlight = new Map<string, Write>()
  /** The write of each operation, by proposal. */
  readonly #batches = new Map<number, Write[]>()
  /** The queued writes that are left of each batch with a conflict. Each has taken over its batch's room. */
  readonly #remainders: Write[][] = []

  constructor(context: MonitorContext, nextId: () => number) {
    this.#context = context
    this.#nextId = nextId
  }

  isPending(key: string): boolean {
    return (this.#queued.size > 0 && this.#queued.has(key)) || (this.#inFlight.size > 0 && this.#inFlight.has(key))
  }

  /** Replaces the check's queued write, and inherits its renewals. */
  add(watched: Watched, change: Change, ticket?: number): void {
    const tickets = this.#queued.get(watched.key)?.tickets ?? []
    if (ticket !== undefined) tickets.push(ticket)
    this.#enqueue({ watched, change, tickets, isTimeout: false })
  }

  /** Other writes take none of this room, so they cannot keep a timeout out of the queue. */
  get hasRoomForTimeout(): boolean {
    return this.#queuedTimeouts < QUEUED_TIMEOUTS_MAX
  }

  /** Call only for a check without a pending write. */
  addTimeout(watched: Watched, change: Change): void {
    this.#enqueue({ watched, change, tickets: [], isTimeout: true })
  }

  /** Whether a changed row is the result of the write in flight. */
  explains(key: string, { Status, Output }: HealthCheck): boolean {
    const change = this.#inFlight.get(key)?.change
    return change?.kind === 'status' && change.status === Status && change.output === Output
  }

  /** Drops what has not been proposed yet, because someone else has written the check. */
  cancel(key: string): void {
    const proposed = this.#inFlight.get(key)
    if (proposed !== undefined) proposed.isCancelled = true
    const queued = this.#queued.get(key)
    if (queued === undefined) return
    this.#dequeue(queued)
    this.#answer(queued, 'retry')
  }

  /** Proposes what is queued, as far as there is room. */
  flush(): void {
    while (this.#remainders.length > 0)
      this.#proposeBatch(this.#remainders.shift()!.filter((write) => this.#queued.get(write.watched.key) === write))
    while (this.#queued.size > 0 && this.#batches.size < BATCHES_MAX) {
      this.#isTurnOfAwaited = !this.#isTurnOfAwaited
      if (this.#isTurnOfAwaited && this.#proposeBatch(this.#awaited)) continue
      this.#isTurnOfAwaited = false
      if (!this.#proposeBatch(this.#queued.values())) return
    }
  }

  settle(id: number, outcome: WriteOutcome): void {
    const batch = this.#batches.get(id) ?? []
    this.#batches.delete(id)
    const conflicts = new Set(outcome === 'failed' ? [] : outcome.map((at) => batch[at]))
    const remainder: Write[] = []
    for (const write of new Set(batch)) {
      const { key } = write.watched
      this.#inFlight.delete(key)
      if (outcome === 'failed') this.#answer(write, 'failed')
      else if (outcome.length === 0) {
        if (write.change.kind === 'deregister') this.#logDeregistration(write.watched)
        this.#answer(write, 'renewed')
      } else if (conflicts.has(write) || write.isCancelled || this.#queued.has(key)) this.#answer(write, 'retry')
      else remainder.push(write)
    }
    for (const write of remainder) this.#enqueue(write)
    if (remainder.length > 0) this.#remainders.push(remainder)
  }

  stop(): void {
    for (const write of [...this.#queued.values(), ...this.#inFlight.values()]) this.#answer(write, 'failed')
  }

  check(): void {
    const queued = this.#queued
    assert(this.#batches.size + this.#remainders.length <= BATCHES_MAX, 'a remainder takes the room of its batch')
    if (!isScannable(queued.size + this.#inFlight.size)) return
    const proposed = new Set([...this.#batches.values()].flat())
    assert(proposed.size === this.#inFlight.size, 'a write is in flight until the outcome of its batch')
    for (const write of proposed)
      assert(this.#inFlight.get(write.watched.key) === write, 'a check has at most one write in flight')
    for (const write of queued.values())
      assert(this.#awaited.has(write) === (write.tickets.length !== 0), 'a write that has renewals is awaited')
    for (const write of this.#awaited) assert(queued.get(write.watched.key) === write, 'an awaited write is queued')
    assert(this.#queuedTimeouts === countOf(queued.values(), ({ isTimeout }) => isTimeout), 'the timeouts are counted')
  }

  /** It takes the place of the check's queued write, if there is one. */
  #enqueue(write: Write): void {
    const replaced = this.#queued.get(write.watched.key)
    if (replaced !== undefined) this.#uncount(replaced)
    this.#queued.set(write.watched.key, write)
    if (write.tickets.length > 0) this.#awaited.add(write)
    if (write.isTimeout) this.#queuedTimeouts += 1
  }

  #dequeue(write: Write): void {
    this.#queued.delete(write.watched.key)
    this.#uncount(write)
  }

  #uncount(write: Write): void {
    this.#awaited.delete(write)
    if (write.isTimeout) this.#queuedTimeouts -= 1
  }

  #proposeBatch(queued: Iterable<Write>): boolean {
    const Ops: TxnOp[] = []
    const batch: Write[] = []
    let bytes = 0
    for (const write of queued) {
      const { key } = write.watched
      if (this.#inFlight.has(key)) continue
      this.#dequeue(write)
      const ops = this.#operations(write)
      if (ops.length === 0) {
        this.#answer(write, 'renewed')
        continue
      }
      this.#inFlight.set(key, write)
      for (const op of ops) {
        Ops.push(op)
        batch.push(write)
        bytes += bytesOf(op)
      }
      if (batch.length >= BATCH_WRITES_MAX || bytes >= BATCH_BYTES_MAX) break
    }
    if (batch.length === 0) return false
    const id = this.#nextId()
    this.#batches.set(id, batch)
    const body = { Datacenter: this.#context.settings.datacenter, Token: '', Ops }
    this.#context.emit({ kind: 'propose', id, command: { type: 'Txn', body } })
    return true
  }

  #operations({ watched: { check, ping }, change }: Write): TxnOp[] {
    if (ping !== undefined) return this.#context.state.read((txn) => nodeOperations(txn, check, ping, change))
    if (change.kind === 'status') {
      if (check.Status === change.status && check.Output === change.output) return []
      return [
        { ...NO_TXN_OP, Check: { Verb: 'cas', Check: { ...check, Status: change.status, Output: change.output } } },
      ]
    }
    const row = this.#context.state.read((txn) => txn.get('services', serviceKey(check.Node, check.ServiceID)))
    if (row === undefined) return []
    return [
      { ...NO_TXN_OP, Check: { Verb: 'delete-cas', Check: check } },
      { ...NO_TXN_OP, Service: { Verb: 'delete-cas', Node: row.Node, Service: row.Service } },
    ]
  }

  #answer({ tickets }: Write, outcome: 'renewed' | 'retry' | 'failed'): void {
    for (const ticket of tickets) this.#context.emit({ kind: 'answer', ticket, outcome })
  }

  #logDeregistration({ check: { Node, ServiceID, CheckID }, ping }: Watched): void {
    if (ping !== undefined)
      return this.#context.log('info', 'deregistered node whose pings have failed for node_reconnect_timeout', {
        node: Node,
      })
    const fields = { node: Node, service: ServiceID, check: CheckID }
    this.#context.log('info', 'deregistered service with critical health', fields)
  }
}

/** Walking the many fields of a check would cost nearly as much as applying it. */
const bytesOf = (op: TxnOp) => (op.Check ? JSON.stringify(op.Check.Check).length : approximateBytes(op))
