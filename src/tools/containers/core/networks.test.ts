/** The ports of containers that share a network. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Container, ONE_OFF_LABEL } from './container.ts'
import { aContainer, ModelAgent, published } from './model.testing.ts'

const member = (name: string, exposed: number[], fields: Partial<Container> = {}) =>
  aContainer(
    name,
    { SERVICE_NAME: name },
    {
      networkMode: 'container:id-infra',
      isPodMember: true,
      ports: exposed.map((port) => ({ port, protocol: 'tcp', bindings: [] })),
      ...fields,
    },
  )

function registered(podPorts: number[], ...members: Container[]): string[] {
  const agent = new ModelAgent()
  const infra = aContainer('infra', {}, { ports: podPorts.map((port) => published(port, 10_000 + port)) })
  const { notes } = agent.sync([infra, ...members])
  const services = [...agent.services.values()].map(({ Service, Port }) => `${Service} ${Port}`)
  return [...services.sort(), ...[...notes.values()].flat()]
}

test('a member gets the ports that it exposes or names, or else those that no other claims', () => {
  const expected = ['db 15432', 'web 10080']
  assert.deepEqual(registered([80, 5432], member('web', [80]), member('db', [5432])), expected)
  assert.deepEqual(
    registered([80, 5432], member('web', []), member('db', [], { labels: { SERVICE_5432_NAME: 'db' } })),
    expected,
  )
  assert.deepEqual(registered([80, 5432], member('web', []), member('db', [5432], { state: 'stopped' })), ['web 10080'])
  assert.deepEqual(registered([80, 443], member('web', []), member('log', [], { labels: {} })), [
    'web-443 10443',
    'web-80 10080',
  ])
  assert.deepEqual(registered([8080], member('web', [80])), ['web 18080'])
})

test("a member does not get another's port", () => {
  assert.deepEqual(registered([80], member('web', [80]), member('db', [5432])), [
    'web 10080',
    'port 5432 is not published',
  ])
  assert.deepEqual(registered([80], member('db', [5432], { isPodMember: false })), ['port 5432 is not published'])
  const reason = 'it shares its network, and exposes none of the ports: name its own, as SERVICE_80_NAME'
  assert.deepEqual(registered([80, 5432], member('web', []), member('db', [])), [reason, reason])
})

test('another container of the same service is no rival for the ports', () => {
  const expected = ['web-443 10443', 'web-80 10080']
  const oneOff = member('run', [], { labels: { SERVICE_NAME: 'web', [ONE_OFF_LABEL]: 'True' } })
  const former = member('old', [], { labels: { SERVICE_NAME: 'web' }, state: 'stopped' })
  for (const other of [oneOff, former]) assert.deepEqual(registered([80, 443], member('web', []), other), expected)
})
