/**
 * Runs the API gateway controller (core/leader/api-gateways.ts) while this server leads: once at the start, and after
 * each change of a config entry. Every datacenter runs its own.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { CONFIG_INDEX_KEY } from '../../../core/store/mesh/config-entry.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { Command, Result } from '../../../model/command.ts'
import type { ConfigEntryRequest } from '../../../model/config-entries/config-entry.ts'
import { ConsulError, isShuttingDown } from '../../../model/errors.ts'
import { timeOf } from '../../../model/time.ts'
import { encodeRequestAhead } from '../../../wire/structs/config-entry.ts'
import { resultOrMemoryFull } from '../../raft/growth.ts'
import type { Duty } from './leadership.ts'

/** Writes in flight at a time; few enough not to delay other writes. */
const BATCH = 32
const RETRY_MS: Millis = 1_000
/** The controller is loaded once there is an entry of one of these. */
const KINDS = ['api-gateway', 'bound-api-gateway', 'http-route', 'tcp-route']
const loadController = lazyModule(() => import('../../../core/leader/api-gateways.ts'))

export interface ApiGatewayDeps {
  config: { datacenter: string; connect: { enabled: boolean } }
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler'>
  store: Pick<Store, 'read' | 'trace' | 'watch'>
  propose(command: Command): Promise<{ result: Result }>
  /** Returns the name of a server that would crash on the controller's writes, if there is one. */
  olderServer(): string | undefined
  log: Log
}

export interface ApiGatewayDuty extends Duty {
  /** Call when the servers have changed. */
  recheck(): void
}

export function apiGatewayDuty({ config, host, store, propose, olderServer, log }: ApiGatewayDeps): ApiGatewayDuty {
  let leading = false
  let running = false
  /** Whether something has changed since the current or last round began. */
  let stale = false
  /** Whether writes are waiting for an older server to leave. */
  let heldBack = false
  let cancelWatch: Cancel = () => {}
  let cancelTimer: Cancel = () => {}

  function schedule(waitMs: Millis = 0): void {
    stale = true
    if (!leading || running) return
    cancelTimer()
    cancelTimer = host.wake(host.now() + waitMs, () => void run())
  }

  async function run(): Promise<void> {
    running = true
    stale = false
    heldBack = false
    cancelWatch()
    // The round's own writes fire this watch too; the next round then finds nothing to write.
    cancelWatch = store.watch(store.trace((txn) => txn.tableIndex(CONFIG_INDEX_KEY)).watchSet, () => schedule())
    let failed = false
    try {
      await reconcile()
    } catch (error) {
      failed = true
      if (leading && !isShuttingDown(error))
        log.warn('failed to update the API gateways, will retry', { error: messageOf(error) })
    }
    running = false
    if (failed || stale) schedule(failed ? RETRY_MS : 0)
  }

  async function reconcile(): Promise<void> {
    if (!store.read((txn) => KINDS.some((kind) => txn.counts().has(`entries of ${kind}`)))) return
    const { apiGatewayWrites } = await loadController()
    const plan = apiGatewayWrites((query) => store.read(query), timeOf(host.date()))
    let step = plan.next()
    for (; step.done !== true; step = plan.next()) {
      await host.scheduler.turn('background')
      if (!leading) return
    }
    let memoryFull: ConsulError | undefined
    for (let start = 0; start < step.value.length && leading; start += BATCH) {
      heldBack = olderServer() !== undefined
      if (heldBack) return
      const refusals = await Promise.all(step.value.slice(start, start + BATCH).map(write))
      memoryFull ??= refusals.find((refusal) => refusal !== undefined)
    }
    if (memoryFull !== undefined) throw memoryFull
  }

  /**
   * A write that the state refuses is not retried before the next change, since it would be refused again.
   * @returns the error if memory is full, which must not hold up the other gateways
   */
  async function write(request: ConfigEntryRequest): Promise<ConsulError | undefined> {
    const body = { ...request, Datacenter: config.datacenter }
    await host.scheduler.run(encodeRequestAhead(body), undefined, 'background')
    if (!leading) return undefined
    const result = await resultOrMemoryFull(propose({ type: 'ConfigEntry', body }))
    if (result instanceof ConsulError) return result
    if (result.kind !== 'failed') return undefined
    const { Kind: kind, Name: name } = request.Entry
    log.warn('failed to update a config entry of an API gateway', { kind, name, error: result.message })
    return undefined
  }

  return {
    start() {
      leading = config.connect.enabled
      schedule()
    },
    stop() {
      leading = false
      cancelWatch()
      cancelTimer()
    },
    recheck() {
      if (heldBack) schedule()
    },
  }
}
