/** Sessions and locks through the Go client. */
import { pick, type Workload } from '../soak.ts'

export const workload: Workload = {
  stepsPerSecond: 0.5,
  prepare:
    ({ datacenter, clients }) =>
    (sequence) =>
      clients.go('lock', pick(datacenter.agents, sequence), { key: `soak/locks/${sequence}` }),
}
