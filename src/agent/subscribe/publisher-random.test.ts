/**
 * Whatever is written, whoever comes, goes or takes nothing for a while: in the end each follower has what the catalog has,
 * and so has whoever asks the follower by blocking queries, one index after another.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from 'fast-check'
import { aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import { allowAll } from '../../core/acl/authorizer.ts'
import { healthNow } from '../../core/store/catalog/health-updates.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import { SERVICE_HEALTH } from '../../model/subscribe.ts'
import { makeUnframe } from '../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../wire/grpc/subscribe.ts'
import { decode } from '../../wire/protobuf/protobuf.ts'
import { Follower } from './follower.ts'
import { makePublisher } from './publisher.ts'
import { makeSlices } from './slices.ts'
import { View } from './view.ts'

const SERVICES = ['web', 'db']
/** More than are looked through, and told, at once. */
const CROWD = 70

const names = (instances: Iterable<CheckServiceNode>) =>
  [...instances].map(({ Node, Service }) => `${Node.Node}/${Service.ID} ${Node.Address} ${Service.Port}`)

function stage(random: Random) {
  const later: (() => void)[] = []
  let now = 0
  const host = { now: () => now++, wake: () => () => {}, soon: (run: () => void) => void later.push(run) }
  const begin = makeSlices(host)
  const cluster = makeCluster()
  const publisher = makePublisher(host, cluster.store, begin)

  function subscriber(service: string) {
    const unframe = makeUnframe(1 << 20)
    const peer = { room: true, watched: { index: 0, names: [] as string[] }, view: new View(), leave: () => {}, self }
    function write(bytes: Uint8Array): boolean {
      for (const message of unframe(bytes)) {
        const event = decode(subscribeEvent, message)
        if (event.NewSnapshotToFollow) peer.view = new View()
        else peer.view.take(event)
        const { index, instances } = peer.view
        if (index > peer.watched.index) peer.watched = { index, names: names(instances) }
      }
      return peer.room
    }
    function self() {
      return new Follower({ write, end: () => {} }, begin)
    }
    let follower = self()
    peer.leave = publisher.follow(
      { topic: SERVICE_HEALTH, service: service },
      { can: allowAll, since: 0 },
      follower,
      false,
    )
    return {
      service,
      peer,
      /** The connection was lost, and is there again. */
      comeBack() {
        peer.leave()
        follower.gone()
        follower = self()
        peer.leave = publisher.follow(
          { topic: SERVICE_HEALTH, service: service },
          { can: allowAll, since: 0 },
          follower,
          true,
        )
      },
      setRoom(room: boolean) {
        peer.room = room
        if (room) follower.drained()
      },
      stop() {
        peer.leave()
        follower.gone()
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
    subscriber,
    /** Some of what is to be done, or all. */
    work(turns: number) {
      for (let turn = 0; turn < turns && later.length > 0; turn++) later.shift()!()
    },
  }
}

suite('followers of services that change at random', () => {
  test('end with what the catalog has, and so do those who wait for their indexes', () => {
    fc.assert(
      fc.property(fc.nat(), (seed) => {
        const random = seededRandom(seed)
        const { cluster, pick, register, subscriber, work } = stage(random)
        for (let i = 0; i < CROWD; i++) register('crowded', 'web', `w${i}`)
        const subscribers = [subscriber('web')]
        for (let i = 0; i < 40; i++) {
          switch (random.int(10)) {
            case 0:
              subscribers.push(subscriber(pick(SERVICES)))
              break
            case 1:
              if (subscribers.length > 1) subscribers.splice(random.int(subscribers.length), 1)[0]!.stop()
              break
            case 2:
              pick(subscribers).comeBack()
              break
            case 3:
              pick(subscribers).setRoom(random.int(2) === 0)
              break
            case 4:
              // All instances of the node stand otherwise.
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
        for (const each of subscribers) each.setRoom(true)
        work(Number.POSITIVE_INFINITY)
        for (const { service, peer } of subscribers) {
          const there = cluster.store.read((txn) => names(healthNow(txn, { topic: SERVICE_HEALTH, service }).instances))
          assert.deepEqual(names(peer.view.instances), there)
          assert.deepEqual(peer.watched.names, there)
        }
      }),
      { numRuns: 60 },
    )
  })
})
