/**
 * The process that measures one fault on one cluster. measure.ts starts it in new network and mount namespaces, with a
 * `Job` as its argument. It prints a `Result`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Disposables } from '../../src/base/disposables.ts'
import { scoped } from '../table/scoped.ts'
import { startCluster } from './cluster.ts'
import { FAULTS } from './faults.ts'
import { Lock } from './lock.ts'
import type { Job, Result } from './measure.ts'
import { figureOf, recoveredAt } from './outages.ts'
import { type Probe, type Probes, startProbes, startService } from './probes.ts'
import { assignRoles, checkRoles, highestTerm } from './roles.ts'

/** Long enough for an election, and for gossip to declare a host failed. */
const HOLD_MS_MIN = 15_000
const HOLD_MS_MAX = 40_000
const HARMLESS_HOLD_MS = 30_000
/** A second holder needs an election, the end of the first one's session, and the lock delay of 15 s. */
const LOCK_HOLD_MS_MAX = 70_000
/** How long all probes must be well for a scenario to end early. */
const QUIET_MS = 5000
/** A write that was sent this long before the fault may still meet it. */
const IN_FLIGHT_MS = 100

async function measure(disposables: Disposables, job: Job & { folder: string }): Promise<Result> {
  const fault = FAULTS[job.fault]!
  const agents = await startCluster({ ...job, disposables, layout: fault })
  const service = await startService(agents)
  const cluster = await assignRoles(agents, fault.via)
  const release = cluster.network.steer(cluster.client, cluster[fault.via])
  const { probes: common, lock, writes } = await startProbes(cluster.client, service)
  const contender = fault.extra === 'client' ? new Lock(cluster.extra!) : undefined
  void contender?.run()
  const probes: Probes = contender
    ? { twoHolders: overlap(lock, contender) }
    : { ...common, ...(await fault.probe?.(cluster)) }
  release()
  await checkRoles(cluster, fault.via)
  if (lock.lostAt !== undefined) throw new Error('the lock was lost before the fault')

  const [termBefore, dialsBefore] = [await highestTerm(cluster), cluster.network.dials()]
  const steadyAt = performance.now()
  await fault.inject(cluster, disposables)
  const start = performance.now()
  const isOver = (now: number) => {
    if (fault.harmless) return now - start > HARMLESS_HOLD_MS
    if (now - start > (contender ? LOCK_HOLD_MS_MAX : HOLD_MS_MAX)) return true
    if (now - start < HOLD_MS_MIN || (contender && now - (contender.acquiredAt ?? now) < QUIET_MS)) return false
    return Object.values(probes).every((probe) => recoveredAt(probe(start, now)) < now - QUIET_MS)
  }
  while (!isOver(performance.now())) await sleep(250)

  const end = performance.now()
  const secondsTo = (at: number | undefined) => (at === undefined ? undefined : (at - start) / 1000)
  const result = {
    startedAt: new Date(performance.timeOrigin + start).toISOString(),
    leader: cluster.leader.name,
    clientServer: cluster[fault.via].name,
    heldSeconds: (end - start) / 1000,
    figures: Object.fromEntries(
      Object.entries(probes).map(([name, probe]) => [name, figureOf(probe(start, end), end)]),
    ),
    lockLostSeconds: secondsTo(lock.lostAt),
    lockTakenSeconds: secondsTo(contender?.acquiredAt),
    dials: cluster.network.dials() - dialsBefore,
    elections: fault.harmless && (await highestTerm(cluster)) - termBefore,
  }
  return contender ? result : { ...result, failedWrites: await writes.failed(steadyAt - IN_FLIGHT_MS, end) }
}

function overlap(first: Lock, second: Lock): Probe {
  return (_, end) => {
    const [from, to] = [second.acquiredAt ?? end, Math.min(first.lostAt ?? end, second.lostAt ?? end)]
    return from < to ? [{ from, to }] : []
  }
}

console.log(JSON.stringify(await scoped((disposables) => measure(disposables, JSON.parse(process.argv[2]!)))))
// The probes never end by themselves.
process.exit()
