/**
 * Registers and deregisters service instances on one client agent, while the other watches their health through a
 * subscription.
 */
import { pick, type Workload } from '../soak.ts'

const NAMES = 7

export const workload: Workload = {
  stepsPerSecond: 1,
  prepare:
    ({ datacenter, clients }) =>
    (sequence) =>
      clients.go('service', pick(datacenter.clients, sequence), {
        observer: pick(datacenter.clients, sequence + 1).address,
        name: `job-${sequence % NAMES}`,
        id: `job-instance-${sequence}`,
      }),
}
