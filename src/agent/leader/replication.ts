/**
 * Keeps a secondary datacenter's configuration entries and intentions those of the primary one, while this server leads:
 * reads them there whenever they change, and proposes here what differs (core/leader/replication.ts).
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { configReplication, intentionReplication } from '../../core/leader/replication.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { configEntries } from '../../core/store/mesh/config-entry.ts'
import { intentions } from '../../core/store/mesh/intention.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { Command, Result } from '../../model/command.ts'
import { CONFIG_KINDS, type ConfigEntry, FIRST_KINDS } from '../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryOptions } from '../../model/query.ts'
import type { Caller, Reply } from '../../model/rpc.ts'
import { keepReading, type Reading } from '../rpc/keep-reading.ts'
import type { Duty } from './leadership.ts'

export interface ReplicationParts {
  config: { datacenter: string; primaryDatacenter: string }
  host: Pick<Host, 'now' | 'wake' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  propose(command: Command): Promise<{ result: Result }>
  /** By which the primary is asked. */
  token(): string
  /** As methods are told of it (core/methods/table.ts). */
  olderServer(): string | undefined
  /** All intentions of the primary are in entries, and those are here. */
  onAllInEntries(): void
  log: Log
}

/** What is exported is each cluster's own. */
const KINDS: readonly string[] = CONFIG_KINDS.filter((kind) => kind !== 'exported-services')

export interface ReplicationDuty extends Duty {
  /** The token is another one, which may see more: what waits by the former one is given up. */
  again(): void
}

export interface ConfigReplicationDuty extends ReplicationDuty {
  /** As last seen: the primary has no intention that is a row of its own. */
  allInEntries(): boolean
}

/** Nothing to do in the primary datacenter itself. */
export function replicationDuty(parts: ReplicationParts): ConfigReplicationDuty {
  const { config, host, store, caller, propose, token, olderServer, log } = parts
  const { datacenter, primaryDatacenter: Datacenter } = config
  let readings: Reading[] = []
  const entries = { status: 0, index: 0 }
  /** Up to which of the primary's indexes all entries are here; 0 where that is not sure. */
  let since = 0
  /** The primary's entries as of `since`. */
  let replicated = new Set<string>()
  let allInEntries = false
  if (Datacenter !== datacenter) {
    host.metrics.gauge('leader.replication.config-entries.status', () => entries.status)
    host.metrics.gauge('leader.replication.config-entries.index', () => entries.index)
  }

  /**
   * One after another: each may build on those before.
   * @param partial the token does not show all that there is: what is missing may be there
   */
  async function write(what: string, partial: boolean, find: (txn: ReadTxn) => Command[]): Promise<void> {
    const all = store.read(find)
    const commands = partial ? all.filter((command) => !deletes(command)) : all
    if (partial) log.warn(`the replication token does not show all ${what}: none are deleted here`)
    for (const command of commands) {
      const { result } = await propose(command)
      if (result.kind === 'failed') throw new ConsulError('refused', result.message)
    }
    if (commands.length > 0) log.debug(`replicated ${what}`, { changes: commands.length })
  }

  function writeEntries(reply: Reply<'ConfigEntry.ListAll'>): Promise<void> {
    const { Index, Entries: primary, ResultsFilteredByACLs } = reply
    // The primary was restored if its index went back, or an entry that is not new differs from the replicated one.
    if (Index < since || primary.some((entry) => entry.ModifyIndex <= since && !replicated.has(versionOf(entry))))
      since = 0
    const kinds = olderServer() === undefined ? KINDS : FIRST_KINDS
    const ofThese = (entries: readonly ConfigEntry[]) => entries.filter(({ Kind }) => kinds.includes(Kind))
    return write('config entries', ResultsFilteredByACLs === true, (txn) =>
      configReplication(ofThese(configEntries(txn, '').Entries), ofThese(primary), datacenter, since),
    )
  }

  const readEntries = (blocking: QueryOptions, signal?: AbortSignal) =>
    caller.call(
      'ConfigEntry.ListAll',
      { ...blocking, Datacenter, Token: token(), Kinds: [...KINDS] },
      signal && { signal },
    )

  const failed = (what: string) => (error: unknown) =>
    log.warn(`replication of ${what} failed (will retry if still leader)`, { error: messageOf(error) })

  const duty: ConfigReplicationDuty = {
    start() {
      if (Datacenter === datacenter) return
      readings = [
        keepReading({
          host,
          read: readEntries,
          async tell(reply) {
            await writeEntries(reply)
            entries.status = 1
            entries.index = reply.Index
            // What is not shown, or not wanted for now, may change meanwhile.
            since = reply.ResultsFilteredByACLs || olderServer() !== undefined ? 0 : reply.Index
            replicated = new Set(reply.Entries.map(versionOf))
          },
          failed(error) {
            entries.status = 0
            since = 0
            failed('config entries')(error)
          },
        }),
        keepReading({
          host,
          read: (blocking, signal) =>
            caller.call('Intention.List', { ...blocking, Datacenter, Token: token(), Legacy: true }, { signal }),
          async tell({ Intentions, ResultsFilteredByACLs }) {
            // One that moved into an entry must not be missing until the entry comes.
            await writeEntries(await readEntries({}))
            await write('intentions', ResultsFilteredByACLs === true, (txn) =>
              intentionReplication(intentions(txn, true).Intentions, Intentions ?? [], datacenter),
            )
            allInEntries = (Intentions ?? []).length === 0 && ResultsFilteredByACLs !== true
            if (allInEntries) parts.onAllInEntries()
          },
          failed: failed('intentions'),
        }),
      ]
    },
    stop() {
      for (const reading of readings) reading.stop()
      readings = []
      since = 0
      allInEntries = false
    },
    allInEntries: () => allInEntries,
    again() {
      if (readings.length === 0) return
      duty.stop()
      duty.start()
    },
  }
  return duty
}

function versionOf({ Kind, Name, ModifyIndex }: ConfigEntry): string {
  return `${Kind}/${Name}/${ModifyIndex}`
}

function deletes({ body }: Command): boolean {
  return 'Op' in body && body.Op === 'delete'
}
