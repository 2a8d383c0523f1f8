/** Exactly the running agents' nodes are alive in the catalog, and exactly the healthy instances pass. */
import { SERVICES } from '../model.ts'
import type { Judge } from '../walk.ts'
import { difference } from './difference.ts'

export interface HealthEntry {
  Node: { Node: string; Address: string }
}

export const judgeCatalog: Judge = async (walk) => {
  const { model, server } = walk
  const instances = [
    ...model.healthy().filter(({ agent }) => !agent?.isCutOff),
    ...model
      .reachable('server')
      .filter((agent) => !agent.isInMaintenance)
      .map(({ name, address }) => ({ service: 'consul', node: name, address })),
  ]
  const shown: string[] = []
  for (const service of [...SERVICES, 'consul'])
    for (const { Node } of await walk.list<HealthEntry>(server, `/v1/health/service/${service}?passing`))
      shown.push(`${service} on ${Node.Node} at ${Node.Address}`)
  const expected = instances.map(({ service, node, address }) => `${service} on ${node} at ${address}`)
  const checks = await walk.list<{ Node: string; CheckID: string }>(server, '/v1/health/state/passing')
  const alive = checks.filter(({ CheckID }) => CheckID === 'serfHealth').map(({ Node }) => Node)
  const running = model.reachable('server', 'client').map(({ name }) => name)
  return (
    difference('the nodes whose serfHealth passes', alive, running) ??
    difference('the passing instances', shown, expected)
  )
}
