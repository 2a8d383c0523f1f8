/**
 * Property test: under random writes, subscriptions, disconnects and backpressure, every subscriber converges to the
 * catalog, and so does a client that watches its view with blocking queries.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import fc from '../../../../test/support/fast-check.ts'
import { type Random, seededRandom } from '../../../base/random.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { healthSnapshot } from '../../../core/store/catalog/health-updates.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { SERVICE_HEALTH } from '../../../model/catalog/subscribe.ts'
import { makeUnframe } from '../../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../../wire/grpc/subscribe.ts'
import { decode } from '../../../wire/protobuf/protobuf.ts'
import { View } from '../../reads/views/stream-view.ts'
import { Publisher } from './publisher.ts'
import { Subscriber } from './subscriber.ts'

const SERVICES = ['web', 'db']
/** More instances than are scanned or published in one step. */
const CROWD = 70

const names = (instances: Iterable<CheckServiceNode>) =>
  [...instances].map(({ Node, Service }) => `${Node.Node}/${Service.ID} ${Node.Address} ${Service.Port}`)

function setup(random: Random) {
  const later: (() => void)[] = []
  let now = 0
  const host = withScheduler({
    now: () => now++,
    wake: () => () => {},
    soon: (run: () => void) => void later.push(run),
  })
  const { scheduler } = host
  const cluster = makeCluster()
  const publisher = new Publisher(host, cluster.store, scheduler)

  function makeClient(service: string) {
    const unframe = makeUnframe(1 << 20)
    const peer = {
      writable: true,
      watched: { index: 0, names: [] as string[] },
      view: new View(),
      leave: () => {},
      self,
    }
    function write(bytes: Uint8Array): boolean {
      for (const message of unframe(bytes)) {
        const event = decode(subscribeEvent, message)
        if (event.NewSnapshotToFollow) peer.view = new View()
        else peer.view.apply(event)
        const { index, instances } = peer.view
        if (index > peer.watched.index) peer.watched = { index, names: names(instances) }
      }
      return peer.writable
    }
    function self() {
      return new Subscriber({ write, end: () => {} }, scheduler)
    }
    let subscriber = self()
    peer.leave = publisher.subscribe(
      { topic: SERVICE_HEALTH, service },
      { authorizer: allowAll, since: 0, unchangedSince: 0 },
      subscriber,
      0,
    )
    return {
      service,
      peer,
      /** Simulates a reconnect. */
      reconnect() {
        peer.leave()
        subscriber.gone()
        subscriber = self()
        peer.leave = publisher.subscribe(
          { topic: SERVICE_HEALTH, service },
          { authorizer: allowAll, since: 0, unchangedSince: 0 },
          subscriber,
          Math.max(1, peer.view.index),
        )
      },
      setWritable(writable: boolean) {
        peer.writable = writable
        if (writable) subscriber.drained()
      },
      stop() {
        peer.leave()
        subscriber.gone()
      },
    }
  }

  const pick = <T>(items: readonly T[]): T => items[random.int(items.length)]!
  const register = (Node: string, Service: string, ID = Service) => {
    const Address = `10.0.0.${random.int(9)}`
    const service = aService({ ID, Service, Port: random.int(99) })
    cluster.call('Catalog.Register', aRegistration({ Node, Address, Service: service }))
  }
  return {
    cluster,
    pick,
    register,
    subscriber: makeClient,
    /** Runs up to this many event loop ticks. */
    work(ticks: number) {
      for (let tick = 0; tick < ticks && later.length > 0; tick++) later.shift()!()
    },
  }
}

suite('subscribers under random changes', () => {
  test('converge to the catalog, as do blocking queries on their views', async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const random = seededRandom(seed)
        const { cluster, pick, register, subscriber: makeClient, work } = setup(random)
        for (let i = 0; i < CROWD; i++) register('crowded', 'web', `w${i}`)
        const subscribers = [makeClient('web')]
        for (let i = 0; i < 40; i++) {
          switch (random.int(10)) {
            case 0:
              subscribers.push(makeClient(pick(SERVICES)))
              break
            case 1:
              if (subscribers.length > 1) subscribers.splice(random.int(subscribers.length), 1)[0]!.stop()
              break
            case 2:
              pick(subscribers).reconnect()
              break
            case 3:
              pick(subscribers).setWritable(random.int(2) === 0)
              break
            case 4:
              // Changes all instances of the node.
              cluster.call('Catalog.Register', aRegistration({ Node: 'crowded', Address: `10.1.0.${random.int(9)}` }))
              break
            case 5:
              cluster.call('Catalog.Deregister', { Node: pick(['a', 'b', 'c']) })
              break
            case 6:
              register('crowded', pick(SERVICES), `w${random.int(CROWD)}`)
              break
            default:
              register(pick(['a', 'b', 'c']), pick(SERVICES))
          }
          work(random.int(6))
        }
        for (const each of subscribers) each.setWritable(true)
        work(Number.POSITIVE_INFINITY)
        for (const { service, peer } of subscribers) {
          const expected = cluster.store.read((txn) =>
            names(healthSnapshot(txn, { topic: SERVICE_HEALTH, service }).instances),
          )
          assert.deepEqual(names(peer.view.instances), expected)
          assert.deepEqual(peer.watched.names, expected)
        }
      }),
      { numRuns: 60 },
    )
  })
})
