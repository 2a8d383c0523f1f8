/**
 * Seeded chaos runs on clusters of one to seven servers, mixing crashes, partitions, lossy networks, full disks,
 * snapshots, configuration changes and leadership transfers. Invariants are checked throughout, and the cluster must
 * converge once the faults stop. Set PROCONSUL_RAFT_SEED=17 to run one seed, or PROCONSUL_RAFT_SEEDS=5000 to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sized } from '../../../test/support/gate.ts'
import { type Random, seededRandom, shuffle } from '../../base/random.ts'
import type { ServerChange } from './messages.ts'
import { type Node, Simulation, serverOf } from './simulation.suite.ts'

const SEEDS = Number(process.env.PROCONSUL_RAFT_SEEDS ?? sized({ full: 210, gate: 70 }))
const ONLY = process.env.PROCONSUL_RAFT_SEED
const CHAOS_MS = 15_000
/** Ample time for elections, the maximum backoff and catching up. */
const RECOVERY_MS = 60_000

type Fault = (sim: Simulation, random: Random) => void

/** Weights are relative. */
const FAULTS: [weight: number, Fault][] = [
  [
    60,
    (sim, random) => {
      const leader = sim.leader()
      if (leader === undefined) return
      for (let n = random.int(20); n >= 0; n--) sim.propose(leader, `value ${sim.now} ${n}`)
    },
  ],
  [10, (sim, random) => sim.propose(randomNode(sim, random), 'to any server')],
  [15, (sim, random) => void sim.submit(sim.leader() ?? randomNode(sim, random), { kind: 'verify' })],
  [5, (sim, random) => void sim.submit(sim.leader() ?? randomNode(sim, random), { kind: 'barrier' })],
  [3, (sim, random) => void sim.submit(randomNode(sim, random), { kind: 'verify' })],
  [
    6,
    (sim, random) =>
      sim.crash(random.float() < 0.4 ? (sim.leader() ?? randomNode(sim, random)) : randomNode(sim, random)),
  ],
  [9, (sim, random) => startOne(sim, random)],
  [3, (sim, random) => partition(sim, random)],
  [2, (sim, random) => cutOneWay(sim, random)],
  [4, (sim) => sim.cut.clear()],
  [3, (sim, random) => fillDisk(randomNode(sim, random))],
  [4, (sim) => emptyDisks(sim)],
  [3, (sim, random) => slowDisk(randomNode(sim, random), random)],
  [10, (sim, random) => sim.snapshot(randomNode(sim, random))],
  [6, (sim, random) => changeServers(sim, random)],
  [3, (sim, random) => transfer(sim, random)],
  [4, (sim, random) => randomizeNetwork(sim, random)],
]

const TOTAL_WEIGHT = FAULTS.reduce((sum, [weight]) => sum + weight, 0)

function randomNode(sim: Simulation, random: Random): Node {
  return sim.nodes[random.int(sim.nodes.length)]!
}

function fillDisk({ disk }: Node): void {
  disk.full = true
}

function emptyDisks({ nodes }: Simulation): void {
  for (const { disk } of nodes) disk.full = false
}

function slowDisk({ disk }: Node, random: Random): void {
  disk.delayMs = random.float() < 0.5 ? 2 : 150
}

function startOne(sim: Simulation, random: Random): void {
  const down = sim.nodes.filter((node) => node.raft === null)
  if (down.length > 0) sim.start(down[random.int(down.length)]!)
}

function partition(sim: Simulation, random: Random): void {
  const ids = shuffle(
    sim.nodes.map((node) => node.server.id),
    random,
  )
  const side = new Set(ids.slice(0, 1 + random.int(ids.length)))
  for (const a of ids) {
    for (const b of ids) if (side.has(a) !== side.has(b)) sim.cut.add(`${a}>${b}`)
  }
}

function cutOneWay(sim: Simulation, random: Random): void {
  sim.cut.add(`${randomNode(sim, random).server.id}>${randomNode(sim, random).server.id}`)
}

function randomizeNetwork(sim: Simulation, random: Random): void {
  const bad = random.float() < 0.5
  sim.network.loss = bad ? random.float() * 0.3 : 0
  sim.network.duplicates = bad ? random.float() * 0.3 : 0
  sim.network.delayMsMax = bad ? 5 + random.float() * 200 : 5
}

function changeServers(sim: Simulation, random: Random): void {
  const { id, address } = randomNode(sim, random).server
  const changes: ServerChange[] = [
    { kind: 'add-voter', id, address },
    { kind: 'add-voter', id, address },
    { kind: 'add-nonvoter', id, address },
    { kind: 'demote', id },
    { kind: 'remove', id },
  ]
  const change = changes[random.int(changes.length)]!
  sim.submit(sim.leader() ?? randomNode(sim, random), { kind: 'change-servers', change })
}

function transfer(sim: Simulation, random: Random): void {
  const to = random.float() < 0.5 ? null : randomNode(sim, random).server.id
  sim.submit(sim.leader() ?? randomNode(sim, random), { kind: 'transfer-leadership', to })
}

function run(seed: number): Simulation {
  const random = seededRandom(seed * 7919)
  const size = 1 + (seed % 7)
  const spare = random.int(3)
  const sim = new Simulation(random, size + spare)
  sim.trailingLogs = random.int(3) * 10
  const preVote = random.int(3)
  for (const node of sim.nodes) {
    node.preVote = preVote > 0
    node.supportsPreVote = preVote < 2 || random.float() < 0.5
    sim.start(node)
  }
  sim.bootstrap(Array.from({ length: size }, (_, n) => serverOf(n + 1)))

  while (sim.now < CHAOS_MS) {
    sim.run(random.float() * 60)
    let draw = random.float() * TOTAL_WEIGHT
    for (const [weight, fault] of FAULTS) {
      draw -= weight
      if (draw < 0) {
        fault(sim, random)
        break
      }
    }
  }
  recover(sim)
  return sim
}

/** Stops all faults. Every member must then converge on the same state, including a new entry. */
function recover(sim: Simulation): void {
  Object.assign(sim.network, { loss: 0, duplicates: 0, delayMsMin: 1, delayMsMax: 5 })
  sim.cut.clear()
  for (const node of sim.nodes) {
    node.disk.full = false
    node.disk.delayMs = 2
    if (node.raft === null) sim.start(node)
  }
  let last = -1
  const converged = sim.runUntil(() => {
    const leader = sim.leader()
    if (leader === undefined) return false
    if (last < 0 || (sim.invariants.outcome(last) !== 'open' && sim.invariants.outcome(last) !== 'committed')) {
      last = sim.propose(leader, 'after recovery')
    }
    if (sim.invariants.outcome(last) !== 'committed') return false
    const members = leader.raft!.status(sim.now).configuration.servers
    return members.every(({ id }) => sim.node(id).state.index === sim.invariants.lastCommitted)
  }, RECOVERY_MS)
  assert(converged, `did not converge within ${RECOVERY_MS} ms: ${sim.nodes.map(describe).join('; ')}`)
  assert.equal(sim.invariants.entryAt(sim.invariants.lastCommitted) !== undefined, true)
  // Let pending transfers and configuration changes time out.
  sim.run(3000)
  sim.invariants.assertAllSettled()
}

function describe({ server, raft, role, state }: Node): string {
  const status = raft?.status(Number.MAX_SAFE_INTEGER)
  return `${server.id} ${role} term ${status?.term} last ${status?.lastIndex} commit ${status?.commitIndex} applied ${state.index}`
}

const seeds = ONLY === undefined ? Array.from({ length: SEEDS }, (_, n) => n + 1) : [Number(ONLY)]

test(`${seeds.length} chaos runs preserve Raft's invariants`, () => {
  const totals = { elections: 0, commits: 0, refused: 0, verified: 0, changes: 0 }
  for (const seed of seeds) {
    try {
      const { counts } = run(seed).invariants
      for (const key of Object.keys(totals) as (keyof typeof totals)[]) totals[key] += counts[key]
    } catch (error) {
      throw new Error(`seed ${seed} (PROCONSUL_RAFT_SEED=${seed}): ${String(error)}`, { cause: error })
    }
  }
  // Runs without elections or commits would prove nothing.
  if (ONLY !== undefined) return
  assert(totals.elections > seeds.length * 2, `only ${totals.elections} elections`)
  assert(totals.commits > seeds.length * 100, `only ${totals.commits} commits`)
  assert(totals.verified > seeds.length * 5, `only ${totals.verified} reads were verified`)
  assert(totals.changes > seeds.length, `only ${totals.changes} server changes`)
})
