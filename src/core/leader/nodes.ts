/**
 * The leader's view of each node: when to compare it with gossip, and when to repeat a write. reconcile.ts and
 * unsynced.ts decide what to write. Every server runs this core, so that an election prolongs no grace period, but only
 * the leader writes.
 *
 * | state | gossip | the node |
 * |---|---|---|
 * | `member` | lists it as alive, leaving or failed | follows the member |
 * | `left` | lists it as left, or has just reaped it | is removed, also if it reappears |
 * | `unknown` | does not list it, though it has an agent | keeps its health, then fails, then is removed |
 *
 * A name has an entry only while something is pending for it. A node without an agent never has one. On the leader, an
 * entry has either a timer or one write in flight, so no node is overlooked, and no write overtakes another.
 */

import { assert, unreachable } from '../../base/assert.ts'
import type { Core, Tick } from '../../base/core.ts'
import { type DecisionTable, decide } from '../../base/data/decision-table.ts'
import { countOf, isScannable } from '../../base/invariants.ts'
import { fold } from '../../base/text/text.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../base/time/backoff.ts'
import { Deadlines } from '../../base/time/deadlines.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import { senderOf } from '../../model/catalog/sender.ts'
import { unsyncedKindOf } from '../../model/catalog/unsynced-check.ts'
import { UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'
import type { Command } from '../../model/command.ts'
import type { MemberEventKind, SerfMember } from '../gossip/roster.ts'
import { nodeById } from '../store/catalog/catalog.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { nodeKey } from '../store/engine/tables.ts'
import type { Commit, Store } from '../store/store.ts'
import {
  type GossipMember,
  hasSerfHealth,
  isAgentSync,
  isSeenAlive,
  isUnseen,
  type ReconcileSelf,
  type Reconciliation,
  reconcileNode,
  reconcileUnknown,
  type Verdict,
} from './reconcile.ts'
import { RecentSyncs, reconcileUnsynced, Uncompared } from './unsynced.ts'

/** A scan repairs what others have written to a member's node. */
const SCAN_MS: Millis = 60_000
/** For what sends no event: peers' reports of a failure, the Raft configuration, and catching up. */
const POLL_MS: Millis = 1_000
/** The gossip of a live agent that is taken for gone arrives within this time of its registration, or of the report. */
const REFUTATION_MS: Millis = 2_000
/** An agent goes on syncing while it leaves. This outlasts the broadcast timeout and the propagation delay. */
const LEAVE_MS: Millis = 10_000
/** An agent that has synced has joined, so its gossip is on the way. About the time that detects a failure. */
const UNSEEN_MS: Millis = 15_000
const GRACE_MARGIN_MS: Millis = 30_000
/** Other agents may have the default `retry_interval`, whatever this server has. */
const GRACE_MS_MIN: Millis = 60_000
const GRACE_MS_MAX: Millis = 900_000
const RETRY: BackoffPolicy = { firstMs: 1_000, maxMs: 30_000 }
/** A lost CAS race rarely repeats. */
const IMMEDIATE_RETRIES = 2
const RETRY_CONFLICT: BackoffPolicy = { ...RETRY, immediateRetries: IMMEDIATE_RETRIES }
/** Leaves room in Raft's pipeline for requests when thousands of nodes change at once. */
export const WRITES_MAX = 64
/** About two milliseconds of comparing members with the catalog. */
export const NODES_PER_SLICE = 256

/** What the core reads. It reads again before each write, since agents and gossip do not wait for it. */
export interface NodeSources {
  store: Pick<Store, 'read'>
  /** The members that are one node of the catalog, whose names ignore case. */
  named(name: string): SerfMember[]
  /** See `Roster.reportedGoneAt`. */
  reportedGoneAt(name: string): Instant | undefined
  /** Whether a node ID is in the Raft configuration. */
  isPeer(id: string): boolean
  /** Whether this server has the cluster's state. */
  isCaughtUp(): boolean
  /** Whether every server would keep the causes of an unsynced check current. */
  serversUpdateCauses(): boolean
}

export type NodesInput =
  | { kind: 'lead' | 'follow' | 'restore' }
  | { kind: 'member'; event: MemberEventKind; member: SerfMember }
  /**
   * A commit has changed a node or its serfHealth check, or was a sync of the agent with the node ID `syncedBy`.
   * With `instance`, it was a sync of that service ID, or the removal of its unsynced check. Without `isFromAgent`, a
   * script may have sent what looks like a sync.
   */
  | { kind: 'commit'; name: string; syncedBy?: string; isFromAgent?: boolean; instance?: string | undefined }
  | { kind: 'scanned'; names: readonly string[] }
  | { kind: 'written'; name: string }
  | { kind: 'failed'; name: string; error: string; isConflict: boolean }

export type NodesEffect =
  /** Must be answered with `written` or `failed`. */
  | { kind: 'write'; name: string; command: Command }
  /** Asks for the names of all members, and of the other nodes that have a serfHealth check. */
  | { kind: 'scan' }
  | { kind: 'log'; level: 'debug' | 'info' | 'warn' | 'error'; message: string; fields: Record<string, string> }

/** What shows that a node has an agent. `isPassing` is what `isSeenAlive` says of it. */
type NodeAgent = { name: string; syncedBy: string | undefined; isPassing: boolean }
type Unknown = { kind: 'unknown'; since: Instant } & Omit<NodeAgent, 'name'>
type State = { kind: 'member' } | { kind: 'left'; until: Instant } | Unknown

interface Entry {
  name: string
  state: State
  /** The member event that has not been written yet. */
  event: MemberEventKind | undefined
  /**
   * The write in flight. The node is compared again after one that is `partial`, which leaves a difference for the next
   * write, and after one that is `outdated` by what has happened since.
   */
  write: 'none' | 'complete' | 'partial' | 'outdated'
  /** Consecutive failed writes. */
  failures: number
  readonly uncompared: Uncompared
}

/**
 * The result of a comparison. Without a write, `reviewAt` is when a report counts that a recent sync has overtaken, or
 * when to see whether the node's other name is still alive.
 */
type Decision = { found?: Reconciliation; isPartial?: boolean; reviewAt?: Instant }

/** How the catalog differs from a live member. Its unsynced checks and its other rows are written apart. */
interface Difference {
  inChecks: boolean
  inNode: boolean
  /** The member has an unsynced report, whose meaning depends on the rows of its node. */
  hasReport: boolean
  /** More writes have failed in a row than a lost race explains. */
  keepsFailing: boolean
}

/** What a partial write covers. If no row applies, writing the node removes the whole difference. */
const FIRST_WRITE: DecisionTable<'checks' | 'node', Difference> = [
  // Unsynced checks precede the serfHealth of a returning node, unless their write keeps failing.
  ['node', { inChecks: true, inNode: true, keepsFailing: true }],
  ['checks', { inChecks: true }],
  ['node', { inNode: true, hasReport: true }],
]

const MEMBER: State = { kind: 'member' }

export class Nodes implements Core<NodesInput, NodesEffect> {
  readonly #sources: NodeSources
  readonly #self: ReconcileSelf
  readonly #graceMs: Millis
  /** By folded name. */
  readonly #entries = new Map<string, Entry>()
  /** When the leader compares each entry next. It has none whose write is in flight. */
  readonly #due = new Deadlines<Entry>()
  readonly #syncs = new RecentSyncs()
  readonly #effects: NodesEffect[] = []
  #now: Instant
  #isLeading = false
  /** No grace period begins before this server has the cluster's state. */
  #caughtUpAt: Instant | undefined
  #scanAt: Instant | null
  #writes = 0

  /** The grace period covers an agent's next `retry_join`, after it has noticed the failure and its last dial ended. */
  constructor(now: Instant, sources: NodeSources, self: ReconcileSelf, retryIntervalMs: Millis) {
    this.#now = now
    this.#sources = sources
    this.#self = self
    this.#graceMs = Math.min(Math.max(retryIntervalMs + GRACE_MARGIN_MS, GRACE_MS_MIN), GRACE_MS_MAX)
    this.#scanAt = now + POLL_MS
  }

  step(now: Instant, input: NodesInput | Tick): void {
    this.#now = now
    switch (input.kind) {
      case 'lead':
        return this.#lead()
      case 'follow':
        return this.#follow()
      case 'restore':
        return this.#restore()
      case 'member':
        return this.#onMember(input.event, input.member)
      case 'commit':
        return this.#onCommit(input)
      case 'scanned':
        for (const name of input.names) this.#onScanned(name)
        return
      case 'written':
      case 'failed':
        return this.#onResult(input.name, input.kind === 'failed' ? input : undefined)
      case 'tick':
        return this.#tick()
      default:
        return unreachable(input)
    }
  }

  take(): NodesEffect[] {
    return this.#effects.splice(0)
  }

  wakeAt(): Instant | null {
    const due = this.#writes < WRITES_MAX ? this.#due.next() : null
    return due === null ? this.#scanAt : Math.min(due, this.#scanAt ?? due)
  }

  check(): void {
    const entries = this.#entries
    const needsScan = this.#isLeading || this.#caughtUpAt === undefined
    assert(!needsScan || this.#scanAt !== null, 'a leader, and a server that is catching up, plan a scan')
    assert(this.#isLeading || this.#due.size === 0, 'only the leader compares nodes')
    assert(this.#writes <= WRITES_MAX, 'the writes in flight are bounded')
    if (!isScannable(entries.size)) return
    const isDue = (entry: Entry) => this.#due.at(entry) !== undefined
    const isWriting = (entry: Entry) => entry.write !== 'none'
    assert(this.#writes === countOf(entries.values(), isWriting), 'the writes in flight are counted')
    assert(this.#due.size === countOf(entries.values(), isDue), 'a forgotten node has no timer')
    for (const [key, entry] of entries) {
      const isUnknown = entry.state.kind === 'unknown'
      assert(key === fold(entry.name), 'a node is listed under its folded name')
      assert(!isUnknown || entry.event === undefined, 'an unknown node has no member event')
      if (isWriting(entry)) assert(!isDue(entry), 'no node is compared while its write is in flight')
      else if (this.#isLeading) assert(isDue(entry), 'on the leader, a node without a write has a timer')
      else assert(isUnknown, 'a follower keeps only unknown nodes, and those whose write is in flight')
    }
  }

  /** A new leader's first scan is part of establishing its leadership. */
  #lead(): void {
    this.#isLeading = true
    this.#caughtUpAt ??= this.#now
    this.#scanAt = this.#now + SCAN_MS
    for (const entry of this.#entries.values()) this.#schedule(entry, this.#now)
  }

  #follow(): void {
    this.#isLeading = false
    if (this.#caughtUpAt !== undefined) this.#scanAt = null
    this.#due.clear()
    for (const entry of this.#entries.values()) if (entry.state.kind !== 'unknown') this.#forget(entry)
  }

  #restore(): void {
    for (const entry of this.#entries.values()) this.#forget(entry)
    this.#caughtUpAt = undefined
    this.#scanAt = this.#now + POLL_MS
  }

  #onMember(event: MemberEventKind, member: SerfMember): void {
    const { name } = member
    // After a recovery, a member that was left behind is about to follow. It gets the grace of an unknown node.
    if (!this.#isLeading || member.foreign === 'left-behind') {
      this.#classify(name)
      return
    }
    const entry = this.#entryOf(name)
    entry.name = name
    entry.state = event === 'leave' || event === 'reap' ? { kind: 'left', until: this.#now + LEAVE_MS } : MEMBER
    entry.event = event
    entry.failures = 0
    entry.uncompared.addAll()
    this.#compare(entry)
    const other = this.#otherName(member)
    if (other === undefined) return
    if (event === 'failed') this.#compare(this.#entryOf(other))
    // If this is late gossip of a former name, the write takes the node from the name that is in use.
    else this.#schedule(this.#entryOf(other), this.#now + POLL_MS)
  }

  /** It only schedules, since nothing may be proposed while a commit is being published. */
  #onCommit({ name, syncedBy, isFromAgent, instance }: NodesInput & { kind: 'commit' }): void {
    const members = this.#sources.named(name)
    if (members.length > 0) {
      const tag = members.find(({ status }) => status === 'alive')?.tags[UNSYNCED_TAG]
      if (instance !== undefined) this.#syncs.add(this.#now, name, instance, tag)
      if (instance !== undefined && tag !== undefined && this.#isLeading) this.#onSync(name, instance)
      const isGone = members.every(({ status }) => status !== 'alive')
      if (this.#isLeading && isGone) this.#onLateCommit(name, members, syncedBy !== undefined)
    } else if (this.#isLeading || !this.#read((txn) => isSeenAlive(txn, name)))
      this.#classify(name, isFromAgent ? syncedBy : undefined)
    else {
      // The leader knows more than this follower's gossip. If this one is elected, the grace period begins then.
      const entry = this.#entries.get(fold(name))
      if (entry !== undefined) this.#forget(entry)
    }
  }

  #onSync(name: string, instance: string): void {
    const isSettled = !this.#entries.has(fold(name))
    const entry = this.#entryOf(name)
    if (isSettled) entry.uncompared.allAt = undefined
    entry.uncompared.add(instance)
    this.#schedule(entry, this.#now)
  }

  /** The node of a member that is gone was written: by its agent's last syncs, or by its first after a restart. */
  #onLateCommit(name: string, members: readonly SerfMember[], isSync: boolean): void {
    const state = this.#entries.get(fold(name))?.state
    if (state?.kind !== 'left' && !isSync) return
    if (this.#read((txn) => txn.get('nodes', nodeKey(name))) === undefined) return
    const entry = this.#entryOf(name)
    // The end of the state must not shorten the wait for a restarted agent's gossip.
    if (state?.kind === 'left' && this.#due.at(entry) === state.until) this.#due.delete(entry)
    const hasLeftLongAgo = state?.kind !== 'left' && members.every(({ status }) => status === 'left')
    this.#schedule(entry, this.#now + (hasLeftLongAgo ? UNSEEN_MS : REFUTATION_MS))
  }

  #onScanned(name: string): void {
    const isMember = this.#sources.named(name).length > 0
    if (!isMember) this.#classify(name)
    if (!this.#isLeading) return
    const entry = this.#entries.get(fold(name))
    if (entry === undefined) {
      if (isMember) this.#compare(this.#entryOf(name))
      return
    }
    entry.uncompared.addAll()
    // Any other entry is waiting for something: a write, a backoff or an agent's gossip.
    if (entry.state.kind === 'unknown' && entry.write === 'none' && entry.failures === 0) this.#compare(entry)
  }

  /** Makes a node `unknown` if it has an agent but no member, and ends that state otherwise. */
  #classify(name: string, syncedBy?: string): void {
    const known = this.#entries.get(fold(name))
    const isMember = this.#sources.named(name).length > 0
    const isRemovalPending = known?.event === 'reap'
    if (isRemovalPending && !isMember) return
    const before = known?.state.kind === 'unknown' ? known.state : undefined
    const agent = isMember ? undefined : this.#agentOf(name, syncedBy ?? before?.syncedBy)
    if (agent === undefined) {
      if (known !== undefined && before !== undefined) this.#forget(known)
      return
    }
    const entry = known ?? this.#entryOf(name)
    // A script that keeps copying the node with its check gets a new grace period, as it would after a removal.
    const isRevived = agent.isPassing && !before?.isPassing
    const since = before === undefined || isRevived ? this.#now : before.since
    entry.state = { kind: 'unknown', since, syncedBy: agent.syncedBy, isPassing: agent.isPassing }
    if (before !== undefined) return
    entry.name = agent.name
    entry.event = undefined
    this.#schedule(entry, this.#now)
  }

  /** A sync counts only until the check exists, so that an operator who deletes the check makes the node external. */
  #agentOf(name: string, syncedBy: string | undefined): NodeAgent | undefined {
    return this.#read((txn) => {
      const node = txn.get('nodes', nodeKey(name))
      if (node === undefined) return undefined
      if (hasSerfHealth(txn, name)) return { name: node.Node, syncedBy: undefined, isPassing: isSeenAlive(txn, name) }
      return node.ID === syncedBy ? { name: node.Node, syncedBy, isPassing: false } : undefined
    })
  }

  #tick(): void {
    if (this.#scanAt !== null && this.#scanAt <= this.#now) this.#scan()
    for (let count = 0; count < NODES_PER_SLICE && this.#writes < WRITES_MAX; count++) {
      const entry = this.#due.due(this.#now)
      if (entry === undefined) return
      this.#compare(entry)
    }
  }

  #scan(): void {
    if (!this.#isLeading && !this.#sources.isCaughtUp()) {
      this.#scanAt = this.#now + POLL_MS
      return
    }
    this.#caughtUpAt ??= this.#now
    this.#scanAt = this.#isLeading ? this.#now + SCAN_MS : null
    this.#effects.push({ kind: 'scan' })
  }

  /**
   * Compares a node with gossip, and writes the difference. It waits for the node's write in flight: a member that
   * returns while its failure is being committed would seem to need no change.
   */
  #compare(entry: Entry): void {
    if (entry.write !== 'none' || this.#writes >= WRITES_MAX) return this.#schedule(entry, this.#now)
    this.#classify(entry.name)
    if (!this.#entries.has(fold(entry.name))) return
    const { found, isPartial, reviewAt } = this.#read((txn) => this.#decide(txn, entry))
    if (found !== undefined && entry.failures === 0)
      this.#effects.push({ kind: 'log', level: found.level, message: found.message, fields: found.fields })
    if (found?.command === undefined) return this.#settle(entry, reviewAt)
    this.#due.delete(entry)
    entry.write = isPartial ? 'partial' : 'complete'
    this.#writes += 1
    this.#effects.push({ kind: 'write', name: entry.name, command: found.command })
  }

  #decide(txn: ReadTxn, { name, state, event, failures, uncompared }: Entry): Decision {
    if (state.kind === 'unknown')
      return { found: reconcileUnknown(txn, name, this.#verdict(txn, name, state), this.#sources.isPeer, this.#self) }
    const members = this.#sources.named(name)
    const [first] = members
    if (first === undefined && event !== 'reap') return {}
    const keepsFailing = failures > IMMEDIATE_RETRIES
    // A former name is alive until its failure is detected. Renaming the node back would remove its services.
    const isNews = event !== undefined && !keepsFailing
    if (!isNews && first?.status === 'alive' && this.#otherName(first) !== undefined)
      return { reviewAt: this.#now + POLL_MS }
    const node = reconcileNode(txn, name, members.map(gossipMember), this.#self, event === 'join' ? name : undefined)
    const alive = members.find(({ status }) => status === 'alive')
    if (alive === undefined) return { found: node }
    const { serversUpdateCauses: namesCauses } = this.#sources
    const context = { now: this.#now, syncs: this.#syncs, datacenter: this.#self.datacenter, namesCauses }
    const write = reconcileUnsynced(txn, alive, uncompared, context)
    const [inChecks, inNode] = [write !== undefined, node?.command !== undefined]
    const hasReport = alive.tags[UNSYNCED_TAG] !== undefined
    const part = decide(FIRST_WRITE, { inChecks, inNode, hasReport, keepsFailing })
    if (part === 'node') uncompared.addAll()
    return { found: part === 'checks' ? write : node, isPartial: part !== undefined, reviewAt: uncompared.allAt }
  }

  /**
   * After a restore, or a restart of all servers, the agent of an unknown node may be healthy and about to join. It
   * keeps its health for one grace period, unless other members have seen it go, and is reaped after two.
   */
  #verdict(txn: ReadTxn, name: string, { since }: Unknown): Verdict {
    const unknownMs = this.#now - Math.max(since, this.#caughtUpAt ?? this.#now)
    if (unknownMs >= 2 * this.#graceMs) return 'reap'
    if (unknownMs >= (isUnseen(txn, name) ? UNSEEN_MS : this.#graceMs)) return 'failed'
    const goneAt = this.#sources.reportedGoneAt(name)
    return goneAt !== undefined && this.#now - goneAt >= REFUTATION_MS ? 'failed' : 'wait'
  }

  #onResult(name: string, failure: { error: string; isConflict: boolean } | undefined): void {
    const entry = this.#entries.get(fold(name))!
    const { write } = entry
    entry.write = 'none'
    this.#writes -= 1
    if (failure !== undefined) entry.uncompared.addAll()
    if (!this.#isLeading) {
      if (entry.state.kind !== 'unknown') this.#forget(entry)
    } else if (write === 'outdated') this.#compare(entry)
    else if (failure !== undefined) this.#retry(entry, failure)
    else if (write === 'partial') this.#due.set(entry, this.#now)
    else this.#settle(entry)
  }

  #retry(entry: Entry, { error, isConflict }: { error: string; isConflict: boolean }): void {
    entry.failures += 1
    const level = entry.failures === 1 && !isConflict ? 'error' : 'debug'
    const fields = { member: entry.name, error }
    this.#effects.push({ kind: 'log', level, message: 'failed to reconcile member', fields })
    this.#due.set(entry, this.#now + backoffMs(isConflict ? RETRY_CONFLICT : RETRY, entry.failures))
  }

  /** The catalog has what gossip calls for. */
  #settle(entry: Entry, reviewAt?: Instant): void {
    const { state } = entry
    entry.event = undefined
    entry.failures = 0
    if (state.kind === 'unknown') this.#due.set(entry, this.#now + POLL_MS)
    else if (state.kind === 'left' && this.#now < state.until) this.#due.set(entry, state.until)
    else if (reviewAt !== undefined) this.#due.set(entry, reviewAt)
    else this.#forget(entry)
  }

  /** Has the leader compare the node at this time, or earlier if that was planned. */
  #schedule(entry: Entry, at: Instant): void {
    if (!this.#isLeading) return
    if (entry.write !== 'none') entry.write = 'outdated'
    else this.#due.set(entry, Math.min(at, this.#due.at(entry) ?? at))
  }

  #entryOf(name: string): Entry {
    const key = fold(name)
    const entry = this.#entries.get(key) ?? {
      name,
      state: MEMBER,
      event: undefined,
      write: 'none',
      failures: 0,
      uncompared: new Uncompared(),
    }
    this.#entries.set(key, entry)
    return entry
  }

  /** An entry whose write is in flight stays until its result, so that no second write overtakes it. */
  #forget(entry: Entry): void {
    this.#due.delete(entry)
    entry.state = MEMBER
    entry.event = undefined
    entry.uncompared.addAll()
    if (entry.write === 'none') this.#entries.delete(fold(entry.name))
    else entry.write = 'outdated'
  }

  /** The other live member under whose name the catalog has this member's node ID, as after a rename. */
  #otherName({ name, tags: { id } }: SerfMember): string | undefined {
    const node = this.#read((txn) => (id ? nodeById(txn, id) : undefined))
    if (node === undefined || fold(node.Node) === fold(name)) return undefined
    const isLive = this.#sources.named(node.Node).some(({ status, tags }) => status === 'alive' && tags.id === id)
    return isLive ? node.Node : undefined
  }

  #read<T>(query: (txn: ReadTxn) => T): T {
    return this.#sources.store.read(query)
  }
}

/** The inputs that a commit causes. Most commits have none. */
export function changedNodes({ command, changes }: Commit): NodesInput[] {
  const inputs: NodesInput[] = []
  if (command?.type === 'Register' && isAgentSync(command.body)) {
    const { Node, ID, Service, Checks } = command.body
    const isFromAgent = senderOf(command.body) === 'own-agent'
    inputs.push({
      kind: 'commit',
      name: Node,
      syncedBy: ID,
      isFromAgent,
      instance: Service?.ID ?? Checks?.[0]?.ServiceID,
    })
  } else if (command?.type === 'Deregister' && unsyncedKindOf(command.body.CheckID ?? '') !== undefined) {
    const removed = changes.find(({ table }) => table === 'checks')?.before as HealthCheck | undefined
    inputs.push({ kind: 'commit', name: command.body.Node, instance: removed?.ServiceID })
  }
  for (const { table, before, after } of changes) {
    if (table !== 'nodes' && table !== 'checks') continue
    const row = (after ?? before) as { Node: string; CheckID?: string } | undefined
    if (row !== undefined && (table === 'nodes' || row.CheckID === SERF_HEALTH))
      inputs.push({ kind: 'commit', name: row.Node })
  }
  return inputs
}

function gossipMember({ name, addr, status, tags, vsn }: SerfMember): GossipMember {
  return { name, addr, status, tags, protocolMin: vsn[0] ?? 0, protocolMax: vsn[1] ?? 0, protocolCur: vsn[2] ?? 0 }
}
