/** Rotates the gossip keys in a running pool with packet loss. No member may fail or be locked out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base64 } from './keyring.ts'
import { type SimMember, Simulation } from './simulation.suite.ts'

const SEED = Number(process.env.GOSSIP_SEED ?? 1)
const OLD = new Uint8Array(32).fill(1)
const NEW = new Uint8Array(32).fill(2)

function change(sim: Simulation, member: SimMember, operation: 'install' | 'use' | 'remove', key: Uint8Array): string {
  const ticket = sim.ticket()
  sim.inject(member, { kind: 'keys', ticket, operation, key: base64(key), relayFactor: 5 })
  let error = 'no answer'
  sim.run(60_000, () => {
    const found = member.effects.find((effect) => effect.kind === 'keys' && effect.ticket === ticket)
    if (found?.kind === 'keys') error = found.outcome.error
    return found !== undefined
  })
  return error
}

for (const [size, loss] of [
  [100, 0.05],
  [300, 0],
] as const) {
  test(`key rotation among ${size} members with ${loss * 100}% packet loss loses no member`, (context) => {
    const sim = new Simulation({ seed: SEED, latencyMs: [0.2, 5], loss, keys: [OLD] })
    const all = Array.from({ length: size }, (_, i) => sim.add(`n${i}`))
    sim.connectAll()
    const startedAt = sim.now
    let tries = 0
    // Like an operator, retry each step until all members have responded.
    for (const [operation, key] of [
      ['install', NEW],
      ['use', NEW],
      ['remove', OLD],
    ] as const) {
      let error: string
      do {
        error = change(sim, all[tries++ % size]!, operation, key)
        assert.ok(tries < 30, `${operation}: ${error}`)
      } while (error !== '')
      sim.run(5000)
    }
    context.diagnostic(`three steps took ${tries} queries and ${Math.round((sim.now - startedAt) / 1000)} s`)
    for (const { keyring, events, name } of all) {
      assert.deepEqual(keyring.keys, [NEW], name)
      assert.deepEqual(
        events.filter(({ text }) => text.startsWith('failed')),
        [],
      )
    }
    // A node that missed the rotation cannot join until it has the new key.
    const late = sim.add('late')
    sim.join(late, all[0]!)
    sim.run(5000)
    assert.equal(late.serf.members().length, 1)
    late.keyring.install(NEW)
    late.keyring.use(NEW)
    sim.join(late, all[0]!)
    assert.notEqual(
      sim.run(60_000, () => late.serf.members().length === size + 1),
      -1,
    )
  })
}
