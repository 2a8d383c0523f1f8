/** Mesh certificates for a set of services; the agents renew them after each CA rotation. */
import { pick, type Workload } from '../soak.ts'

const NAMES = 11

export const workload: Workload = {
  stepsPerSecond: 1,
  prepare:
    ({ datacenter, clients }) =>
    (sequence) =>
      clients.go('leaf', pick(datacenter.agents, sequence), { name: `native-${sequence % NAMES}` }),
}
