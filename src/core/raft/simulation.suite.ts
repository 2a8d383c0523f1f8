/**
 * Deterministic simulation of a cluster of Raft cores: virtual time, disks that can lose an unfinished write, and a
 * network that drops, delays, duplicates and reorders messages. It acts as the driver, performs the effects and reports
 * every event to the checker in invariants.suite.ts. It implements no Raft rules itself.
 */
import assert from 'node:assert/strict'
import type { Random } from '../../base/random.ts'
import type { Index, ServerId } from '../../base/text/units.ts'
import { TimerQueue } from '../../base/time/timer-queue.ts'
import { Invariants } from './invariants.suite.ts'
import {
  type ConfigurationCodec,
  type Entry,
  type HardState,
  NO_HARD_STATE,
  type RaftEffect,
  type RaftInput,
  type RaftReply,
  type RaftRequest,
  type RaftTiming,
  type Role,
  type Server,
  type SnapshotMeta,
} from './messages.ts'
import { makeRaft, type Raft } from './raft.ts'

export const TIMING: RaftTiming = {
  heartbeatTimeoutMs: 1000,
  electionTimeoutMs: 1000,
  leaderLeaseTimeoutMs: 500,
  commitTimeoutMs: 50,
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()
export const codec: ConfigurationCodec = {
  encode: (configuration) => encoder.encode(JSON.stringify(configuration)),
  decode: (_type, data) => JSON.parse(decoder.decode(data)),
}

export const bytes = (text: string): Uint8Array => encoder.encode(text)
export const text = (data: Uint8Array): string => decoder.decode(data)

export const serverOf = (n: number, suffrage: Server['suffrage'] = 'voter'): Server => ({
  id: `s${n}`,
  address: `10.0.0.${n}:8300`,
  suffrage,
})

/** A minimal state machine: the applied index and a digest of all applied entries. */
export interface State {
  index: Index
  digest: number
}

export function applyTo(state: State, entry: Entry): State {
  let digest = state.digest ^ (entry.term * 31 + entry.index)
  for (const byte of entry.data) digest = Math.imul(digest ^ byte, 0x01000193)
  return { index: entry.index, digest: digest >>> 0 }
}

interface Disk {
  hardState: HardState
  entries: Entry[]
  /** The last index, which is retained when all entries are compacted. */
  lastIndex: Index
  snapshot: { meta: SnapshotMeta; state: State } | null
  /** Makes every write fail. */
  full: boolean
  /** Maximum duration of a write. */
  delayMs: number
}

type Persist = Extract<RaftEffect, { kind: 'persist' }>
type Send = Extract<RaftEffect, { kind: 'send' }>

export class Node {
  readonly server: Server
  readonly disk: Disk = {
    hardState: NO_HARD_STATE,
    entries: [],
    lastIndex: 0,
    snapshot: null,
    full: false,
    delayMs: 3,
  }
  /** null while the server is down. */
  raft: Raft | null = null
  /** Incremented on each start and crash. Events for an earlier incarnation are dropped. */
  incarnation = 0
  role: Role = 'follower'
  state: State = { index: 0, digest: 0 }
  /** The highest index emitted in a `commit` effect. */
  committed: Index = 0
  preVote = false
  /** False simulates an older version, which closes the connection on a pre-vote. */
  supportsPreVote = true
  writing: Persist | null = null
  /** The disk has changed since the invariants were last checked. */
  written = false
  /** Committed entries that are not yet applied. */
  applying: Entry[] = []
  flushing = false
  armed = Number.POSITIVE_INFINITY
  /** Received requests that await a response, with their senders. */
  readonly inbound = new Map<number, { from: Node; fromLife: number; id: number }>()
  readonly outbound = new Set<number>()
  requests = 0

  constructor(server: Server) {
    this.server = server
  }
}

/** A request without a response counts as lost after this long. */
const REPLY_TIMEOUT_MS = 1500
const READ_ENTRIES_MAX = 50

export interface Network {
  loss: number
  duplicates: number
  delayMsMin: number
  delayMsMax: number
}

export class Simulation {
  readonly random: Random
  readonly nodes: Node[] = []
  readonly invariants = new Invariants()
  readonly network: Network = { loss: 0, duplicates: 0, delayMsMin: 1, delayMsMax: 5 }
  /** Hook that receives every effect. */
  watch: (node: Node, effect: RaftEffect) => void = () => {}
  /** Blocked links, as "from>to". */
  readonly cut = new Set<string>()
  trailingLogs = 8
  now = 0
  steps = 0
  private readonly timers = new TimerQueue<() => void>()
  private tickets = 0

  constructor(random: Random, size: number) {
    this.random = random
    for (let n = 1; n <= size; n++) this.nodes.push(new Node(serverOf(n)))
  }

  node(id: ServerId): Node {
    const node = this.nodes.find((each) => each.server.id === id)
    assert(node !== undefined, `no server ${id}`)
    return node
  }

  // Time.

  after(delayMs: number, run: () => void): void {
    this.timers.add(this.now + delayMs, run)
  }

  /** Advances time by `ms` and runs the timers that fall due. */
  run(ms: number): void {
    const until = this.now + ms
    for (let at = this.timers.next(); at !== undefined && at <= until; at = this.timers.next()) {
      this.now = at
      this.timers.takeDue(at)!()
    }
    this.now = until
  }

  /**
   * Runs until `done` returns true, for at most `ms`.
   * @returns false on timeout
   */
  runUntil(done: () => boolean, ms: number): boolean {
    const until = this.now + ms
    while (!done()) {
      if (this.now >= until) return false
      this.run(5)
    }
    return true
  }

  // Servers.

  start(node: Node): void {
    const { disk } = node
    node.incarnation++
    node.state = disk.snapshot?.state ?? { index: 0, digest: 0 }
    node.committed = node.state.index
    node.role = 'follower'
    node.writing = null
    node.armed = Number.POSITIVE_INFINITY
    node.flushing = false
    node.applying = []
    node.raft = makeRaft({
      id: node.server.id,
      address: node.server.address,
      timing: TIMING,
      random: this.random,
      preVote: node.preVote,
      trailingLogs: this.trailingLogs,
      appendEntriesMax: 8,
      logCache: { bytes: 200, unreplicatedBytes: 600 },
      codec,
      saved: { hardState: disk.hardState, snapshot: disk.snapshot?.meta ?? null, entries: disk.entries.slice() },
      now: this.now,
    })
    this.invariants.started(node)
    this.arm(node)
  }

  /** Simulates a power loss. A write in progress may or may not reach the disk. */
  crash(node: Node): void {
    if (node.writing !== null && !node.disk.full && this.random.float() < 0.5) this.write(node, node.writing)
    node.writing = null
    node.raft = null
    node.incarnation++
    node.role = 'follower'
    node.inbound.clear()
    node.outbound.clear()
    this.invariants.stopped(node)
  }

  step(node: Node, input: RaftInput): void {
    if (node.raft === null) return
    this.steps++
    node.raft.step(this.now, input)
    if (node.flushing) return
    node.flushing = true
    this.schedule(node, 0, () => {
      node.flushing = false
      this.flush(node)
    })
  }

  bootstrap(servers: Server[]): void {
    for (const node of this.nodes) {
      if (!servers.some((server) => server.id === node.server.id)) continue
      this.step(node, { kind: 'bootstrap', configuration: { servers } })
    }
  }

  leader(): Node | undefined {
    let best: Node | undefined
    let bestTerm = -1
    for (const node of this.nodes) {
      if (node.raft === null || node.role !== 'leader') continue
      const { term } = node.raft.status(this.now)
      if (term > bestTerm) {
        best = node
        bestTerm = term
      }
    }
    return best
  }

  /** @returns the ticket, whose outcome `invariants` tracks, or -1 if the server is down */
  submit(node: Node, input: ClientRequest): number {
    if (node.raft === null) return -1
    const ticket = ++this.tickets
    this.invariants.requested(node, ticket, input)
    this.step(node, { ...input, ticket })
    return ticket
  }

  propose(node: Node, data: string): number {
    return this.submit(node, { kind: 'propose', data: bytes(data) })
  }

  snapshot(node: Node): void {
    if (node.raft === null) return
    const { committedConfiguration, committedConfigurationIndex } = node.raft.status(this.now)
    if (committedConfigurationIndex > node.state.index || node.state.index <= (node.disk.snapshot?.meta.index ?? 0)) {
      return
    }
    const meta: SnapshotMeta = {
      index: node.state.index,
      term: this.invariants.termOf(node.state.index),
      configuration: committedConfiguration,
      configurationIndex: committedConfigurationIndex,
    }
    node.disk.snapshot = { meta, state: node.state }
    this.step(node, { kind: 'snapshot-taken', meta })
  }

  // Performing effects.

  private schedule(node: Node, delayMs: number, run: () => void): void {
    const { incarnation } = node
    this.after(delayMs, () => {
      if (node.incarnation === incarnation) run()
    })
  }

  private flush(node: Node): void {
    for (;;) {
      const effects = node.raft?.take() ?? []
      if (effects.length === 0) break
      for (const effect of effects) {
        if (node.raft === null) return
        this.watch(node, effect)
        this.perform(node, effect)
      }
    }
    if (node.written && node.writing === null) {
      node.written = false
      this.invariants.idle(node)
    }
    this.arm(node)
  }

  private arm(node: Node): void {
    const at = node.raft?.wakeAt() ?? null
    if (at === null || at >= node.armed) return
    node.armed = at
    this.schedule(node, Math.max(0, at - this.now), () => {
      if (node.armed !== at) return
      node.armed = Number.POSITIVE_INFINITY
      this.step(node, { kind: 'tick' })
    })
  }

  private perform(node: Node, effect: RaftEffect): void {
    switch (effect.kind) {
      case 'persist':
        this.persist(node, effect)
        return
      case 'read':
        this.schedule(node, node.disk.delayMs, () => {
          const entries = node.disk.entries.filter(({ index }) => index >= effect.from && index <= effect.to)
          this.step(node, { kind: 'entries-read', id: effect.id, entries: entries.slice(0, READ_ENTRIES_MAX) })
        })
        return
      case 'send':
        this.send(node, effect)
        return
      case 'respond':
        this.answer(node, effect.id, effect.body)
        return
      case 'commit':
        assert.equal(effect.entries[0]?.index, node.committed + 1, 'commits must be contiguous')
        node.committed = effect.entries.at(-1)!.index
        this.invariants.committed(node, effect.entries)
        node.applying.push(...effect.entries)
        this.schedule(node, this.random.int(3), () => this.apply(node))
        return
      case 'restore':
        this.schedule(node, 5 + this.random.int(40), () => this.restore(node, effect.id, effect.meta))
        return
      case 'role':
        node.role = effect.role
        this.invariants.role(node, effect.role, effect.term)
        return
      case 'accepted':
        this.invariants.accepted(node, effect.ticket, effect.index, effect.term)
        return
      case 'refused':
        this.invariants.refused(effect.ticket, effect.why)
        return
      case 'resolved':
        this.invariants.resolved(node, effect.ticket)
        return
      case 'log':
        return
    }
  }

  private apply(node: Node): void {
    for (const entry of node.applying.splice(0)) {
      if (entry.index > node.state.index) node.state = applyTo(node.state, entry)
    }
    this.invariants.applied(node)
    this.step(node, { kind: 'applied', index: node.state.index })
  }

  private persist(node: Node, effect: Persist): void {
    assert.equal(node.writing, null, 'one write at a time')
    node.writing = effect
    this.schedule(node, this.random.float() * node.disk.delayMs, () => {
      node.writing = null
      if (node.disk.full) {
        this.step(node, { kind: 'persist-failed', write: effect.write, why: 'no space left on device' })
        return
      }
      this.write(node, effect)
      this.step(node, { kind: 'persisted', write: effect.write })
    })
  }

  private write(node: Node, { truncateFrom, entries, hardState, compactTo }: Persist): void {
    const { disk, server } = node
    let log = disk.entries
    if (truncateFrom !== null) {
      log = log.filter((entry) => entry.index < truncateFrom)
      disk.lastIndex = Math.min(disk.lastIndex, truncateFrom - 1)
    }
    for (const { index } of entries) assert.equal(index, ++disk.lastIndex, `${server.id} left a gap in its log`)
    log = log.concat(entries)
    if (hardState !== null) {
      assert(hardState.term >= disk.hardState.term, 'the durable term must not decrease')
      disk.hardState = hardState
    }
    disk.entries = compactTo === null ? log : log.filter((entry) => entry.index > compactTo)
    if (compactTo !== null) disk.lastIndex = Math.max(disk.lastIndex, compactTo)
    this.invariants.wrote(entries)
    node.written = true
  }

  private restore(node: Node, id: number, meta: SnapshotMeta): void {
    const ok = !node.disk.full && this.random.float() > 0.1
    if (ok) {
      const state = this.invariants.stateAt(meta.index)
      node.disk.snapshot = { meta, state }
      node.state = state
      node.committed = meta.index
    }
    this.step(node, { kind: 'restored', id, ok })
  }

  private send(node: Node, { id, peer, body }: Send): void {
    const to = this.node(peer)
    node.outbound.add(id)
    let message: RaftRequest = body
    if (body.type === 'append' && body.entries !== null) this.invariants.sent(body.entries)
    if (body.type === 'install') {
      // Like the real driver, send the newest snapshot even if the core does not know of it yet.
      const { index, term, configuration, configurationIndex } = node.disk.snapshot!.meta
      message = { ...body, lastIndex: index, lastTerm: term, configuration, configurationIndex }
    }
    if (body.type === 'pre-vote' && !to.supportsPreVote) {
      const fromIncarnation = node.incarnation
      this.deliver(node, to, () => {
        if (to.raft === null) return
        this.deliver(to, node, () => {
          if (node.incarnation !== fromIncarnation || !node.outbound.delete(id)) return
          this.step(node, { kind: 'lost', id, unknownType: true })
        })
      })
      this.schedule(node, REPLY_TIMEOUT_MS, () => {
        if (node.outbound.delete(id)) this.step(node, { kind: 'lost', id })
      })
      return
    }
    const fromIncarnation = node.incarnation
    const copies = this.random.float() < this.network.duplicates ? 2 : 1
    for (let copy = 0; copy < copies; copy++) {
      this.deliver(node, to, () => {
        if (to.raft === null) return
        const request = ++to.requests
        to.inbound.set(request, { from: node, fromLife: fromIncarnation, id })
        this.step(to, { kind: 'request', id: request, body: message })
      })
    }
    this.schedule(node, REPLY_TIMEOUT_MS, () => {
      if (node.outbound.delete(id)) this.step(node, { kind: 'lost', id })
    })
  }

  private answer(node: Node, request: number, body: RaftReply): void {
    const pending = node.inbound.get(request)
    assert(pending !== undefined, 'a request must get only one response')
    node.inbound.delete(request)
    const { from, fromLife: fromIncarnation, id } = pending
    this.deliver(node, from, () => {
      if (from.incarnation === fromIncarnation && from.outbound.delete(id)) this.step(from, { kind: 'reply', id, body })
    })
  }

  private deliver(from: Node, to: Node, arrive: () => void): void {
    const { loss, delayMsMin, delayMsMax } = this.network
    if (this.random.float() < loss) return
    const delayMs = delayMsMin + this.random.float() * (delayMsMax - delayMsMin)
    this.after(delayMs, () => {
      if (!this.cut.has(`${from.server.id}>${to.server.id}`)) arrive()
    })
  }
}

type Ticketed = Extract<RaftInput, { ticket: number }>
export type ClientRequest = Ticketed extends infer Input
  ? Input extends Ticketed
    ? Omit<Input, 'ticket'>
    : never
  : never
