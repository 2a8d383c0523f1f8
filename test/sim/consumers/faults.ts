/** Faults of servers and links. Each resolves when it is over. */
import type { Machine } from '../agents/machine.ts'
import type { Cluster } from './cluster.ts'

type Fault = (cluster: Cluster, server: Machine, outage: () => Promise<void>) => Promise<void>

const delaying =
  (ms: number, othersOf: (cluster: Cluster) => Machine[]): Fault =>
  async (cluster, server, outage) => {
    for (const other of othersOf(cluster)) if (other !== server) cluster.network.delay(server.ip, other.ip, ms)
    await outage()
    cluster.network.heal()
  }

const FAULTS: Record<string, Fault> = {
  async crash(_, server, outage) {
    server.crash()
    await outage()
    await server.start()
  },
  async restart(_, server) {
    await server.stop()
    await server.start()
  },
  async 'leadership transfer'(cluster, server) {
    await cluster.send(server, 'POST', '/v1/operator/raft/transfer-leader')
  },
  'lag behind the other servers': delaying(1500, ({ servers }) => servers),
  'partition from the other servers': delaying(Number.POSITIVE_INFINITY, ({ servers }) => servers),
  'partition from all agents': delaying(Number.POSITIVE_INFINITY, ({ machines }) => machines),
  'partition from the client agent': delaying(Number.POSITIVE_INFINITY, ({ client }) => [client]),
}

/** Injects one fault, half of the time at the leader. */
export async function injectFault(cluster: Cluster): Promise<void> {
  const [name, fault] = cluster.pick(Object.entries(FAULTS))
  const server = (cluster.chance(0.5) && (await cluster.leader())) || cluster.pick(cluster.servers)
  cluster.note(`FAULT at ${server.name}: ${name}`)
  await fault(cluster, server, () => cluster.sleep(500 + cluster.random.int(5000)))
  cluster.note(`FAULT at ${server.name} is over`)
}
