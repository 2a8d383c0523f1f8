/**
 * The gRPC service `ServerDiscoveryService`: the servers that a dataplane may connect to. These are the members of the
 * Raft configuration that are alive in gossip, as this server sees them.
 */
import { deepEqual } from '../../../base/data/deep-equal.ts'
import { splitHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import { isServer } from '../../../core/gossip/pools.ts'
import { nodeById } from '../../../core/store/catalog/catalog.ts'
import type { Cancel } from '../../../host/host.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { serverStream } from '../../../serve/grpc/methods.ts'
import { WATCH_SERVERS } from '../../../wire/grpc/public.ts'
import { admitRead, type ServiceDeps, stayAuthenticated } from './service-deps.ts'

/** Gossip events are published at once. Changes of the Raft configuration and of WAN addresses are polled. */
const POLL_MS: Millis = 1_000

interface ReadyServer {
  ID: string
  Address: string
  Version: string
  wanAddress: string
}

export function serverDiscoveryMethods(deps: ServiceDeps): GrpcMethods {
  const { host, pools } = deps
  const watchers = new Set<() => void>()
  let servers: ReadyServer[] = []
  let cancelPoll: Cancel = () => {}

  function refresh(): void {
    cancelPoll()
    cancelPoll = host.wake(host.now() + POLL_MS, refresh)
    const current = readyServers(deps)
    if (deepEqual(current, servers)) return
    servers = current
    for (const notify of watchers) notify()
  }

  pools.onMember('lan', (_, { tags }) => {
    if (watchers.size > 0 && isServer(tags)) refresh()
  })

  return {
    [WATCH_SERVERS.path]: serverStream(WATCH_SERVERS, async ({ WAN }, call, publish) => {
      await admitRead(deps, call)
      const stopTokenWatch = await stayAuthenticated(deps, call)
      const notify = () => {
        // Starts at a random server, so that clients which take the first do not all take the same.
        const first = host.random.int(Math.max(servers.length, 1))
        const rotated = [...servers.slice(first), ...servers.slice(0, first)]
        publish({ Servers: WAN ? rotated.map((server) => ({ ...server, Address: server.wanAddress })) : rotated })
      }
      if (watchers.size === 0) refresh()
      watchers.add(notify)
      notify()
      return () => {
        stopTokenWatch()
        watchers.delete(notify)
        if (watchers.size === 0) cancelPoll()
      }
    }),
  }
}

/** Sorted by ID. */
function readyServers({ pools, replica, store }: ServiceDeps): ReadyServer[] {
  const alive = pools.lan.serf.members().filter(({ tags, status }) => status === 'alive' && isServer(tags))
  return replica
    .status()
    .configuration.servers.flatMap(({ id, address }) => {
      const member = alive.find(({ tags }) => tags.id === id)
      if (member === undefined) return []
      const Address = splitHostPort(address).host
      const wanAddress = store.read((txn) => nodeById(txn, id))?.TaggedAddresses?.wan || Address
      return [{ ID: id, Address, Version: /^[\d.]*/.exec(member.tags.build ?? '')![0], wanAddress }]
    })
    .sort((a, b) => (a.ID < b.ID ? -1 : 1))
}
