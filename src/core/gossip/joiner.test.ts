/** Tests rejoining after a restart, with the saved Lamport clocks and previously known nodes. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type SimMember, Simulation } from './simulation.suite.ts'

function pool(size: number): { sim: Simulation; all: SimMember[] } {
  const sim = new Simulation({ seed: 3 })
  const all = Array.from({ length: size }, (_, i) => sim.add(`n${i}`))
  for (const member of all.slice(1)) sim.join(member, all[0]!)
  sim.run(5000)
  return { sim, all }
}

const delivered = ({ effects }: SimMember) =>
  effects.flatMap((effect) => (effect.kind === 'user-event' ? effect.name : []))

const previous = (member: SimMember) => ({
  name: member.name,
  text: `${member.address.host}:${member.address.port}`,
  address: member.address,
})

suite('after a restart', () => {
  test('previously known nodes are tried in order until one responds', () => {
    const { sim, all } = pool(4)
    const [restarted, dead, living, other] = all as [SimMember, SimMember, SimMember, SimMember]
    sim.kill(restarted)
    sim.kill(dead)
    sim.restart(restarted)
    restarted.log.length = 0
    sim.inject(restarted, { kind: 'rejoin', previous: [restarted, dead, living, other].map(previous) })
    sim.run(15_000, () => restarted.serf.members().length === 4)
    assert.deepEqual(
      restarted.log.filter((line) => line.includes('e-join')),
      [
        'serf: Attempting re-join to previously known node: n1: 10.0.0.1:8301',
        'serf: Attempting re-join to previously known node: n2: 10.0.0.2:8301',
        'serf: Re-joined to previously known node: n2: 10.0.0.2:8301',
      ],
    )
    assert.equal(restarted.serf.member('n3')?.status, 'alive')
  })

  test('logs a warning and stays alone if no node responds', () => {
    const { sim, all } = pool(2)
    const [restarted, dead] = all as [SimMember, SimMember]
    sim.kill(restarted)
    sim.kill(dead)
    sim.restart(restarted)
    sim.inject(restarted, { kind: 'rejoin', previous: [dead].map(previous) })
    sim.run(15_000)
    assert.ok(restarted.log.includes('serf: Failed to re-join any previously known node'))
    assert.equal(restarted.serf.members().length, 1)
  })

  test('the saved clocks prevent events from being delivered twice', () => {
    for (const restoresClocks of [true, false]) {
      const { sim, all } = pool(3)
      const [restarted, living] = all as [SimMember, SimMember, SimMember]
      const fire = (name: string) => {
        sim.inject(living, { kind: 'user-event', ticket: sim.ticket(), name, payload: null, coalesce: false })
        sim.run(3000)
      }
      fire('first')
      fire('second')
      assert.deepEqual(delivered(restarted), ['first', 'second'])
      const clocks = restarted.serf.clocks()
      assert.equal(clocks.event, 2)
      sim.kill(restarted)
      sim.run(1000)
      fire('missed')
      restarted.effects.length = 0
      sim.restart(restarted, restoresClocks ? clocks : undefined)
      sim.inject(restarted, { kind: 'rejoin', previous: [living].map(previous) })
      sim.run(15_000, () => delivered(restarted).includes('missed'))
      assert.deepEqual(delivered(restarted), restoresClocks ? ['missed'] : ['first', 'second', 'missed'])
      assert.ok(restarted.serf.clocks().member >= clocks.member)
    }
  })
})
