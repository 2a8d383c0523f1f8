/** How a plan's agents are configured to find each other: who bootstraps, and who lists whom in `retry_join`. */
import type { Agent } from './model.ts'
import type { Walk } from './walk.ts'

/** The values of each choice in the head of a plan. The first is the default. */
export const CHOICES = {
  /** `bootstrap_expect` on all servers or only on s1, or `bootstrap` on s1. */
  bootstrap: ['expect', 'expect-s1', 's1'],
  /** Whom the agents list; see `IS_LISTED`. */
  join: ['servers', 's1', 'all', 'inbound'],
  /** An agent's host name follows it to a new address. */
  by: ['address', 'name'],
} as const

export type Configuration = { -readonly [Key in keyof typeof CHOICES]: (typeof CHOICES)[Key][number] }

export const DEFAULT_CONFIGURATION: Configuration = { bootstrap: 'expect', join: 'servers', by: 'address' }

const IS_LISTED: Record<Configuration['join'], (by: Agent, other: Agent) => boolean> = {
  servers: (_by, other) => other.role === 'server',
  s1: (by, other) => by.id !== 's1' && other.id === 's1',
  all: () => true,
  inbound: (by) => by.role === 'server',
}

export const hostNameOf = ({ id }: Agent): string => `${id}.walk.test`

/** The agents that the operator writes into this agent's `retry_join` now. */
export function listedBy({ model, plan }: Walk, agent: Agent): Agent[] {
  const isPresent = (other: Agent) => other.process !== undefined || other.isFounder || plan.join === 's1'
  return model.agents.filter(
    (other) => other.role !== 'remote' && isPresent(other) && IS_LISTED[plan.join](agent, other),
  )
}

export function joinListOf({ plan }: Walk, agents: readonly Agent[]): string[] {
  return agents.map((agent) => (plan.by === 'name' ? hostNameOf(agent) : agent.address))
}

/** Whether its usual `retry_join` has another agent that is in the cluster now. */
export function listsMember(walk: Walk, agent: Agent): boolean {
  return listedBy(walk, agent).some((other) => other !== agent && other.isReachable)
}

export function bootstrapSettingsOf({ plan }: Walk, agent: Agent): object {
  if (agent.role !== 'server' || (plan.bootstrap !== 'expect' && agent.id !== 's1')) return {}
  // With `bootstrap` or `bootstrap_expect = 1`, a later server would form a cluster of its own.
  if (plan.bootstrap === 's1') return agent.isFounder ? { bootstrap: true } : {}
  return agent.isFounder || plan.servers > 1 ? { bootstrap_expect: plan.servers } : {}
}
