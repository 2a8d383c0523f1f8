/** A second datacenter with the one server w1. All running servers are alive on the WAN, and reach the other side. */
import { difference } from '../judges/difference.ts'
import { aliveAt } from '../judges/membership.ts'
import type { Agent } from '../model.ts'
import type { Feature } from './feature.ts'

export const SECOND_DATACENTER: Feature = {
  chance: 0.25,
  isPortable: true,
  prepare({ settings, model, plan }) {
    const joining = (role: Agent['role']) => ({
      primary_datacenter: model.primary,
      retry_join_wan: model.agents.filter((agent) => agent.role === role).map(({ address }) => address),
    })
    settings.push(({ role, readyAt }) => {
      // `consul cluster join` writes the rest.
      if (plan.features.includes('enrolled'))
        return role === 'remote' ? { retry_join: [], ...(readyAt > 0 && joining('server')) } : {}
      if (role === 'remote') return { ...joining('server'), datacenter: 'dc2', bootstrap_expect: 1, retry_join: [] }
      return role === 'server' ? joining('remote') : {}
    })
  },
  judges: {
    async wan(walk) {
      const servers = walk.model.reachable('server', 'remote')
      const expected = servers.map(
        ({ name, role, address }) => `${name}.${role === 'remote' ? 'dc2' : 'dc1'} at ${address}`,
      )
      for (const agent of servers) {
        // The WAN pool takes up to three minutes to notice a failure, so dead members are not judged.
        const shown = await aliveAt(walk, agent, '?wan=1')
        const complaint = difference(`the live WAN members at ${agent.id}`, shown, expected, shown)
        if (complaint !== undefined) return complaint
        if (servers.some(({ role }) => role === 'remote'))
          await walk.list(agent, `/v1/catalog/nodes?dc=${agent.role === 'remote' ? 'dc1' : 'dc2'}`)
      }
      return undefined
    },
  },
}
