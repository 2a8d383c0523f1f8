/** Service discovery: the healthy instances of a service, and a weighted choice among them. */
import { deepEqual } from '../../base/data/deep-equal.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { CheckServiceNode, Health, InstanceFilters } from '../endpoints/health.ts'
import type { Caller, ReadOptions } from '../transport/client.ts'
import { doubtsOf } from '../watching/hidden.ts'
import { keepLive, type Live, type LiveOptions } from '../watching/live.ts'
import { HiddenInstances } from './hidden-instances.ts'

/** Instances with a warning are included, as in DNS, unless `passing` is set. */
export interface DiscoverOptions extends LiveOptions, InstanceFilters, Pick<ReadOptions, 'filter' | 'nodeMeta'> {}

export interface Instance {
  /** The service's address, or its node's if it has none. */
  readonly host: string
  readonly port: number
  /** `host:port`, with an IPv6 address in brackets. */
  readonly address: string
  /** The service's weight for its current health. */
  readonly weight: number
  readonly node: CheckServiceNode['Node']
  readonly service: CheckServiceNode['Service']
}

export interface Discovery extends Live<readonly Instance[]> {
  /** A random instance, chosen in proportion to its weight; undefined while there is none. */
  pick(): Instance | undefined
}

export async function discover(
  caller: Caller,
  health: Health,
  service: string,
  options: DiscoverOptions,
): Promise<Discovery> {
  const hidden = new HiddenInstances(caller, options.peer)
  const live = await keepLive<readonly Instance[]>(
    async (read, previous) => {
      const { value, meta } = await health.service(service, read)
      const kept = await hidden.keep(previous ?? [], { value, meta }, read)
      const healthy = value.filter((entry) => !hasStatus(entry, 'critical')).map(instanceOf)
      const instances = kept.length === 0 ? healthy : inOrderOf(previous ?? [], [...healthy, ...kept])
      const idsOn = (nodes: string[]) => {
        const denied = new Set(nodes)
        return kept.filter(({ node }) => denied.has(node.Node)).map((each) => each.service.ID)
      }
      // The output of a check changes far more often than its instance.
      return {
        value: previous !== undefined && deepEqual(previous, instances) ? previous : instances,
        meta,
        entries: value.length,
        ...doubtsOf(`the service ${JSON.stringify(service)}`, hidden.nodes, idsOn),
      }
    },
    options,
    { helper: 'discover', subject: service },
  )
  let picker = makePicker(live.current)
  function pick(): Instance | undefined {
    if (picker.instances !== live.current) picker = makePicker(live.current)
    return picker.at(Math.random())
  }
  return Object.assign(live, { pick })
}

/** So that a lost permission alone is no change. New instances come last. */
function inOrderOf(previous: readonly Instance[], instances: Instance[]): Instance[] {
  const keyOf = ({ node, service }: Instance) => JSON.stringify([node.Node, service.ID])
  const places = new Map(previous.map((each, at) => [keyOf(each), at]))
  const placed = instances.map((instance) => ({ instance, at: places.get(keyOf(instance)) ?? previous.length }))
  return placed.sort((a, b) => a.at - b.at).map(({ instance }) => instance)
}

const hasStatus = ({ Checks }: CheckServiceNode, status: string) => Checks.some(({ Status }) => Status === status)

function instanceOf(entry: CheckServiceNode): Instance {
  const { Node: node, Service: service } = entry
  const host = service.Address || node.Address
  const weight = (hasStatus(entry, 'warning') ? service.Weights?.Warning : service.Weights?.Passing) ?? 1
  return { host, port: service.Port, address: joinHostPort(host, service.Port), weight, node, service }
}

/** Maps a number in [0, 1) to an instance, by a binary search. If all weights are 0, they count as equal. */
export function makePicker<T extends { weight: number }>(instances: readonly T[]) {
  const isWeighted = instances.some(({ weight }) => weight > 0)
  let total = 0
  const ends = instances.map(({ weight }) => (total += isWeighted ? weight : 1))
  function at(share: number): T | undefined {
    let [low, high] = [0, ends.length - 1]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (share * total < ends[middle]!) high = middle
      else low = middle + 1
    }
    return instances[low]
  }
  return { instances, at }
}
