/**
 * The implementation behind serf.ts: dispatches inputs to Serf's components and collects their effects in order.
 * Source: docs/internals/serf.md.
 *
 * The states are those of each node (claims.ts) and of each member (roster.ts). Between two steps, both agree on who is
 * up.
 */

import { assert } from '../../base/assert.ts'
import type { Tick } from '../../base/core.ts'
import { isScannable } from '../../base/invariants.ts'
import type { Level } from '../../base/logging/log.ts'
import { NO_METRICS } from '../../base/metrics/metrics.ts'
import type { Instant } from '../../base/text/units.ts'
import type { Coordinate } from '../../model/catalog/coordinate.ts'
import { Affiliation } from './affiliation.ts'
import { retransmitLimit } from './broadcasts.ts'
import { Conflicts } from './conflict.ts'
import { CoordinateTracker } from './coordinate-tracker.ts'
import { Departures } from './departure.ts'
import type { TransportEffect } from './effects.ts'
import { EventRing, encodeUserEvent } from './events.ts'
import { Joiner } from './joiner.ts'
import { KeyManager } from './key-manager.ts'
import { LamportClock } from './lamport.ts'
import { Memberlist } from './memberlist.ts'
import type { PushPull } from './messages.ts'
import { type SerfMeters, serfMeters } from './meters.ts'
import { isUp } from './nodes.ts'
import { OwnTags } from './own-tags.ts'
import { Queries, type QueryParams } from './queries.ts'
import { Reconnector } from './reconnector.ts'
import { RESTARTING_TAG, withRestartingTag } from './restarting.ts'
import { isGone, type MemberEventKind, Roster, type SerfMember } from './roster.ts'
import { type BroadcastKind, SerfBroadcasts } from './serf-broadcasts.ts'
import { type PoolParts, SerfDelegate } from './serf-delegate.ts'
import type { Serf, SerfEffect, SerfInput, SerfOptions } from './serf-messages.ts'
import { SerfState } from './serf-state.ts'
import type { Clocks } from './snapshot.ts'
import { GossipTimers } from './timers.ts'

/** The client agents that get a report directly, and gossip it on. */
const RELAYS = 3

export class Pool implements Serf, PoolParts {
  readonly options: SerfOptions
  readonly #out: SerfEffect[] = []
  readonly #timers: GossipTimers
  readonly #clock = new LamportClock()
  readonly #events: EventRing
  readonly list: Memberlist
  readonly roster: Roster
  readonly queries: Queries
  readonly #keys: KeyManager
  readonly conflicts: Conflicts
  readonly departures: Departures
  readonly joiner: Joiner
  readonly reconnector: Reconnector
  readonly broadcasts: SerfBroadcasts
  readonly coordinates: CoordinateTracker
  readonly meters: SerfMeters
  readonly state: SerfState
  readonly affiliation: Affiliation
  readonly own: OwnTags

  constructor(options: SerfOptions) {
    this.options = options
    this.own = new OwnTags(options)
    const { codec, random, serf, metrics = NO_METRICS } = options
    const meters = serfMeters(metrics)
    this.meters = meters
    this.#timers = new GossipTimers(options.now)
    const { clocks = { member: 0, event: 0, query: 0 } } = options
    this.#events = new EventRing(serf.eventRing, clocks.event)
    this.coordinates = new CoordinateTracker(codec, random, meters, (level, message) => this.log(level, message))
    this.#clock.increment()
    this.#clock.witness(clocks.member)
    this.list = new Memberlist(
      {
        name: options.name,
        address: options.address,
        incarnation: options.incarnation,
        config: options.memberlist,
        codec,
        random,
        encryptionOverhead: options.encryptionOverhead ?? (() => 0),
        allowed: options.allowed,
        metrics,
        gossiped: options.gossiped,
      },
      this.#timers,
      new SerfDelegate(this),
      this.#out as TransportEffect[],
    )
    this.roster = new Roster({
      self: options.name,
      timers: this.#timers,
      clock: this.#clock,
      config: serf,
      flaps: meters.flaps,
      decodeTags: (meta) => codec.decodeTags(meta),
      isAlive: () => this.departures.isAlive,
      refute: () => this.reassert(),
      challenge: ({ name, addr: host, port }, LTime) =>
        this.list.sendUser({ host, port, name }, codec.encodeSerf({ type: 'leave', LTime, Node: name, Prune: false })),
      notify: (kind, member, note) => this.#emitMemberEvent(kind, member, note),
      warn: (message) => this.log('warn', message),
    })
    this.queries = new Queries({
      list: this.list,
      roster: this.roster,
      timers: this.#timers,
      codec,
      random,
      config: serf,
      keyring: options.keyring,
      meters,
      latest: clocks.query,
      tags: () => this.own.tags,
      broadcast: (bytes) => this.broadcasts.enqueue('query', bytes),
      onQuery: (query) => this.#out.push({ kind: 'query', query }),
      keysChanged: () => this.#out.push({ kind: 'keys-changed' }),
      log: (level, message) => this.log(level, message),
    })
    this.broadcasts = new SerfBroadcasts({
      transmits: () => retransmitLimit(options.memberlist.retransmitMult, this.list.nodes.upCount),
      sizeMax: () => Math.max(serf.queueMin, 2 * this.roster.size),
      onQueued: () => this.list.scheduleGossip(),
      sent: meters.sent,
    })
    this.#keys = new KeyManager({
      queries: this.queries,
      codec,
      nodes: () => this.list.nodes.upCount,
      warn: (message) => this.log('warn', message),
    })
    this.conflicts = new Conflicts({
      list: this.list,
      queries: this.queries,
      resolve: serf.resolveConflicts,
      log: (level, message) => this.log(level, message),
      report: (state, other) => {
        this.#out.push({ kind: 'name-conflict', state, other })
        if (state === 'kept') this.#out.push({ kind: 'readmitted' })
      },
    })
    this.departures = new Departures({
      name: options.name,
      timers: this.#timers,
      clock: this.#clock,
      config: serf,
      list: this.list,
      roster: this.roster,
      broadcast: (intent, onSent) => this.broadcasts.enqueue('intent', codec.encodeSerf(intent), onSent),
      warn: (message) => this.log('warn', message),
    })
    const shared = {
      timers: this.#timers,
      list: this.list,
      roster: this.roster,
      isAlive: () => this.departures.isAlive,
      log: (level: Level, message: string) => this.log(level, message),
    }
    this.joiner = new Joiner({ ...shared, name: options.name, announce: () => this.#broadcastJoin() })
    const isServer = options.tags.role === 'consul'
    this.reconnector = new Reconnector({
      ...shared,
      isServer,
      random,
      config: serf,
      joiner: this.joiner,
    })
    this.state = this.#makeState()
    this.affiliation = this.#makeAffiliation()
    this.list.start()
  }

  #makeAffiliation(): Affiliation {
    return new Affiliation({
      serf: this.options,
      list: this.list,
      roster: this.roster,
      joiner: this.joiner,
      discardNews: () => {
        this.broadcasts.clear()
        this.#events.clear()
      },
      reassert: () => this.reassert(),
      emit: (effect) => this.#out.push(effect),
    })
  }

  #makeState(): SerfState {
    return new SerfState({
      name: this.options.name,
      codec: this.options.codec,
      clock: this.#clock,
      queryClock: this.queries.ring.clock,
      events: this.#events,
      roster: this.roster,
      onDoubted: () => this.reassert(),
      onEvent: (event) => this.handleEvent(event),
      logError: (message) => this.log('error', message),
    })
  }

  step(now: Instant, input: SerfInput | Tick): void {
    this.#timers.now = now
    switch (input.kind) {
      case 'tick':
        // Timers fire only on ticks, so that after a pause queued acks are processed before probes time out.
        return this.#timers.run(now)
      case 'packet':
        return this.list.receive(input.messages, input.from)
      case 'stream-request':
        return this.list.handleStream(input.id, input.from, input.message)
      case 'stream-reply':
        return this.list.reply(input.id, input.message, '')
      case 'stream-failed':
        return this.list.reply(input.id, null, input.error)
      case 'join':
        return this.#join(input)
      case 'join-addresses':
        return this.affiliation.watch.replace(input)
      case 'rejoin':
        this.joiner.rejoin(input.previous)
        this.reconnector.schedulePings()
        return
      case 'announce-restart':
        this.#setTags(input.ticket, withRestartingTag(this.own.tags, input.isRestarting))
        // No round of gossip is left. Servers judge every agent's health, and every agent calls servers.
        this.list.introduceToAll(this.own.tags.role === 'consul' ? this.roster.all() : this.roster.servers())
        return
      case 'restore':
        return this.list.restore(input.state, () => this.#done(input.ticket))
      case 'reconnect':
        return this.reconnector.pingServers()
      case 'recheck':
        return this.affiliation.boundary.recheck(input.name)
      case 'leave':
        // A leave goes by name, and would remove the other agent.
        if (this.conflicts.isNameTaken) this.#done(input.ticket)
        else this.departures.leave(() => this.#done(input.ticket))
        return
      case 'force-leave':
        return this.departures.force(input.name, input.prune, () => this.#done(input.ticket))
      case 'user-event':
        return this.#fire(input)
      case 'query':
        return this.#sendQuery(input.ticket, input)
      case 'respond':
        this.queries.respond(input.query, input.payload)
        return
      case 'keys':
        this.#keys.request(input, (outcome) => this.#out.push({ kind: 'keys', ticket: input.ticket, outcome }))
        return this.list.gossipNow()
      case 'set-tags':
        return this.#setTags(input.ticket, withRestartingTag(input.tags, RESTARTING_TAG in this.own.tags))
      case 'set-unsynced-tag':
        this.own.unsyncedTag = input.text
        this.list.update()
        // The leader must learn of a sync's end before it acts on the report that preceded it.
        this.list.introduceToAll(this.roster.servers())
        if (input.text !== undefined) this.list.introduceToAll(this.#relays())
        return
    }
  }

  take(): SerfEffect[] {
    return this.#out.splice(0)
  }

  wakeAt(): Instant | null {
    return this.#timers.next()
  }

  check(): void {
    const { list, roster } = this
    list.check()
    roster.check()
    this.broadcasts.check()
    assert(roster.upCount === list.nodes.upCount, 'Serf and memberlist agree on the size of the pool')
    assert(!(list.leaving && this.departures.isAlive), 'memberlist leaves only after Serf has begun to')
    if (!isScannable(list.nodes.size)) return
    for (const node of list.nodes.all()) {
      const member = roster.get(node.name)
      const isMemberUp = member !== undefined && !isGone(member)
      assert(isMemberUp === isUp(node), 'a member is alive or leaving exactly while its node is up')
    }
  }

  members(): SerfMember[] {
    return this.roster.all()
  }

  /** In a small cluster, all transmissions of a broadcast may go to the servers, which this agent cannot reach. */
  #relays(): readonly { name: string }[] {
    const excluded = new Set([this.options.name, ...this.roster.servers().map(({ name }) => name)])
    return this.list.nodes.pick(RELAYS, ({ name, state }) => state === 'alive' && !excluded.has(name))
  }

  unsyncedTagRoom(): number {
    return this.own.unsyncedTagRoom(this.affiliation)
  }

  member(name: string): SerfMember | undefined {
    return this.roster.get(name)
  }

  get clusterId(): string {
    return this.affiliation.boundary.clusterId
  }

  get isStranded(): boolean {
    return this.affiliation.choice?.isStranded === true
  }

  get needsLookups(): boolean {
    return this.affiliation.watch.needsLookups
  }

  coordinate(): Coordinate {
    return this.coordinates.own
  }

  coordinateOf(name: string): Coordinate | undefined {
    return this.coordinates.of(name)
  }

  save(): PushPull {
    return this.list.save()
  }

  clocks(): Clocks {
    return { member: this.#clock.time - 1, event: this.#events.latest, query: this.queries.latest }
  }

  queued(kind: BroadcastKind | 'broadcast'): number {
    return kind === 'broadcast' ? this.list.queued : this.broadcasts.size(kind)
  }

  healthScore(): number {
    return this.list.awareness.score
  }

  stats(): Record<string, string> {
    return {
      coordinate_resets: String(this.coordinates.resets),
      encrypted: String((this.options.keyring?.keys.length ?? 0) > 0),
      event_queue: String(this.broadcasts.size('event')),
      event_time: String(this.#events.clock.time),
      failed: String(this.roster.count('failed')),
      health_score: String(this.healthScore()),
      intent_queue: String(this.broadcasts.size('intent')),
      left: String(this.roster.count('left')),
      member_time: String(this.#clock.time),
      members: String(this.roster.size),
      query_queue: String(this.broadcasts.size('query')),
      query_time: String(this.queries.ring.clock.time),
    }
  }

  // ---- commands

  #join({ ticket, origin = 'operator', ...request }: Extract<SerfInput, { kind: 'join' }>): void {
    this.affiliation.join(request, origin, (joined, message) => {
      this.#out.push(message === '' ? { kind: 'done', ticket, joined } : { kind: 'refused', ticket, message })
    })
  }

  #fire(input: Extract<SerfInput, { kind: 'user-event' }>): void {
    const { ticket, name, payload, coalesce } = input
    const LTime = this.#events.clock.time
    const message = { type: 'userEvent', LTime, Name: name, Payload: payload, CC: coalesce } as const
    const bytes = encodeUserEvent(message, this.options.codec, this.options.serf.userEventBytesMax)
    if (typeof bytes === 'string') {
      this.#out.push({ kind: 'refused', ticket, message: bytes })
      return
    }
    this.#events.clock.increment()
    this.handleEvent(message)
    this.broadcasts.enqueue('event', bytes)
    this.#done(ticket)
  }

  #sendQuery(ticket: number, params: QueryParams): void {
    const error = this.queries.send(params, {
      ack: (from) => this.#out.push({ kind: 'query-ack', ticket, from }),
      response: (from, payload) => this.#out.push({ kind: 'query-response', ticket, from, payload }),
      done: () => this.#done(ticket),
    })
    if (error !== '') this.#out.push({ kind: 'refused', ticket, message: error })
  }

  #setTags(ticket: number, tags: Record<string, string>): void {
    const message = this.own.set(tags)
    if (message !== undefined) {
      this.#out.push({ kind: 'refused', ticket, message })
      return
    }
    this.list.update()
    this.affiliation.onTags(tags)
    this.#done(ticket)
  }

  // ---- helpers

  handleEvent(event: { LTime: number; Name: string; Payload: Uint8Array | null }): boolean {
    if (!this.#events.accept(event)) return false
    this.#out.push({ kind: 'user-event', name: event.Name, payload: event.Payload, time: event.LTime })
    return true
  }

  /** Overrides whatever intent the pool has about this node. */
  reassert(): void {
    if (!this.departures.isAlive) return
    this.#broadcastJoin()
    this.#out.push({ kind: 'readmitted' })
  }

  #broadcastJoin(): void {
    const intent = { type: 'join', LTime: this.#clock.time, Node: this.options.name } as const
    this.roster.joinIntent(intent)
    this.broadcasts.enqueue('intent', this.options.codec.encodeSerf(intent))
  }

  #done(ticket: number): void {
    this.#out.push({ kind: 'done', ticket, joined: 0 })
  }

  #emitMemberEvent(event: MemberEventKind, member: SerfMember, note: string): void {
    const messages = {
      join: `EventMemberJoin: ${member.name} ${member.addr}`,
      leave: `EventMemberLeave${note}: ${member.name} ${member.addr}`,
      failed: `EventMemberFailed: ${member.name} ${member.addr}`,
      update: `EventMemberUpdate: ${member.name}`,
      reap: `EventMemberReap: ${member.name}`,
    }
    this.log('info', `serf: ${messages[event]}`)
    if (event === 'reap') this.coordinates.forget(member.name)
    if (event === 'join') this.reconnector.onJoined(member)
    if (event === 'failed') this.reconnector.onFailed(member)
    this.#out.push({ kind: 'member', event, member: { ...member } })
    if (member.tags.role === 'consul') this.affiliation.choice?.onServer(member)
    // Late gossip of that name may have renamed this agent's node in the catalog, which removes its services.
    if ((event === 'failed' || event === 'leave') && this.#isFormerName(member)) this.#out.push({ kind: 'readmitted' })
  }

  #isFormerName({ name, tags: { id } }: SerfMember): boolean {
    return Boolean(id) && id === this.own.tags.id && name !== this.options.name
  }

  log(level: Level, message: string, fields: Record<string, string> = {}): void {
    this.#out.push({ kind: 'log', part: 'serf', level, message, fields })
  }
}
