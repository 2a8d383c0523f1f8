/** Connects leases and external checks to a server (docs/internals/agentless.md). */
import type { ImmediateHandlers } from '../dispatch/routing.ts'
import type { ServerFeature } from '../dispatch/server-feature.ts'
import type { RunningLeader } from '../leader/open.ts'
import {
  type AgentlessHandlers,
  type AgentlessHandlersDeps,
  type AgentlessServer,
  agentlessHandlers,
  immediateRenewals,
} from './handlers.ts'
import { type MonitorDeps, type MonitoringServer, openMonitor, type RunningMonitor } from './monitor.ts'

type Server = Omit<MonitoringServer & AgentlessServer, 'leader'>

export interface Agentless extends ServerFeature<keyof AgentlessHandlers> {
  immediateHandlers: ImmediateHandlers
  registering: RunningMonitor['registering']
  /** Call before the duty starts or a handler runs. */
  attach(leader: RunningLeader): void
}

export function openAgentless(agent: MonitorDeps & AgentlessHandlersDeps, components: Server): Agentless {
  let leader: RunningLeader
  const server = { ...components, leader: () => leader }
  const monitor = openMonitor(agent, server)
  return {
    duty: monitor,
    handlers: agentlessHandlers(agent, server, monitor),
    immediateHandlers: immediateRenewals(server, monitor),
    registering: monitor.registering,
    attach(running) {
      leader = running
    },
  }
}
