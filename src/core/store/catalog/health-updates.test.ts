/** A subscriber that applies every update to the initial snapshot matches the catalog after any sequence of writes. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster, type TestCluster } from '../../../../test/support/cluster.ts'
import fc from '../../../../test/support/fast-check.ts'
import { type Random, seededRandom } from '../../../base/random.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import {
  DEREGISTER,
  type HealthTopic,
  SERVICE_HEALTH,
  SERVICE_HEALTH_CONNECT,
  type ServiceHealthUpdate,
} from '../../../model/catalog/subscribe.ts'
import { completeEntry } from '../../../model/config-entries/config-entry.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Change, ReadTxn } from '../engine/rows.ts'
import {
  type DeferredNode,
  type HealthUpdates,
  healthSnapshot,
  healthSubject,
  healthUpdates,
  nodeUpdates,
} from './health-updates.ts'

const SERVICES = ['web', 'db', 'gw']
const SUBJECTS = SERVICES.flatMap((name) =>
  ([SERVICE_HEALTH, SERVICE_HEALTH_CONNECT] as HealthTopic[]).map((topic) => ({ topic, name })),
)
type View = Map<string, CheckServiceNode>

/** The key by which client agents identify an instance. */
const identity = ({ Node, Service }: CheckServiceNode) => `${Node.Node}/${Service.ID}`

/** Returns all updates of a commit, including those of deferred nodes. */
function allUpdates(
  txn: ReadTxn,
  changes: readonly Change[],
  subscribed: { has(subject: string): boolean },
): HealthUpdates {
  const deferred: DeferredNode[] = []
  const updates = healthUpdates(txn, changes, subscribed, deferred)
  for (const node of deferred) {
    const steps = nodeUpdates(txn, node, subscribed)
    let step = steps.next()
    while (!step.done) step = steps.next()
    for (const [subject, found] of step.value)
      updates.set(subject, new Map([...(updates.get(subject) ?? []), ...found]))
  }
  return updates
}

function subscribe(cluster: TestCluster): {
  views: Map<string, View>
  published: Map<string, Map<string, ServiceHealthUpdate>>[]
} {
  const views = new Map<string, View>(
    SUBJECTS.map(({ topic, name }) => [healthSubject({ topic, service: name }), new Map()]),
  )
  const published: Map<string, Map<string, ServiceHealthUpdate>>[] = []
  cluster.store.onCommit(({ changes }) => {
    const updates = cluster.store.read((txn) => allUpdates(txn, changes, views))
    published.push(updates)
    for (const [subject, list] of updates) {
      const view = views.get(subject)!
      for (const { Op, CheckServiceNode: instance } of list.values()) {
        if (Op === DEREGISTER) assert.ok(view.delete(identity(instance)), `${identity(instance)} was never registered`)
        else view.set(identity(instance), instance)
      }
    }
  })
  return { views, published }
}

function aRandomService(random: Random): NodeService {
  const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const name = pick(['web', 'db', 'WEB'])
  const ID = pick(['1', '2', 'a', 'A'])
  const plain = aService({})
  switch (random.int(5)) {
    case 0:
      return aService({
        ID,
        Service: 'proxy',
        Kind: 'connect-proxy',
        Proxy: { ...plain.Proxy, DestinationServiceName: name },
      })
    case 1:
      return aService({ ID, Service: name, Connect: { ...plain.Connect, Native: true } })
    case 2:
      return aService({ ID, Service: 'gw', Kind: 'terminating-gateway' })
    default:
      return aService({ ID, Service: name, Port: random.int(3) })
  }
}

function randomWrite(cluster: TestCluster, random: Random): void {
  const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const Node = pick(['a', 'b', 'B'])
  switch (random.int(8)) {
    case 0:
      cluster.call('Catalog.Deregister', { Node })
      break
    case 1:
      cluster.call('Catalog.Deregister', { Node, ServiceID: pick(['1', '2', 'a']) })
      break
    case 2:
      cluster.call('Catalog.Deregister', { Node, CheckID: pick(['c', 'd']) })
      break
    case 3: {
      const check = { Node, CheckID: pick(['c', 'd']), Status: pick(['passing', 'critical']) }
      const ServiceID = pick(['', '1', '2', 'a'])
      cluster.call('Catalog.Register', aRegistration({ Node, Check: aCheck({ ...check, ServiceID }) }))
      break
    }
    case 4: {
      const Services = pick([[], ['web'], ['db', 'web'], ['*']])
      const gateway = { Kind: 'terminating-gateway' as const, Name: 'gw' }
      const Entry = completeEntry({ ...gateway, Services: Services.map((Name) => ({ Name })) })
      cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry })
      break
    }
    default: {
      const Address = pick(['10.0.0.1', '10.0.0.2'])
      cluster.call('Catalog.Register', aRegistration({ Node, Address, Service: aRandomService(random) }))
    }
  }
}

suite('health updates', () => {
  test('keep every subscriber consistent with the catalog', async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const random = seededRandom(seed)
        const cluster = makeCluster()
        const { views } = subscribe(cluster)
        for (let i = 0; i < 60; i++) {
          try {
            randomWrite(cluster, random)
          } catch (error) {
            if (!(error instanceof ConsulError)) throw error
          }
          cluster.store.read((txn) => {
            for (const { topic, name } of SUBJECTS) {
              const expected = [...healthSnapshot(txn, { topic, service: name }).instances].map(
                (each) => [identity(each), each] as const,
              )
              const view = views.get(healthSubject({ topic, service: name }))!
              assert.deepEqual(Object.fromEntries(view), Object.fromEntries(expected), `${topic} ${name}`)
            }
          })
        }
      }),
      { numRuns: 100 },
    )
  })

  test('remove a terminating gateway with a wildcard when its node goes, together with the service', () => {
    const cluster = makeCluster()
    const { views } = subscribe(cluster)
    const Entry = completeEntry({ Kind: 'terminating-gateway', Name: 'gw', Services: [{ Name: '*' }] })
    cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry })
    for (const fields of [{ Service: 'web' }, { Service: 'gw', Kind: 'terminating-gateway' as const, Port: 1 }]) {
      cluster.call('Catalog.Register', aRegistration({ Node: 'a', Service: aService(fields) }))
    }
    const view = views.get(healthSubject({ topic: SERVICE_HEALTH_CONNECT, service: 'web' }))!
    assert.deepEqual([...view.keys()], ['a/gw'])
    cluster.call('Catalog.Deregister', { Node: 'a' })
    assert.deepEqual([...view.keys()], [])
  })

  test('deregister a renamed instance first, for tokens that may read only its old name', () => {
    const cluster = makeCluster()
    const { published } = subscribe(cluster)
    for (const Service of ['web', 'Web']) {
      cluster.call('Catalog.Register', aRegistration({ Node: 'a', Service: aService({ ID: '1', Service }) }))
    }
    const updates = published.at(-1)!.get(healthSubject({ topic: SERVICE_HEALTH, service: 'web' }))!
    assert.deepEqual(
      Array.from(updates.values(), ({ Op, CheckServiceNode }) => [Op === DEREGISTER, CheckServiceNode.Service.Service]),
      [
        [true, 'web'],
        [false, 'Web'],
      ],
    )
  })

  test('cover only the instances that changed', () => {
    const cluster = makeCluster()
    const register = (Node: string, Service: string) =>
      cluster.call('Catalog.Register', aRegistration({ Node, Service: aService({ Service }) }))
    const { published } = subscribe(cluster)
    for (const Node of ['a', 'b']) for (const name of ['web', 'db', 'other']) register(Node, name)
    const last = () => [...published.at(-1)!].map(([subject, updates]) => [subject, updates.size])
    const web = healthSubject({ topic: SERVICE_HEALTH, service: 'web' })
    cluster.call('Catalog.Deregister', { Node: 'a', ServiceID: 'web' })
    assert.deepEqual(last(), [[web, 1]])
    register('a', 'other')
    assert.deepEqual(last(), [])
    cluster.call('Catalog.Register', aRegistration({ Node: 'b', Address: '10.0.0.9' }))
    assert.deepEqual(
      last().sort(),
      [
        [web, 1],
        [healthSubject({ topic: SERVICE_HEALTH, service: 'db' }), 1],
      ].sort(),
    )
  })
})
