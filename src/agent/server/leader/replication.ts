/**
 * Replicates config entries and intentions from the primary datacenter while this server leads a secondary. It watches
 * them there and proposes the differences (core/leader/replication.ts).
 */

import { createHash } from 'node:crypto'
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { configReplication, intentionReplication } from '../../../core/leader/replication.ts'
import { orderWithRewrites } from '../../../core/leader/replication-order.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { CONSISTENT } from '../../../core/live/query.ts'
import { tokenBySecret } from '../../../core/store/acl/acl-reads.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { configEntries, storedEntry } from '../../../core/store/mesh/config-entry.ts'
import { intentions } from '../../../core/store/mesh/intention.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { Command, Result } from '../../../model/command.ts'
import { CONFIG_KINDS, type ConfigEntry, FIRST_KINDS } from '../../../model/config-entries/config-entry.ts'
import { ConsulError, kindOf } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Caller, CancelSignal, Reply } from '../../../model/rpc.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import { resultOrMemoryFull } from '../../raft/growth.ts'
import type { StateCopies } from '../../raft/state-copies.ts'
import type { Duty } from './leadership.ts'
import type { ReplicationProgress } from './replication-progress.ts'

export interface ReplicationDeps {
  config: { datacenter: string; primaryDatacenter: string }
  host: Pick<Host, 'now' | 'wake' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  propose(command: Command): Promise<{ result: Result }>
  /** The token for requests to the primary. */
  token(): string
  /**
   * Returns the name of a server too old for newer config entry kinds, if there is one. See `olderServer` in
   * core/methods/table.ts.
   */
  olderServer(): string | undefined
  copies: Pick<StateCopies, 'beforeReplication'>
  progress?: ReplicationProgress
  log: Log
}

/** Exports are local to a datacenter, and each leader derives the bindings of API gateways itself. */
const LOCAL_KINDS: readonly string[] = ['exported-services', 'bound-api-gateway']
const KINDS: readonly string[] = CONFIG_KINDS.filter((kind) => !LOCAL_KINDS.includes(kind))

type Data = 'config entries' | 'intentions'
type Unblock = (refused: readonly Command[]) => Command[] | undefined

export interface ReplicationDuty extends Duty {
  /**
   * Restarts the blocking queries after the replication token has changed, since the new token may be allowed to read
   * more.
   */
  restart(): void
}

export interface ConfigReplicationDuty extends ReplicationDuty {
  /** Whether the primary had no legacy intention rows when last read. */
  allInEntries(): boolean
  /** Called when all of the primary's intentions are in config entries and those have been replicated. */
  onAllInEntries(listener: () => void): void
}

export function replicationDuty(deps: ReplicationDeps): ConfigReplicationDuty {
  const { config, host, store, caller, propose, token, olderServer, copies, progress, log } = deps
  const { datacenter, primaryDatacenter: Datacenter } = config
  let watches: Watch[] = []
  const entries = { status: 0, index: 0 }
  /** The primary's index up to which all entries are replicated; 0 if unknown. */
  let since = 0
  /** The primary's entries as of `since`. */
  let replicated = new Set<string>()
  /** What is known to stem from the primary's last list. After a gap, another cluster may be the primary. */
  const continuous = new Set<Data>()
  let allInEntries = false
  let onAllInEntries = () => {}
  /**
   * Both watches write entries. One at a time, or one would restore an entry that the other has moved out of its way.
   */
  let lastWrite = Promise.resolve()
  host.metrics.gauge('leader.replication.config-entries.status', () => entries.status)
  host.metrics.gauge('leader.replication.config-entries.index', () => entries.index)

  /**
   * Proposes the commands in order, and repeats the refused ones for as long as others succeed: an entry may depend on
   * a later one, as a router does on the protocol of its service.
   * @param unblock returns other commands with the same outcome, for those that are refused in any order
   */
  async function proposeAll(commands: readonly Command[], unblock?: Unblock): Promise<void> {
    const refused: Command[] = []
    let reason: string | undefined
    let memoryFull: ConsulError | undefined
    for (const command of commands) {
      const result = await resultOrMemoryFull(propose(command))
      if (result instanceof ConsulError) {
        memoryFull = result
        continue
      }
      if (result.kind !== 'failed') continue
      refused.push(command)
      reason ??= result.message
    }
    // Updates and deletions have passed. Nothing is rewritten, since a deleted entry could not be created again.
    if (memoryFull !== undefined) throw memoryFull
    if (reason === undefined) return
    if (refused.length < commands.length) return proposeAll(refused, unblock)
    const instead = unblock?.(refused)
    if (instead === undefined) throw new ConsulError('refused', reason)
    await proposeAll(instead)
  }

  /** @throws for a local token: the primary would serve an anonymous request, without reporting what it has filtered */
  function globalToken(): string {
    const secret = token()
    if (store.read((txn) => tokenBySecret(txn, secret))?.Local) {
      throw new ConsulError('refused', 'the replication token is a local token: set a global one')
    }
    return secret
  }

  /**
   * @param partial whether ACLs filtered the primary's results, in which case nothing is deleted
   */
  function write(what: Data, partial: boolean, find: (txn: ReadTxn) => Command[]): Promise<void> {
    const written = lastWrite.then(async () => {
      const all = store.read(find)
      const commands = partial ? all.filter((command) => !deletes(command)) : all
      if (partial) log.warn(`the replication token cannot read all ${what}; skipping deletions`)
      const replaced = continuous.has(what) ? 0 : store.read((txn) => replacedRows(txn, commands))
      continuous.add(what)
      if (replaced > 0) await copies.beforeReplication(`${replaced} ${what}`)
      await proposeAll(commands, partial ? undefined : withRewrites)
      if (commands.length > 0) log.debug(`replicated ${what}`, { changes: commands.length })
    })
    lastWrite = written.catch(ignoreError('a failed step must not stop those behind it, and its caller gets the error'))
    return written
  }

  const withRewrites: Unblock = (refused) =>
    store.read((txn) => orderWithRewrites(configEntries(txn, '').Entries, refused, datacenter))

  function writeEntries(reply: Reply<'ConfigEntry.ListAll'>): Promise<void> {
    const { Index, Entries: primary, ResultsFilteredByACLs } = reply
    // Detect a snapshot restore in the primary: its index went back, or an entry at or below `since` differs from the
    // replicated one. All entries are then compared again.
    if (Index < since || primary.some((entry) => entry.ModifyIndex <= since && !replicated.has(versionOf(entry)))) {
      since = 0
      continuous.clear()
    }
    const kinds = olderServer() === undefined ? KINDS : FIRST_KINDS
    const ofKinds = (entries: readonly ConfigEntry[]) => entries.filter(({ Kind }) => kinds.includes(Kind))
    return write('config entries', ResultsFilteredByACLs === true, (txn) =>
      configReplication(ofKinds(configEntries(txn, '').Entries), ofKinds(primary), datacenter, since),
    )
  }

  const readEntries = (blocking: QueryOptions, signal?: CancelSignal) =>
    caller
      .call(
        'ConfigEntry.ListAll',
        { ...blocking, Datacenter, Token: globalToken(), Kinds: [...KINDS] },
        signal && { signal },
      )
      .catch((error: unknown) => {
        continuous.clear()
        throw error
      })

  const failed = (what: Data) => (error: unknown) => {
    // A primary without a mesh has no intentions to copy.
    if (kindOf(error) === 'mesh-disabled') progress?.succeeded(what)
    else progress?.failed(what, error)
    log.warn(`replication of ${what} failed (will retry if still leader)`, { error: messageOf(error) })
  }

  function finished(what: Data, partial: boolean | undefined): void {
    if (partial) progress?.incomplete(what, `the replication token cannot read all ${what}`)
    else progress?.succeeded(what)
  }

  const duty: ConfigReplicationDuty = {
    start() {
      watches = [
        watchQuery(host, POLICIES.replication, {
          read: readEntries,
          async onReply(reply) {
            progress?.began('config entries')
            await writeEntries(reply)
            finished('config entries', reply.ResultsFilteredByACLs)
            entries.status = 1
            entries.index = reply.Index
            // Entries that were filtered or skipped may need replicating later, so do not advance `since` in that case.
            since = reply.ResultsFilteredByACLs || olderServer() !== undefined ? 0 : reply.Index
            replicated = new Set(reply.Entries.map(versionOf))
          },
          onError(error) {
            entries.status = 0
            since = 0
            failed('config entries')(error)
          },
        }),
        watchQuery(host, POLICIES.replication, {
          read: (blocking, signal) =>
            caller.call('Intention.List', { ...blocking, Datacenter, Token: globalToken(), Legacy: true }, { signal }),
          async onReply({ Intentions, ResultsFilteredByACLs }) {
            // Replicate entries first, so that an intention migrated into one is never missing.
            await writeEntries(await readEntries(CONSISTENT))
            await write('intentions', ResultsFilteredByACLs === true, (txn) =>
              intentionReplication(intentions(txn, true).Intentions, Intentions ?? [], datacenter),
            )
            finished('intentions', ResultsFilteredByACLs)
            allInEntries = (Intentions ?? []).length === 0 && ResultsFilteredByACLs !== true
            if (allInEntries) onAllInEntries()
          },
          onError: failed('intentions'),
        }),
      ]
    },
    stop() {
      for (const watch of watches) watch.stop()
      watches = []
      since = 0
      continuous.clear()
      allInEntries = false
    },
    allInEntries: () => allInEntries,
    onAllInEntries(listener) {
      onAllInEntries = listener
    },
    restart() {
      if (watches.length === 0) return
      duty.stop()
      duty.start()
    },
  }
  return duty
}

function versionOf(entry: ConfigEntry): string {
  // After a rollback of the primary, an entry may have other content at the same index.
  const text = JSON.stringify(entry, (_, value: unknown) => (typeof value === 'bigint' ? `${value}` : value))
  return createHash('sha256').update(text).digest('base64')
}

/** How many stored rows the commands delete or overwrite. */
function replacedRows(txn: ReadTxn, commands: readonly Command[]): number {
  return commands.filter(({ type, body }) => {
    if (type === 'Intention') return body.Op !== 'create'
    return type === 'ConfigEntry' && storedEntry(txn, body.Entry!) !== undefined
  }).length
}

function deletes({ body }: Command): boolean {
  return 'Op' in body && body.Op === 'delete'
}
