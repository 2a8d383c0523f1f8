/** Writes by the Go client, each on a new connection. */
import { pick, type Workload } from '../soak.ts'

export const workload: Workload = {
  stepsPerSecond: 6,
  prepare:
    ({ datacenter, clients, ledger }) =>
    (sequence) =>
      ledger.write((key, value) => clients.go('put', pick(datacenter.agents, sequence), { key, value })),
}
