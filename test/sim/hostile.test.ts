/**
 * No caller can stop the others. Hostile callers flood whole agents in virtual time, without a token, with invented
 * ones, or with one for a single key. A modest tenant must have no failure, keep its lock, and never be told too low an
 * age.
 *
 * `PROCONSUL_SIM_SEEDS=200` makes a long search. `PROCONSUL_SIM_SEED=17` repeats one seed, and `PROCONSUL_SIM_LOG=1`
 * prints the agents' logs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampled, sized } from '../support/gate.ts'
import { drawMix, type Mix, simulate } from './hostile/run.ts'

const { PROCONSUL_SIM_SEED, PROCONSUL_SIM_SEEDS } = process.env
const FIRST_SEED = Number(PROCONSUL_SIM_SEED ?? 1)
const SEEDS = Number(PROCONSUL_SIM_SEEDS ?? (PROCONSUL_SIM_SEED === undefined ? sized({ full: 2, gate: 0 }) : 1))

async function check(mix: Mix): Promise<void> {
  const outcome = await simulate(mix)
  const report = JSON.stringify({ mix, ...outcome, failures: outcome.failures.slice(0, 10) }, undefined, 2)
  assert.equal(outcome.failures.length, 0, report)
  assert.ok(outcome.served >= mix.floodMs / 100, report)
  for (const statuses of outcome.attackers) assert.notDeepEqual(statuses, {}, report)
}

const flood = { connections: 30, streams: 40, hangUp: 'a few' } as const
const KNOWN: Record<string, Omit<Mix, 'seed' | 'floodMs' | 'acls'> & { floodMs?: number }> = {
  'reads without a token, of which a few are cancelled': {
    attackers: [{ ...flood, at: 'leader', token: 'none', requests: 'node lists', streams: 120 }],
    modestAt: 'leader',
    bottleneck: 'servers',
  },
  'bodies under invented tokens at a client agent, which has to look up each': {
    attackers: [{ ...flood, at: 'client', token: 'invented', requests: 'medium bodies' }],
    modestAt: 'client',
    bottleneck: 'clients',
  },
  'a flood that another client agent forwards': {
    attackers: [{ ...flood, at: 'client', token: 'none', requests: 'small writes', streams: 120, hangUp: 'never' }],
    modestAt: 'other client',
    bottleneck: 'servers',
  },
  'reads under invented tokens that its own client agent forwards': {
    attackers: [{ ...flood, at: 'client', token: 'invented', requests: 'node lists', streams: 120, hangUp: 'never' }],
    modestAt: 'client',
    bottleneck: 'servers',
  },
  'invented tokens whose requests are cancelled at once, and leave only their lookups': {
    attackers: [{ ...flood, at: 'client', token: 'invented', requests: 'large reads', streams: 10, hangUp: 'at once' }],
    modestAt: 'client',
    bottleneck: 'servers',
  },
  'large values of one key, on slow disks': {
    attackers: [{ ...flood, at: 'leader', token: 'one key', requests: 'large writes', streams: 1, hangUp: 'never' }],
    modestAt: 'client',
    bottleneck: 'disks',
    floodMs: 9000,
  },
}

const IN_GATE = [
  'invented tokens whose requests are cancelled at once, and leave only their lookups',
  'a flood that another client agent forwards',
]

for (const [name, mix] of sampled(KNOWN, IN_GATE))
  test(`a modest tenant is served next to ${name}`, () =>
    check({ floodMs: 6000, ...mix, acls: 'default deny', seed: FIRST_SEED }))

for (const acls of ['default allow', 'disabled'] as const) {
  const attackers: Mix['attackers'] = [{ ...flood, at: 'client', token: 'none', requests: 'node lists' }]
  test(`a tenant without a token is served next to a flood of other requests, with ACLs: ${acls}`, () =>
    check({ seed: FIRST_SEED, acls, attackers, modestAt: 'client', bottleneck: 'servers', floodMs: 2500 }))
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
  test(`a modest tenant is served next to the hostile mix of seed ${seed}`, () => check(drawMix(seed)))
