/** Leader changes, for the disruptions. */
import type { Agent, Datacenter } from './datacenter.ts'

export async function moveLeadership(datacenter: Datacenter, target: Agent): Promise<void> {
  const { Config } = await datacenter.call<{ Config: { NodeID: string } }>(target, 'GET', '/v1/agent/self')
  await datacenter.until(`${target.name} leads`, async () => {
    if ((await datacenter.leader(target)) === target) return true
    await datacenter.call(target, 'POST', `/v1/operator/raft/transfer-leader?id=${Config.NodeID}`)
    return false
  })
  await datacenter.replicated()
}

export function awaitSuccessor(datacenter: Datacenter, former: Agent): Promise<void> {
  const witness = datacenter.servers.find((server) => server !== former)
  return datacenter.until(`a successor of ${former.name} leads`, async () => {
    return ((await datacenter.leader(witness)) ?? former) !== former
  })
}
