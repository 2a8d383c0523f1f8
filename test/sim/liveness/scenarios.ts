/** Scripted scenarios: faults that once were outages, and harmless ones that must raise no alarm. */
import assert from 'node:assert/strict'
import type { Machine } from '../agents/machine.ts'
import { type Cluster, SERVER_PORT } from './cluster.ts'
import type { Faults } from './faults.ts'
import type { Scenario } from './run.ts'

const HANGS = Number.POSITIVE_INFINITY

const scenario = (inject: Scenario['inject'], rest: Partial<Scenario> = {}): Scenario => ({
  servers: 3,
  clients: 2,
  inject,
  ...rest,
})

/** A fault of the follower that the client agents use. */
const onFollower = (inject: (faults: Faults, cluster: Cluster, follower: Machine) => void): Scenario =>
  scenario((faults, cluster) => inject(faults, cluster, cluster.followers[0]!), {
    via: ({ followers }) => followers[0]!,
  })

/** Silences the connection that carries the most bytes, of those that match. */
const silence =
  (matches: (open: ReturnType<Faults['connections']>[number], cluster: Cluster) => boolean): Scenario['inject'] =>
  async (faults, cluster) => {
    const conns = faults.connections().flatMap((open) => (matches(open, cluster) ? open.conn : []))
    const bytes = () => conns.map((conn) => conn.bytesWritten + conn.peer!.bytesWritten)
    const before = bytes()
    await cluster.sleep(2000)
    const growth = bytes().map((count, i) => count - before[i]!)
    assert.ok(Math.max(...growth) > 0, 'no such connection is in use')
    faults.silence(conns[growth.indexOf(Math.max(...growth))]!, 0)
  }

/** Leaves the client agent with a connection to every server, as short silences do. */
async function connectToAll(cluster: Cluster): Promise<void> {
  const { client, servers, network } = cluster
  for (const server of servers) {
    const fault = { from: [client], to: servers.filter((other) => other !== server), port: SERVER_PORT, loss: 1 }
    network.faults.add(fault)
    await cluster.call(client, 'GET /v1/kv/ready?stale')
    network.faults.delete(fault)
    await cluster.sleep(20_000)
  }
}

export const OUTAGES: Record<string, Scenario> = {
  'leader-and-holder-cut-off': scenario((faults, { lastLeader, quiet }) => faults.partition([lastLeader, quiet]), {
    holder: ({ quiet }) => quiet,
    via: ({ lastLeader }) => lastLeader,
  }),
  'holder-cut-off': scenario((faults, { quiet }) => faults.partition([quiet]), { holder: ({ quiet }) => quiet }),
  'holder-on-cut-off-follower': scenario((faults, { followers }) => faults.partition([followers[0]!]), {
    holder: ({ followers }) => followers[0]!,
  }),
  'semaphore-holder-cut-off': scenario((faults, { quiet }) => faults.partition([quiet]), {
    holder: ({ quiet }) => quiet,
    lock: { isSemaphore: true },
  }),
  'leader-disk-hangs': scenario((faults, { lastLeader }) => faults.slowDisk(lastLeader, HANGS)),
  'leader-disk-slow': scenario((faults, { lastLeader }) => faults.slowDisk(lastLeader, 1000)),
  'leader-large-packets': scenario((faults, { lastLeader, machines }) =>
    faults.impair(lastLeader, machines, { dropsLarge: true }, 'out'),
  ),
  'leader-receives-no-large-packets': scenario((faults, { lastLeader, machines }) =>
    faults.impair(lastLeader, machines, { dropsLarge: true }, 'in'),
  ),
  'leader-receives-few-packets': scenario((faults, { lastLeader, followers }) =>
    faults.impair(lastLeader, followers, { loss: 0.6 }, 'in'),
  ),
  'leader-port-blocked': scenario((faults, { lastLeader, machines }) =>
    faults.impair(lastLeader, machines, { loss: 1, port: 8300, isInbound: true }, 'in'),
  ),
  'leader-gossip-blocked': scenario((faults, { lastLeader, machines }) =>
    faults.impair(lastLeader, machines, { loss: 1, port: 8301 }),
  ),
  'remaining-servers-forgotten': scenario(async (faults, cluster) => {
    const [dead, remaining] = cluster.followers
    faults.kill(dead!)
    await cluster.sleep(8000)
    faults.forget(cluster.lastLeader, remaining!)
  }),
  'follower-disk-hangs': onFollower((faults, _, follower) => faults.slowDisk(follower, HANGS)),
  'follower-cut-from-leader': onFollower((faults, { lastLeader }, follower) =>
    faults.impair(follower, [lastLeader], { loss: 1 }),
  ),
  'follower-power-off': onFollower((faults, _, follower) => faults.powerOff(follower)),
  'client-connection-silent': scenario(silence(({ kind, from }, { client }) => kind === 'rpc' && from === client)),
  'client-connections-forgotten': scenario(
    (faults, { client, servers }) => {
      assert.equal(faults.connections().filter(({ kind, from }) => kind === 'rpc' && from === client).length, 3)
      for (const server of servers) faults.forget(client, server)
    },
    { prepare: connectToAll },
  ),
  'idle-connection-silent': scenario(silence(({ kind, from }, { quiet }) => kind === 'rpc' && from === quiet)),
  'client-stream-silent': scenario(silence(({ kind, from }, { quiet }) => kind === 'grpc' && from === quiet)),
  'wan-connection-silent': scenario(silence(({ kind, from }, { secondary }) => kind === 'wan' && from === secondary)),
  'client-disk-hangs': scenario((faults, { client }) => faults.slowDisk(client, HANGS)),
  'leader-starved': scenario((faults, { lastLeader }) => faults.starve(lastLeader, 20)),
  'leader-sigterm': scenario((faults, { lastLeader }) => faults.terminate(lastLeader)),
  'leader-sigkill': scenario((faults, { lastLeader }) => faults.kill(lastLeader)),
  'leader-power-off': scenario((faults, { lastLeader }) => faults.powerOff(lastLeader)),
}

export interface FalseAlarm extends Scenario {
  /** The most elections and reconnections in all of the first `seeds`. */
  limits: { seeds: number; elections: number; reconnections: number }
}

const NONE = { seeds: 1, elections: 0, reconnections: 0 }

export const FALSE_ALARMS: Record<string, FalseAlarm> = {
  loss: {
    ...scenario((faults) => faults.degradeAll({ loss: 0.2 })),
    // Five losses in a row stall a connection for 6 s, which nothing tells from the silence that must be detected.
    limits: { seeds: 2, elections: 0, reconnections: 2 },
  },
  latency: { ...scenario((faults) => faults.degradeAll({ delayMs: 150 })), limits: NONE },
  'disks-slow': { ...scenario((faults) => faults.degradeAll({ writeMs: 1000 })), limits: NONE },
  'leader-pause': { ...scenario((faults, { lastLeader }) => faults.pause(lastLeader, 2000)), limits: NONE },
  'follower-pause': { ...onFollower((faults, _, follower) => faults.pause(follower, 2000)), limits: NONE },
}
