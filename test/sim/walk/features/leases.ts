/** An instance of `web` without an agent, which renews its lease through the servers. `lease` stops or resumes it. */
import { BOUNDS_MS } from '../bounds.ts'
import type { Instance } from '../model.ts'
import { READ_TIMEOUT_MS } from '../walk.ts'
import type { Feature } from './feature.ts'

const TTL_MS = 15_000
const TASK: Instance = { service: 'web', node: 'task', address: '198.51.100.1', isCertain: true }
const REGISTRATION = {
  Node: TASK.node,
  Address: TASK.address,
  Service: { Service: 'web', Port: 80 },
  Check: { Name: 'lease', ServiceID: 'web', Status: 'passing', Definition: { TTL: `${TTL_MS}ms` } },
}

export const LEASES: Feature = {
  chance: 0.3,
  prepare: ({ settings }) =>
    settings.push(({ role }) => (role === 'client' ? {} : { proconsul: { agentless: { leases: true } } })),
  async begin(walk) {
    const { agentless } = walk.model
    const register = () => {
      agentless.add(TASK)
      walk.deadlines.changed(BOUNDS_MS.write)
      return walk.insist(walk.server, 'PUT /v1/catalog/register', REGISTRATION)
    }
    walk.afterWipe.push(register)
    await register()
    const renew = () =>
      walk.send(walk.server, `PUT /v1/catalog/renew/lease?node=${TASK.node}`, '', { timeoutMs: READ_TIMEOUT_MS })
    walk.repeat(TTL_MS / 3 - READ_TIMEOUT_MS, async () => agentless.has(TASK) && renew())
  },
  steps: {
    lease: {
      weight: 4,
      draw: () => [],
      async take({ model, deadlines }) {
        if (!model.agentless.delete(TASK)) model.agentless.add(TASK)
        deadlines.changed(2 * TTL_MS + BOUNDS_MS.write)
      },
    },
  },
}
