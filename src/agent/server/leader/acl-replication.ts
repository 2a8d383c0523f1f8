/**
 * Replicates ACL policies, roles and optionally tokens from the primary datacenter while this server leads a secondary.
 * It watches the primary's lists, fetches the rows whose hash differs, and writes them in batches. Source: Consul's
 * agent/consul/acl_replication.go.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { hasLinkedRows, policyUpserts, roleUpserts, tokenUpserts } from '../../../core/leader/acl-upserts.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { CONSISTENT } from '../../../core/live/query.ts'
import { HIDDEN } from '../../../core/methods/acl/token.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import type { AclReplicationStatus } from '../../../model/acl/methods.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { type GoTime, timeOf, ZERO_TIME } from '../../../model/time.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

/** Maximum number of rows per command. */
const BATCH = 256
/** How long a round waits for the policies and roles to which its rows link. Later deletions wait with it. */
const LINKS_WAIT_MS: Millis = 2_000
const LINKS_POLL_MS: Millis = 20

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

interface Listed {
  id: string
  hash: Uint8Array | null
  /** Tells a token from a later one with the same accessor: the hash does not cover the secret. */
  created?: GoTime
}

/** How one type of row is listed in the primary, listed locally and written. */
interface Kind<Row> {
  /** Values of its replication gauges. */
  progress: { status: number; index: number }
  /** Singular and plural, for messages. */
  noun: string
  plural: string
  index: 'ReplicatedIndex' | 'ReplicatedRoleIndex' | 'ReplicatedTokenIndex'
  list(options: QueryOptions, signal: CancelSignal): Promise<{ Index: number; rows: Listed[] }>
  listLocal(txn: ReadTxn): Iterable<Listed>
  fetch(ids: string[]): Promise<Row[]>
  /** Whether this datacenter has all that the row links to. */
  isComplete(txn: ReadTxn, row: Row): boolean
  upsert(txn: ReadTxn, rows: Row[]): Command[]
  remove(ids: string[]): Command
}

export function aclReplicationDuty(deps: AclReplicationDeps): AclReplicationDuty {
  const { config, host, store, caller, replica, tokens, log } = deps
  const { acl, datacenter, primaryDatacenter: Datacenter } = config
  const enabled = acl.enabled && datacenter !== Datacenter
  let watches: Watch[] = []
  let status: AclReplicationStatus = {
    ...NOT_REPLICATING,
    Enabled: enabled,
    SourceDatacenter: enabled ? Datacenter : '',
  }
  const baseRequest = () => ({ Datacenter, Token: tokens.get('replication'), ...CONSISTENT })
  const now = () => timeOf(Math.round(host.date() / 1000) * 1000)

  function progressGauges(name: string): Kind<never>['progress'] {
    const progress = { status: 0, index: 0 }
    if (enabled) {
      host.metrics.gauge(`leader.replication.${name}.status`, () => progress.status)
      host.metrics.gauge(`leader.replication.${name}.index`, () => progress.index)
    }
    return progress
  }

  const policies: Kind<AclPolicy> = {
    progress: progressGauges('acl-policies'),
    noun: 'policy',
    plural: 'policies',
    index: 'ReplicatedIndex',
    async list(options, signal) {
      const { Index, Policies } = await caller.call('ACL.PolicyList', { ...baseRequest(), ...options }, { signal })
      return { Index, rows: (Policies ?? []).map(({ ID, Hash }) => ({ id: ID, hash: Hash })) }
    },
    *listLocal(txn) {
      for (const { ID, Hash } of txn.prefix('acl-policies', '')) yield { id: ID, hash: Hash }
    },
    fetch: async (PolicyIDs) =>
      (await caller.call('ACL.PolicyBatchRead', { ...baseRequest(), PolicyIDs })).Policies ?? [],
    isComplete: () => true,
    upsert: policyUpserts,
    remove: (PolicyIDs) => ({ type: 'ACLPolicyDelete', body: { PolicyIDs } }),
  }

  const roles: Kind<AclRole> = {
    progress: progressGauges('acl-roles'),
    noun: 'role',
    plural: 'roles',
    index: 'ReplicatedRoleIndex',
    async list(options, signal) {
      const { Index, Roles } = await caller.call('ACL.RoleList', { ...baseRequest(), ...options }, { signal })
      return { Index, rows: (Roles ?? []).map(({ ID, Hash }) => ({ id: ID, hash: Hash })) }
    },
    *listLocal(txn) {
      for (const { ID, Hash } of txn.prefix('acl-roles', '')) yield { id: ID, hash: Hash }
    },
    fetch: async (RoleIDs) => (await caller.call('ACL.RoleBatchRead', { ...baseRequest(), RoleIDs })).Roles ?? [],
    isComplete: hasLinkedRows,
    upsert: roleUpserts,
    remove: (RoleIDs) => ({ type: 'ACLRoleDelete', body: { RoleIDs } }),
  }

  const globalTokens: Kind<AclToken> = {
    progress: progressGauges('acl-tokens'),
    noun: 'token',
    plural: 'tokens',
    index: 'ReplicatedTokenIndex',
    async list(options, signal) {
      const wanted = { ...baseRequest(), ...options, IncludeLocal: false, IncludeGlobal: true }
      const { Index, Tokens } = await caller.call('ACL.TokenList', wanted, { signal })
      return { Index, rows: (Tokens ?? []).map(listedToken) }
    },
    *listLocal(txn) {
      for (const token of txn.prefix('acl-tokens', '')) {
        if (!token.Local && token.AccessorID !== '') yield listedToken(token)
      }
    },
    async fetch(AccessorIDs) {
      const { Tokens } = await caller.call('ACL.TokenBatchRead', { ...baseRequest(), AccessorIDs })
      if (Tokens?.some(({ SecretID }) => SecretID === HIDDEN)) {
        throw new Error('secrets are redacted - replication token in use does not grant acl:write')
      }
      return Tokens ?? []
    },
    isComplete: hasLinkedRows,
    upsert: tokenUpserts,
    remove: (TokenIDs) => ({ type: 'ACLTokenDelete', body: { TokenIDs } }),
  }

  async function write(command: Command): Promise<void> {
    const { result } = await replica.propose(command)
    if (result.kind === 'failed') throw new ConsulError('refused', result.message)
  }

  async function sync<Row>(kind: Kind<Row>, remote: readonly Listed[]): Promise<void> {
    const startedBy = watches
    const local = new Map(store.read((txn) => [...kind.listLocal(txn)]).map((row) => [row.id, row]))
    const removed = new Set(local.keys())
    const changed: string[] = []
    for (const row of remote) {
      removed.delete(row.id)
      if (!isCopy(local.get(row.id), row)) changed.push(row.id)
    }
    for (const ids of batches([...removed])) await write(kind.remove(ids))
    const deadline = host.now() + LINKS_WAIT_MS
    let held = 0
    for (const ids of batches(changed)) {
      const rows = await kind.fetch(ids).catch(wrapError(`failed to retrieve ACL ${kind.noun} updates`))
      const complete = await completeRows(deps, kind, rows, deadline)
      // After a restart of the replication, these rows may be older than the stored ones.
      if (watches !== startedBy) throw new Error('replication has been restarted')
      held += rows.length - complete.length
      if (complete.length === 0) continue
      for (const command of store.read((txn) => kind.upsert(txn, complete))) await write(command)
    }
    if (held > 0)
      throw new Error(`${held} of the ${kind.plural} wait for policies or roles that are not yet replicated`)
    if (removed.size + changed.length > 0) {
      log.debug(`replicated ACL ${kind.plural}`, { updates: changed.length, deletions: removed.size })
    }
  }

  function watch<Row>(kind: Kind<Row>): Watch {
    return watchQuery(host, POLICIES.replication, {
      read: (options, signal) =>
        kind.list(options, signal).catch(wrapError(`failed to retrieve remote ACL ${kind.plural}`)),
      async onReply({ Index, rows }) {
        await sync(kind, rows)
        status = { ...status, [kind.index]: Index, LastSuccess: now() }
        Object.assign(kind.progress, { status: 1, index: Index })
      },
      onError(error) {
        kind.progress.status = 0
        const text = messageOf(error)
        log.warn('ACL replication error (will retry if still leader)', { type: kind.plural, error: text })
        status = { ...status, LastError: now(), LastErrorMessage: text }
      },
    })
  }

  /** Restarts replication. It does not run without a replication token, since the primary would return nothing. */
  function restart(): void {
    for (const each of watches) each.stop()
    const canRun = status.Running && tokens.get('replication') !== ''
    watches = canRun ? [watch(policies), watch(roles), ...(acl.tokenReplication ? [watch(globalTokens)] : [])] : []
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

/**
 * Each kind has its own watch, so a token can arrive before its policy. Stored like that, it would lack the policy's
 * grants and denials, and agents would cache it without the link.
 * @returns the rows that are complete, as soon as all are, or at the deadline
 */
async function completeRows<Row>(
  { host, store }: AclReplicationDeps,
  { isComplete }: Kind<Row>,
  rows: Row[],
  deadline: Instant,
): Promise<Row[]> {
  const areComplete = () => store.read((txn) => rows.every((row) => isComplete(txn, row)))
  await pollUntil(host, areComplete, { intervalMs: LINKS_POLL_MS, timeoutMs: deadline - host.now() })
  return store.read((txn) => rows.filter((row) => isComplete(txn, row)))
}

/** Wraps an error with context, as `/v1/acl/replication` reports it. */
function wrapError(what: string): (error: unknown) => never {
  return (cause) => {
    throw new Error(`${what}: ${messageOf(cause)}`, { cause })
  }
}

function listedToken(token: Pick<AclToken, 'AccessorID' | 'Hash' | 'CreateTime'>): Listed {
  return { id: token.AccessorID, hash: token.Hash, created: token.CreateTime }
}

function isCopy(copy: Listed | undefined, { hash, created }: Listed): boolean {
  if (!copy?.hash || hash === null || Buffer.compare(copy.hash, hash) !== 0) return false
  return copy.created?.seconds === created?.seconds && copy.created?.nanos === created?.nanos
}

function* batches<T>(items: readonly T[]): Generator<T[]> {
  for (let at = 0; at < items.length; at += BATCH) yield items.slice(at, at + BATCH)
}
