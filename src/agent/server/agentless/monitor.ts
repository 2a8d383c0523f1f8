/** Drives the leader's monitor of services without an agent (core/agentless/monitor.ts). */

import type { Disposables } from '../../../base/disposables.ts'
import type { Log } from '../../../base/logging/log.ts'
import { uuid } from '../../../base/random.ts'
import type { Renewal } from '../../../core/agentless/leases.ts'
import type { MonitorEffect } from '../../../core/agentless/messages.ts'
import { AgentlessMonitor } from '../../../core/agentless/monitor.ts'
import type { ReportContext } from '../../../core/agentless/reports.ts'
import type { Tenure } from '../../../core/agentless/tenure.ts'
import type { TaggedMember } from '../../../core/gossip/feature-support.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import type { Env } from '../../../core/methods/table.ts'
import { drive } from '../../../host/drive.ts'
import type { Host } from '../../../host/host.ts'
import type { PollReply, PollRequest } from '../../../model/catalog/agentless.ts'
import type { NodeCoordinate } from '../../../model/catalog/coordinate.ts'
import { originOf } from '../../../model/catalog/origin.ts'
import { ConsulError } from '../../../model/errors.ts'
import { LEASES_TAG } from '../../../model/features.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { FeatureGate } from '../../dispatch/feature-gate.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { RaftState } from '../../raft/open.ts'
import type { Duty } from '../leader/leadership.ts'

export interface MonitorDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'nodeName' | 'agentless' | 'checkUpdateInterval'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'soon' | 'random' | 'metrics' | 'log'>
  disposables: Disposables
}

export interface MonitoringServer {
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pick<Pools, 'onMember' | 'lanServers'>
  features: Pick<FeatureGate, 'refusal'>
  /** It stores the coordinates of pinged nodes. */
  leader(): { queueCoordinate(coordinate: NodeCoordinate): void }
}

/** `renew`, `extend`, `poll` and `reportContext` throw `not-leader` unless the monitor runs. */
export interface RunningMonitor extends Duty {
  registering: NonNullable<Env['registering']>
  /** @returns `retry` if the check changed while the renewal waited for a write */
  renew(key: string, renewal: Renewal): 'renewed' | 'no-ttl' | Promise<'renewed' | 'retry'>
  extend(key: string, renewal: Renewal): 'renewed' | 'needs-write' | 'no-ttl'
  /** @returns false, without effect, unless the renewal is permitted and needs no write */
  renewSteady(key: string, renewal: Renewal): boolean
  poll(request: PollRequest): PollReply
  reportContext(): ReportContext
  /** Undefined unless the monitor runs. */
  tenure(): Tenure | undefined
}

export function openMonitor({ config, host, disposables }: MonitorDeps, components: MonitoringServer): RunningMonitor {
  const { raft, pools, features, leader } = components
  const { store, replica } = raft
  const { datacenter, agentless, checkUpdateInterval: outputIntervalMs } = config
  const log = host.log.named('server').named('agentless')
  const core = new AgentlessMonitor(store, { ...agentless, datacenter, outputIntervalMs })
  const waiting = new Map<number, { resolve(outcome: 'renewed' | 'retry'): void; reject(error: unknown): void }>()
  const renewals = host.metrics.counter('agentless.renewals')
  let lastTicket = 0
  let isLeading = false
  /** Why the write that is being settled has failed. */
  let failure: unknown

  const driven = drive(core, host, (effect: MonitorEffect) => {
    if (effect.kind === 'log') return log[effect.level](effect.message, effect.fields)
    if (effect.kind === 'coordinate') return leader().queueCoordinate(effect.coordinate)
    if (effect.kind === 'answer') {
      const waiter = waiting.get(effect.ticket)!
      waiting.delete(effect.ticket)
      if (effect.outcome !== 'failed') return waiter.resolve(effect.outcome)
      return waiter.reject(failure ?? new ConsulError('not-leader'))
    }
    const { id, command } = effect
    // The history tells an expired lease and an unreachable node from this by what is removed.
    replica.propose({ ...command, origin: originOf('critical-timeout') }).then(
      ({ result }) => {
        const conflicts = result.kind === 'txn' ? result.response.Errors?.map(({ OpIndex }) => OpIndex) : undefined
        driven.send({ kind: 'outcome', id, outcome: result.kind === 'txn' ? (conflicts ?? []) : 'failed' })
      },
      (error: unknown) => {
        failure = error
        driven.sendNow({ kind: 'outcome', id, outcome: 'failed' })
        failure = undefined
      },
    )
  })

  /** While a server lacks the feature, renewals are refused, so nothing may expire either. */
  function update(): void {
    const refusal = isLeading ? features.refusal({ feature: 'agentless' }) : undefined
    const shouldRun = isLeading && refusal === undefined
    if (shouldRun === (core.tenure !== undefined)) return
    if (refusal !== undefined && isInUse()) log.warn(refusal)
    driven.send(shouldRun ? { kind: 'lead', epoch: uuid(host.random), date: host.date() } : { kind: 'follow' })
  }

  const isInUse = () => core.tenure?.isIdle === false

  function tenure() {
    if (core.tenure === undefined) throw new ConsulError('not-leader')
    return core.tenure
  }

  pools.onMember('lan', (_, { tags }) => isServer(tags) && update())
  disposables.defer(driven.stop)
  disposables.defer(() => driven.sendNow({ kind: 'follow' }))
  disposables.defer(store.onCommit(({ changes }) => isInUse() && driven.send({ kind: 'commit', changes })))
  // The leader's duties restart after a restore, but not at once.
  disposables.defer(store.onReplace(() => driven.send({ kind: 'follow' })))
  if (agentless.leases) warnOfServersWithoutLeases(pools, log)

  return {
    start() {
      isLeading = true
      update()
    },
    stop() {
      isLeading = false
      update()
    },
    registering(checks) {
      if (isInUse()) driven.send({ kind: 'registering', checks })
    },
    renew(key, renewal) {
      const { writes } = tenure()
      renewals.add(1)
      const ticket = ++lastTicket
      const outcome = core.renew(host.now(), key, renewal, ticket)
      if (writes.isPending(key)) host.soon(driven.flush)
      return outcome === 'later' ? new Promise((resolve, reject) => waiting.set(ticket, { resolve, reject })) : outcome
    },
    extend(key, renewal) {
      tenure()
      const outcome = core.extend(host.now(), key, renewal)
      if (outcome !== 'needs-write') renewals.add(1)
      return outcome
    },
    renewSteady(key, renewal) {
      const isRenewed = core.renewSteady(host.now(), key, renewal)
      if (isRenewed) renewals.add(1)
      return isRenewed
    },
    poll(request) {
      tenure()
      const reply = core.poll(host.now(), host.date(), request)
      driven.flush()
      return reply
    },
    tenure: () => core.tenure,
    reportContext: () => ({
      tenure: tenure(),
      leader: config.nodeName,
      time: core.time(host.now()),
      date: host.date(),
    }),
  }
}

/** Otherwise the mistake shows only when such a server is elected. */
function warnOfServersWithoutLeases(pools: MonitoringServer['pools'], log: Log): void {
  const check = ({ name, tags, status }: TaggedMember) => {
    if (status === 'alive' && isServer(tags) && tags[LEASES_TAG] === undefined)
      log.warn('a server lacks proconsul.agentless.leases: while it leads, no lease is renewed or expires', {
        server: name,
      })
  }
  pools.lanServers().forEach(check)
  pools.onMember('lan', (_, member) => check(member))
}
