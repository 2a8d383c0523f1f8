/** The RPC handlers of leases and external checks. They run on the leader, once its leadership is confirmed. */
import type { Renewer } from '../../../core/agentless/backlogs.ts'
import { CHECKERS_MAX } from '../../../core/agentless/checkers.ts'
import type { Renewal } from '../../../core/agentless/leases.ts'
import { listMonitors, statusOf } from '../../../core/agentless/reports.ts'
import { truncated } from '../../../core/local/checks.ts'
import { authorizeRenewal, vetPoll } from '../../../core/methods/catalog/agentless.ts'
import { refused, requirePermission } from '../../../core/methods/errors.ts'
import { checkKey } from '../../../core/store/engine/tables.ts'
import type { Host } from '../../../host/host.ts'
import type { ExtendReply, RenewReply, RenewRequest } from '../../../model/catalog/agentless.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { ReviveLease } from '../../dispatch/handlers/renewal-batch.ts'
import type { Handlers, ImmediateHandlers } from '../../dispatch/routing.ts'
import type { RaftState } from '../../raft/open.ts'
import type { RunningLeader } from '../leader/open.ts'
import type { RunningMonitor } from './monitor.ts'

/** A renewal starts over if someone else writes its check while it waits. */
const RENEWAL_TRIES = 5

const RENEWED: RenewReply = Object.freeze({ Outcome: 'renewed' })

export type AgentlessHandlers = Pick<Handlers, `Agentless.${'Renew' | 'Extend' | 'Poll' | 'Monitors' | 'Status'}`>

export interface AgentlessHandlersDeps {
  config: Pick<RuntimeConfig, 'agentless' | 'checkOutputMaxSize' | 'discardCheckOutput'>
  host: Pick<Host, 'now' | 'scheduler'>
}

export interface AgentlessServer {
  raft: Pick<RaftState, 'store' | 'replica' | 'exactlyOnce'>
  resolveToken: ResolveToken
  /** It creates the token with which servers poll. */
  leader(): Pick<RunningLeader, 'requireServerToken'>
}

export function agentlessHandlers(
  { config, host }: AgentlessHandlersDeps,
  { raft, resolveToken, leader }: AgentlessServer,
  monitor: RunningMonitor,
): AgentlessHandlers {
  const { store } = raft
  const renewOnce = renewing(config, store)

  async function renewerOf({ Token = '' }: RenewRequest): Promise<Renewer> {
    if (!config.agentless.leases) throw refused('leases are off: set proconsul.agentless.leases = true on all servers')
    return await resolveToken(Token)
  }

  return {
    async 'Agentless.Extend'(args): Promise<ExtendReply> {
      return { Outcome: renewOnce(args, await renewerOf(args), monitor.extend) }
    },

    async 'Agentless.Renew'(args, context): Promise<RenewReply> {
      const renewer = await renewerOf(args)
      for (let tries = 0; tries < RENEWAL_TRIES; tries++) {
        // The monitor batches renewals, so their entries have no identity. A second copy finds its status already
        // stored.
        if (context?.writeId !== undefined) raft.exactlyOnce.requireCurrent(context.writeId)
        const Outcome = await renewOnce(args, renewer, monitor.renew)
        if (Outcome !== 'retry') return { Outcome }
      }
      throw refused('the check keeps being rewritten by another client: renew it again')
    },

    async 'Agentless.Poll'(args) {
      if (args.Server) leader().requireServerToken(args.Node)
      vetPoll(args, (await resolveToken(args.Token ?? '')).authorizer)
      const checkers = monitor.reportContext().tenure.probes?.checkers
      if (checkers?.size === CHECKERS_MAX && !checkers.has(args.Node))
        throw refused(`a datacenter is limited to ${CHECKERS_MAX} checkers`)
      return monitor.poll(args)
    },

    async 'Agentless.Monitors'(args, context) {
      if (args.Node === '' && args.ServiceName === '') throw refused('Must provide a node or a service name')
      const { authorizer } = await resolveToken(args.Token ?? '')
      const report = monitor.reportContext()
      const { rows } = store.snapshot()
      try {
        return await host.scheduler.run(listMonitors(rows, args, authorizer, report), context?.signal)
      } finally {
        rows.release()
      }
    },

    async 'Agentless.Status'(args) {
      requirePermission((await resolveToken(args.Token ?? '')).authorizer, 'operator', 'read', '')
      return statusOf(monitor.reportContext())
    },
  }
}

function renewing(config: AgentlessHandlersDeps['config'], store: RaftState['store']) {
  return <T>(args: RenewRequest, renewer: Renewer, renew: (key: string, renewal: Renewal) => T): T | 'unknown' => {
    const key = checkKey(args.Node, args.CheckID)
    const check = store.read((txn) => authorizeRenewal(txn, key, args, renewer.authorizer))
    if (check === undefined) return 'unknown'
    return renew(key, { status: args.Status, output: storedOutput(config, check, args), renewer })
  }
}

/**
 * Serves the usual renewal, which is permitted and repeats the stored status, and tells which leases have expired. The
 * handlers serve all others.
 */
export function immediateRenewals(
  { config }: AgentlessHandlersDeps,
  { raft: { replica, store }, resolveToken }: AgentlessServer,
  monitor: RunningMonitor,
): { handlers: ImmediateHandlers; revive: ReviveLease } {
  const renewOnce = renewing(config, store)

  /** These renewals pass no queue, so they start no lookup, and leave an invalid token to the handlers. */
  function knownRenewer(secret: string): Renewer | undefined {
    if (resolveToken.lookupTurns?.(secret) !== undefined) return undefined
    try {
      const token = resolveToken(secret)
      return token instanceof Promise ? undefined : token
    } catch {
      return undefined
    }
  }

  function extend({ Token = '', Node, CheckID, Status, Output }: RenewRequest): ExtendReply | undefined {
    const renewer = knownRenewer(Token)
    if (renewer === undefined || !replica.leaseHolds()) return undefined
    const key = checkKey(Node, CheckID)
    if (monitor.renewSteady(key, { status: Status, output: Output, renewer })) return RENEWED
    const ExpiredAt = monitor.tenure()?.leases?.expiredAt(key, renewer)
    return ExpiredAt === undefined ? undefined : { Outcome: 'needs-write', ExpiredAt }
  }

  return {
    handlers: {
      'Agentless.Extend': extend,
      'Agentless.Renew': (args) => (extend(args) === RENEWED ? RENEWED : undefined),
    },
    async revive(args) {
      try {
        return (await renewOnce(args, knownRenewer(args.Token ?? '')!, monitor.renew)) === 'renewed'
      } catch {
        // Its agent sends it again, and then gets the error.
        return false
      }
    },
  }
}

function storedOutput(config: AgentlessHandlersDeps['config'], check: HealthCheck, { Output }: RenewRequest): string {
  if (config.discardCheckOutput) return ''
  const { OutputMaxSize } = check.Definition
  return truncated(Output, Math.min(OutputMaxSize > 0 ? OutputMaxSize : Infinity, config.checkOutputMaxSize))
}
