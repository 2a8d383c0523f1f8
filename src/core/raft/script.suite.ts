/**
 * Test harness for a single Raft core. A test feeds it inputs, inspects its effects and decides when writes become
 * durable. For multi-server scenarios, see simulation.suite.ts.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '../../base/random.ts'
import type { Index, Term } from '../../base/text/units.ts'
import type {
  AppendRequest,
  Configuration,
  Entry,
  FollowerReport,
  HardState,
  RaftEffect,
  RaftInput,
  RaftReply,
  RaftRequest,
  Server,
  SnapshotMeta,
  VoteRequest,
} from './messages.ts'
import { makeRaft, type Raft, type RaftOptions, type RaftStatus } from './raft.ts'
import { bytes, codec, serverOf, TIMING, text } from './simulation.suite.ts'

type Kind = RaftEffect['kind']
type Effect<K extends Kind> = Extract<RaftEffect, { kind: K }>

export interface ScriptOptions {
  /** Number of voters (default 3). The server under test is the first. */
  voters?: number
  /** The server under test, if it is not the first voter. */
  self?: Server
  configuration?: Configuration
  hardState?: HardState
  snapshot?: SnapshotMeta
  /** Entries after the configuration at index 1, or after the snapshot. */
  entries?: Entry[]
  options?: Partial<RaftOptions>
}

export const command = (index: Index, term: Term, data = `${term}:${index}`): Entry => ({
  index,
  term,
  type: 'command',
  data: bytes(data),
  extensions: null,
})

export const configurationEntry = (index: Index, term: Term, configuration: Configuration): Entry => ({
  index,
  term,
  type: 'configuration',
  data: codec.encode(configuration),
  extensions: null,
})

export const votersOf = (count: number): Configuration => ({
  servers: Array.from({ length: count }, (_, n) => serverOf(n + 1)),
})

export const REPORT: FollowerReport = {
  diskMs: 0,
  cpuMs: 0,
  mayLead: true,
  holdsOff: false,
  leaseMs: TIMING.leaderLeaseTimeoutMs,
}

export class Script {
  readonly raft: Raft
  readonly self: Server
  now = 1000
  /** Effects that the test has not consumed yet. */
  effects: RaftEffect[] = []
  /** When true, every write completes immediately. */
  durable = true
  private requests = 0

  constructor(setup: ScriptOptions = {}) {
    const configuration = setup.configuration ?? votersOf(setup.voters ?? 3)
    this.self = setup.self ?? configuration.servers[0]!
    const entries = setup.entries ?? []
    this.raft = makeRaft({
      id: this.self.id,
      address: this.self.address,
      timing: TIMING,
      random: seededRandom(1),
      preVote: false,
      trailingLogs: 2,
      appendEntriesMax: 64,
      codec,
      saved: {
        hardState: setup.hardState ?? { term: entries.at(-1)?.term ?? 1, votedTerm: 0, votedFor: '', floor: null },
        snapshot: setup.snapshot ?? null,
        entries: setup.snapshot === undefined ? [configurationEntry(1, 1, configuration), ...entries] : entries,
      },
      now: this.now,
      ...setup.options,
    })
  }

  get status(): RaftStatus {
    return this.raft.status(this.now)
  }

  /** Feeds the inputs within one tick, then collects the effects. */
  step(...inputs: RaftInput[]): this {
    for (const input of inputs) this.raft.step(this.now, input)
    this.flush()
    return this
  }

  /** Advances time and delivers the ticks that the core requests. */
  wait(ms: number): this {
    const until = this.now + ms
    let ticks = 0
    for (let at = this.raft.wakeAt(); at !== null && at <= until; at = this.raft.wakeAt()) {
      assert(++ticks < 10_000, 'the core requests ticks in a busy loop')
      this.now = Math.max(this.now, at)
      this.step({ kind: 'tick' })
    }
    this.now = until
    return this
  }

  /** Removes and returns the pending effects of one kind. */
  takeEffects<K extends Kind>(kind: K): Effect<K>[] {
    const found: Effect<K>[] = []
    const rest: RaftEffect[] = []
    for (const effect of this.effects) {
      if (isKind(effect, kind)) found.push(effect)
      else rest.push(effect)
    }
    this.effects = rest
    return found
  }

  clearEffects(): this {
    this.effects = []
    return this
  }

  // Helpers for exchanging messages with peers.

  /** Delivers a peer's request and returns the response, if it is immediate. */
  receive(body: RaftRequest): RaftReply | undefined {
    const id = ++this.requests
    this.step({ kind: 'request', id, body })
    return this.responseTo(id)
  }

  get lastRequest(): number {
    return this.requests
  }

  responseTo(id: number): RaftReply | undefined {
    const found = this.effects.find((effect) => effect.kind === 'respond' && effect.id === id)
    return found?.kind === 'respond' ? found.body : undefined
  }

  /** Removes and returns the pending requests to a peer, except heartbeats. */
  sentTo(peer: string): Effect<'send'>[] {
    const toPeer = this.effects.filter((effect) => effect.kind === 'send' && effect.peer === peer && !effect.heartbeat)
    this.effects = this.effects.filter((effect) => !toPeer.includes(effect))
    return toPeer.filter((effect) => effect.kind === 'send')
  }

  heartbeatsTo(peer: string): Effect<'send'>[] {
    return this.takeEffects('send').filter((effect) => effect.heartbeat && effect.peer === peer)
  }

  /** Responds to an append with success. @param report for a heartbeat; null as from Consul */
  accept({ id, body }: Effect<'send'>, report: FollowerReport | null = REPORT): this {
    assert(body.type === 'append')
    const reply = {
      type: 'append',
      term: body.term,
      lastIndex: body.prevIndex,
      success: true,
      noRetryBackoff: false,
    } as const
    return this.step({
      kind: 'reply',
      id,
      body: body.entries === null && report !== null ? { ...reply, report } : reply,
    })
  }

  /** Wins an election with the votes of `from`. The no-op entry is not yet replicated. */
  lead(...from: string[]): this {
    for (let tries = 0; this.status.role !== 'candidate' && tries < 3; tries++) this.wait(2000)
    const { term } = this.status
    for (const peer of from.length === 0 ? ['s2'] : from) {
      const voteRequest = this.sentTo(peer).find(({ body }) => body.type === 'vote')
      assert(voteRequest !== undefined, `it did not ask ${peer} for a vote`)
      this.step({ kind: 'reply', id: voteRequest.id, body: { type: 'vote', term, granted: true } })
    }
    assert.equal(this.status.role, 'leader')
    return this
  }

  /** Like `lead`, and also replicates the no-op entry to every peer, which responds to a heartbeat too. */
  leadAll(...from: string[]): this {
    this.lead(...from)
    for (const { id } of this.status.configuration.servers) {
      for (const sent of this.sentTo(id)) if (sent.body.type === 'append') this.accept(sent)
    }
    for (const sent of this.step({ kind: 'tick' }).takeEffects('send')) if (sent.heartbeat) this.accept(sent)
    return this.clearEffects()
  }

  /** Consumes the commit effects and returns their entries as text. */
  committed(): string[] {
    return this.takeEffects('commit').flatMap(({ entries }) =>
      entries.map((entry) => (entry.type === 'command' ? text(entry.data) : entry.type)),
    )
  }

  /** Consumes the log effects and formats them as Consul does. */
  lines(): string[] {
    return this.takeEffects('log').map(({ level, message, fields }) => {
      const pairs = Object.entries(fields).map(([name, value]) => ` ${name}=${value}`)
      return `[${level.toUpperCase()}] ${message}${pairs.length > 0 ? ':' : ''}${pairs.join('')}`
    })
  }

  private flush(): void {
    for (;;) {
      const effects = this.raft.take()
      if (effects.length === 0) return
      this.effects.push(...effects)
      if (!this.durable) continue
      for (const effect of effects) {
        if (effect.kind === 'persist') this.raft.step(this.now, { kind: 'persisted', write: effect.write })
      }
    }
  }
}

function isKind<K extends Kind>(effect: RaftEffect, kind: K): effect is Effect<K> {
  return effect.kind === kind
}

/** An append from server 2, the leader of `term`. */
export function appendOf(term: Term, prev: [Index, Term], entries: Entry[], commit: Index = 0): AppendRequest {
  return { type: 'append', term, leader: serverOf(2).address, prevIndex: prev[0], prevTerm: prev[1], entries, commit }
}

export function heartbeatOf(term: Term): AppendRequest {
  return { ...appendOf(term, [0, 0], []), entries: null }
}

export function voteFor(n: number, term: Term, last: [Index, Term], leadershipTransfer = false): VoteRequest {
  const [lastIndex, lastTerm] = last
  return { type: 'vote', term, candidate: serverOf(n).address, lastIndex, lastTerm, leadershipTransfer }
}
