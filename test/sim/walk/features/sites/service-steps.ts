/**
 * `failover DC,DC...|nearest|remove [tagged]` declares the failover of `shop`, perhaps also for its tag, or removes it.
 * `instances DC passing|critical|none [a|b]` sets the instances on that node of the datacenter, or on both.
 */
import { BOUNDS_MS } from '../../bounds.ts'
import type { SiteData } from '../../model.ts'
import type { Sketch } from '../../sketch.ts'
import type { Steps } from '../../steps/step.ts'
import type { Walk } from '../../walk.ts'
import { addressOf, DECLARED, NODES, TAG, UNDECLARED } from './failover.ts'
import { scenes } from './scene.ts'

export const datacentersOf = ({ features }: Sketch) => ['dc1', 'dc2', ...(features.includes('dc3') ? ['dc3'] : [])]

export const FAILOVER_STEPS: Steps = {
  failover: {
    weight: 60,
    optionsFrom: 1,
    draw(sketch) {
      const isFirst = !sketch.taken.includes('failover')
      if (!isFirst && sketch.chance(0.85)) return undefined
      const all = datacentersOf(sketch)
      const targets = sketch.pick([all.join(), all.toReversed().join(), all.slice(1).join(), 'nearest'])
      return !isFirst && sketch.chance(0.4) ? ['remove'] : [targets, ...sketch.some({ tagged: 0.5 })]
    },
    take(walk, [targets, tagged]) {
      const Nearest = targets === 'nearest'
      const body = { Datacenters: Nearest ? [] : targets!.split(','), Nearest, Tags: tagged ? [TAG] : [] }
      const failover = targets === 'remove' ? undefined : body
      const request = `${failover ? 'PUT' : 'DELETE'} /v1/failover/${DECLARED}`
      return declare(walk, request, failover ?? '', (data) => Object.assign(data, { failover }))
    },
  },
  instances: {
    weight: 40,
    optionsFrom: 2,
    draw: (sketch) => [
      sketch.pick(datacentersOf(sketch)),
      sketch.pick(['passing', 'passing', 'critical', 'critical', 'critical', 'none']),
      ...(sketch.chance(0.3) ? [sketch.pick(NODES)] : []),
    ],
    async take(walk, args) {
      const obstacle = await setInstances(walk, args)
      if (obstacle === undefined) scenes.get(walk)!.failovers.sweepAfter(BOUNDS_MS.failover)
      return obstacle
    },
  },
}

/** Sends a declaration or its removal through the last datacenter that reaches the primary. */
export async function declare(
  walk: Walk,
  request: string,
  content: object | string,
  change: (data: SiteData) => void,
): Promise<string | undefined> {
  const { federation, failovers } = scenes.get(walk)!
  const { primary, sites } = federation
  let obstacle = await federation.awaitCalm(primary)
  if (obstacle !== undefined) return obstacle
  const via = sites.findLast((site) => federation.isFed(site)) ?? primary
  // The primary must know every datacenter that is named, and the features of all servers.
  const mayBeRefused = request.startsWith('PUT') && sites.some((site) => !federation.isFed(site))
  await federation.write(primary, change, async () => {
    const { status, body } = await walk.send(federation.serverOf(via), request, content)
    if (status === 200 || (status === 404 && request.startsWith('DELETE'))) return true
    obstacle = `${status} ${body}`
    if (!mayBeRefused) walk.fail('declaration', `${request} in ${via.name} gets ${obstacle}`)
    return false
  })
  walk.deadlines.allow(BOUNDS_MS.firstCopy)
  failovers.sweepAfter(BOUNDS_MS.write)
  return obstacle
}

export async function setInstances(walk: Walk, [name, Status, only]: string[]): Promise<string | undefined> {
  const { federation } = scenes.get(walk)!
  const site = federation.find(name)
  if (site === undefined) return 'there is no such datacenter'
  const obstacle = await federation.awaitCalm(site)
  if (obstacle !== undefined) return obstacle
  for (const node of only === undefined ? NODES : [only]) {
    const [Node, Address] = [`store-${node}`, addressOf(site, node)]
    const registrations = [DECLARED, UNDECLARED].flatMap((ID) => [
      { Service: { Verb: 'set', Node, Service: { ID, Service: ID, Port: 80, Tags: node === 'a' ? [TAG] : [] } } },
      { Check: { Verb: 'set', Check: { Node, CheckID: ID, Name: ID, ServiceID: ID, Status } } },
    ])
    const operations =
      Status === 'none'
        ? [{ Node: { Verb: 'delete', Node: { Node } } }]
        : [{ Node: { Verb: 'set', Node: { Node, Address, Datacenter: site.name } } }, ...registrations]
    await federation.write(
      site,
      ({ instances }) => (Status === 'none' ? instances.delete(Address) : instances.set(Address, Status === 'passing')),
      () => walk.insist(federation.serverOf(site), 'PUT /v1/txn', operations),
    )
  }
  return undefined
}
