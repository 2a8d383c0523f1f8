/** Serf's part of a push/pull: its clocks, the time of each member's last intent, and the recent user events. */
import { messageOf } from '../../base/message-of.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { EventRing } from './events.ts'
import type { LamportClock } from './lamport.ts'
import type { GossipCodec, SerfMessage, SerfPushPull, UserEvent } from './messages.ts'
import type { Roster } from './roster.ts'

export interface SerfStateOptions {
  name: string
  codec: GossipCodec
  clock: LamportClock
  queryClock: LamportClock
  events: EventRing
  roster: Roster
  /** The pool may have a leave intent about this node, which only a new join intent can override. */
  onDoubted(): void
  onEvent(event: Pick<UserEvent, 'LTime' | 'Name' | 'Payload'>): void
  logError(message: string): void
}

export class SerfState {
  readonly #options: SerfStateOptions

  constructor(options: SerfStateOptions) {
    this.#options = options
  }

  encode(): Uint8Array {
    const { codec, clock, queryClock, events, roster } = this.#options
    return codec.encodeSerf({
      type: 'pushPull',
      LTime: clock.time,
      ...roster.times(),
      EventLTime: events.clock.time,
      Events: [...events.slots()],
      QueryLTime: queryClock.time,
    })
  }

  *merge(state: Uint8Array, ignoresOldEvents: boolean, refused: ReadonlySet<string>): Slices<void> {
    const { name, clock, queryClock, events, roster, onDoubted, onEvent } = this.#options
    const remote = this.#decode(state)
    if (remote === undefined) return
    if (remote.LTime > 0) clock.witness(remote.LTime - 1)
    if (remote.EventLTime > 0) events.clock.witness(remote.EventLTime - 1)
    if (remote.QueryLTime > 0) queryClock.witness(remote.QueryLTime - 1)
    if (ignoresOldEvents) events.ignoreBefore(remote.EventLTime)
    const slice = new SliceCounter()
    const left = new Set(remote.LeftMembers)
    for (const Node of left) {
      if (slice.full()) yield
      const isNew = roster.leaveIntent({ LTime: (remote.StatusLTimes[Node] ?? 0) + 1, Node, Prune: false })
      if (isNew) roster.challengeIfLeaving(Node)
    }
    const names = Object.keys(remote.StatusLTimes)
    for (const Node of names) {
      if (slice.full()) yield
      const isNew = !left.has(Node) && roster.joinIntent({ LTime: remote.StatusLTimes[Node]!, Node })
      if (isNew && Node === name) onDoubted()
      if (!refused.has(Node)) roster.noteIfUnknown(Node)
    }
    // The peer has erased this node, or has it as leaving. A peer that knows only itself has just started.
    if (names.length > 1 && remote.StatusLTimes[name] === undefined) onDoubted()
    for (const slot of remote.Events) {
      for (const { Name, Payload } of slot?.Events ?? []) onEvent({ LTime: slot!.LTime, Name, Payload })
    }
  }

  #decode(state: Uint8Array): SerfPushPull | undefined {
    const { codec, logError } = this.#options
    let remote: SerfMessage
    try {
      remote = codec.decodeSerf(state)
    } catch (error) {
      logError(`serf: Failed to decode push/pull state: ${messageOf(error)}`)
      return undefined
    }
    if (remote.type === 'pushPull') return remote
    logError(`serf: Remote state has bad type prefix: ${remote.type}`)
    return undefined
  }
}
