/** An importer on a simulated cluster, for the tests of imports and of their cleanup. */
import assert from 'node:assert/strict'
import { instanceOf } from '../../../core/store/catalog/health-reads.ts'
import { addressOf, virtualIp } from '../../../core/store/mesh/virtual-ip.ts'
import { catalogOf } from '../../../core/store/peering/imported.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { Command } from '../../../model/command.ts'
import type { PeerResource } from '../../../model/peering/peer-stream.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { initialize, peeringRow, uuidOf, writePeering } from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { type ImporterDeps, openImporter } from './importer.ts'

export const WEST = peeringRow('west', uuidOf(1), ['10.9.0.1:8503'])
export const EAST = peeringRow('east', uuidOf(2))
export const CLUSTER_ID = uuidOf(7)

export const service = (Name: string, ...Nodes: CheckServiceNode[]): PeerResource => ({ type: 'service', Name, Nodes })
export const list = (...Services: string[]): PeerResource => ({ type: 'service-list', Services })

export function importingCluster(commands: Command[] = []) {
  const world = new World()
  const cluster = new PeerCluster(world)
  for (const command of [...initialize(CLUSTER_ID), writePeering(WEST), writePeering(EAST), ...commands]) {
    assert.notEqual(cluster.write(command).kind, 'failed', command.type)
  }
  const { host, store, replica } = cluster
  const settle = () => world.run(world.now + 60_000)

  function open(options: Partial<ImporterDeps> = {}) {
    const events: string[] = []
    const importer = openImporter(
      { host, store, replica, peering: WEST, ...options },
      { drained: () => events.push('drained'), failed: ({ message }) => events.push(message) },
    )
    /** @returns for each resource "ok", the reason of its rejection, or undefined without a reply */
    async function send(...resources: PeerResource[]): Promise<(string | undefined)[]> {
      const replies: (string | undefined)[] = resources.map(() => undefined)
      for (const [i, resource] of resources.entries()) {
        importer.accept(resource, 100, (error) => {
          replies[i] = error ?? 'ok'
        })
      }
      await settle()
      return replies
    }
    return { importer, events, send }
  }

  const instances = (peer = 'west') =>
    store.read((all) => {
      const txn = catalogOf(all, peer)
      return Array.from(txn.prefix('services', ''), (row) => instanceOf(txn, row))
    })

  return {
    world,
    cluster,
    store,
    settle,
    open,
    instances,
    /** Each instance as "node/ID name status". */
    imports: (peer = 'west') =>
      instances(peer).map(({ Node, Service, Checks }) =>
        [`${Node.Node}/${Service.ID}`, Service.Service, ...Checks.map(({ Status }) => Status)].join(' '),
      ),
    nodes: (peer = 'west') =>
      store.read((txn) => Array.from(catalogOf(txn, peer).prefix('nodes', ''), ({ Node }) => Node)),
    virtualIp(name: string, peer = 'west') {
      const row = store.read((txn) => virtualIp(txn, name, peer))
      return row && store.read((txn) => addressOf(txn, row))
    },
    /** The types of the commands proposed since the last call. */
    proposed: () => cluster.log.splice(0).flatMap(({ command, proposed }) => (proposed ? [command.type] : [])),
  }
}
