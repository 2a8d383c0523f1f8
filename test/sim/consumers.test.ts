/**
 * Every consumer of live results follows them through restores, revocation, failover and lagging servers. Whole agents
 * run in virtual time, and are used only through HTTP, DNS and gRPC.
 *
 * `PROCONSUL_SIM_SEEDS=500` makes a long run. `PROCONSUL_SIM_SEED=17` repeats one seed, and `PROCONSUL_SIM_LOG=1`
 * prints what happens in it, with the agents' logs.
 */
import assert from 'node:assert/strict'
import { stat } from 'node:fs/promises'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { World } from '../../src/sim/world.ts'
import { sized } from '../support/gate.ts'
import { unwatched, watched } from './agents/runtime.ts'
import { simulate } from './consumers/run.ts'

const { PROCONSUL_SIM_SEED, PROCONSUL_SIM_SEEDS, PROCONSUL_SIM_LOG } = process.env
const FIRST_SEED = Number(PROCONSUL_SIM_SEED ?? 1)
const SEEDS = Number(PROCONSUL_SIM_SEEDS ?? (PROCONSUL_SIM_SEED === undefined ? sized({ full: 2, gate: 1 }) : 1))

async function run(seed: number) {
  const lines: string[] = []
  const print = PROCONSUL_SIM_LOG ? console.log : (line: string) => void lines.push(line)
  const outcome = await simulate(seed, { print, withTraffic: seed === FIRST_SEED && !PROCONSUL_SIM_LOG })
  // The agents still log while their connections close.
  return { ...outcome, lines: lines.slice() }
}

let first: ReturnType<typeof run> | undefined
function firstRun() {
  first ??= run(FIRST_SEED)
  return first
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test(`consumers follow their results under faults: seed ${seed}`, async () => {
    const { violations, updates } = await (seed === FIRST_SEED ? firstRun() : run(seed))
    assert.deepEqual(violations, [])
    for (const [kind, count] of updates) assert.ok(count > 1, `no result of the kind "${kind}" has changed`)
  })
}

test('a seed determines every log line and every byte that is sent', { skip: Boolean(PROCONSUL_SIM_LOG) }, async () => {
  const { lines: expected } = await firstRun()
  const { lines } = await run(FIRST_SEED)
  for (const kind of [' tcp ', ' udp ', ' http ', '[DEBUG]'])
    assert.ok(
      lines.some((line) => line.includes(kind)),
      kind,
    )
  for (const [i, line] of lines.entries()) assert.equal(line, expected[i])
  assert.equal(lines.length, expected.length)
})

test('a real timer, a file and the thread pool are reported, unless virtual time stands still for them', async () => {
  for (const task of [() => setTimeout(1), () => stat('.'), () => promisify(gzip)('text')]) {
    const errors: Error[] = []
    const report = (error: Error) => void errors.push(error)
    const world = new World()
    world.after(5, () => {})
    const finishedAt = world.outside<unknown>(() => unwatched<Promise<unknown>>(task)).then(() => world.now)
    await watched(() => world.run(10), report)
    assert.deepEqual([await finishedAt, errors.length], [0, 0])
    await watched<unknown>(task, report)
    assert.match(String(errors[0]), /bypasses the simulated Host/)
  }
})
