import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Registry } from '../../base/metrics/metrics.ts'
import { dispatchMeters } from './meters.ts'

suite('dispatch metrics', () => {
  const make = () => {
    const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
    const counted = () =>
      metrics
        .series()
        .filter(({ kind, total }) => kind === 'counter' && total.sum > 0)
        .map(({ name, labels, total }) => [name, ...Object.values(labels), total.sum])
    return { meters: dispatchMeters(metrics), counted }
  }

  test('count lookups by service, by tag and without results', () => {
    const { meters, counted } = make()
    assert.equal(meters.lookup('KVS.Get'), undefined)
    const health = meters.lookup('Health.ServiceNodes')!
    health({ ServiceName: 'web' }, { Nodes: [1] })
    health({ ServiceName: 'web', ServiceTags: [] }, { Nodes: [] })
    health({ ServiceName: 'web', ServiceTags: ['b', 'c', 'a'] }, { Nodes: [1] })
    health({ ServiceName: 'web', Connect: true }, { Nodes: [1] })
    health({ ServiceName: 'web', Ingress: true }, { Nodes: [1] })
    meters.lookup('Catalog.ServiceNodes')!({ ServiceName: 'db' }, { ServiceNodes: null })
    assert.deepEqual(counted(), [
      ['catalog.service.not-found', 'db', 1],
      ['catalog.service.query', 'db', 1],
      ['health.connect.query', 'web', 1],
      ['health.ingress.query', 'web', 1],
      ['health.service.not-found', 'web', 1],
      ['health.service.query', 'web', 3],
      ['health.service.query-tags', 'web', 'c', 1],
    ])
  })

  test('count a new service and tag after any number of departed ones', () => {
    const { meters, counted } = make()
    const catalog = meters.lookup('Catalog.ServiceNodes')!
    for (let i = 0; i < 8000; i++) catalog({ ServiceName: `gone-${i}`, ServiceTags: ['a'] }, { ServiceNodes: [] })
    for (let i = 0; i < 200; i++) catalog({ ServiceName: 'web', ServiceTags: [`v${i}`] }, { ServiceNodes: [1] })
    const web = counted().filter(([, service]) => service === 'web')
    assert.deepEqual(web[0], ['catalog.service.query', 'web', 200])
    assert.equal(web.length, 201)
  })

  test('time only selected methods', () => {
    const { meters } = make()
    assert.ok(meters.writeTimer('KVS.Apply') !== undefined && meters.readTimer('Txn.Read') !== undefined)
    assert.ok(meters.writeTimer('KVS.Get') === undefined && meters.readTimer('KVS.Get') === undefined)
  })
})
