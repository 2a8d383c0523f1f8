/** dig, over UDP and TCP, looks up nodes and a service whose health comes from a script check. */
import assert from 'node:assert/strict'
import { pick, type Workload } from '../soak.ts'

const POLICY = { Name: 'soak-dns', Rules: 'node_prefix "" { policy = "read" }\nservice_prefix "" { policy = "read" }' }
const ANONYMOUS_TOKEN = '00000000-0000-0000-0000-000000000002'
const NODE_TYPES = ['A', 'TXT']
const CHECK = { args: ['/bin/sh', '-c', 'echo ok'], interval: '1s', timeout: '60s' }

export const workload: Workload = {
  stepsPerSecond: 1,
  async prepare({ datacenter, clients }) {
    const server = datacenter.servers[0]!
    await datacenter.call(server, 'PUT', '/v1/acl/policy', POLICY)
    await datacenter.call(server, 'PUT', `/v1/acl/token/${ANONYMOUS_TOKEN}`, { Policies: [{ Name: POLICY.Name }] })
    const service = { name: 'scripted', port: 8080, token: datacenter.managementToken, check: CHECK }
    for (const client of datacenter.clients) {
      datacenter.configure(client, { service }, 'scripted.json')
      await datacenter.call(client, 'PUT', '/v1/agent/reload')
    }

    async function step(sequence: number): Promise<void> {
      const questions: [string, string][] = [
        ['absent.service.consul', 'A'],
        ['scripted.service.consul', 'SRV'],
        ['consul.service.consul', 'A'],
        ...datacenter.agents.flatMap(({ name }) =>
          NODE_TYPES.map((type): [string, string] => [`${name}.node.consul`, type]),
        ),
      ]
      const output = await clients.dig(
        pick(datacenter.clients, sequence),
        sequence % 5 === 0 ? 'udp' : 'tcp',
        questions,
      )
      const statuses = [...output.matchAll(/status: (\w+)/g)].map(([, status]) => status)
      const wrong = questions.flatMap(([name], n) =>
        statuses[n] === (n === 0 ? 'NXDOMAIN' : 'NOERROR') ? [] : [`${name} ${statuses[n]}`],
      )
      assert.ok(wrong.length === 0, `wrong DNS statuses: ${[...new Set(wrong)].join(', ')}`)
      assert.ok(
        datacenter.agents.every(({ host }) => output.includes(`\t${host}\n`)) && /SRV\s1 1 8080 client-/.test(output),
        output,
      )
    }

    for (const sequence of datacenter.clients.keys()) {
      await datacenter.until('DNS finds the scripted service', () => step(sequence).then(() => true))
    }
    return step
  },
}
