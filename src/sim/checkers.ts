/**
 * Invariant checkers for a simulated cluster. They observe the inputs and effects of every server's Raft core, the
 * disks and the state stores, and check Raft's guarantees (Raft paper, figure 3) independently of the scenario: one
 * leader and one vote per term, matching logs, committed entries that are durable on a quorum and never lost, and
 * identical states. Everything observed is also hashed into a digest, so that two runs can be compared.
 */
import type { Index, Term } from '../base/text/units.ts'
import type { Entry, RaftEffect, RaftInput, SnapshotMeta } from '../core/raft/messages.ts'
import type { PersistedState, Raft, RaftStatus } from '../core/raft/raft.ts'
import type { Commit } from '../core/store/store.ts'
import type { DirEntry } from '../model/kv/kv.ts'
import type { KvState, Value } from './history.ts'
import type { ServerObserver, SimServer } from './server.ts'

/** A committed entry. */
interface Committed {
  entry: Entry
  /** The lowest term in which any server considered the entry committed. */
  term: Term
}

/**
 * A user-supplied snapshot that a leader has placed beyond the end of its log. It becomes permanent once the next entry
 * commits; until then the leader may fail and the others continue without it.
 */
interface Fork {
  meta: SnapshotMeta
  chain: number
  past: KvState
}

/** Events on which a fault can be triggered. */
export const MOMENTS = ['votes', 'leads', 'writes', 'commits', 'changes', 'answers'] as const
export type Moment = (typeof MOMENTS)[number] | 'replaces'

/** What is tracked for one server, across restarts. */
interface ServerRecord {
  term: Term
  /** Its votes, by term. */
  votes: Map<Term, string>
  /** Candidates of pending vote requests, by request ID. */
  voteRequests: Map<number, string>
  /** The highest index that the server has emitted as committed since its last start. */
  committed: Index
  /** Digest of all changes applied to its state. */
  chain: number
  /** The entries of the write in flight. */
  writing: readonly Entry[]
  /** Metadata of the last user-supplied snapshot that it began to store. */
  replacing: SnapshotMeta | undefined
}

export class Checkers implements ServerObserver {
  violation: string | undefined
  readonly counts = {
    steps: 0,
    elections: 0,
    commits: 0,
    applied: 0,
    installs: 0,
    /** User-supplied snapshots that a leader installed. `settled` counts those that committed. */
    restores: 0,
    settled: 0,
    snapshots: 0,
    configurations: 0,
    refusals: 0,
  }
  /** Receives one line per event, for debugging. */
  trace: ((line: string) => void) | undefined
  /** Called when a server reaches an event that can trigger a fault. */
  moment: (server: SimServer, when: Moment) => void = () => {}
  /** Hash of everything observed. */
  digest = 0
  /** Each key's values, with the index at which each was written. */
  readonly versions = new Map<string, { index: Index; value: Value }[]>()
  /** Committed entries by log index; element 0 represents the empty log. */
  private readonly committedLog: (Committed | undefined)[] = [undefined]
  /** Digest of the state after the command at each index. */
  private readonly chains: (number | undefined)[] = [0]
  /** Restored user-supplied snapshots, by index and term. */
  private readonly forks = new Map<string, Fork>()
  private readonly leaders = new Map<Term, string>()
  /** Every log entry seen, with the term of its predecessor, by term and index. */
  private readonly entries = new Map<string, { entry: Entry; before: Term | undefined }>()
  private readonly known = new Map<string, ServerRecord>()
  private readonly halt: () => void
  private readonly servers: () => SimServer[]

  constructor(servers: () => SimServer[], halt: () => void) {
    this.servers = servers
    this.halt = halt
  }

  get lastCommitted(): Index {
    return this.committedLog.length - 1
  }

  fail(what: string): void {
    this.violation ??= what
    this.halt()
  }

  /** Wraps a server's Raft core to observe its inputs and effects. */
  watch(server: SimServer, raft: Raft): Raft {
    return {
      ...raft,
      step: (now, input) => {
        this.counts.steps++
        this.mix(server.server.address, input.kind, now)
        if (input.kind !== 'tick') {
          this.trace?.(`${server.id} < ${JSON.stringify(input, brief)}`)
          this.onInput(server, input)
        }
        raft.step(now, input)
      },
      take: () => {
        const effects = raft.take()
        for (const effect of effects) {
          this.trace?.(`${server.id} > ${JSON.stringify(effect, brief)}`)
          this.onEffect(server, raft, effect)
        }
        return effects
      },
    }
  }

  started(server: SimServer, saved: PersistedState): void {
    const { hardState, snapshot, entries } = saved
    this.trace?.(
      `${server.id} starts: term ${hardState.term}, snapshot ${snapshot?.index}, entries ${entries[0]?.index}..${entries.at(-1)?.index}`,
    )
    const record = this.of(server)
    record.term = saved.hardState.term
    this.checkLogMatching(saved.entries)
    record.voteRequests.clear()
    record.committed = snapshot?.index ?? 0
    record.chain = snapshot === null ? 0 : this.chainOf(snapshot)
  }

  stopped(server: SimServer): void {
    this.trace?.(`${server.id} stops`)
    this.mix(server.id, 'stopped', 0)
  }

  /** Called after a leader's snapshot has replaced the state. */
  restored(server: SimServer, meta: SnapshotMeta): void {
    this.counts.installs++
    this.replaced(server, meta)
  }

  private replaced(server: SimServer, meta: SnapshotMeta): void {
    this.trace?.(`${server.id} restored ${meta.index}`)
    const record = this.of(server)
    record.chain = this.chainOf(meta)
    record.committed = meta.index
  }

  /** Called when a leader starts storing a user-supplied snapshot at `meta`. */
  restores(server: SimServer, meta: SnapshotMeta, past: KvState): void {
    const record = this.of(server)
    record.replacing = meta
    const chain = hash(hash(hash(0, 'restored'), meta.index), meta.term)
    this.forks.set(`${meta.index}/${meta.term}`, { meta, chain, past })
  }

  applied(server: SimServer, { index, changes, result }: Commit): void {
    const record = this.of(server)
    let chain = record.chain
    for (const { table, key, after } of changes) chain = hash(hash(hash(chain, table), key), after)
    record.chain = hash(hash(chain, index), result)
    this.counts.applied++
    const canon = this.chains[index]
    if (canon === undefined) {
      this.chains[index] = record.chain
      for (const { table, before, after, range } of changes) {
        if (table === 'kvs' && range === undefined)
          this.version(index, (after ?? before) as DirEntry, after === undefined)
      }
    } else if (canon !== record.chain) this.fail(`${server.id} has another state at index ${index}`)
  }

  /** Call at the end of a run, once the cluster has converged. */
  compareStates(): void {
    const states = this.servers().flatMap((server) => {
      const state = server.stateBytes()
      return state === undefined ? [] : [{ id: server.id, applied: state.applied, digest: hash(0, state.bytes) }]
    })
    for (const a of states) {
      for (const b of states) {
        if (a.applied === b.applied && a.digest !== b.digest) {
          this.fail(`the states of ${a.id} and ${b.id} differ at index ${a.applied}`)
        }
      }
    }
  }

  private onInput(server: SimServer, input: Exclude<RaftInput, { kind: 'tick' }>): void {
    if (input.kind === 'request' && input.body.type === 'vote') {
      this.of(server).voteRequests.set(input.id, input.body.candidate)
    }
    // Check log matching only once the entries are persisted: the leader of a single-server cluster may withdraw an
    // entry after a failed write and reuse its index.
    if (input.kind === 'persisted') this.checkLogMatching(this.of(server).writing)
    if (input.kind === 'snapshot-taken') this.snapshot(server, input.meta)
    if (input.kind === 'replaced' && input.ok) {
      this.counts.restores++
      this.replaced(server, this.of(server).replacing!)
    }
  }

  private onEffect(server: SimServer, raft: Raft, effect: RaftEffect): void {
    switch (effect.kind) {
      case 'role':
        this.mix(server.id, effect.role, effect.term)
        this.role(server, raft, effect.role, effect.term)
        return
      case 'persist':
        this.mix(server.id, 'persist', effect.entries.length)
        this.of(server).writing = effect.entries
        if (effect.hardState !== null) this.termOf(server, effect.hardState.term)
        this.moment(server, effect.entries.some(({ type }) => type === 'configuration') ? 'changes' : 'writes')
        return
      case 'send':
        this.mix(effect.peer, effect.body.type, effect.id)
        if (effect.body.type === 'append') this.checkLogMatching(effect.body.entries ?? [])
        else if (effect.body.type === 'vote') this.vote(server, effect.body.term, effect.body.candidate)
        return
      case 'respond':
        this.mix(server.id, effect.body.type, effect.id)
        this.onResponse(server, effect)
        if (effect.body.type === 'vote' && effect.body.granted) this.moment(server, 'votes')
        else if (effect.body.type === 'append') this.moment(server, 'answers')
        return
      case 'commit':
        this.mix(server.id, 'commit', effect.entries.at(-1)!.index)
        this.committed(server, raft, effect.entries)
        this.moment(server, 'commits')
        return
      case 'replace':
        this.mix(server.id, 'replace', effect.meta.index)
        this.moment(server, 'replaces')
        return
      default:
        return
    }
  }

  /**
   * Checks that a new leader is the only one in its term, that no older leader holds a lease, and that it has all
   * committed entries.
   */
  private role(server: SimServer, raft: Raft, role: string, term: Term): void {
    this.termOf(server, term)
    if (role !== 'leader') return
    const incarnation = `${server.id}/${server.incarnation}`
    const other = this.leaders.get(term)
    if (other === incarnation) return
    if (other !== undefined) return this.fail(`term ${term} has two leaders: ${other} and ${incarnation}`)
    this.leaders.set(term, incarnation)
    this.counts.elections++
    this.moment(server, 'leads')
    for (const each of this.servers()) {
      const { running } = each
      if (each === server || running === undefined || running.replica.role().term >= term) continue
      if (running.raft.leaseHolds(each.now())) {
        return this.fail(`${server.id} leads term ${term} while ${each.id} still reads by the lease of an older one`)
      }
    }
    const { lastIndex, snapshotIndex } = raft.status(server.now())
    for (let index = this.lastCommitted; index > Math.max(snapshotIndex, this.lastCommitted - 200); index--) {
      const committed = this.committedLog[index]
      if (committed === undefined || committed.term >= term) continue
      const own = index > lastIndex ? undefined : server.disk.termAt(index)
      // Entries that are still being written are not on the disk yet.
      if (index > lastIndex || (own !== undefined && index <= server.disk.last && own !== committed.entry.term)) {
        return this.fail(`${server.id} leads term ${term} without the committed entry ${index}`)
      }
    }
  }

  private termOf(server: SimServer, term: Term): void {
    const record = this.of(server)
    if (term < record.term) this.fail(`the term of ${server.id} fell from ${record.term} to ${term}`)
    record.term = Math.max(record.term, term)
  }

  private onResponse(server: SimServer, { id, body }: Extract<RaftEffect, { kind: 'respond' }>): void {
    const { voteRequests } = this.of(server)
    const candidate = voteRequests.get(id)
    voteRequests.delete(id)
    if (body.type !== 'vote' || !body.granted || candidate === undefined) return
    this.vote(server, body.term, candidate)
    // A second vote alone would rarely show this, since it takes a crash and another candidate within the same term.
    if (server.disk.votedTerm < body.term)
      this.fail(`${server.id} granted its vote in term ${body.term} before that was on its disk`)
  }

  /** One vote per term, even across restarts. */
  private vote(server: SimServer, term: Term, candidate: string): void {
    const { votes } = this.of(server)
    const before = votes.get(term)
    if (before !== undefined && before !== candidate) {
      this.fail(`${server.id} voted in term ${term} for ${before} and for ${candidate}`)
    }
    votes.set(term, candidate)
  }

  /** An index and a term must identify one entry and all its predecessors. */
  private checkLogMatching(entries: readonly Entry[]): void {
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i]!
      const before = entries[i - 1]?.term
      const name = `${entry.term}:${entry.index}`
      const record = this.entries.get(name)
      if (record === undefined) {
        this.entries.set(name, { entry, before })
        if (entry.type === 'configuration') this.counts.configurations++
        continue
      }
      record.before ??= before
      if (before !== undefined && before !== record.before) this.fail(`different entries stand before ${name}`)
      if (!sameEntry(entry, record.entry)) this.fail(`two entries are called ${name}`)
    }
  }

  private committed(server: SimServer, raft: Raft, entries: readonly Entry[]): void {
    const status = raft.status(server.now())
    const { term } = status
    const record = this.of(server)
    if (entries[0]!.index !== record.committed + 1) {
      this.fail(`${server.id} committed ${entries[0]!.index} after ${record.committed}`)
    }
    const last = entries.at(-1)!.index
    const { term: lastTerm } = entries.at(-1)!
    if (last > this.lastCommitted && status.role === 'leader' && lastTerm < term && !this.hasOwnTermOnQuorum(status)) {
      this.fail(`${server.id} in term ${term} committed ${last} of term ${lastTerm} by counting`)
    }
    record.committed = last
    if (last > server.disk.last) this.fail(`${server.id} committed ${last} with ${server.disk.last} on its disk`)
    for (const entry of entries) {
      const { index } = entry
      const other = this.committedLog[index]
      if (other === undefined) {
        if (index !== this.committedLog.length && !this.commitsFork(status, index - 1)) {
          this.fail(`${server.id} committed ${index} before what comes before it`)
        }
        this.committedLog[index] = { entry, term }
        this.counts.commits++
        this.checkOnQuorum(entry, status)
      } else {
        if (!sameEntry(entry, other.entry)) this.fail(`${server.id} committed another entry at ${index}`)
        other.term = Math.min(other.term, term)
      }
    }
  }

  /**
   * Commits the user-supplied snapshot at `index`, because the entry after it has committed.
   * @returns false if there is no such snapshot
   */
  private commitsFork({ snapshotIndex, snapshotTerm: term }: RaftStatus, index: Index): boolean {
    const fork = this.forks.get(`${index}/${term}`)
    if (fork === undefined || snapshotIndex !== index || index <= this.lastCommitted) return false
    this.counts.settled++
    this.committedLog[index] = { entry: { index, term, type: 'noop', data: NOTHING, extensions: null }, term }
    this.chains[index] = fork.chain
    for (const [key, versions] of this.versions) versions.push({ index, value: fork.past.get(key)?.value ?? null })
    return true
  }

  /**
   * Entries of earlier terms commit only once a quorum has an entry of the leader's own term (paper, section 5.4.2).
   */
  private hasOwnTermOnQuorum({ term, configuration, committedConfiguration }: RaftStatus): boolean {
    return [configuration, committedConfiguration].some(({ servers }) => {
      const voters = servers.filter(({ suffrage }) => suffrage === 'voter')
      const holders = voters.filter(({ id }) => {
        const disk = this.servers().find((server) => server.id === id)?.disk
        return disk !== undefined && (disk.termAt(disk.last) ?? 0) >= term
      })
      return holders.length * 2 > voters.length
    })
  }

  /** A newly committed entry must be on the disks of a quorum. */
  private checkOnQuorum(entry: Entry, { configuration, committedConfiguration }: RaftStatus): void {
    // Accept either configuration, since the leader may already have started the next change.
    const found = [configuration, committedConfiguration].map(({ servers }) => {
      const voters = servers.filter(({ suffrage }) => suffrage === 'voter')
      const holders = voters.filter(({ id }) => {
        const disk = this.servers().find((server) => server.id === id)?.disk
        return (
          disk !== undefined &&
          (disk.termAt(entry.index) === entry.term || disk.first > entry.index || disk.floorCovers(entry))
        )
      })
      return { having: holders.length, voters: voters.length }
    })
    if (found.some(({ having: holders, voters }) => holders * 2 > voters)) return
    const { having: holders, voters } = found[0]!
    this.fail(`entry ${entry.index} was committed with ${holders} of ${voters} voters having it on disk`)
  }

  private snapshot(server: SimServer, meta: SnapshotMeta): void {
    this.counts.snapshots++
    const term = this.committedLog[meta.index]?.entry.term
    if (term !== meta.term && !this.forks.has(`${meta.index}/${meta.term}`))
      this.fail(`${server.id} says of its snapshot at ${meta.index} that its term is ${meta.term}`)
  }

  private version(index: Index, row: DirEntry, deleted: boolean): void {
    const value = deleted ? null : row.Value === null ? '' : String.fromCharCode(...row.Value)
    const versions = this.versions.get(row.Key)
    if (versions === undefined) this.versions.set(row.Key, [{ index, value }])
    else versions.push({ index, value })
  }

  private chainOf({ index, term }: SnapshotMeta): number {
    return this.forks.get(`${index}/${term}`)?.chain ?? this.chainAt(index)
  }

  /** The digest after the last command at or before `index`. */
  private chainAt(index: Index): number {
    for (let at = index; at > 0; at--) {
      const chain = this.chains[at]
      if (chain !== undefined) return chain
    }
    return 0
  }

  private of({ id }: SimServer): ServerRecord {
    let record = this.known.get(id)
    if (record === undefined) {
      record = {
        term: 0,
        votes: new Map(),
        voteRequests: new Map(),
        committed: 0,
        chain: 0,
        writing: [],
        replacing: undefined,
      }
      this.known.set(id, record)
    }
    return record
  }

  private mix(incarnation: string, what: string, number: number): void {
    this.digest = hash(hash(hash(this.digest, incarnation), what), number)
  }
}

/** JSON replacer that abbreviates entries and bytes for the trace. */
function brief(key: string, value: unknown): unknown {
  if (key === 'entries' && Array.isArray(value))
    return (value as Entry[]).map(({ index, term }) => `${index}/${term}`).join(' ')
  return value instanceof Uint8Array ? value.length : value
}

function sameEntry(a: Entry, b: Entry): boolean {
  if (a === b) return true
  if (a.index !== b.index || a.term !== b.term || a.type !== b.type || a.data.length !== b.data.length) return false
  for (let i = 0; i < a.data.length; i++) if (a.data[i] !== b.data[i]) return false
  return true
}

const NOTHING = new Uint8Array(0)
const PRIME = 0x01000193

/** FNV-1a over strings, numbers, bytes and objects of these. */
function hash(seed: number, value: unknown): number {
  switch (typeof value) {
    case 'string': {
      let digest = seed
      for (let i = 0; i < value.length; i++) digest = Math.imul(digest ^ value.charCodeAt(i), PRIME)
      return Math.imul(digest ^ 0xff, PRIME) >>> 0
    }
    case 'number':
      // Include the fraction, since times are fractional milliseconds.
      return Math.imul(Math.imul(seed ^ (value | 0), PRIME) ^ ((value % 1) * 0x7fffffff), PRIME) >>> 0
    case 'object': {
      let digest = seed
      if (value instanceof Uint8Array) for (const byte of value) digest = Math.imul(digest ^ byte, PRIME)
      else if (value !== null) for (const [key, each] of Object.entries(value)) digest = hash(hash(digest, key), each)
      return Math.imul(digest ^ 0xfe, PRIME) >>> 0
    }
    default:
      return hash(seed, String(value))
  }
}
