/**
 * Replicates ACL policies, roles and optionally tokens from the primary datacenter while this server leads a secondary.
 * It watches the primary's lists, fetches the rows whose hash differs, and writes them in batches. Source: Consul's
 * agent/consul/acl_replication.go.
 */
import { minOf } from '../../../base/data/lists.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { type Index, NANOS_PER_MS } from '../../../base/text/units.ts'
import { DELETION_OVERDUE_MS, UPDATE_OVERDUE_MS, WaitingRows } from '../../../core/leader/waiting-rows.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { isFirstTokenCopy } from '../../../core/store/acl/acl-reads.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { AclReplicationStatus } from '../../../model/acl/methods.ts'
import { NOT_REPLICATING } from '../../../model/acl/replication.ts'
import { FIRST_TOKEN_COPY } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { timeOf } from '../../../model/time.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import { resultOrMemoryFull } from '../../raft/growth.ts'
import type { Replica } from '../../raft/replica.ts'
import type { StateCopies } from '../../raft/state-copies.ts'
import { aclKinds, type Kind, type Listed, type Replicated } from './acl-kinds.ts'
import type { Duty } from './leadership.ts'
import type { ReplicationProgress } from './replication-progress.ts'

/** Maximum number of rows per command. */
const BATCH = 256

export interface AclReplicationDeps {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter'>
  host: Pick<Host, 'now' | 'wake' | 'date' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  replica: Pick<Replica, 'propose'>
  tokens: AgentTokens
  copies: Pick<StateCopies, 'beforeReplication'>
  progress?: ReplicationProgress
  log: Log
}

export interface AclReplicationDuty extends Duty {
  status(): AclReplicationStatus
}

export function aclReplicationDuty(deps: AclReplicationDeps): AclReplicationDuty {
  const { config, host, tokens, progress, log } = deps
  const { acl, datacenter, primaryDatacenter: Datacenter } = config
  const enabled = acl.enabled && datacenter !== Datacenter
  const { policies, roles, globalTokens } = aclKinds(deps, enabled)
  let watches: Watch[] = []
  let status: AclReplicationStatus = {
    ...NOT_REPLICATING,
    Enabled: enabled,
    SourceDatacenter: enabled ? Datacenter : '',
  }
  const now = () => timeOf(Math.round(host.date() / 1000) * 1000)

  /**
   * Whether this datacenter has all changes of these kinds that the primary made up to that index.
   * @param isRestored whether the primary's indexes have gone back, so that a higher index is an older one
   */
  async function hasReplicated(
    kinds: readonly Kind[],
    upTo: Index,
    isRestored: boolean,
    signal: CancelSignal,
  ): Promise<boolean> {
    for (const kind of kinds) {
      if (!isRestored && status[kind.index] >= upTo) continue
      // A list's index is that of its last change, which may be long before. Its watch reports any error.
      const latest = await kind.list({}, signal).catch(() => undefined)
      const replicated = status[kind.index]
      if (latest !== undefined && replicated <= latest.Index && replicated >= Math.min(latest.Index, upTo)) continue
      endBackoffs()
      return false
    }
    return true
  }

  /** For when the primary responds to one watch, and that waits for the rows of another. */
  function endBackoffs(): void {
    for (const each of watches) each.readNow()
  }

  /** @param kinds all replicated kinds. Rows link only to those of earlier ones. */
  function watch(kind: Kind, kinds: readonly Kind[]): Watch {
    const data = `ACL ${kind.plural}` as const
    const dependents = kinds.slice(kinds.indexOf(kind) + 1)
    const others = kinds.filter((other) => other !== kind)
    const early = new WaitingRows(UPDATE_OVERDUE_MS)
    const updates = new WaitingRows(UPDATE_OVERDUE_MS)
    const deletions = new WaitingRows(DELETION_OVERDUE_MS)
    const isWaiting = () => updates.size + early.size + deletions.size > 0
    /** Whether the local rows stem from the primary's last list. After a gap, another cluster may be the primary. */
    let isContinuous = false
    function report(text: string): void {
      kind.progress.status = 0
      progress?.failed(data, text)
      log.warn('ACL replication error (will retry if still leader)', { type: kind.plural, error: text })
      status = { ...status, LastError: now(), LastErrorMessage: text }
    }
    return watchQuery(host, POLICIES.replication, {
      read(options, signal) {
        // Unlike a pause or a backoff, a shorter blocking query delays no other change.
        const retryMs = minOf([updates, early, deletions].map((rows) => rows.retryMs(host.now())))
        const wait = isWaiting() && { MaxQueryTime: retryMs * NANOS_PER_MS }
        return kind.list({ ...options, ...wait }, signal).catch((error: unknown) => {
          isContinuous = false
          return wrapError(`failed to retrieve remote ACL ${kind.plural}`)(error)
        })
      },
      async onReply({ Index, rows }, isRestored, signal) {
        progress?.began(data)
        if (!isContinuous || isRestored) await saveReplaced(deps, kind, rows)
        isContinuous = true
        const mayDelete = () => hasReplicated(dependents, Index, Index < status[kind.index], signal)
        const firstMissing = async (before: Index) =>
          minOf(
            await Promise.all(
              others.map((other) => firstMissingUpdate(deps, other, status[other.index], before, signal)),
            ),
          )
        const holds = { updates, early, deletions, mayDelete, firstMissing }
        const { overdue, forced } = await sync(deps, kind, rows, holds, signal)
        if (forced > 0) {
          report(`deleted ${forced} of the ${kind.plural} without the earlier changes of what links to them`)
        }
        if (overdue > 0) {
          report(`${overdue} of the ${kind.plural} wait for policies or roles that are not yet replicated`)
          endBackoffs()
        }
        if (isWaiting()) return
        if (kind === globalTokens && deps.store.read(isFirstTokenCopy)) await endFirstTokenCopy(deps)
        status = { ...status, [kind.index]: Index, LastSuccess: now() }
        Object.assign(kind.progress, { status: 1, index: Index })
        progress?.succeeded(data)
      },
      onError: (error) => report(messageOf(error)),
    })
  }

  /** Restarts replication. It does not run without a replication token, since the primary would return nothing. */
  function restart(): void {
    for (const each of watches) each.stop()
    const canRun = status.Running && tokens.get('replication') !== ''
    const kinds: Kind[] = [policies, roles, ...(acl.tokenReplication ? [globalTokens] : [])]
    watches = canRun ? kinds.map((kind) => watch(kind, kinds)) : []
  }

  tokens.onChange((kind) => {
    if (kind === 'replication') restart()
  })

  return {
    status: () => status,
    start() {
      if (!enabled) return
      status = { ...status, Running: true, ReplicationType: acl.tokenReplication ? 'tokens' : 'policies' }
      restart()
    },
    stop() {
      status = { ...status, Running: false }
      restart()
    },
  }
}

/** From now on, this datacenter's servers refuse a token that they lack without asking the primary. */
async function endFirstTokenCopy({ config, replica }: AclReplicationDeps): Promise<void> {
  const Entry = { Key: FIRST_TOKEN_COPY, Value: '', CreateIndex: 0, ModifyIndex: 0 }
  await replica.propose({ type: 'SystemMetadata', body: { Datacenter: config.datacenter, Op: 'delete', Entry } })
}

/** Has the state saved if replicating this list would delete or overwrite local rows. */
async function saveReplaced({ store, copies }: AclReplicationDeps, kind: Kind, remote: readonly Listed[]) {
  const local = localRows(store, kind)
  const replaced = local.size - remote.filter((row) => isCopy(local.get(row.id), row)).length
  // Tokens end all the time, so a few may have done so during any election.
  const isRoutine = kind.index === 'ReplicatedTokenIndex' && 2 * replaced < local.size
  if (replaced > 0 && !isRoutine) await copies.beforeReplication(`${replaced} of ${local.size} ACL ${kind.plural}`)
}

/** What one kind holds back between its rounds. */
interface Holds {
  updates: WaitingRows
  /** The updates of stored rows that wait for earlier updates, from which they may have taken over a denial. */
  early: WaitingRows
  deletions: WaitingRows
  /** Whether the rows that link to this kind are as recent as its list. If not, they may still need a deleted row. */
  mayDelete(): Promise<boolean>
  /** The lowest `firstMissingUpdate` of the other kinds. */
  firstMissing(before: Index): Promise<Index>
}

/**
 * The primary's index of the earliest update of a stored row that this datacenter lacks, or `before` if that is lower.
 * @param replicated the index up to which the kind is known to be replicated
 */
async function firstMissingUpdate(
  { store }: AclReplicationDeps,
  kind: Kind,
  replicated: Index,
  before: Index,
  signal: CancelSignal,
): Promise<Index> {
  if (replicated >= before - 1) return before
  // The kind's own watch reports any error.
  const latest = await kind.list({}, signal).catch(() => undefined)
  if (latest === undefined) return replicated + 1
  const recent = latest.rows.filter(({ modified }) => modified > replicated && modified < before)
  if (recent.length === 0) return before
  const local = localRows(store, kind)
  const missing = recent.filter((row) => local.has(row.id) && !isCopy(local.get(row.id), row))
  return minOf([before, ...missing.map(({ modified }) => modified)])
}

function localRows(store: AclReplicationDeps['store'], kind: Kind): Map<string, Listed> {
  return new Map(store.read((txn) => [...kind.listLocal(txn)]).map((row) => [row.id, row]))
}

/**
 * One round. It fetches the waiting rows again, because the primary omits the links to what it has since deleted.
 * @returns the number of waiting updates that are overdue, and that of deletions which could wait no longer
 */
async function sync(
  { host, store, replica, log }: AclReplicationDeps,
  kind: Kind,
  remote: readonly Listed[],
  { updates: waiting, early, deletions, mayDelete, firstMissing }: Holds,
  signal: CancelSignal,
): Promise<{ overdue: number; forced: number }> {
  let memoryFull: ConsulError | undefined
  /** @returns false if the leader's memory is too full for a command, which must not hold up the later revocations */
  async function write(commands: Command[]): Promise<boolean> {
    for (const command of commands) {
      // After a restart of the replication, these rows may be older than the stored ones.
      if (signal.aborted) throw new Error('replication has been restarted')
      const result = await resultOrMemoryFull(replica.propose(command))
      if (result instanceof ConsulError) {
        memoryFull = result
        return false
      }
      if (result.kind === 'failed') throw new ConsulError('refused', result.message)
    }
    return true
  }
  const local = localRows(store, kind)
  const removed = new Set(local.keys())
  for (const { id } of remote) removed.delete(id)
  const changed = remote.filter((row) => !isCopy(local.get(row.id), row)).sort((a, b) => a.modified - b.modified)
  const mustWait = removed.size > 0 && !(await mayDelete())
  const due = [...removed].filter((id) => !mustWait || deletions.hold(id, host.now()))
  await write([...batches(due)].map(kind.remove))
  for (const id of due) removed.delete(id)
  deletions.keepOnly(removed)
  const [incomplete, premature] = [new Set<string>(), new Set<string>()]
  let overdueCount = 0
  const lastUpdate = changed.findLast(({ id }) => local.has(id))
  // Updates up to this index are in order. A row that has changed again since the list is beyond it.
  let inOrderUpTo = lastUpdate === undefined ? 0 : await firstMissing(lastUpdate.modified)
  for (const ids of batches(changed.map(({ id }) => id))) {
    const complete: Replicated[] = []
    const overdue: Replicated[] = []
    const fetched = await kind.fetch(ids).catch(wrapError(`failed to retrieve ACL ${kind.noun} updates`))
    for (const row of fetched.toSorted((a, b) => a.ModifyIndex - b.ModifyIndex)) {
      const id = kind.idOf(row)
      if (!store.read((txn) => kind.isComplete(txn, row))) {
        incomplete.add(id)
        if (waiting.hold(id, host.now())) overdue.push(row)
        if (kind.isShared && local.has(id)) inOrderUpTo = Math.min(inOrderUpTo, row.ModifyIndex)
      } else if (local.has(id) && row.ModifyIndex > inOrderUpTo && !early.hold(id, host.now())) premature.add(id)
      else complete.push(row)
    }
    const upsert = (rows: Replicated[]) => write(rows.length === 0 ? [] : store.read((txn) => kind.upsert(txn, rows)))
    // Near its memory limit, the leader still accepts a command that only updates rows.
    if (!(await upsert(complete))) await upsert(complete.filter((row) => local.has(kind.idOf(row))))
    await write(store.read((txn) => kind.revoke(txn, overdue)))
    overdueCount += overdue.length
  }
  waiting.keepOnly(incomplete)
  early.keepOnly(premature)
  if (memoryFull !== undefined) throw memoryFull
  const updates = changed.length - incomplete.size - premature.size
  if (due.length + updates > 0) log.debug(`replicated ACL ${kind.plural}`, { updates, deletions: due.length })
  return { overdue: overdueCount, forced: mustWait ? due.length : 0 }
}

/** Wraps an error with context, as `/v1/acl/replication` reports it. */
function wrapError(what: string): (error: unknown) => never {
  return (cause) => {
    throw new Error(`${what}: ${messageOf(cause)}`, { cause })
  }
}

function isCopy(copy: Listed | undefined, { hash, created, identities }: Listed): boolean {
  if (!copy?.hash || hash === null || Buffer.compare(copy.hash, hash) !== 0) return false
  if (copy.identities !== identities) return false
  return copy.created?.seconds === created?.seconds && copy.created?.nanos === created?.nanos
}

function* batches<T>(items: readonly T[]): Generator<T[]> {
  for (let at = 0; at < items.length; at += BATCH) yield items.slice(at, at + BATCH)
}
