/**
 * Services without an agent. Each step registers one with a lease at one agent, renews it at a second and reads its
 * monitor at a third. Half of them are then deregistered, and the others expire. The servers also probe an external
 * node.
 */
import assert from 'node:assert/strict'
import type { AgentlessStatus, MonitorsReply } from '../../../../src/model/catalog/agentless.ts'
import { pick, type Workload } from '../soak.ts'

const NODE = { Node: 'soak-external', Address: '127.0.0.41', NodeMeta: { 'external-node': 'true' } }
/** Far more than the steps in flight, so that no two share an instance. */
const INSTANCES = 32
/** An expired lease still exists, so a step that is slower than the TTL succeeds too. */
const LEASE = { TTL: '5s' }

export const workload: Workload = {
  stepsPerSecond: 0.5,
  async prepare({ datacenter, clients }) {
    const [server, client] = [datacenter.servers[0]!, datacenter.clients[0]!]
    await datacenter.call(server, 'PUT', '/v1/catalog/register', {
      ...NODE,
      Service: { Service: 'probed' },
      Check: { Name: 'probe', ServiceID: 'probed', Definition: { TCP: client.address, Interval: '2s' } },
    })
    await datacenter.until('a server has probed the external node', async () => {
      const { Monitors } = await datacenter.call<MonitorsReply>(server, 'GET', '/v1/catalog/monitors?service=probed')
      return Monitors[0]?.Status === 'passing'
    })

    return async (sequence) => {
      const url = (offset: number, path: string) =>
        `https://${pick(datacenter.agents, sequence + offset).address}/v1/${path}`
      const ID = `leased-${sequence % INSTANCES}`
      const Check = { Name: ID, ServiceID: ID, Status: 'passing', Definition: LEASE }
      const monitorsPath = `catalog/monitors?node=${NODE.Node}&service-id=${ID}`
      const [, , monitors, status] = await clients.curl('2', [
        {
          url: url(0, 'catalog/register'),
          body: JSON.stringify({ ...NODE, Service: { ID, Service: 'leased' }, Check }),
        },
        { url: url(1, `catalog/renew/${ID}?node=${NODE.Node}`), body: '' },
        { url: url(2, monitorsPath) },
        { url: url(3, 'operator/agentless') },
      ])
      let { Monitors }: MonitorsReply = JSON.parse(monitors!)
      if (Monitors.length === 0) {
        await datacenter.until('a new leader has found the lease', async () => {
          Monitors = (await datacenter.call<MonitorsReply>(server, 'GET', `/v1/${monitorsPath}`)).Monitors
          return Monitors.length > 0
        })
      }
      assert.deepEqual(
        Monitors.map(({ CheckID, Kind }) => [CheckID, Kind]),
        [[ID, 'lease']],
      )
      assert.ok((JSON.parse(status!) as AgentlessStatus).Leases.Enabled)
      const deregistration = JSON.stringify({ Node: NODE.Node, ServiceID: ID })
      if (sequence % 2 === 0) await clients.curl('2', [{ url: url(4, 'catalog/deregister'), body: deregistration }])
    }
  },
}
