/**
 * Drives one gossip pool: encodes and decodes packets (streams are in streams.ts), performs the core's effects on the
 * host, and settles pending requests. The protocol is in core/gossip, and the caller supplies the admission rules.
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { labelled } from '../../../base/metrics/metrics.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { shuffle } from '../../../base/random.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type MemberlistConfig, SERF } from '../../../core/gossip/config.ts'
import type { ConflictState } from '../../../core/gossip/conflict.ts'
import { firstIncarnation } from '../../../core/gossip/incarnation.ts'
import { base64 } from '../../../core/gossip/keyring.ts'
import { poolMember } from '../../../core/gossip/members.ts'
import type { PushPull } from '../../../core/gossip/messages.ts'
import type { GossipTarget } from '../../../core/gossip/nodes.ts'
import {
  type Candidate,
  type GossipAddress,
  GossipKeyring,
  type KeyOutcome,
  type KeyRequestParams,
  makeSerf,
  type QueryParams,
  type Serf,
  type SerfEffect,
  type SerfInput,
  type SerfMember,
} from '../../../core/gossip/serf.ts'
import type { JoinOrigin, SerfOptions } from '../../../core/gossip/serf-messages.ts'
import { type Driven, drive } from '../../../host/drive.ts'
import type { Cancel, Conn, Host, Listener, UdpPort } from '../../../host/host.ts'
import type { ClientRecord } from '../../../model/cluster/client-record.ts'
import type { Member } from '../../../serve/backend.ts'
import { isKeySize, SEAL_BYTES, seal } from '../../../wire/gossip/crypto.ts'
import { decodePacket, encodeMessage, encodePacket } from '../../../wire/gossip/gossip.ts'
import { gossipCodec } from '../../../wire/gossip/serf.ts'
import { poolMeters } from '../../telemetry/pool-meters.ts'
import { distinctAddresses, parseJoin, resolveJoin } from './addresses.ts'
import { bindBoth } from './bind.ts'
import type { PoolKeys } from './keyring.ts'
import type { ReportOtherCluster } from './other-clusters.ts'
import { Pings } from './pings.ts'
import type { GossipTunnel, MemberEvent, PoolName, QueryResults } from './pool.ts'
import type { SerfSnapshot } from './serf-snapshot.ts'
import { makeStreams } from './streams.ts'

/** Interval of the queue depth metrics, as in memberlist. */
const QUEUES_MS: Millis = 30_000

const NO_OUTCOME: KeyOutcome = { messages: {}, keys: {}, primaryKeys: {}, nodes: 0, error: '' }

export interface PoolDeps {
  host: Host
  /** The agent's role, which names the logger. */
  role: 'server' | 'client'
  pool: PoolName
  name: string
  bind: GossipAddress
  advertise: string
  tags: Record<string, string>
  unsyncedTag?: string | undefined
  memberlist: MemberlistConfig
  keyring: PoolKeys
  /** Persists the pool's members across restarts. */
  snapshot?: SerfSnapshot | undefined
  carryOver?: CarryOver | undefined
  reconnectTimeoutMs?: Millis
  tunnel?: GossipTunnel | undefined
  /** Whether a member may have this address. By default all are allowed. */
  allowed?: ((address: string) => boolean) | undefined
  verifyIncoming: boolean
  verifyOutgoing: boolean
  rejectionReason(candidates: readonly Candidate[], members: readonly SerfMember[]): string | undefined
  onMember(event: MemberEvent, member: SerfMember): void
  onUserEvent(name: string, payload: Uint8Array | null, time: number): void
  client?: SerfOptions['client']
  onIdentity?(record: ClientRecord): void
  onOtherCluster?: ReportOtherCluster
  onReadmitted?(): void
  onNameConflict?(state: ConflictState, other: GossipAddress): void
  /** Handles an incoming query. @param respond sends the response; call it once, before the query times out */
  onQuery?(name: string, payload: Uint8Array | null, respond: (payload: Uint8Array) => void): void
}

type Waiter = { done(joined: number): void; refused(error: Error): void; results?: QueryResults }
type Request = SerfInput extends infer Input
  ? Input extends { ticket: number }
    ? Omit<Input, 'ticket'>
    : never
  : never

/** @throws an error with Consul's message if the port cannot be bound; nothing is left open */
export async function openPool(deps: PoolDeps): Promise<GossipPool> {
  let pool: GossipPool | undefined
  // Whatever arrives before both sockets are bound is dropped.
  const accept = (conn: Conn) => (pool === undefined ? conn.destroy() : pool.acceptStream(conn))
  pool = new GossipPool(deps, await bindBoth(deps, (bytes, from) => pool?.receivePacket(bytes, from), accept))
  return pool
}

export class GossipPool {
  readonly port: number
  readonly #deps: PoolDeps
  readonly #sockets: { udp: UdpPort; tcp: Listener }
  readonly #logs: Record<'serf' | 'memberlist', Log>
  readonly #options: { keyring: GossipKeyring; verifyIncoming: boolean }
  readonly #meters: ReturnType<typeof poolMeters>
  readonly #streams: ReturnType<typeof makeStreams>
  readonly #serf: Serf
  readonly #driven: Driven<SerfInput>
  readonly #waiting = new Map<number, Waiter>()
  readonly #keyRequests = new Map<number, (outcome: KeyOutcome) => void>()
  #keysSaved: Promise<void> | undefined
  #pings: Pings | undefined
  /** After a restart, until `resume`: the previous program's members, and the streams that have arrived. */
  #held: { state: PushPull; streams: Conn[] } | undefined
  #nextId = 1
  #stopped = false
  #cancelQueues: Cancel = () => {}

  constructor(deps: PoolDeps, sockets: { udp: UdpPort; tcp: Listener }) {
    const { host, pool } = deps
    const log = host.log.named(deps.role)
    const metrics = labelled(host.metrics, { network: pool })
    this.port = sockets.udp.address.port
    this.#deps = deps
    this.#sockets = sockets
    this.#logs = { serf: log.named('serf').named(pool), memberlist: log.named('memberlist').named(pool) }
    this.#options = { keyring: new GossipKeyring(deps.keyring.keys), verifyIncoming: deps.verifyIncoming }
    this.#meters = poolMeters(metrics)
    this.#streams = makeStreams({
      host,
      tunnel: deps.tunnel,
      options: this.#options,
      sealingKey: () => this.#sealingKey(),
      meters: this.#meters,
      log: this.#logs.memberlist,
      timeoutMs: deps.memberlist.tcpTimeoutMs,
      dispatch: (input) => this.#driven.send(input),
      dispatchNow: (input) => this.#driven.sendNow(input),
      nextId: () => this.#nextId++,
    })
    const state = deps.carryOver?.keep(`gossip-${pool}`, () => this.#serf.save())
    const lastIncarnation = state?.nodes.find(({ Name }) => Name === deps.name)?.Incarnation ?? 0
    this.#serf = makeSerf({
      name: deps.name,
      address: { host: deps.advertise, port: this.port },
      tags: deps.tags,
      unsyncedTag: deps.unsyncedTag,
      client: deps.client,
      incarnation: Math.max(firstIncarnation(host.date()), lastIncarnation + 1),
      memberlist: deps.memberlist,
      // Losing a node name conflict would stop the server, so servers only log conflicts.
      serf: {
        ...SERF,
        resolveConflicts: deps.role === 'client',
        reconnectTimeoutMs: deps.reconnectTimeoutMs ?? SERF.reconnectTimeoutMs,
      },
      codec: gossipCodec,
      random: host.random,
      now: host.now(),
      rejectionReason: deps.rejectionReason,
      keyring: this.#options.keyring,
      encryptionOverhead: () => (this.#sealingKey() === undefined ? 0 : SEAL_BYTES),
      allowed: deps.allowed,
      clocks: deps.snapshot?.clocks,
      metrics,
      gossiped: (startedAt) => this.#meters.gossip.add(host.now() - startedAt),
    })
    // Run timers after pending packets, so that a busy process does not mark other members as suspect because of its
    // own delay.
    const wake: Host['wake'] = (at, run) => host.wake(at, () => host.soon(run))
    this.#driven = drive(this.#serf, { ...host, wake }, (effect) => this.#perform(effect))
    this.#driven.flush()
    this.#measureQueues()
    if (state === undefined) return
    this.#held = { state, streams: [] }
    sockets.udp.pause?.()
  }

  /** Keeps the others from marking this member as failed while its next program starts, or withdraws that. */
  async announceRestart(isRestarting: boolean): Promise<void> {
    await this.#submit({ kind: 'announce-restart', isRestarting })
  }

  /** See `Pools.resume`. */
  async resume(): Promise<void> {
    if (this.#held === undefined) return
    const { state, streams } = this.#held
    await this.#submit({ kind: 'restore', state })
    this.#held = undefined
    this.#sockets.udp.resume?.()
    for (const conn of streams) this.acceptStream(conn)
    this.rejoin()
  }

  get serf(): Pick<
    Serf,
    | 'members'
    | 'roster'
    | 'member'
    | 'coordinate'
    | 'coordinateOf'
    | 'stats'
    | 'isStranded'
    | 'clusterId'
    | 'unsyncedTagRoom'
  > {
    return this.#serf
  }

  members(): Member[] {
    return this.#serf.members().map(poolMember)
  }

  /** The primary encryption key; undefined if gossip is unencrypted. */
  key(): Uint8Array | undefined {
    return this.#options.keyring.keys[0]
  }

  /** The keyring in base64, the primary key first. */
  keyTexts(): string[] {
    return this.#options.keyring.keys.map(base64)
  }

  /** Replaces the keyring of this member alone, and persists it. @param texts as from `keyTexts` */
  async setKeys(texts: readonly string[]): Promise<void> {
    const keys = texts.map((text) => Buffer.from(text, 'base64'))
    if (keys.length === 0 || !keys.every(({ length }) => isKeySize(length))) throw new Error('invalid gossip keyring')
    this.#options.keyring.replace(keys)
    await this.#deps.keyring.save(keys)
  }

  /**
   * @param addresses IP addresses or names, with optional ports; `MEMBER/` for a member behind the tunnel
   * @returns the number of nodes joined; rejects if there were none
   */
  async join(addresses: readonly string[], origin?: JoinOrigin): Promise<number> {
    const found = await Promise.all(addresses.map((text) => this.#resolve(text)))
    const unresolved = found.flatMap(({ problem }) => problem ?? [])
    for (const problem of unresolved) this.#logs.memberlist.warn(`memberlist: ${problem}`)
    const resolved = found.flatMap(({ at }) => at)
    return this.#submit({
      kind: 'join',
      // As in Consul, the count that an operator gets includes repetitions.
      addresses: origin === 'configuration' ? distinctAddresses(resolved) : resolved,
      unresolved,
      ignoreOldEvents: true,
      origin,
    })
  }

  /** See `AddressWatch.needsLookups`. */
  get needsLookups(): boolean {
    return this.#serf.needsLookups
  }

  setJoinAddresses(addresses: readonly GossipAddress[], unresolved: readonly string[]): void {
    this.#driven.send({ kind: 'join-addresses', addresses, unresolved })
  }

  /** Leaves gracefully, and keeps gossiping until that has propagated. */
  async leave(): Promise<void> {
    await this.#deps.snapshot?.leave()
    await this.#submit({ kind: 'leave' })
  }

  async forceLeave(name: string, prune: boolean): Promise<void> {
    await this.#submit({ kind: 'force-leave', name, prune })
  }

  async fire(name: string, payload: Uint8Array | null, coalesce: boolean): Promise<void> {
    await this.#submit({ kind: 'user-event', name, payload, coalesce })
  }

  async setTags(tags: Record<string, string>): Promise<void> {
    await this.#submit({ kind: 'set-tags', tags })
  }

  setUnsyncedTag(text: string | undefined): void {
    this.#driven.send({ kind: 'set-unsynced-tag', text })
  }

  /** Queries all members that match the filters. Resolves when the query times out. */
  async query(params: QueryParams): Promise<QueryResults> {
    const results: QueryResults = { acks: [], responses: new Map() }
    await this.#submit({ kind: 'query', ...params }, results)
    return results
  }

  /** Changes or lists the keys of all members. */
  async keys(params: KeyRequestParams): Promise<KeyOutcome> {
    const outcome = await new Promise<KeyOutcome>((done) => {
      const ticket = this.#nextId++
      this.#keyRequests.set(ticket, done)
      this.#driven.send({ kind: 'keys', ticket, ...params })
    })
    // The others may respond before this agent has written its own keyring file.
    if (params.operation !== 'list') await this.#keysSaved
    return outcome
  }

  /** Tries the members known before a restart until one responds. */
  rejoin(): void {
    const previous = this.#deps.snapshot?.previous ?? []
    if (previous.length === 0 || this.#held !== undefined) return
    const known = previous.map(({ name, address }) => ({ name, text: address, address: parseJoin(address, this.port) }))
    this.#driven.send({ kind: 'rejoin', previous: shuffle(known, this.#deps.host.random) })
  }

  /** See `ClusterBoundary.recheck`. */
  recheck(name: string): void {
    this.#driven.send({ kind: 'recheck', name })
  }

  /** Contacts the servers now. */
  reconnect(): void {
    this.#driven.send({ kind: 'reconnect' })
  }

  /** Handles a packet from the pool's port, or one that arrived elsewhere. */
  receivePacket(bytes: Uint8Array, from: GossipAddress): void {
    if (this.#stopped) return
    const { messages, errors } = decodePacket(bytes, this.#options)
    this.#meters.packetIn.add(bytes.length)
    if (errors.length > 0) this.#meters.decodeError.add(errors.length)
    for (const error of errors) this.#logs.memberlist.error(`memberlist: ${error} from=${from.host}:${from.port}`)
    this.#pings?.receive(messages)
    if (messages.length > 0) this.#driven.send({ kind: 'packet', from, messages })
  }

  /** Pings a member from this pool's own UDP port, which is the one that firewalls let through. See `Pings`. */
  ping(to: GossipTarget, timeoutMs: Millis, replyTo?: GossipTarget): Promise<boolean> {
    this.#pings ??= new Pings(this.#deps.host, (message, to) => {
      if (!this.#stopped) this.#perform({ kind: 'send', to, parts: [encodeMessage(message)], crc: false })
    })
    return this.#pings.ping(to, timeoutMs, replyTo)
  }

  /** What it takes to exchange messages with the members. */
  encryption(): { key: Uint8Array | undefined; keyring: GossipKeyring; verifyIncoming: boolean } {
    return { ...this.#options, key: this.#sealingKey() }
  }

  /** Like `receivePacket`, for a stream. */
  acceptStream(conn: Conn): void {
    if (this.#held === undefined) this.#streams.accept(conn)
    else this.#held.streams.push(conn)
  }

  async stop(): Promise<void> {
    if (this.#stopped) return
    this.#stopped = true
    this.#deps.snapshot?.onClocks(this.#serf.clocks())
    if (this.#serf.member(this.#deps.name)?.status === 'alive') this.#logs.serf.warn('serf: Shutdown without a Leave')
    this.#driven.stop()
    this.#cancelQueues()
    this.#streams.stop()
    for (const { refused } of this.#waiting.values()) refused(new Error('the agent is shutting down'))
    this.#waiting.clear()
    for (const done of this.#keyRequests.values()) done({ ...NO_OUTCOME, error: 'the agent is shutting down' })
    this.#keyRequests.clear()
    await Promise.all([this.#sockets.udp.close(), this.#sockets.tcp.close(), this.#deps.snapshot?.stop()])
  }

  #perform(effect: SerfEffect): void {
    const { host, tunnel, snapshot } = this.#deps
    // Record the Lamport clocks in the Serf snapshot on every effect except sends, which are frequent. Any clock change
    // is soon followed by another effect.
    if (effect.kind !== 'send') snapshot?.onClocks(this.#serf.clocks())
    switch (effect.kind) {
      case 'send': {
        const packet = encodePacket(effect.parts, { crc: effect.crc, compress: true })
        const key = this.#sealingKey()
        const sent = key === undefined ? packet : seal(key, host.random.bytes(12), packet)
        this.#meters.packetOut.add(sent.length)
        if (tunnel?.carries(effect.to.name)) tunnel.send(effect.to.name, sent)
        else this.#sockets.udp.send(sent, effect.to)
        return
      }
      case 'open-stream':
        return this.#streams.request(effect)
      case 'answer-stream':
        return this.#streams.respond(effect.id, effect.message)
      case 'log':
        return this.#logs[effect.part][effect.level](effect.message, effect.fields)
      case 'member':
        this.#meters.member(effect.event)
        snapshot?.onMember(effect.event, effect.member)
        return this.#deps.onMember(effect.event, effect.member)
      case 'user-event':
        this.#meters.event(effect.name)
        return this.#deps.onUserEvent(effect.name, effect.payload, effect.time)
      case 'done':
        return this.#settle(effect.ticket)?.done(effect.joined)
      case 'refused':
        return this.#settle(effect.ticket)?.refused(new Error(effect.message))
      case 'keys':
        this.#keyRequests.get(effect.ticket)?.(effect.outcome)
        this.#keyRequests.delete(effect.ticket)
        return
      case 'keys-changed':
        this.#keysSaved = this.#deps.keyring.save(this.#options.keyring.keys).catch((error: unknown) => {
          this.#logs.serf.error('serf: Failed to write keyring file', { error: messageOf(error) })
        })
        return
      case 'readmitted':
        return this.#deps.onReadmitted?.()
      case 'identity':
        return this.#deps.onIdentity?.(effect.record)
      case 'changed-cluster':
        return snapshot?.forgetPrevious((name) => this.#serf.member(name) === undefined)
      case 'other-cluster': {
        const { name, host: address, port } = effect.agent
        return this.#deps.onOtherCluster?.(effect.clusterId, `${name} (${joinHostPort(address, port)})`)
      }
      case 'name-conflict':
        return this.#deps.onNameConflict?.(effect.state, effect.other)
      case 'query':
        this.#deps.onQuery?.(effect.query.Name, effect.query.Payload, (payload) => {
          this.#driven.send({ kind: 'respond', query: effect.query, payload })
        })
        return
      case 'query-ack':
        this.#waiting.get(effect.ticket)?.results?.acks.push(effect.from)
        return
      case 'query-response':
        this.#waiting.get(effect.ticket)?.results?.responses.set(effect.from, effect.payload)
        return
    }
  }

  async #resolve(text: string): ReturnType<typeof resolveJoin> {
    const { host, tunnel } = this.#deps
    const name = text.endsWith('/') ? text.slice(0, -1) : undefined
    return tunnel?.carries(name) ? { at: [{ host: name, port: this.port, name }] } : resolveJoin(host, text, this.port)
  }

  #settle(ticket: number) {
    const waiter = this.#waiting.get(ticket)
    this.#waiting.delete(ticket)
    return waiter
  }

  #submit(request: Request, results?: QueryResults): Promise<number> {
    if (this.#stopped) return Promise.reject(new Error('the agent is shutting down'))
    return new Promise((done, refused) => {
      const ticket = this.#nextId++
      this.#waiting.set(ticket, { done, refused, results })
      this.#driven.send({ ...request, ticket } as SerfInput)
    })
  }

  #sealingKey(): Uint8Array | undefined {
    return this.#deps.verifyOutgoing ? this.key() : undefined
  }

  #measureQueues(): void {
    const { host } = this.#deps
    this.#meters.queues((kind) => this.#serf.queued(kind))
    this.#cancelQueues = host.wake(host.now() + QUEUES_MS, () => this.#measureQueues())
  }
}
