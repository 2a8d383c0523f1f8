/** Consul starts a stream from snapshots that it has cached, which may be older than what the importer has stored. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { peeringLab } from '../../support/peering.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

/** Each service is one chance that Consul sends its snapshot before it has replayed the registration. */
const NAMES = Array.from({ length: 100 }, (_, n) => `s${n}`)

const lab = peeringLab()
after(() => lab.stop())

test('a new stream from Consul rewrites no instance that has just been imported', {
  skip: NO_CONSUL_1_16,
}, async () => {
  const [east, west] = await Promise.all([lab.cluster('east', { servers: ['1.16.4'] }), lab.cluster('west')])
  await lab.peer(east, west)
  // Consul now caches an empty snapshot of each service.
  await east.export(west, [...NAMES, 'marker'])
  await east.register('marker', 'marker-0')
  await lab.untilImported(west, east, 'marker', ['marker-0'])
  await Promise.all(NAMES.map((name) => east.register(name, name)))
  for (const name of NAMES) await lab.untilImported(west, east, name, [name])

  const indexes = async () => {
    const read = (name: string) =>
      west.must<{ Service: { ModifyIndex: number } }[]>('GET', `/v1/health/service/${name}?peer=east`)
    return (await Promise.all(NAMES.map(read))).map(([instance]) => instance?.Service.ModifyIndex)
  }
  const before = await indexes()
  const markers = ['marker-0']
  for (let round = 1; round <= 3; round++) {
    const server = west.servers[0]!
    await server.agent.kill()
    await west.restart(server)
    await lab.untilState(west, east, 'ACTIVE')
    markers.push(`marker-${round}`)
    await east.register('marker', markers.at(-1)!)
    await lab.untilImported(west, east, 'marker', markers)
    assert.deepEqual(await indexes(), before)
  }
})
