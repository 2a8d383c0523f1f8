/** The agents that only plans with `sites` have, and that no step of another feature knows: dc2's client, and dc3's server. */
import { BOUNDS_MS } from '../../bounds.ts'
import { launchAgent } from '../../lifecycle.ts'
import { Agent } from '../../model.ts'
import type { Walk } from '../../walk.ts'

const ROUND_MS = 1000

async function relaunch(walk: Walk, agent: Agent, settings: object): Promise<void> {
  const { process } = agent
  agent.process = undefined
  process?.kill()
  await process?.exited
  agent.process = await launchAgent(walk, agent, settings)
  agent.readyAt = walk.now + BOUNDS_MS.start
}

/** The operator sets it up again whenever its server has a new identity or role. */
export function keepClient(walk: Walk, server: Agent): Agent {
  const client = new Agent('c-dc2', walk.model.newAddress())
  let configuredFor = ''
  walk.repeat(ROUND_MS, async () => {
    const wanted = [server.name, server.address, server.directory, walk.model.primary].join()
    if (server.process === undefined || wanted === configuredFor) return
    configuredFor = wanted
    client.directory = `${client.id}-of-${server.directory}`
    await relaunch(walk, client, { datacenter: 'dc2', retry_join: [server.address] })
  })
  return client
}

export function restartThirdServer(walk: Walk, server: Agent): Promise<void> {
  return relaunch(walk, server, { datacenter: 'dc3' })
}

/** No other server lists it, so the operator joins it to each one that starts. */
export async function startThirdServer(walk: Walk): Promise<Agent> {
  const server = new Agent('x1', walk.model.newAddress())
  await restartThirdServer(walk, server)
  const joined = new WeakSet<object>()
  walk.repeat(ROUND_MS, async () => {
    for (const { process, address } of walk.model.reachable('server', 'remote')) {
      if (process === undefined || joined.has(process)) continue
      const { status } = await walk.send(server, `PUT /v1/agent/join/${address}?wan=1`, '', { timeoutMs: ROUND_MS })
      if (status === 200) joined.add(process)
    }
  })
  return server
}
