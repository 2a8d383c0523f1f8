/** A member that has missed the news of a failure gets no confirmations of its own suspicion. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN } from './config.ts'
import { Simulation } from './simulation.suite.ts'
import { suspicionMinMs } from './suspicion.ts'

const SIZE = 5
const UNCONFIRMED_MS = LAN.suspicionMaxTimeoutMult * suspicionMinMs(LAN.suspicionMult, SIZE, LAN.probeIntervalMs)

/** All members but the first get the news that the last one is dead, and their gossip of it is lost. */
function missNews(seed: number, { isTrue }: { isTrue: boolean }) {
  const sim = new Simulation({ seed })
  const all = Array.from({ length: SIZE }, (_, i) => sim.add(`n${i}`))
  sim.connectAll()
  const [observer, accuser, accused] = [all[0]!, all[1]!, all.at(-1)!]
  if (isTrue) sim.kill(accused)
  sim.loss = 1
  const messages = [{ type: 'dead', Incarnation: 1, Node: accused.name, From: accuser.name } as const]
  for (const member of all.slice(1, -1)) sim.inject(member, { kind: 'packet', from: accuser.address, messages })
  sim.run(3 * LAN.gossipIntervalMs)
  sim.loss = 0
  const hasFailed = () => observer.events.some(({ text }) => text === `failed ${accused.name}`)
  assert.equal(hasFailed(), false)
  return { sim, observer, accuser, hasFailed }
}

for (const seed of [1, 2, 3, 4, 5]) {
  test(`it learns of the failure from a peer before its suspicion times out, seed ${seed}`, () => {
    const { sim, hasFailed } = missNews(seed, { isTrue: true })
    assert.notEqual(sim.run(UNCONFIRMED_MS - 1000, hasFailed), -1)
  })

  test(`it does not take over a peer's dead state of a node that responds, seed ${seed}`, () => {
    const { sim, observer, accuser, hasFailed } = missNews(seed, { isTrue: false })
    sim.join(observer, accuser)
    assert.equal(sim.run(2 * UNCONFIRMED_MS, hasFailed), -1)
  })
}
