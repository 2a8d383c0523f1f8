/** Scripted scenarios: faults that once were outages, and harmless ones that must raise no alarm. */
import type { Machine } from '../agents/machine.ts'
import type { Cluster } from './cluster.ts'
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

const silence = (faults: Faults, matches: (open: ReturnType<Faults['connections']>[number]) => boolean) => {
  const found = faults.connections().filter(matches)
  if (found.length === 0) throw new Error('the scenario finds no connection to silence')
  // The newest is the one in use.
  faults.silence(found.at(-1)!.conn, 0)
}

export const OUTAGES: Record<string, Scenario> = {
  'leader-and-holder-cut-off': scenario((faults, { lastLeader, quiet }) => faults.partition([lastLeader, quiet]), {
    holder: ({ quiet }) => quiet,
    via: ({ lastLeader }) => lastLeader,
  }),
  'holder-cut-off': scenario((faults, { quiet }) => faults.partition([quiet]), { holder: ({ quiet }) => quiet }),
  'leader-disk-hangs': scenario((faults, { lastLeader }) => faults.slowDisk(lastLeader, HANGS)),
  'leader-disk-slow': scenario((faults, { lastLeader }) => faults.slowDisk(lastLeader, 1000)),
  'leader-large-packets': scenario((faults, { lastLeader, machines }) =>
    faults.impair(lastLeader, machines, { dropsLarge: true }, 'out'),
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
  'client-connection-silent': onFollower((faults, { client }, follower) =>
    silence(faults, ({ kind, from, to }) => kind === 'rpc' && from === client && to === follower),
  ),
  'client-stream-silent': scenario((faults, { quiet }) =>
    silence(faults, ({ kind, from }) => kind === 'grpc' && from === quiet),
  ),
  'wan-connection-silent': scenario((faults, { secondary }) =>
    silence(faults, ({ kind, to }) => kind === 'wan' && to === secondary),
  ),
  'client-disk-hangs': scenario((faults, { client }) => faults.slowDisk(client, HANGS)),
  'leader-starved': scenario((faults, { lastLeader }) => faults.starve(lastLeader, 20)),
  'leader-sigterm': scenario((faults, { lastLeader }) => faults.terminate(lastLeader)),
  'leader-sigkill': scenario((faults, { lastLeader }) => faults.kill(lastLeader)),
  'leader-power-off': scenario((faults, { lastLeader }) => faults.powerOff(lastLeader)),
}

/** The limits are the counts of version 0.2.0. */
export const FALSE_ALARMS: Record<string, Scenario> = {
  loss: scenario((faults) => faults.degradeAll({ loss: 0.2 }), {
    alarmsMax: { seeds: 1, elections: 0, connections: 0 },
  }),
  latency: scenario((faults) => faults.degradeAll({ delayMs: 150 }), {
    alarmsMax: { seeds: 1, elections: 0, connections: 0 },
  }),
  'disks-slow': scenario((faults) => faults.degradeAll({ writeMs: 1000 }), {
    alarmsMax: { seeds: 1, elections: 0, connections: 0 },
  }),
  'leader-pause': scenario((faults, { lastLeader }) => faults.pause(lastLeader, 2000), {
    alarmsMax: { seeds: 1, elections: 0, connections: 0 },
  }),
  'follower-pause': {
    ...onFollower((faults, _, follower) => faults.pause(follower, 2000)),
    alarmsMax: { seeds: 1, elections: 0, connections: 0 },
  },
}
