/**
 * Publishes this datacenter's mesh gateways while this server leads. They are written in the primary datacenter, from
 * which all others replicate them (core/leader/federation-state.ts). The primary prunes datacenters that have left the
 * WAN.
 */
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { federationReplication, sameGateways } from '../../../core/leader/federation-state.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { federationState, federationStates } from '../../../core/store/mesh/federation-state.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Command, Result } from '../../../model/command.ts'
import { ConsulError, isShuttingDown } from '../../../model/errors.ts'
import type { FederationState } from '../../../model/mesh/federation-state.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Caller } from '../../../model/rpc.ts'
import { timeOf } from '../../../model/time.ts'
import { type Watch, watchQuery } from '../../dispatch/live/watch.ts'
import type { Duty } from './leadership.ts'
import type { ReplicationProgress } from './replication-progress.ts'

/** Interval of pruning stale datacenters. */
const PRUNE_MS: Millis = 3_600_000

export interface FederationDeps {
  config: { datacenter: string; primaryDatacenter: string; federationSyncMs: Millis }
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  propose(command: Command): Promise<{ result: Result }>
  /** The token for requests to the primary. */
  token(): string
  /** The agent's internal token, which can read everything locally. */
  internalToken: string
  progress?: ReplicationProgress
  log: Log
}

export interface FederationDuty extends Duty {
  /** Restarts replication after the token has changed. */
  restart(): void
}

export function federationDuty(deps: FederationDeps): FederationDuty {
  const { config, host, store, caller, token, internalToken: Token, log } = deps
  const { datacenter, primaryDatacenter } = config
  const isPrimary = datacenter === primaryDatacenter
  const progress = { status: 0, index: 0 }
  let watches: Watch[] = []
  let cancelPruning: Cancel = () => {}
  if (!isPrimary) {
    host.metrics.gauge('leader.replication.federation-state.status', () => progress.status)
    host.metrics.gauge('leader.replication.federation-state.index', () => progress.index)
  }

  async function write(commands: readonly Command[]): Promise<void> {
    for (const command of commands) {
      const { result } = await deps.propose(command)
      if (result.kind === 'failed') throw new ConsulError('refused', result.message)
    }
  }

  /** The local mesh gateways as last read; undefined until then. */
  let gateways: readonly CheckServiceNode[] | undefined
  /**
   * The gateways last sent to the primary and the local index at that time. Prevents resending while replication lags.
   */
  let sent: { gateways: readonly CheckServiceNode[]; index: number } | undefined
  /** Gateways whose health flaps would otherwise cause a write in every datacenter each time. */
  let nextAt = Number.NEGATIVE_INFINITY
  let cancelDelay: Cancel = () => {}
  let queue: Promise<unknown> = Promise.resolve()
  function publishGateways(): Promise<void> {
    const result = queue.then(publishNow)
    queue = result.catch(ignoreError('a failed step must not stop those behind it, and its caller gets the error'))
    return result
  }

  async function publishNow(): Promise<void> {
    if (gateways === undefined) return
    const published = store.read((txn) => federationState(txn, datacenter)).State
    const isPublished = published !== null && sameGateways(published.MeshGateways ?? [], gateways)
    if (isPublished || gateways.length === 0) deps.progress?.succeeded('mesh gateways')
    if (isPublished) return
    const now = { gateways, index: published?.ModifyIndex ?? 0 }
    if (sent?.gateways === gateways && sent.index === now.index) return
    if (host.now() < nextAt) {
      cancelDelay()
      cancelDelay = host.wake(nextAt, () => void publishGateways().catch(retryLater))
      return
    }
    nextAt = host.now() + config.federationSyncMs
    const State: FederationState = {
      Datacenter: datacenter,
      MeshGateways: gateways.length === 0 ? null : [...gateways],
      UpdatedAt: timeOf(host.date()),
      PrimaryModifyIndex: 0,
      CreateIndex: 0,
      ModifyIndex: 0,
    }
    const request = { Datacenter: primaryDatacenter, Op: 'upsert', State } as const
    if (isPrimary) await write([{ type: 'FederationState', body: request }])
    else await caller.call('FederationState.Apply', { ...request, Token: token() })
    sent = now
    lastError = ''
    deps.progress?.succeeded('mesh gateways')
    log.debug('federation state anti-entropy synced')
  }

  /** The last error message. Repeats of it, such as for a denied token, are logged at debug level. */
  let lastError = ''
  function onPublishError(error: unknown): void {
    if (isShuttingDown(error)) return
    if (!isPrimary && gateways?.length) deps.progress?.failed('mesh gateways', error)
    const message = messageOf(error)
    const logAt = message === lastError ? log.debug : log.warn
    logAt('failed to publish the mesh gateways of this datacenter, will retry', { error: message })
    lastError = message
  }

  /** The delayed publication has no watch that would repeat it. */
  function retryLater(error: unknown): void {
    onPublishError(error)
    if (watches.length === 0) return
    cancelDelay()
    cancelDelay = host.wake(nextAt, () => void publishGateways().catch(retryLater))
  }

  const watchGateways = () =>
    watchQuery(host, POLICIES.background, {
      read: (blocking, signal) => {
        const ofKind = { UseServiceKind: true, ServiceKind: 'mesh-gateway' } as const
        return caller.call(
          'Internal.ServiceDump',
          { ...blocking, ...ofKind, Datacenter: datacenter, Token },
          { signal },
        )
      },
      async onReply({ Nodes }) {
        gateways = Nodes ?? []
        await publishGateways()
      },
      onError: onPublishError,
    })

  /** Watches this datacenter's own federation state, to republish it if someone else changes or deletes it. */
  const watchOwnState = () =>
    watchQuery(host, POLICIES.background, {
      read: (blocking, signal) =>
        caller.call('FederationState.Get', { ...blocking, Datacenter: datacenter, Token }, { signal }),
      onReply: publishGateways,
      onError: onPublishError,
    })

  const watchPrimary = () =>
    watchQuery(host, POLICIES.replication, {
      read: (blocking: QueryOptions, signal) =>
        caller.call('FederationState.List', { ...blocking, Datacenter: primaryDatacenter, Token: token() }, { signal }),
      async onReply({ Index, States }) {
        await write(store.read((txn) => federationReplication(federationStates(txn).States, States ?? [], datacenter)))
        Object.assign(progress, { status: 1, index: Index })
        deps.progress?.succeeded('federation states')
      },
      onError(error) {
        progress.status = 0
        deps.progress?.failed('federation states', error)
        log.warn('replication of federation states failed (will retry if still leader)', { error: messageOf(error) })
      },
    })

  function schedulePrune(): void {
    cancelPruning = host.wake(host.now() + PRUNE_MS, () => {
      prune().catch((error: unknown) => log.error('error pruning stale federation states', { error: messageOf(error) }))
      schedulePrune()
    })
  }

  async function prune(): Promise<void> {
    const known = await caller.call('Catalog.ListDatacenters', {})
    const stale = store.read((txn) => federationStates(txn).States).filter((state) => !known.includes(state.Datacenter))
    for (const State of stale) log.info('pruning stale federation state', { datacenter: State.Datacenter })
    await write(stale.map((State) => ({ type: 'FederationState', body: { Op: 'delete', State } })))
  }

  const duty: FederationDuty = {
    start() {
      watches = [watchGateways(), watchOwnState()]
      if (isPrimary) schedulePrune()
      else watches.push(watchPrimary())
    },
    stop() {
      for (const watch of watches) watch.stop()
      watches = []
      gateways = undefined
      sent = undefined
      cancelPruning()
      cancelDelay()
      nextAt = Number.NEGATIVE_INFINITY
    },
    restart() {
      if (watches.length === 0) return
      duty.stop()
      duty.start()
    },
  }
  return duty
}
