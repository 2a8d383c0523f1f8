/**
 * Replicates ACL policies, roles and optionally tokens from the primary datacenter while this server leads a secondary.
 * It watches the primary's lists, fetches the rows whose hash differs, and writes them in batches. Source: Consul's
 * agent/consul/acl_replication.go.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { type Index, NANOS_PER_MS } from '../../../base/text/units.ts'
import { DELETION_OVERDUE_MS, UPDATE_OVERDUE_MS, WaitingRows } from '../../../core/leader/waiting-rows.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { AclReplicationStatus } from '../../../model/acl/methods.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { timeOf, ZERO_TIME } from '../../../model/time.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import { resultOrMemoryFull } from '../../raft/growth.ts'
import type { Replica } from '../../raft/replica.ts'
import { aclKinds, type Kind, type Listed } from './acl-kinds.ts'
import type { Duty } from './leadership.ts'

/** Maximum number of rows per command. */
const BATCH = 256

export const NOT_REPLICATING: AclReplicationStatus = {
  Enabled: false,
  Running: false,
  SourceDatacenter: '',
  ReplicationType: '',
  ReplicatedIndex: 0,
  ReplicatedRoleIndex: 0,
  ReplicatedTokenIndex: 0,
  LastSuccess: ZERO_TIME,
  LastError: ZERO_TIME,
  LastErrorMessage: '',
}

export interface AclReplicationDeps {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter'>
  host: Pick<Host, 'now' | 'wake' | 'date' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  replica: Pick<Replica, 'propose'>
  tokens: AgentTokens
  log: Log
}

export interface AclReplicationDuty extends Duty {
  status(): AclReplicationStatus
}

export function aclReplicationDuty(deps: AclReplicationDeps): AclReplicationDuty {
  const { config, host, tokens, log } = deps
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
    kinds: readonly Kind<unknown>[],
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

  /** @param dependents the replicated kinds whose rows link to those of this one */
  function watch<Row>(kind: Kind<Row>, dependents: readonly Kind<unknown>[]): Watch {
    const updates = new WaitingRows(UPDATE_OVERDUE_MS)
    const deletions = new WaitingRows(DELETION_OVERDUE_MS)
    const isWaiting = () => updates.size + deletions.size > 0
    function report(text: string): void {
      kind.progress.status = 0
      log.warn('ACL replication error (will retry if still leader)', { type: kind.plural, error: text })
      status = { ...status, LastError: now(), LastErrorMessage: text }
    }
    return watchQuery(host, POLICIES.replication, {
      read(options, signal) {
        // Unlike a pause or a backoff, a shorter blocking query delays no other change.
        const retryMs = Math.min(updates.retryMs(host.now()), deletions.retryMs(host.now()))
        const wait = isWaiting() && { MaxQueryTime: retryMs * NANOS_PER_MS }
        return kind
          .list({ ...options, ...wait }, signal)
          .catch(wrapError(`failed to retrieve remote ACL ${kind.plural}`))
      },
      async onReply({ Index, rows }, _, signal) {
        const mayDelete = () => hasReplicated(dependents, Index, Index < status[kind.index], signal)
        const { overdue, forced } = await sync(deps, kind, rows, { updates, deletions, mayDelete }, signal)
        if (forced > 0) {
          report(`deleted ${forced} of the ${kind.plural} without the earlier changes of what links to them`)
        }
        if (overdue > 0) {
          report(`${overdue} of the ${kind.plural} wait for policies or roles that are not yet replicated`)
          endBackoffs()
        }
        if (isWaiting()) return
        status = { ...status, [kind.index]: Index, LastSuccess: now() }
        Object.assign(kind.progress, { status: 1, index: Index })
      },
      onError: (error) => report(messageOf(error)),
    })
  }

  /** Restarts replication. It does not run without a replication token, since the primary would return nothing. */
  function restart(): void {
    for (const each of watches) each.stop()
    const canRun = status.Running && tokens.get('replication') !== ''
    // Rows link only to those of earlier kinds.
    const kinds: Kind<unknown>[] = [policies, roles, ...(acl.tokenReplication ? [globalTokens] : [])]
    watches = canRun ? kinds.map((kind, at) => watch(kind, kinds.slice(at + 1))) : []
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

/** What one kind holds back between its rounds. */
interface Holds {
  updates: WaitingRows
  deletions: WaitingRows
  /** Whether the rows that link to this kind are as recent as its list. If not, they may still need a deleted row. */
  mayDelete(): Promise<boolean>
}

/**
 * One round. It fetches the waiting rows again, because the primary omits the links to what it has since deleted.
 * @returns the number of waiting updates that are overdue, and that of deletions which could wait no longer
 */
async function sync<Row>(
  { host, store, replica, log }: AclReplicationDeps,
  kind: Kind<Row>,
  remote: readonly Listed[],
  { updates: waiting, deletions, mayDelete }: Holds,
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
  const local = new Map(store.read((txn) => [...kind.listLocal(txn)]).map((row) => [row.id, row]))
  const removed = new Set(local.keys())
  const changed: string[] = []
  for (const row of remote) {
    removed.delete(row.id)
    if (!isCopy(local.get(row.id), row)) changed.push(row.id)
  }
  const mustWait = removed.size > 0 && !(await mayDelete())
  const due = [...removed].filter((id) => !mustWait || deletions.hold(id, host.now()))
  await write([...batches(due)].map(kind.remove))
  for (const id of due) removed.delete(id)
  deletions.keepOnly(removed)
  const held = new Set<string>()
  let overdueCount = 0
  for (const ids of batches(changed)) {
    const complete: Row[] = []
    const overdue: Row[] = []
    for (const row of await kind.fetch(ids).catch(wrapError(`failed to retrieve ACL ${kind.noun} updates`))) {
      if (store.read((txn) => kind.isComplete(txn, row))) complete.push(row)
      else {
        held.add(kind.idOf(row))
        if (waiting.hold(kind.idOf(row), host.now())) overdue.push(row)
      }
    }
    const upsert = (rows: Row[]) => write(rows.length === 0 ? [] : store.read((txn) => kind.upsert(txn, rows)))
    // Near its memory limit, the leader still accepts a command that only updates rows.
    if (!(await upsert(complete))) await upsert(complete.filter((row) => local.has(kind.idOf(row))))
    await write(store.read((txn) => kind.revoke(txn, overdue)))
    overdueCount += overdue.length
  }
  waiting.keepOnly(held)
  if (memoryFull !== undefined) throw memoryFull
  const updates = changed.length - held.size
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
