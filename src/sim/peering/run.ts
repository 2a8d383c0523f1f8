/**
 * Two clusters that export to each other through the real stream, exporter, importer and cleanup, under random writes
 * and faults. After each round, the imports must equal the model's (model.ts) without the help of a new stream.
 * Throughout, nothing unexported may be sent, nothing may be rejected, and a service that stays exported may not
 * disappear.
 */

import { type Exporter, openExporter } from '../../agent/mesh/peering/exporter.ts'
import { openImporter } from '../../agent/mesh/peering/importer.ts'
import { PeerStream, type Transport } from '../../agent/mesh/peering/stream.ts'
import { endedPeeringsDuty } from '../../agent/server/leader/peerings.ts'
import { makeLog } from '../../base/logging/log.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import type { Millis } from '../../base/text/units.ts'
import { activePeering } from '../../core/store/peering/peering.ts'
import type { Peering } from '../../model/peering/peering.ts'
import { World } from '../world.ts'
import { PeerCluster } from './cluster.ts'
import { initialize, instance, peeringRow, register, setExports, setRoots, uuidOf, writePeering } from './commands.ts'
import { Connection } from './connection.ts'
import { actualImports, expectedImports, exportedNames, grantedNames } from './model.ts'
import { randomWrite, STABLE } from './workload.ts'

export const PEERING_FAULTS = ['cut', 'silent cut', 'leader change', 'restart', 'restore', 'termination'] as const
export type PeeringFault = (typeof PEERING_FAULTS)[number]

/** Longer than it takes to notice a silent cut before the first heartbeat, and to retry a cleanup. */
const QUIET_MS: Millis = 25_000

export interface PeeringRun {
  /** Empty if all invariants held. */
  violations: string[]
  faults: Partial<Record<PeeringFault, number>>
  /** Lines that were compared with the model. */
  compared: number
  /** The dialer, whose log Consul's servers must apply alike. */
  dialer: PeerCluster
}

class Side {
  readonly cluster: PeerCluster
  readonly peering: Peering
  readonly datacenter: string
  readonly #violations: string[]
  stream: PeerStream | undefined
  backup: Uint8Array[]
  /** Set until the end of the round, while the cleanup may delete all imports. */
  wasTerminated = false
  #stopDuty = () => {}

  constructor(world: World, peering: Peering, datacenter: string, root: string, violations: string[]) {
    this.cluster = new PeerCluster(world)
    this.peering = peering
    this.datacenter = datacenter
    this.#violations = violations
    const exported = [register(instance(STABLE, STABLE)), setExports({ [peering.Name]: ['*'] })]
    for (const command of [...initialize(peering.ID), setRoots([root]), writePeering(peering), ...exported]) {
      this.cluster.write(command)
    }
    this.backup = this.cluster.snapshot()
    this.lead()
  }

  get isActive(): boolean {
    return this.cluster.store.read((txn) => activePeering(txn, this.peering)) !== undefined
  }

  lead(): void {
    const { host, store, replica } = this.cluster
    const duty = endedPeeringsDuty({
      host,
      store,
      replica,
      log: makeLog(
        'sim',
        () => {},
        () => 'error',
      ),
    })
    duty.start()
    const unsubscribe = store.onCommit(({ changes }) => {
      const isLost = changes.some(
        ({ table, key, after }) => table === 'imported-services' && key.endsWith(`\0${STABLE}`) && !after,
      )
      if (isLost && !this.wasTerminated) this.#report('lost the stable service')
    })
    this.#stopDuty = () => {
      duty.stop()
      duty.end()
      unsubscribe()
    }
  }

  stepDown(committed: number): void {
    this.disconnect()
    this.#stopDuty()
    this.cluster.dropProposals(committed)
  }

  disconnect(): void {
    this.stream?.abort({ cause: 'lost', message: 'closed' })
  }

  connect(transport: Transport, remoteId: string): PeerStream {
    const { cluster, peering, datacenter } = this
    const { host, store, replica } = cluster
    this.disconnect()
    const stream = new PeerStream({
      host,
      remoteId,
      transport,
      openExporter: (wake) => this.#checked(openExporter({ host, store, peering, datacenter, connect: true }, wake)),
      openImporter: (events) => openImporter({ host, store, replica, peering }, events),
      observer: {
        received() {},
        exported() {},
        suspect() {},
        outcome: (direction, id, error) => error !== undefined && this.#report(`${direction} of ${id}: ${error}`),
        ended: ({ cause, message }) => {
          if (cause !== 'lost' || !/^(closed|reset|heartbeat timeout)|restored|leadership/.test(message))
            this.#report(message)
          if (this.stream === stream) this.stream = undefined
        },
      },
    })
    this.stream = stream
    return stream
  }

  #checked(exporter: Exporter): Exporter {
    const next = () => {
      const resource = exporter.next()
      if (resource?.type !== 'service' || resource.Nodes.length === 0) return resource
      const name = resource.Name.toLowerCase().replace(/-sidecar-proxy$/, '')
      const granted = this.cluster.store.read((txn) => grantedNames(txn, this.peering.Name))
      if (name === 'consul' || !(granted.includes('*') || granted.includes(name)))
        this.#report(`leaked ${resource.Name}`)
      return resource
    }
    return { ...exporter, next }
  }

  #report(violation: string): void {
    this.#violations.push(`${this.datacenter}: ${violation}`)
  }
}

export interface PeeringRunOptions {
  /** At least two certificates in PEM. */
  roots: readonly string[]
  rounds?: number
  faults?: readonly PeeringFault[]
}

export async function runPeering(seed: number, options: PeeringRunOptions): Promise<PeeringRun> {
  const { roots, rounds = 12, faults = PEERING_FAULTS } = options
  const random = seededRandom(seed)
  const world = new World()
  const violations: string[] = []
  const acceptor = new Side(world, peeringRow('west', uuidOf(101)), 'east', roots[0]!, violations)
  const dialer = new Side(world, peeringRow('east', uuidOf(102), ['10.0.0.1:8503']), 'west', roots[1]!, violations)
  const sides = [acceptor, dialer] as const
  const run: PeeringRun = { violations, faults: {}, compared: 0, dialer: dialer.cluster }
  // Whether the log, the network or the writers are the slowest differs by seed.
  const [commitMs, latencyMs, writeMs] = [delays(random), delays(random), delays(random)]
  const window = [1, 4, 1000][random.int(3)]!
  for (const { cluster } of sides) cluster.commitMs = commitMs
  let connection: Connection | undefined

  function dial(): void {
    world.after(50 + random.int(400), dial)
    if (dialer.stream !== undefined || !sides.every(({ isActive }) => isActive)) return
    connection = new Connection(world, { latencyMs, window })
    connection.ends.push(acceptor.connect(connection.transport(0), ''))
    connection.ends.push(dialer.connect(connection.transport(1), acceptor.peering.ID))
  }

  function inject(fault: PeeringFault, side: Side): void {
    const { cluster, peering } = side
    run.faults[fault] = (run.faults[fault] ?? 0) + 1
    if (fault === 'cut') connection?.cut([0, 1])
    else if (fault === 'silent cut') connection?.cut(random.int(2) === 0 ? [] : [1])
    else if (fault === 'restore') cluster.restore(side.backup)
    else if (fault === 'termination') {
      side.wasTerminated = true
      cluster.write({ type: 'PeeringTerminateByID', body: { ID: peering.ID } })
      side.disconnect()
      world.after(commitMs() * 3, () => cluster.write(writePeering(peering)))
    } else {
      side.stepDown(random.int(cluster.inFlight + 1))
      if (fault === 'restart') cluster.restart()
      side.lead()
    }
  }

  dial()
  for (let round = 0; round < rounds && violations.length === 0; round++) {
    const faultShare = faults.length > 0 && random.int(2) === 0 ? 0.06 : 0
    for (let left = 1 + random.int(60); left > 0; left--) {
      const side = sides[random.int(2)]!
      const { cluster, peering } = side
      if (random.float() < faultShare) inject(faults[random.int(faults.length)]!, side)
      else cluster.write(randomWrite(random, cluster.store, peering.Name, roots))
      if (random.int(50) === 0 && side.isActive) side.backup = cluster.snapshot()
      if (random.int(3) > 0) await world.run(world.now + writeMs())
    }
    await world.run(world.now + QUIET_MS)
    for (const side of sides) side.wasTerminated = false
    compare(acceptor, dialer, run)
    compare(dialer, acceptor, run)
    if (violations.length > 0) violations.unshift(`seed ${seed}, round ${round}`)
  }
  return run
}

/** Random delays of up to 2, 20 or 200 ms. */
function delays(random: Random): () => Millis {
  const maxMs = 2 * 10 ** random.int(3)
  return () => 1 + random.int(maxMs)
}

function compare(from: Side, to: Side, run: PeeringRun): void {
  const expected = from.cluster.store.read((txn) => expectedImports(txn, from.peering.Name, from.datacenter))
  const actual = to.cluster.store.read((txn) => actualImports(txn, to.peering.Name))
  for (const line of expected) if (!actual.includes(line)) run.violations.push(`${to.datacenter} lacks ${line}`)
  for (const line of actual) if (!expected.includes(line)) run.violations.push(`${to.datacenter} has ${line}`)
  const names = from.cluster.store.read((txn) => exportedNames(txn, from.peering.Name))
  const listed = [...new Set(to.stream?.imported().map((name) => name.toLowerCase()))].sort()
  if (String(listed) !== String(names)) run.violations.push(`${to.datacenter} lists ${listed} instead of ${names}`)
  run.compared += expected.length
}
