/**
 * Memberlist: the pool's membership protocol. It wires together the node state machine (claims.ts), failure detection
 * (probe.ts) and state exchange (push-pull.ts), dispatches incoming messages to them, and gossips broadcasts. It has no
 * socket or clock. Serf, its delegate, supplies piggybacked messages and is notified of changes.
 *
 * Source: SWIM (Das, Gupta, Motivala 2002), Lifeguard (2018), docs/internals/memberlist.md.
 */

import { assert } from '../../base/assert.ts'
import { Awareness } from './awareness.ts'
import { Broadcasts, retransmitLimit } from './broadcasts.ts'
import { Claims } from './claims.ts'
import type { LogEffect, TransportEffect } from './effects.ts'
import type {
  Delegate,
  ExchangeDone,
  MemberlistContext,
  MemberlistOptions,
  PingDone,
  StreamDone,
} from './memberlist-context.ts'
import {
  type Alive,
  type Dead,
  NODE_ALIVE,
  type PacketMessage,
  type PushPull,
  type StreamMessage,
  type Suspect,
} from './messages.ts'
import { type MemberlistMeters, memberlistMeters } from './meters.ts'
import {
  type GossipAddress,
  type GossipTarget,
  isUp,
  LIVENESS,
  type Node,
  Nodes,
  type NodeTable,
  protocolMax,
  sameAddress,
  targetOf,
  wireState,
} from './nodes.ts'
import { Prober } from './probe.ts'
import { PushPullExchanger } from './push-pull.ts'
import type { GossipTimers, TimerCallback } from './timers.ts'

/** Overhead of each message in a compound packet, in bytes. */
const COMPOUND_COST = 2
const COMPOUND_HEADER = 2
const USER_TYPE = 8

export class Memberlist implements MemberlistContext {
  readonly options: MemberlistOptions
  readonly timers: GossipTimers
  readonly nodes: NodeTable
  readonly awareness: Awareness
  readonly meters: MemberlistMeters
  readonly claims: Claims
  readonly #out: TransportEffect[]
  readonly #delegate: Delegate
  readonly #queue: Broadcasts
  readonly #prober: Prober
  readonly #exchanges: PushPullExchanger
  readonly #streams = new Map<number, StreamDone>()
  #nextStream = 1
  #leaving = false
  #gossipTimer: TimerCallback | undefined
  #periodic = false
  readonly #gossipPhase: number

  constructor(options: MemberlistOptions, timers: GossipTimers, delegate: Delegate, out: TransportEffect[]) {
    this.options = options
    this.timers = timers
    this.#delegate = delegate
    this.#out = out
    this.nodes = options.nodes ?? new Nodes(options.random)
    this.awareness = new Awareness(options.config.awarenessMax)
    this.meters = memberlistMeters(options.metrics)
    this.#registerGauges()
    this.#queue = new Broadcasts(() => retransmitLimit(options.config.retransmitMult, this.nodes.upCount))
    this.claims = new Claims(this, delegate)
    this.#prober = new Prober(this, delegate)
    this.#exchanges = new PushPullExchanger(this, this.claims, delegate)
    this.#gossipPhase = timers.now + options.random.float() * options.config.gossipIntervalMs
  }

  #registerGauges(): void {
    const { metrics } = this.options
    metrics.gauge('memberlist.health.score', () => this.awareness.score)
    for (const state of LIVENESS) {
      const count = () => this.nodes.all().filter((node) => node.state === state).length
      metrics.gauge('memberlist.node.instances', count, { node_state: state })
    }
  }

  /** Makes this node a member of its own pool. */
  start(): void {
    this.claims.announce()
  }

  get hasOthers(): boolean {
    return this.nodes.all().some((node) => node.name !== this.options.name && isUp(node))
  }

  get queued(): number {
    return this.#queue.size
  }

  get isDisplaced(): boolean {
    return this.#exchanges.isDisplaced
  }

  get leaving(): boolean {
    return this.#leaving
  }

  receive(messages: readonly PacketMessage[], from: GossipAddress): void {
    if (this.#delegate.boundary?.shuns(from)) return
    for (const message of messages) {
      switch (message.type) {
        case 'ping':
        case 'indirectPing':
        case 'ackResp':
        case 'nackResp':
          this.#prober.receive(message, from)
          break
        case 'alive':
          if (this.options.allowed?.(from.host) === false) {
            this.log(
              'debug',
              `memberlist: Blocked alive message: ${from.host} is not allowed from=${from.host}:${from.port}`,
            )
            break
          }
          this.claims.alive(message, false)
          break
        case 'suspect':
          this.claims.suspect(message)
          break
        case 'dead':
          this.claims.dead(message)
          break
        case 'user':
          this.#delegate.user(message.body, from)
          break
      }
    }
    if (messages.some((message) => accuses(message, this.options.name))) this.#refuteTo(from)
  }

  /** Gossip may spend all transmissions of a refutation on members that are cut off, but the sender is reachable. */
  #refuteTo(address: GossipAddress): void {
    if (this.#leaving) return
    const sender = this.nodes.all().find((node) => isUp(node) && sameAddress(node.address, address))
    if (sender !== undefined) this.introduceTo(sender)
  }

  /** Broadcasts this node's changed tags. */
  update(): void {
    this.claims.announce()
  }

  /**
   * Broadcasts that this node leaves.
   * @param done called when the broadcast has finished, or at once if there are no other nodes
   */
  leave(done: () => void): void {
    this.#leaving = true
    const self = this.nodes.get(this.options.name)
    if (self === undefined || self.state === 'left' || !this.hasOthers) {
      if (self !== undefined) this.claims.markDead(self, { Incarnation: self.incarnation, From: self.name }, () => {})
      done()
      return
    }
    this.claims.markDead(self, { Incarnation: self.incarnation, From: self.name }, done)
  }

  /** Removes a node, and the news of it that is still to be sent. */
  forget(name: string): void {
    const node = this.nodes.get(name)
    if (node !== undefined) this.claims.forget(node)
    this.#queue.cancel(name)
  }

  join(to: GossipTarget, done: ExchangeDone): void {
    this.#exchanges.exchange(to, true, done)
  }

  /** A suspect node is saved as alive, since a merge adds no other. */
  save(): PushPull {
    const nodes = this.nodes
      .all()
      .filter(isUp)
      .map((node) => ({ ...wireState(node), State: NODE_ALIVE }))
    return { type: 'pushPull', Join: false, nodes, userState: this.#delegate.localState(false) }
  }

  restore(state: PushPull, done: () => void): void {
    this.#exchanges.merge(state, () => {
      // The others know all this, and two of them supply what has happened meanwhile.
      for (const { Name } of state.nodes) if (Name !== this.options.name) this.#queue.cancel(Name)
      for (const node of this.nodes.pick(2, ({ name }) => name !== this.options.name)) this.exchange(targetOf(node))
      done()
    })
  }

  /** A push/pull with a member, outside the schedule. */
  exchange(to: GossipTarget, done: ExchangeDone = () => {}): void {
    this.#exchanges.exchange(to, false, done)
  }

  handleStream(id: number, from: GossipAddress, message: StreamMessage): void {
    const respond = (response: StreamMessage | null) => this.#out.push({ kind: 'answer-stream', id, message: response })
    switch (message.type) {
      case 'pushPull':
        this.#exchanges.serve(message, respond, (error, refusal) => {
          if (error === '' || refusal !== undefined) return
          this.log('error', 'memberlist: Failed push/pull merge', { error, from: `${from.host}:${from.port}` })
        })
        return
      case 'ping':
        if (message.Node !== '' && message.Node !== this.options.name) {
          this.log('warn', `memberlist: Got ping for unexpected node ${message.Node}`)
          respond(null)
          return
        }
        respond(this.#prober.ackOnStream(message, from))
        return
      case 'user':
        respond(null)
        this.#delegate.user(message.body, from)
        return
      case 'ackResp':
      case 'err':
        respond(null)
        return
    }
  }

  reply(id: number, message: StreamMessage | null, error: string): void {
    const done = this.#streams.get(id)
    this.#streams.delete(id)
    done?.(message, error)
  }

  openStream(to: GossipTarget, message: StreamMessage, timeoutMs: number, done: StreamDone): void {
    const id = this.#nextStream++
    this.#streams.set(id, done)
    this.#out.push({ kind: 'open-stream', id, to, message, oneWay: false, timeoutMs })
  }

  /** Sends a message with as many piggybacked broadcasts as fit. */
  send(to: GossipTarget, message: PacketMessage): void {
    const first = this.options.codec.encode(message)
    const budget = this.options.config.udpBytesMax - first.length - COMPOUND_HEADER - this.options.encryptionOverhead()
    this.#out.push({ kind: 'send', to, parts: [first, ...this.#takeBroadcasts(budget)], crc: false })
  }

  sendAlone(to: GossipTarget, message: PacketMessage): void {
    this.#out.push({ kind: 'send', to, parts: [this.options.codec.encode(message)], crc: false })
  }

  /** Sends exactly these messages to a known node. */
  sendTo(node: Node, messages: readonly PacketMessage[]): void {
    const parts = messages.map((message) => this.options.codec.encode(message))
    this.#out.push({ kind: 'send', to: targetOf(node), parts, crc: protocolMax(node) >= 5 })
  }

  /** Sends a user message directly to an address. */
  sendUser(to: GossipTarget, body: Uint8Array): void {
    this.#out.push({ kind: 'send', to, parts: [userMessage(body)], crc: false })
  }

  /** Schedules a gossip round for the next interval, because there are broadcasts to send. */
  scheduleGossip(): void {
    if (this.#gossipTimer !== undefined || this.nodes.size < 2) return
    const { gossipIntervalMs } = this.options.config
    if (gossipIntervalMs <= 0) return
    // The epsilon treats a tick that is due within rounding error as already past.
    const ticks = Math.floor((this.timers.now - this.#gossipPhase) / gossipIntervalMs + 1e-6) + 1
    const wait = this.#gossipPhase + ticks * gossipIntervalMs - this.timers.now
    this.#gossipTimer = this.timers.after(wait, () => {
      this.#gossipTimer = undefined
      if (this.#gossip()) this.scheduleGossip()
      this.options.gossiped?.(this.timers.now)
    })
  }

  /** An extra round, for a broadcast whose responses a caller waits for. */
  gossipNow(): void {
    if (this.options.config.gossipIntervalMs > 0) this.#gossip()
  }

  introduceTo(node: Node): void {
    this.sendTo(node, [this.claims.currentAlive()])
  }

  introduceToAll(members: readonly { name: string }[]): void {
    for (const { name } of members) {
      const node = this.nodes.get(name)
      if (node !== undefined && isUp(node) && name !== this.options.name) this.introduceTo(node)
    }
  }

  /** Sends another node's present address and tags directly to these members. */
  relayToAll({ incarnation, name, address, meta, vsn }: Node, members: readonly { name: string }[]): void {
    const where = { Node: name, Addr: address.host, Port: address.port }
    for (const member of members) {
      const to = this.nodes.get(member.name)
      if (to === undefined || !isUp(to) || to.name === name || to.name === this.options.name) continue
      this.sendTo(to, [{ type: 'alive', Incarnation: incarnation, ...where, Meta: meta, Vsn: vsn }])
    }
  }

  /** Nobody confirms a suspicion once the others have the node as dead, so a peer is asked whether that news was lost. */
  onProbeFailed(node: Node): void {
    this.claims.suspect({ type: 'suspect', Incarnation: node.incarnation, Node: node.name, From: this.options.name })
    const timer = node.suspicion?.timer
    timer?.onProbeFailed(this.timers.now)
    if (!timer?.isOverdue) return
    const [peer] = this.nodes.pick(1, ({ name, state }) => name !== this.options.name && state === 'alive')
    if (peer !== undefined) this.exchange(targetOf(peer))
  }

  confirmFailure(node: Node, done: (hasFailed: boolean) => void): void {
    this.#prober.confirm(node, done)
  }

  /** See `Prober.ping`. */
  ping(to: GossipTarget, done: PingDone): void {
    this.#prober.ping(to, done)
  }

  pingOnStream(to: GossipTarget, done: PingDone): void {
    this.#prober.pingOnStream(to, done)
  }

  /** Removes the other nodes that died or left a while ago. */
  reapOld(): void {
    const { now } = this.timers
    const { name, config } = this.options
    this.nodes.reap(now, (node) => node.name !== name && now - node.since > config.gossipToTheDeadMs)
  }

  log(level: LogEffect['level'], message: string, fields: LogEffect['fields'] = {}): void {
    this.#out.push({ kind: 'log', part: 'memberlist', level, message, fields })
  }

  check(): void {
    this.nodes.check?.()
    this.claims.check()
    this.#prober.check()
    this.#queue.check()
    const timer = this.#gossipTimer
    assert(timer === undefined || this.timers.isPending(timer), 'a planned round of gossip has a timer')
    assert(this.#periodic || this.nodes.upCount < 2, 'probing and push/pull run once another node is known')
  }

  // ---- dissemination

  /** @returns whether broadcasts may remain for the next round */
  #gossip(): boolean {
    const { config } = this.options
    const { now } = this.timers
    const targets = this.nodes.pick(
      config.gossipNodes,
      (node) =>
        node.name !== this.options.name &&
        (isUp(node) || (node.state === 'dead' && now - node.since <= config.gossipToTheDeadMs)),
    )
    const budget = config.udpBytesMax - COMPOUND_HEADER - this.options.encryptionOverhead()
    for (const node of targets) {
      const parts = this.#takeBroadcasts(budget)
      if (parts.length === 0) return false
      this.#out.push({ kind: 'send', to: targetOf(node), parts, crc: protocolMax(node) >= 5 })
    }
    return true
  }

  #takeBroadcasts(budget: number): Uint8Array[] {
    const parts = this.#queue.take(COMPOUND_COST, budget)
    for (const part of parts) budget -= part.length + COMPOUND_COST
    if (budget > COMPOUND_COST + 1) {
      for (const body of this.#delegate.broadcasts(COMPOUND_COST + 1, budget)) parts.push(userMessage(body))
    }
    return parts
  }

  /**
   * Queues a broadcast.
   * @param done called when the retransmit limit is reached or the message is replaced
   */
  broadcast(message: Alive | Suspect | Dead, done?: () => void): void {
    this.#queue.queue({ subject: message.Node, bytes: this.options.codec.encode(message), done })
    this.scheduleGossip()
  }

  /** Starts probing and push/pull once another node is known. */
  startPeriodicTasks(): void {
    if (this.#periodic) return
    this.#periodic = true
    this.#prober.start()
    this.#exchanges.start()
  }
}

function accuses(message: PacketMessage, name: string): boolean {
  return (message.type === 'suspect' || message.type === 'dead') && message.Node === name
}

function userMessage(body: Uint8Array): Uint8Array {
  const out = new Uint8Array(1 + body.length)
  out[0] = USER_TYPE
  out.set(body, 1)
  return out
}
