/** One run: the calls of all subjects go on through a fault and after it, and then each history is checked. */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { traitsOf } from '../../../src/model/method-traits.ts'
import type { Method } from '../../../src/model/rpc.ts'
import { Datacenter, ROOT, runIn } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { ACL_SUBJECTS } from './acl-subjects.ts'
import { findViolation } from './check.ts'
import { DATA_SUBJECTS } from './data-subjects.ts'
import { describe, NO_EFFECT, UNKNOWN } from './history.ts'
import { MESH_SUBJECTS } from './mesh-subjects.ts'
import type { Subject } from './subject.ts'
import { Workload } from './workload.ts'

const SUBJECTS: Record<string, Subject> = { ...DATA_SUBJECTS, ...ACL_SUBJECTS, ...MESH_SUBJECTS }
/** The calls before the fault, and after it. */
const CALM_MS: Millis = 3000
const PAUSE_MS_MAX: Millis = 1000
const SLOW_DISK_MS: Millis = 40
/** After this time, the requests that waited in a paused server have run. */
const LATE_COPIES_MS: Millis = 30
/** Long enough for an election. */
const LONG_MS: Millis = 13_000

interface Scene {
  dc: Datacenter
  random: Random
  leader: Machine
  /**
   * Stops the machine for that long. If it is deposed meanwhile, each subject repeats there its last write from before,
   * and reads.
   */
  during(machine: Machine, ms: Millis, begin: () => unknown, end: () => unknown): Promise<void>
}

const pause = ({ during }: Scene, machine: Machine, ms: Millis) =>
  during(
    machine,
    ms,
    () => machine.process.pause(),
    () => machine.process.resume(),
  )

async function cut({ dc }: Scene, near: Machine, far: Machine[], ms: Millis): Promise<void> {
  const faults = [
    { from: [near], to: far, loss: 1 },
    { from: far, to: [near], loss: 1 },
  ]
  for (const fault of faults) dc.network.faults.add(fault)
  await dc.sleep(ms)
  for (const fault of faults) dc.network.faults.delete(fault)
}

export const FAULTS = {
  'slow disks': async ({ dc }) => {
    for (const { disk } of dc.servers) disk.writeMs = SLOW_DISK_MS
    await dc.sleep(LONG_MS)
  },
  'a short pause of each server': async (scene) => {
    for (const server of scene.dc.servers) {
      await pause(scene, server, 1000 + scene.random.int(2000))
      await scene.dc.sleep(1500)
    }
  },
  'a long pause of each follower': async (scene) => {
    for (const server of scene.dc.servers.filter((each) => each !== scene.leader)) {
      await pause(scene, server, 6000)
      await scene.dc.sleep(1500)
    }
  },
  'a long pause of the leader': (scene) => pause(scene, scene.leader, LONG_MS),
  'a suspend of the leader': ({ during, leader }) =>
    during(
      leader,
      LONG_MS,
      () => leader.suspend(),
      () => leader.wake(),
    ),
  // The responses that were on their way make it believe in its leadership for a while after the pause.
  'a leader that is paused and cut off': async (scene) => {
    const { dc, leader } = scene
    const others = dc.servers.filter((each) => each !== leader)
    dc.network.faults.add({ from: others, to: [leader], delayMs: 100 })
    await dc.sleep(1000)
    const paused = pause(scene, leader, LONG_MS)
    await dc.sleep(200)
    await Promise.all([paused, cut(scene, leader, others, LONG_MS + 3000)])
  },
  'a leader that is cut off': (scene) => cut(scene, scene.leader, scene.dc.servers, LONG_MS),
  'a crash of the leader': ({ during, leader }) =>
    during(
      leader,
      6000,
      () => leader.crash(),
      () => leader.start(),
    ),
  'leadership transfers': async ({ dc }) => {
    for (let count = 0; count < 4; count++) {
      await dc.send('POST /v1/operator/raft/transfer-leader')
      await dc.sleep(2000)
    }
  },
} satisfies Record<string, (scene: Scene) => Promise<unknown>>

export type Fault = keyof typeof FAULTS

export interface Outcome {
  /**
   * A report for each subject whose history the model cannot explain, and for each write that failed at a healthy
   * agent.
   */
  violations: string[]
  succeeded: Set<Method>
}

/** The leader tracks other conflicts between pending writes if ACLs are disabled, as they are for even seeds. */
export async function simulate(fault: Fault, seed: number): Promise<Outcome> {
  const hasAcls = seed % 2 === 1
  const acl = { enabled: hasAcls, default_policy: 'deny', tokens: { initial_management: ROOT, agent: ROOT } }
  const ofServers = { proconsul: { agentless: { leases: true, agent_api: true } } }
  const dc = new Datacenter(3, { seed, shared: { acl }, ofServers })
  const quiet = dc.add('quiet', {})
  const random = seededRandom(seed ^ 0x2545f491)
  const subjects = Object.entries(SUBJECTS).filter(([, { needsAcls }]) => hasAcls || !needsAcls)
  const workloads = new Map(subjects.map(([name, subject]) => [name, new Workload(subject, dc, random)]))
  const stopped = new Set<Machine>()
  const spawn = (task: Promise<unknown>) => void task.catch(dc.world.onError)
  const faulty = new Set<string>()
  let isOver = false

  /** Bursts of writes meet in the leader's pipeline, and a read often follows right behind one. */
  async function keepCalling(workload: Workload): Promise<void> {
    const anyAgent = () => workload.pick([...dc.servers, dc.client].filter((machine) => !stopped.has(machine)))
    const writer = () => (workload.subject.hasQuietAgent ? workload.pick([quiet, quiet, anyAgent()]) : anyAgent())
    while (!isOver) {
      for (let count = workload.pick([1, 1, 2, 3]); count > 0; count--) {
        spawn(
          workload.write(writer()).then(() => (workload.pick([true, false]) ? workload.read(anyAgent()) : undefined)),
        )
        await dc.sleep(workload.pick([0, random.int(SLOW_DISK_MS)]))
      }
      await dc.sleep(random.int(PAUSE_MS_MAX))
    }
  }

  const during: Scene['during'] = async (machine, ms, begin, end) => {
    stopped.add(machine)
    faulty.add(machine.name)
    begin()
    // A serialized write that hangs holds up those behind it, so the order varies.
    const lastWrites = [...workloads.values()]
      .map((workload) => ({ workload, call: workload.lastWrite, rank: random.float() }))
      .sort((a, b) => a.rank - b.rank)
    await dc.sleep(ms)
    for (const { workload, call } of ms >= LONG_MS ? lastWrites : []) {
      spawn(workload.write(machine, call))
      spawn(workload.read(machine))
    }
    await end()
    await dc.sleep(LATE_COPIES_MS)
    for (const workload of workloads.values()) spawn(workload.read(dc.client))
    stopped.delete(machine)
  }

  await runIn(dc, async () => {
    await dc.until('all servers vote', async () => {
      const { Servers } = await dc.json<{ Servers: { Voter: boolean }[] }>('GET /v1/operator/raft/configuration')
      return Servers.filter(({ Voter }) => Voter).length === dc.servers.length
    })
    for (const workload of workloads.values()) await workload.setUp()
    for (const workload of workloads.values()) spawn(keepCalling(workload))
    await dc.sleep(CALM_MS)
    const leader = await dc.leader()
    if (fault === 'a leader that is cut off') faulty.add(leader.name)
    await FAULTS[fault]({ dc, random, leader, during })
    await dc.sleep(CALM_MS)
    isOver = true
    await dc.until('all calls have returned', () => [...workloads.values()].every(({ isIdle }) => isIdle))
    await dc.writable()
    for (const workload of workloads.values()) await workload.read(dc.client)
  })

  const violations: string[] = []
  const succeeded = new Set<Method>()
  for (const [name, { history, subject }] of workloads) {
    const violation = findViolation(history, subject.reads)
    if (violation !== undefined) violations.push(`${name}: ${violation}`)
    for (const operation of history) {
      const { method, result, at, isAbandoned } = operation
      const hasFailed = (result === UNKNOWN || result === NO_EFFECT) && !isAbandoned && !faulty.has(at)
      if (hasFailed && traitsOf(method).retry === 'identified')
        violations.push(`${name}: failed: ${describe(operation)}`)
    }
    for (const { method, result } of history) if (result.startsWith('ok')) succeeded.add(method)
  }
  return { violations, succeeded }
}
