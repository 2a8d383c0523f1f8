/**
 * While this server leads, the other datacenters hear of the mesh gateways of this one: they are written in the primary
 * datacenter, from which all others take over what is there (core/leader/federation-state.ts). The primary forgets
 * datacenters that have gone from the WAN.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import { federationReplication, sameGateways } from '../../core/leader/federation-state.ts'
import { federationState, federationStates } from '../../core/store/mesh/federation-state.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { Command, Result } from '../../model/command.ts'
import { ConsulError, isGoingDown } from '../../model/errors.ts'
import type { FederationState } from '../../model/federation-state.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import type { QueryOptions } from '../../model/query.ts'
import type { Caller } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import { keepReading, type Reading } from '../rpc/keep-reading.ts'
import type { Duty } from './leadership.ts'

/** How often datacenters are looked for that have gone. */
const PRUNE_MS: Millis = 3_600_000

export interface FederationParts {
  config: { datacenter: string; primaryDatacenter: string }
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  propose(command: Command): Promise<{ result: Result }>
  /** By which the primary is asked. */
  token(): string
  /** The agent's own, which may see all that is here. */
  own: string
  log: Log
}

export interface FederationDuty extends Duty {
  /** The primary is to be asked by another token. */
  again(): void
}

export function federationDuty(parts: FederationParts): FederationDuty {
  const { config, host, store, caller, token, own: Token, log } = parts
  const { datacenter, primaryDatacenter } = config
  const isPrimary = datacenter === primaryDatacenter
  const progress = { status: 0, index: 0 }
  let readings: Reading[] = []
  let cancelPruning: Cancel = () => {}
  if (!isPrimary) {
    host.metrics.gauge('leader.replication.federation-state.status', () => progress.status)
    host.metrics.gauge('leader.replication.federation-state.index', () => progress.index)
  }

  async function write(commands: readonly Command[]): Promise<void> {
    for (const command of commands) {
      const { result } = await parts.propose(command)
      if (result.kind === 'failed') throw new ConsulError('refused', result.message)
    }
  }

  /** Those of this datacenter, as they were last seen; undefined until they have been. */
  let gateways: readonly CheckServiceNode[] | undefined
  /** What the primary was last told, and what stood here then: it comes back from there in its own time. */
  let sent: { gateways: readonly CheckServiceNode[]; index: number } | undefined
  let turn: Promise<unknown> = Promise.resolve()
  function tellGateways(): Promise<void> {
    const mine = turn.then(tellNow)
    turn = mine.catch(() => {})
    return mine
  }

  async function tellNow(): Promise<void> {
    if (gateways === undefined) return
    const told = store.read((txn) => federationState(txn, datacenter)).State
    if (told !== null && sameGateways(told.MeshGateways ?? [], gateways)) return
    const now = { gateways, index: told?.ModifyIndex ?? 0 }
    if (sent?.gateways === gateways && sent.index === now.index) return
    const State: FederationState = {
      ...{ Datacenter: datacenter, MeshGateways: gateways.length === 0 ? null : [...gateways] },
      ...{ UpdatedAt: timeOf(host.date()), PrimaryModifyIndex: 0, CreateIndex: 0, ModifyIndex: 0 },
    }
    const request = { Datacenter: primaryDatacenter, Op: 'upsert', State } as const
    if (isPrimary) await write([{ type: 'FederationState', body: request }])
    else await caller.call('FederationState.Apply', { ...request, Token: token() })
    sent = now
    lastFault = ''
    log.debug('federation state anti-entropy synced')
  }

  /** Where a token lacks the right, the same goes wrong again and again, and is no news. */
  let lastFault = ''
  function untold(error: unknown): void {
    if (isGoingDown(error)) return
    const fault = messageOf(error)
    const say = fault === lastFault ? log.debug : log.warn
    say('other datacenters are not told of the mesh gateways here yet', { error: fault })
    lastFault = fault
  }

  const followGateways = () =>
    keepReading({
      host,
      read: (blocking, signal) => {
        const ofKind = { UseServiceKind: true, ServiceKind: 'mesh-gateway' } as const
        return caller.call(
          'Internal.ServiceDump',
          { ...blocking, ...ofKind, Datacenter: datacenter, Token },
          { signal },
        )
      },
      async tell({ Nodes }) {
        gateways = Nodes ?? []
        await tellGateways()
      },
      failed: untold,
    })

  /** What is told here may be changed or deleted by others. */
  const followOwn = () =>
    keepReading({
      host,
      read: (blocking, signal) =>
        caller.call('FederationState.Get', { ...blocking, Datacenter: datacenter, Token }, { signal }),
      tell: tellGateways,
      failed: untold,
    })

  const followPrimary = () =>
    keepReading({
      host,
      read: (blocking: QueryOptions, signal) =>
        caller.call('FederationState.List', { ...blocking, Datacenter: primaryDatacenter, Token: token() }, { signal }),
      async tell({ Index, States }) {
        await write(store.read((txn) => federationReplication(federationStates(txn).States, States ?? [], datacenter)))
        Object.assign(progress, { status: 1, index: Index })
      },
      failed(error) {
        progress.status = 0
        log.warn('replication of federation states failed (will retry if still leader)', { error: messageOf(error) })
      },
    })

  function pruneLater(): void {
    cancelPruning = host.wake(host.now() + PRUNE_MS, () => {
      prune().catch((error: unknown) => log.error('error pruning stale federation states', { error: messageOf(error) }))
      pruneLater()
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
      readings = [followGateways(), followOwn()]
      if (isPrimary) pruneLater()
      else readings.push(followPrimary())
    },
    stop() {
      for (const reading of readings) reading.stop()
      readings = []
      gateways = undefined
      sent = undefined
      cancelPruning()
    },
    again() {
      if (readings.length === 0) return
      duty.stop()
      duty.start()
    },
  }
  return duty
}
