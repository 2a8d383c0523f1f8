/**
 * Connects leases and external checks to a server (docs/internals/agentless.md). Unless leases are on, the monitor has
 * nothing to do before its first RPC, which loads its code.
 */
import { Disposables } from '../../../base/disposables.ts'
import type { Tenure } from '../../../core/agentless/tenure.ts'
import type { Host } from '../../../host/host.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { ReviveLease } from '../../dispatch/handlers/renewal-batch.ts'
import type { ImmediateHandlers } from '../../dispatch/routing.ts'
import type { ServerFeature } from '../../dispatch/server-feature.ts'
import type { RunningLeader } from '../leader/open.ts'
import type { AgentlessHandlers, AgentlessHandlersDeps, AgentlessServer } from './handlers.ts'
import type { MonitorDeps, MonitoringServer, RunningMonitor } from './monitor.ts'

type Server = Omit<MonitoringServer & AgentlessServer, 'leader'>

export interface Agentless extends ServerFeature<keyof AgentlessHandlers> {
  immediateHandlers: ImmediateHandlers
  /** Undefined unless leases are on. */
  reviveLease: ReviveLease | undefined
  registering: RunningMonitor['registering']
  isProbed(key: string): boolean
  /** Call before the duty starts or a handler runs. */
  attach(leader: RunningLeader): void
}

export async function openAgentless(
  agent: MonitorDeps & AgentlessHandlersDeps,
  components: Server,
): Promise<Agentless> {
  const { config, host } = agent
  // Keeps the monitor's place in the order of the shutdown, however late it is loaded.
  const disposables = agent.disposables.adopt(new Disposables(), (own) => own.disposeAsync())
  let leader: RunningLeader
  let monitor: RunningMonitor | undefined
  let isLeading = false
  const server = { ...components, leader: () => leader }

  const load = lazyModule(async () => {
    const { openMonitor } = await import('./monitor.ts')
    const { agentlessHandlers, immediateRenewals } = await import('./handlers.ts')
    monitor = openMonitor({ config, host, disposables }, server)
    if (isLeading) monitor.start()
    return { handlers: agentlessHandlers(agent, server, monitor), renewals: immediateRenewals(agent, server, monitor) }
  })

  registerMetrics(host.metrics, () => monitor?.tenure())
  const withLeases = config.agentless.leases ? await load() : undefined
  return {
    duty: {
      start() {
        isLeading = true
        monitor?.start()
      },
      stop() {
        isLeading = false
        monitor?.stop()
      },
    },
    handlers: withLeases?.handlers ?? {
      'Agentless.Extend': async (args, context) => (await load()).handlers['Agentless.Extend'](args, context),
      'Agentless.Renew': async (args, context) => (await load()).handlers['Agentless.Renew'](args, context),
      'Agentless.Poll': async (args, context) => (await load()).handlers['Agentless.Poll'](args, context),
      'Agentless.Monitors': async (args, context) => (await load()).handlers['Agentless.Monitors'](args, context),
      'Agentless.Status': async (args, context) => (await load()).handlers['Agentless.Status'](args, context),
    },
    immediateHandlers: withLeases?.renewals.handlers ?? {},
    reviveLease: withLeases?.renewals.revive,
    registering: (checks) => monitor?.registering(checks),
    isProbed: (key) => monitor?.tenure()?.probes?.get(key)?.isCovered === true,
    attach(running) {
      leader = running
    },
  }
}

const PARTS = { lease: 'leases', probe: 'probes' } as const

/** Every server lists them. They have a value only on a leader that uses the feature. */
function registerMetrics(metrics: Host['metrics'], tenure: () => Tenure | undefined): void {
  metrics.counter('agentless.renewals')
  for (const [kind, part] of Object.entries(PARTS)) {
    metrics.gauge('agentless.checks', () => tenure()?.[part]?.size ?? Number.NaN, { kind })
    metrics.gauge('agentless.deregistration_paused', () => Number(tenure()?.[part]?.reaper.isPaused), { kind })
  }
  const checkers = () => {
    const probes = tenure()?.probes
    return probes && [...probes.checkers.values()]
  }
  metrics.gauge('agentless.checkers', () => checkers()?.filter(({ isSilent }) => !isSilent).length ?? Number.NaN)
  metrics.gauge('agentless.checkers_unable_to_ping', () => tenure()?.probes?.unableCheckers ?? Number.NaN)
  const waiting = () => checkers()?.reduce((sum, { queue }) => sum + queue.waiting, 0)
  metrics.gauge('agentless.probes_waiting', () => waiting() ?? Number.NaN)
}
