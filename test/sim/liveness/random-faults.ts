/** The scenario of a seed: it picks a majority that stays healthy and connected, and up to three faults elsewhere. */
import { seededRandom, shuffle } from '../../../src/base/random.ts'
import type { LinkEffect } from '../agents/links.ts'
import type { Machine } from '../agents/machine.ts'
import type { Cluster } from './cluster.ts'
import type { Faults } from './faults.ts'
import type { Scenario } from './run.ts'

const HANGS = Number.POSITIVE_INFINITY

export function randomScenario(seed: number): Scenario {
  const random = seededRandom(seed)
  return {
    servers: random.float() < 0.65 ? 3 : 5,
    clients: random.float() < 0.7 ? 2 : 3,
    snapshotsOften: random.float() < 0.3,
    inject,
  }
}

async function inject(faults: Faults, cluster: Cluster): Promise<void> {
  const { random, servers, lastLeader } = cluster
  const candidates = [...(cluster.chance(0.55) ? [lastLeader] : []), ...shuffle(cluster.followers, random)]
  // A machine has at most one fault.
  const minority = candidates.slice(0, servers.length >> 1)
  const majority = servers.filter((server) => !minority.includes(server))
  const clients = shuffle(cluster.clients.slice(), random)
  for (let count = cluster.pick([1, 1, 1, 2, 2, 3]); count > 0; count--) {
    const draw = random.float()
    if (draw < 0.1 && minority.length > 0 && clients.length > 1)
      faults.partition([...minority.splice(0, 1 + random.int(2)), ...clients.splice(0, random.int(2))])
    else if (draw < 0.65 && minority.length > 0) strikeServer(faults, cluster, minority.shift()!)
    else if (draw > 0.87 && clients.length > 1) strikeClient(faults, cluster, clients.shift()!, majority)
    else strikeConnection(faults, cluster)
    if (count > 1) await cluster.sleep(cluster.pick([0, random.int(3000), random.int(25_000)]))
  }
}

function strikeServer(faults: Faults, cluster: Cluster, server: Machine): void {
  const { random, machines, servers, clients } = cluster
  const impair = () => {
    const one = cluster.pick(servers.filter((other) => other !== server))
    const peers = cluster.pick([machines, machines, servers, servers, clients, [one]])
    faults.impair(server, peers, linkEffect(cluster), cluster.pick(['both', 'both', 'in', 'out']))
  }
  const reboot = () => {
    faults.reboot(server, 500 + random.int(10_000), cluster.chance(0.6))
    if (cluster.chance(0.3)) faults.silenceNext(byteCount(cluster))
  }
  cluster.pick([
    () => faults.terminate(server),
    () => faults.kill(server),
    () => faults.powerOff(server),
    reboot,
    () => faults.pause(server, cluster.chance(0.6) ? undefined : random.int(15_000)),
    () => faults.starve(server, cluster.pick([5, 20, 100])),
    () => faults.stepClock(server, clockStep(cluster)),
    () => faults.slowDisk(server, HANGS),
    () => faults.slowDisk(server, cluster.pick([1000, 2000, 5000])),
    ...Array.from({ length: 8 }, () => impair),
  ])()
}

function strikeClient(faults: Faults, cluster: Cluster, client: Machine, majority: Machine[]): void {
  const spared = cluster.pick(majority)
  const others = cluster.servers.filter((server) => server !== spared)
  const impair = () =>
    faults.impair(
      client,
      cluster.chance(0.5) ? others : [cluster.pick(others)],
      linkEffect(cluster),
      cluster.pick(['both', 'both', 'in', 'out']),
    )
  cluster.pick([
    () => faults.slowDisk(client, cluster.pick([HANGS, 5000])),
    () => faults.stepClock(client, clockStep(cluster)),
    () => faults.partition([client]),
    impair,
    impair,
  ])()
}

function strikeConnection(faults: Faults, cluster: Cluster): void {
  const open = faults.connections()
  const kind = cluster.pick([...new Set(open.map((each) => each.kind))])
  const { conn, from, to } = cluster.pick(open.filter((each) => each.kind === kind))
  if (cluster.chance(0.3)) return faults.forget(from, to)
  faults.silence(conn, byteCount(cluster))
  // Its replacement may go silent during the handshake.
  if (cluster.chance(0.15)) faults.silenceNext(byteCount(cluster))
}

function linkEffect(cluster: Cluster): LinkEffect {
  const { random, world } = cluster
  return cluster.pick<LinkEffect>([
    { loss: 1 },
    { loss: 1 },
    { rejects: true },
    { loss: 1, port: cluster.pick([8300, 8300, 8301, 8302]) },
    { loss: 1, protocol: cluster.pick(['udp', 'tcp'] as const) },
    { loss: 1, flapping: { since: world.now, onMs: 500 + random.int(8000), offMs: 500 + random.int(8000) } },
    { loss: cluster.pick([0.1, 0.3, 0.6]) },
    { delayMs: cluster.pick([100, 400, 1500, 4000]) },
    { dropsLarge: true },
  ])
}

const byteCount = (cluster: Cluster) => cluster.random.int(cluster.pick([1, 20, 300, 3000]))
const clockStep = (cluster: Cluster) => cluster.pick([-1, 1]) * cluster.pick([10_000, 3_600_000, 86_400_000])
