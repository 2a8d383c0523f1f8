/** Steps of the scenarios in which whole servers compare their states. */
import type { ReplicaComparison } from '../../../src/model/cluster/replicas.ts'
import { rewriteLog } from '../../support/diverge.ts'
import type { Datacenter } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { SimProcess } from '../agents/process.ts'

export const KEEP_SERVERS = { autopilot: { cleanup_dead_servers: false } }

export const compare = (dc: Datacenter) => dc.json<ReplicaComparison>('PUT /v1/operator/replicas/compare')
export const latest = (dc: Datacenter) => dc.json<ReplicaComparison>('GET /v1/operator/replicas')
export const verdicts = ({ Servers }: ReplicaComparison) =>
  Servers.map(({ Status, Tables }) => Tables?.join() ?? Status)
export const valueAt = (dc: Datacenter, at: Machine) => dc.send('GET /v1/kv/a?raw&stale', '', { at })

export async function allVote(dc: Datacenter): Promise<void> {
  await dc.until('all servers are healthy voters', async () => {
    const response = await dc.send('GET /v1/operator/autopilot/health')
    return response.startsWith('200') && response.match(/"Voter":true/g)?.length === dc.servers.length
  })
}

export async function diverge(dc: Datacenter, server: Machine): Promise<void> {
  await allVote(dc)
  await dc.send('PUT /v1/kv/a', 'right value')
  await dc.until('it has the key', async () => (await valueAt(dc, server)) === '200 right value')
  await server.stop()
  await rewriteLog(server.disk.mount(new SimProcess(dc.world)), 'right value', 'wrong value')
  await server.start()
  await dc.until('it differs', async () => (await valueAt(dc, server)) === '200 wrong value')
  await allVote(dc)
}

export async function elect(dc: Datacenter, server: Machine): Promise<void> {
  const { Servers } = await dc.json<{ Servers: { ID: string; Node: string }[] }>('GET /v1/operator/raft/configuration')
  await dc.until(`${server.name} leads`, async () => {
    if ((await dc.leader()) === server) return true
    await dc.send(`POST /v1/operator/raft/transfer-leader?id=${Servers.find(({ Node }) => Node === server.name)!.ID}`)
    return false
  })
}
