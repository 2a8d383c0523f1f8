/**
 * Upgrades the state to that of Consul 1.16 while this server leads, once no older server has to apply the Raft log:
 * services get virtual IPs, and intentions are migrated to config entries. The commands come from
 * core/leader/upgrade.ts.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import {
  backfillVirtualIpCommands,
  enableVirtualIpCommands,
  finishMigrationCommand,
  isMigrated,
  isMoved,
  legacyDestinations,
  migrateIntentionCommands,
  rangeCommands,
  type WantedRanges,
} from '../../../core/leader/upgrade.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'

const RETRY_MS: Millis = 5_000
/** Number of commands proposed together, so that they share a disk write. */
const BATCH = 64

export interface UpgradeDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter'> & {
    connect: Pick<RuntimeConfig['connect'], 'enabled'>
  }
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  store: Pick<Store, 'read' | 'snapshot'>
  propose: Replica['propose']
  /** Runs a function serialized with intention writes (agent/dispatch/writes/local-writes.ts). */
  serialize<T>(run: () => Promise<T>): Promise<T>
  /** Returns the name of an older server that blocks the upgrade, if any. */
  blockingServer(): string | undefined
  /** The configured networks of virtual IPs; undefined while a server would not follow them. */
  ranges?(): WantedRanges | undefined
  /** In a secondary datacenter: whether the primary has migrated its intentions and they have been replicated. */
  primaryMigrated(): boolean
  log: Log
}

export interface Upgrade extends Duty {
  /**
   * Runs the quick upgrade steps (enabling virtual IPs, and finishing a migration that has no intentions to move)
   * before this server serves as leader, since the first config entry writes depend on them.
   */
  prepare(): Promise<void>
  /** Call when a server joins or leaves, or when the primary may have migrated its intentions. */
  recheck(): void
}

/** Does nothing if Connect is disabled. */
export function makeUpgrade(deps: UpgradeDeps): Upgrade {
  const { config, host, store, propose, serialize, blockingServer, primaryMigrated, log } = deps
  const { connect, datacenter, primaryDatacenter } = config
  const isPrimary = datacenter === primaryDatacenter
  let leading = false
  let queue: Promise<void> = Promise.resolve()
  let cancelRetry: Cancel = () => {}
  /** Whether a run is already queued. */
  let queued = false
  /** Whether existing mesh instances have been given virtual IPs. */
  let backfilled = false
  /** The blocking server that was last logged. */
  let loggedServer: string | undefined

  /** Proposes in batches. The log keeps the order of proposals. */
  async function write(commands: readonly Command[]): Promise<void> {
    for (let at = 0; at < commands.length; at += BATCH) {
      const outcomes = commands.slice(at, at + BATCH).map((command) => propose(command))
      for (const { result } of await Promise.all(outcomes)) {
        if (result.kind === 'failed') throw new ConsulError('refused', result.message)
      }
    }
  }

  function mustWait(): boolean {
    const server = blockingServer()
    if (server !== undefined && server !== loggedServer) {
      log.info(
        'postponing virtual IPs and the migration of intentions to config entries until an older server is upgraded',
        { server },
      )
    }
    loggedServer = server
    return server !== undefined
  }

  /** A network that is too small is reported, and must not keep this server from leading. */
  function changedRanges(): Command[] {
    const wanted = deps.ranges?.()
    try {
      return wanted === undefined ? [] : store.read((txn) => rangeCommands(txn, wanted))
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      if (!backfilled) log.error('keeping the networks of virtual IPs', { error: error.message })
      return []
    }
  }

  async function prepare(): Promise<void> {
    if (!connect.enabled || mustWait()) return
    const ranges = changedRanges()
    if (ranges.length > 0) backfilled = false
    const commands = store.read((txn) => {
      const isEmpty = isPrimary && !isMigrated(txn) && legacyDestinations(txn).length === 0
      return [...enableVirtualIpCommands(txn, datacenter), ...(isEmpty ? [finishMigrationCommand(datacenter)] : [])]
    })
    await write([...ranges, ...commands])
  }

  /** Each batch is serialized with intention writes, so that none is lost or delayed for long. */
  async function migrateIntentions(): Promise<void> {
    while (!store.read(isMigrated)) {
      const destinations = store.read(legacyDestinations)
      for (let at = 0; at < destinations.length; at += BATCH) {
        const names = destinations.slice(at, at + BATCH)
        await serialize(() => write(store.read((txn) => migrateIntentionCommands(txn, names, datacenter))))
        if (!leading || mustWait()) return
      }
      await serialize(async () => {
        if (store.read(isMoved)) await write([finishMigrationCommand(datacenter)])
      })
    }
    log.info('migrated intentions to config entries')
  }

  async function backfillVirtualIps(): Promise<void> {
    const { rows } = store.snapshot()
    let found: Command[]
    try {
      found = await host.scheduler.run(backfillVirtualIpCommands(rows, datacenter), undefined, 'background')
    } finally {
      rows.release()
    }
    if (leading) await write(found)
  }

  async function upgrade(): Promise<void> {
    queued = false
    if (!leading || mustWait()) return
    await prepare()
    if (!backfilled) await backfillVirtualIps()
    backfilled = true
    if (store.read(isMigrated)) return
    if (isPrimary) await migrateIntentions()
    else if (primaryMigrated()) await write([finishMigrationCommand(datacenter)])
  }

  function recheck(): void {
    if (!leading || !connect.enabled || queued) return
    if (backfilled && store.read(isMigrated) && changedRanges().length === 0) return
    queued = true
    queue = queue.then(upgrade).catch((error: unknown) => {
      if (!leading) return
      log.error('failed to upgrade the state, will retry', { error: messageOf(error) })
      cancelRetry()
      cancelRetry = host.wake(host.now() + RETRY_MS, recheck)
    })
  }

  return {
    prepare,
    recheck,
    start() {
      leading = true
      backfilled = false
      recheck()
    },
    stop() {
      leading = false
      cancelRetry()
    },
  }
}
