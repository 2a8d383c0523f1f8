/** Uses the Go client to create tokens, make allowed and denied requests with them, and delete them. */
import { pick, type Workload } from '../soak.ts'

const POLICY = { Name: 'soak-writer', Rules: 'key_prefix "soak/allowed" { policy = "write" }' }

export const workload: Workload = {
  stepsPerSecond: 1,
  expectedLogs: [/Permission denied.* on "soak\/forbidden"/],
  async prepare({ datacenter, clients }) {
    await datacenter.call(datacenter.servers[0]!, 'PUT', '/v1/acl/policy', POLICY)
    const servers = datacenter.servers.map(({ address }) => address).join()
    const args = { policy: POLICY.Name, servers, allowed: 'soak/allowed', forbidden: 'soak/forbidden' }
    return (sequence) => clients.go('token', pick(datacenter.agents, sequence), args)
  },
}
