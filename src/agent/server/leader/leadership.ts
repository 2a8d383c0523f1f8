/**
 * Establishes and revokes leadership. A new leader waits for a Raft barrier, writes the rows that the cluster requires,
 * and starts the leader's duties. The decisions on what to write are in core/leader.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { effectiveEntry } from '../../../core/store/mesh/config-entry.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { type ConfigEntry, FIRST_KINDS } from '../../../model/config-entries/config-entry.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Dispatch } from '../../dispatch/dispatch.ts'
import type { Replica, RoleChange } from '../../raft/replica.ts'
import { leadershipMeters } from '../../telemetry/meters.ts'

/** Leadership transfer attempts and the retry delay after a failure to establish leadership, as in Consul. */
const TRANSFER_TRIES = 3
const RETRY_MS: Millis = 5_000

/** A duty that runs for as long as this server leads. */
export interface Duty {
  start(): void
  stop(): void
}

export interface LeadershipDeps {
  host: Pick<Host, 'now' | 'wake' | 'metrics'>
  config: Pick<RuntimeConfig, 'autopilot' | 'bootstrapEntries' | 'datacenter' | 'primaryDatacenter'>
  replica: Replica
  store: Store
  dispatch: Dispatch
  duties: Duty[]
  /** Writes that run in order before the leader serves requests. */
  prepare: (() => Promise<void>)[]
  /** Reconciles the catalog with the current members. */
  reconcile(): Promise<void>
  /**
   * Returns the name of a server too old for newer commands, if there is one. See `olderServer` in
   * core/methods/table.ts.
   */
  olderServer(): string | undefined
  /** Returns a server's name by its ID, for the log. */
  nameOf(id: string): string
  log: Log
}

/** Listeners that fail on every commit restart the duties only once in this time. */
const RESTART_MS = 1000

export interface Leadership {
  /** Starts the duties again from the state, since one may have missed a commit. Does nothing on a follower. */
  restart(): void
  /** Establishes leadership again after the state was restored from a snapshot. */
  reassert(): Promise<void>
  /** Sets the configured bootstrap entries. A leader writes those that do not exist yet. */
  setBootstrapEntries(entries: readonly ConfigEntry[]): Promise<void>
}

export function takeLeadership(deps: LeadershipDeps): Leadership {
  const { host, config, replica, store, dispatch, duties, log } = deps
  const meters = leadershipMeters(host.metrics)
  let leadingTerm = 0
  let restartingTerm = 0
  let announced = ''
  let entries: readonly ConfigEntry[] = config.bootstrapEntries
  /**
   * Incremented by each attempt to establish or revoke leadership, so that an earlier one notices that it was
   * superseded.
   */
  let generation = 0
  let cancelRetry: Cancel = () => {}

  replica.onRole((change) => {
    const acquired = change.leading && leadingTerm !== change.term
    if (acquired) log.info('cluster leadership acquired')
    announce(change)
    if (acquired) {
      leadingTerm = change.term
      void begin(change.term)
    } else if (!change.leading && leadingTerm !== 0) {
      leadingTerm = 0
      cancelRetry()
      revoke()
      log.info('cluster leadership lost')
    }
  })

  function announce({ leader }: RoleChange): void {
    if (leader === null || leader.id === announced) return
    announced = leader.id
    log.info('New leader elected', { payload: deps.nameOf(leader.id) })
  }

  /** Stops all leader activity. */
  function revoke(): void {
    generation += 1
    dispatch.setReady(false)
    for (const duty of duties) duty.stop()
  }

  /** Establishes leadership. On failure, transfers it to another server or, if that fails too, retries. */
  async function begin(term: number): Promise<void> {
    try {
      await establish(term)
    } catch (error) {
      if (leadingTerm !== term) return
      log.error('failed to establish leadership', { error: messageOf(error) })
      revoke()
      if (!(await handOver()) && leadingTerm === term) {
        cancelRetry = host.wake(host.now() + RETRY_MS, () => {
          if (leadingTerm === term) void begin(term)
        })
      }
    }
  }

  async function handOver(): Promise<boolean> {
    for (let attempt = 1; attempt <= TRANSFER_TRIES; attempt++) {
      try {
        await replica.transfer()
        log.info('successfully transferred leadership', { attempt, retry_limit: TRANSFER_TRIES })
        return true
      } catch (error) {
        log.error('failed to transfer leadership attempt, will retry', {
          attempt,
          retry_limit: TRANSFER_TRIES,
          error: messageOf(error),
        })
      }
    }
    return false
  }

  async function establish(term: number): Promise<void> {
    const ownGeneration = ++generation
    const startedAt = host.now()
    meters.barriers.add(1)
    await replica.barrier()
    meters.barrier.add(host.now() - startedAt)
    if (generation !== ownGeneration) return
    for (const prepare of deps.prepare) await prepare()
    await writeEntries(deps, entries)
    if (store.read((txn) => txn.get('autopilot', 'config')) === undefined) {
      const Config = { ...config.autopilot, CreateIndex: 0, ModifyIndex: 0 }
      await replica.propose({ type: 'Autopilot', body: { Config, CAS: false } })
    }
    if (generation !== ownGeneration || leadingTerm !== term) return
    for (const duty of duties) duty.start()
    dispatch.setReady(true)
    reconcile().catch((error: unknown) => log.error('failed to reconcile', { error: messageOf(error) }))
  }

  async function reconcile(): Promise<void> {
    const startedAt = host.now()
    await deps.reconcile()
    meters.reconcile.add(host.now() - startedAt)
  }

  return {
    restart() {
      const term = leadingTerm
      if (term === 0 || restartingTerm === term) return
      restartingTerm = term
      cancelRetry()
      cancelRetry = host.wake(host.now() + RESTART_MS, () => {
        restartingTerm = 0
        revoke()
        void begin(term)
      })
    },
    async reassert() {
      const term = leadingTerm
      if (term === 0) throw new ConsulError('not-leader')
      revoke()
      await establish(term)
    },
    async setBootstrapEntries(fresh) {
      entries = fresh
      if (leadingTerm === 0) return
      await writeEntries(deps, entries).catch((error: unknown) => {
        log.error('failed to write the bootstrap config entries', { error: messageOf(error) })
      })
    },
  }
}

/** Writes the configured bootstrap entries that do not exist yet. Existing ones are never overwritten. */
async function writeEntries(deps: LeadershipDeps, entries: readonly ConfigEntry[]): Promise<void> {
  const { config, store, replica, log } = deps
  const { datacenter: Datacenter, primaryDatacenter } = config
  if (primaryDatacenter !== '' && primaryDatacenter !== Datacenter) return
  for (const entry of entries) {
    if (store.read((txn) => effectiveEntry(txn, entry.Kind, entry.Name)) !== undefined) continue
    const older = FIRST_KINDS.includes(entry.Kind) ? undefined : deps.olderServer()
    if (older !== undefined) {
      const fields = { kind: entry.Kind, name: entry.Name, server: older }
      log.warn('skipping bootstrap config entry: an older server does not support its kind', fields)
      continue
    }
    const Entry = { ...entry, ModifyIndex: 0 }
    const { result } = await replica.propose({
      type: 'ConfigEntry',
      body: { Datacenter, Op: 'upsert-cas', Entry },
    })
    if (result.kind === 'failed') {
      throw refused(`Failed to apply configuration entry "${entry.Kind}" / "${entry.Name}": ${result.message}`)
    }
  }
}
