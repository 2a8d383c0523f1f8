/**
 * A simulated cluster: its servers, network and virtual time, with the hooks for fault injection (faults.ts). All
 * randomness derives from one seed.
 */
import { type Random, seededRandom } from '../base/random.ts'
import type { Server } from '../core/raft/messages.ts'
import type { makeRaft } from '../core/raft/raft.ts'
import { DiskError } from '../host/disk/error.ts'
import { ConsulError } from '../model/errors.ts'
import { Checkers, type Moment } from './checkers.ts'

import { History, type Restore } from './history.ts'
import { Network } from './network.ts'
import { type Archive, type Settings, SimServer } from './server.ts'
import { World } from './world.ts'

/** Delay before retrying a start that failed on a disk error. */
const START_RETRY_MS = 100

export interface ClusterOptions {
  seed: number
  /** Number of initial servers. `spares` may join later. */
  size: number
  spares: number
  settings: Settings
  makeRaft: typeof makeRaft
}

export class Cluster {
  readonly world = new World()
  readonly network: Network
  readonly history = new History()
  readonly servers: SimServer[]
  readonly founders: Server[]
  readonly checkers: Checkers
  /** Faults waiting to be triggered by a server's next event of some kind. */
  readonly triggers: { when: Moment; fire(server: SimServer): void }[] = []
  /** The one server whose log has been damaged. */
  damagedServer: SimServer | undefined
  /** Set when fault injection ends. */
  faultsStopped = false
  private readonly seed: number
  private sources = 0

  constructor({ seed, size, spares, settings, makeRaft }: ClusterOptions) {
    this.seed = seed
    this.checkers = new Checkers(
      () => this.servers,
      () => {
        this.world.halted = true
      },
    )
    this.checkers.moment = (server, when) => {
      const at = this.triggers.findIndex((trigger) => trigger.when === when)
      if (at >= 0) this.triggers.splice(at, 1)[0]!.fire(server)
    }
    this.world.onError = (error) => this.checkers.fail(String(error))
    this.network = new Network(this.world, this.random())
    const all: Server[] = Array.from({ length: size + spares }, (_, n) => ({
      id: `s${n + 1}`,
      address: `10.0.0.${n + 1}:8300`,
      suffrage: 'voter',
    }))
    this.founders = all.slice(0, size)
    this.servers = all.map(
      (server) =>
        new SimServer({
          server,
          world: this.world,
          network: this.network,
          random: this.random(),
          checkers: this.checkers,
          settings,
          makeRaft,
          find: (name) => this.servers.find(({ server: { id, address } }) => id === name || address === name),
        }),
    )
  }

  /** Returns an independent generator, so that one component's draws do not affect the others. */
  random(): Random {
    return seededRandom(Math.imul(this.seed, 0x9e3779b1) + Math.imul(++this.sources, 0x85ebca6b))
  }

  start(server: SimServer): void {
    if (server.running !== undefined) return
    server.start(this.founders).catch((error: unknown) => {
      const { disk } = server
      // A transient disk error: retry, as a supervisor would.
      if (error instanceof DiskError && error.kind !== 'corrupt') {
        this.world.after(START_RETRY_MS, () => this.start(server))
        return
      }
      const damaged = disk.newestSnapshotCorrupt || disk.repairLog()
      if (!damaged || !(error instanceof ConsulError || error instanceof DiskError)) {
        this.checkers.fail(`${server.id} did not start: ${String(error)}`)
        return
      }
      // The server correctly refused to start after losing acknowledged data. Simulate an operator restoring the disk.
      disk.newestSnapshotCorrupt = false
      this.checkers.counts.refusals++
      this.start(server)
    })
  }

  /** The leader with the highest term. */
  leader(): SimServer | undefined {
    let best: SimServer | undefined
    let newest = -1
    for (const server of this.servers) {
      const role = server.running?.replica.role()
      if (role === undefined || !role.leading || role.term <= newest) continue
      best = server
      newest = role.term
    }
    return best
  }

  /** Sends a snapshot restore to the leader and records the outcome in the history. */
  restore(archive: Archive): void {
    const { world, history } = this
    const restore: Restore = {
      past: archive.past,
      invokedAt: world.now,
      completedAt: Number.POSITIVE_INFINITY,
      done: undefined,
    }
    history.restores.push(restore)
    this.leader()?.serve(
      (_, running) => running.restore(archive),
      (error) => {
        if (error !== undefined) return
        restore.completedAt = world.now
        restore.done = true
      },
    )
  }

  heal(): void {
    this.triggers.length = 0
    this.network.cuts.clear()
  }
}
