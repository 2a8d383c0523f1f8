/** An agent has each registration whole or not at all, and has the last one that it acknowledged. */
import { BOUNDS_MS } from '../bounds.ts'
import type { Registration } from '../model.ts'
import type { Judge } from '../walk.ts'

export const judgeRegistrations: Judge = async (walk) => {
  for (const agent of walk.model.reachable('server', 'client')) {
    const services = await walk.read<Record<string, { Tags: Registration[] }>>(agent, '/v1/agent/services')
    const checks = await walk.read<Record<string, { Notes: string }>>(agent, '/v1/agent/checks')
    const service = services.api?.Tags[0] ?? 'none'
    const check = checks['service:api']?.Notes ?? 'none'
    if (service !== check || !agent.api.includes(service))
      return `${agent.id} has the service "${service}" with the check "${check}", and not ${agent.api.join(' or ')}`
    if (agent.api.length === 1) continue
    agent.api = [service]
    walk.deadlines.changed(BOUNDS_MS.registration, agent.readyAt)
  }
  return undefined
}
