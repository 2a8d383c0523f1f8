/**
 * When a view is served and when it is not, and what views may cost. test/e2e/agent/client-views.test.ts uses agents.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { anEntry, aService } from '../../../../test/support/cluster.ts'
import { CACHES } from '../../../base/cache/cache-budget.ts'
import { seededRandom } from '../../../base/random.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { ENTRY_POLICIES, type EntryPolicy } from '../../../core/live/entry-policies.ts'
import { VIEW_PROBE_INTERVAL_MS as PROBE_INTERVAL_MS } from '../../../core/servers/health.ts'
import type { AclToken } from '../../../model/acl/acl.ts'
import { noArchive } from '../../../model/cluster/snapshot.ts'
import { RevocableToken } from '../../acl/resolved-token.ts'
import type { ReadArgs } from '../table/methods.ts'
import {
  CANDIDATES_MAX,
  Candidates,
  EMPTY_VIEWS_BURST,
  EMPTY_VIEWS_MAX,
  READS_MIN,
  SURGE_MS,
  SURGE_VIEWS,
} from './candidates.ts'
import { keyOf, LARGE_INSTANCES_MIN, matchInstances, sameResult } from './queries.ts'
import { COMPARE_MS, EVICTION_MS, REOPEN_MS, STALENESS_MS_MAX } from './read-view.ts'
import { instances, settled, setup } from './views.testing.ts'

const { bytesMax, sweepMs, entryBytes } = ENTRY_POLICIES.view as Required<EntryPolicy>
const REGISTRATION = { Node: 'n', Address: '10.0.0.1' }
const rowsOf = (reply: object | undefined) => Object.values(reply ?? {}).find(Array.isArray)

for (const [streaming, exactWatches] of [
  [false, true],
  [true, true],
  [false, false],
  [true, false],
] as const) {
  suite(`a view fed by ${streaming ? 'a stream' : 'blocking queries'}${exactWatches ? '' : ' that can miss changes'}`, () => {
    async function warmed() {
      const world = setup({ streaming, exactWatches })
      await world.warm()
      assert.equal(world.peek()?.Index, 10)
      return world
    }

    test('returns the same rows until they change', async () => {
      const world = await warmed()
      const rows = rowsOf(world.peek())
      assert.equal(rows?.length, 1)
      assert.equal(rowsOf(world.peek()), rows)
      await world.push({ index: 11, value: 'b' })
      assert.equal(world.peek()?.Index, 11)
      assert.notDeepEqual(rowsOf(world.peek()), rows)
    })

    test('serves only plain stale reads of this datacenter with its token', async () => {
      const world = await warmed()
      assert.ok(world.peek('k', { Datacenter: 'dc1' }))
      const others: ReadArgs[] = [{ AllowStale: false }, { RequireConsistent: true }, { MinQueryIndex: 1 }]
      others.push({ UseCache: true }, { Token: 'other' }, { Source: { Node: 'n' } }, { MergeCentralConfig: true })
      for (const extra of others) assert.equal(world.peek('k', extra), undefined, JSON.stringify(extra))
      await world.warm('k', { Datacenter: 'dc2' })
      assert.equal(world.peek('k', { Datacenter: 'dc2' }), undefined)
    })

    test('adds the age of the last probe to the last contact, and honors max_stale', async () => {
      const world = setup({ streaming, exactWatches })
      world.status.lastContact = '40ms'
      await world.warm()
      world.advance(100)
      assert.equal(world.peek()?.LastContact, 140 * NANOS_PER_MS)
      assert.ok(world.peek('k', { MaxStaleDuration: 140 * NANOS_PER_MS }))
      assert.equal(world.peek('k', { MaxStaleDuration: 139 * NANOS_PER_MS }), undefined)
    })

    test('is not served from a server that is silent or cut off from the leader', async () => {
      const faults = [{ frozen: true }, { lastContact: '3s' }, { lastContact: 'never' }, { leader: '' }]
      for (const fault of [...faults, undefined]) {
        const world = await warmed()
        Object.assign(world.status, fault)
        for (let ms = 0; ms <= STALENESS_MS_MAX; ms += PROBE_INTERVAL_MS) {
          world.advance(PROBE_INTERVAL_MS)
          await world.read()
          await settled()
        }
        assert.equal(world.peek() === undefined, fault !== undefined, JSON.stringify(fault))
      }
    })

    if (!exactWatches)
      test('does not outlast a change that its source has missed, whatever the index does', async () => {
        for (const index of [10, 11, 9]) {
          const world = await warmed()
          const before = rowsOf(world.peek())
          world.state = { index, value: 'missed' }
          for (let ms = 100; ms <= 3 * REOPEN_MS; ms += 100) {
            world.advance(100)
            const rows = rowsOf(await world.read())
            await settled()
            if (ms > STALENESS_MS_MAX) assert.notDeepEqual(rows, before, `index ${index}, after ${ms} ms`)
          }
          const next = async () => world.peek() ?? (await world.read().then(() => world.peek()))
          assert.equal((await next())?.Index, index, 'a new source serves it')
        }
      })

    test(`sends ${exactWatches ? 'no read' : 'one read per second'} to the server`, async () => {
      const world = await warmed()
      let sent = 0
      for (let ms = 0; ms < 10 * COMPARE_MS; ms += 50) {
        world.advance(50)
        if (world.peek() === undefined) sent += await world.read().then(() => 1)
        await settled()
      }
      assert.equal(sent, exactWatches ? 0 : 10)
    })

    test('is not served while its index is lower than one that an RPC has returned', async () => {
      const world = await warmed()
      world.state = { index: 12, value: 'c' }
      await world.read('k', { AllowStale: false })
      await world.push({ index: 11, value: 'b' })
      assert.equal(world.peek(), undefined)
      await world.push()
      assert.equal(world.peek()?.Index, 12)
    })

    test('takes on the index that RPCs return for an equal result', async () => {
      const world = await warmed()
      world.state = { index: 15, value: 'a' }
      await world.read('k', { AllowStale: false })
      await world.read()
      assert.equal(world.peek()?.Index, 15)
    })

    test('is replaced if it never catches up', async () => {
      const world = await warmed()
      world.state = { index: 12, value: 'c' }
      await world.read('k', { AllowStale: false })
      for (let ms = 0; ms <= 2 * REOPEN_MS; ms += PROBE_INTERVAL_MS) {
        world.advance(PROBE_INTERVAL_MS)
        await world.read()
        await settled()
      }
      assert.equal(world.peek()?.Index, 12)
    })

    test('makes an RPC to a server that lags behind it go to the leader', async () => {
      const world = await warmed()
      world.leaderState = { index: 11, value: 'b' }
      await world.push(world.leaderState)
      assert.equal(world.peek()?.Index, 11)
      world.advance(STALENESS_MS_MAX + 1)
      assert.equal((await world.read()).Index, 11)
    })

    for (const fault of [{ isQueueing: true }, { reportsWatches: false }])
      test(`is as old as its last RPC unless the server vouches for its source: ${Object.keys(fault)}`, async () => {
        const world = await warmed()
        Object.assign(world.status, fault)
        await world.warm()
        let sentAt = 0
        for (let now = 100; now <= 10_000; now += 100) {
          world.advance(100)
          const served = world.peek()
          if (served === undefined) {
            await world.read()
            sentAt = now
          } else if (now > 2 * STALENESS_MS_MAX) assert.ok(served.LastContact >= (now - sentAt) * NANOS_PER_MS)
          await settled()
        }
        assert.ok(sentAt >= 10_000 - STALENESS_MS_MAX - 100)
      })

    test('keeps its last result while a restarted server has no leader', async () => {
      const world = await warmed()
      const before = rowsOf(world.peek())
      world.advance(STALENESS_MS_MAX + 1)
      world.status.leader = ''
      for (const index of [4, 11]) {
        world.state = { index, value: 'old', restarted: true }
        const reply = await world.read()
        assert.deepEqual([rowsOf(reply), reply.Index, reply.KnownLeader], [before, 10, false])
        assert.ok(reply.LastContact > STALENESS_MS_MAX * 1e6)
      }
    })

    test('waits for a write through this agent, and ignores replies from before it', async () => {
      const world = await warmed()
      const write = world.views.call('Catalog.Register', REGISTRATION)
      assert.equal(world.peek(), undefined)
      const { promise, resolve } = Promise.withResolvers<void>()
      world.delay = promise
      const early = world.read()
      world.delay = undefined
      world.state = { index: 11, value: 'b' }
      await write
      resolve()
      assert.equal((await early).Index, 10)
      assert.equal(world.peek(), undefined)
      assert.equal((await world.read()).Index, 11)
      assert.equal(world.peek()?.Index, exactWatches ? 11 : undefined)
      await world.push()
      assert.equal(world.peek()?.Index, 11)
    })

    test('is dropped when its token is revoked', async () => {
      const world = await warmed()
      world.revoke()
      assert.equal(world.peek(), undefined)
      assert.equal(world.gauge('bytes'), 0)
      await world.warm()
      assert.ok(world.peek())
    })

    test('does not outlive an ACL write through this agent that changes the result', async () => {
      const world = await warmed()
      world.state = { index: 10, value: 'filtered' }
      await world.views.call('ACL.PolicyDelete', { PolicyID: 'p' })
      assert.equal(world.peek(), undefined)
      await world.read()
      assert.doesNotMatch(JSON.stringify(world.peek() ?? {}), /"a"/)
      await world.warm()
      assert.match(JSON.stringify(world.peek()), /filtered/)
    })

    test('follows a restore to a lower index', async () => {
      const world = await warmed()
      world.state = { index: 5, value: 'old' }
      await world.views.snapshot({ Op: 'restore', Datacenter: 'dc1', Token: '', AllowStale: false }, noArchive())
      assert.equal(world.peek(), undefined)
      await world.warm()
      assert.equal(world.peek()?.Index, 5)
    })

    test('leaves nothing behind once it is no longer read', async () => {
      const world = await warmed()
      const calls = world.background.length
      world.advance(2 * EVICTION_MS + sweepMs)
      await settled()
      assert.deepEqual([world.gauge('entries'), world.gauge('bytes'), world.timers.size], [0, 0, 0])
      assert.deepEqual([world.background.length, world.blocked.size, world.token.watched], [calls, 0, false])
      assert.ok(world.streams.every(({ closed }) => closed))
    })

    test('is dropped when it outgrows the memory budget', async () => {
      const world = await warmed()
      await world.push({ index: 11, value: 'x'.repeat(bytesMax) })
      world.advance(sweepMs)
      assert.ok(world.gauge('bytes') < 2 * entryBytes)
      assert.equal(world.peek(), undefined)
      assert.equal(world.blocked.size, 0)
      assert.ok(world.streams.every(({ closed }) => closed))
    })

    test('never steps back, whatever the order of writes, reads and updates', async () => {
      const random = seededRandom(7)
      const world = await warmed()
      let [seen, delivered, hits] = [10, 10, 0]
      const stateAt = (index: number) => ({ index, value: `v${index}` })
      for (let step = 0; step < 2_000; step++) {
        const action = random.int(10)
        if (action < 2) world.state = stateAt(world.state.index + 1)
        if (action === 0) {
          await world.views.call('Txn.Apply', { Ops: [] })
          seen = world.state.index
        } else if (action < 5 && delivered < world.state.index) await world.push(stateAt(++delivered))
        else if (action >= 5) {
          world.advance(random.int(200))
          if (world.peek() !== undefined) hits += 1
          const { Index } = await world.read('k', { AllowStale: action > 5 })
          assert.ok(Index >= seen, `step ${step}: ${Index} after ${seen}`)
          seen = Index
        }
      }
      assert.ok(hits > 100, `${hits} hits`)
    })
  })
}

suite('views', () => {
  test('a KV write holds back only the keys that it names', async () => {
    const world = setup()
    for (const key of ['a/1', 'a/2', 'b']) await world.warm(key)
    const served = () => ['a/1', 'a/2', 'b'].filter((key) => world.peek(key) !== undefined)
    await world.views.call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: 'a/1' }) })
    assert.deepEqual(served(), ['a/2', 'b'])
    await world.views.call('KVS.Apply', { Op: 'delete-tree', DirEnt: anEntry({ Key: 'a/' }) })
    assert.deepEqual(served(), ['b'])
  })

  test("a write to this agent's node holds back only the services that it may change", async () => {
    const world = setup({ streaming: true })
    const reads: [string, ReadArgs?][] = [['web'], ['db'], ['filtered', { Filter: 'Node.Node == n' }]]
    const heldBackBy = async (write: object) => {
      for (const read of reads) await world.warm(...read)
      await world.views.call('Catalog.Register', { ...REGISTRATION, ...write })
      return reads.filter((read) => world.peek(...read) === undefined).map(([name]) => name)
    }
    assert.deepEqual(await heldBackBy({ Node: 'own', Service: aService({ Service: 'Web' }) }), ['web', 'filtered'])
    assert.deepEqual(await heldBackBy({ Node: 'own' }), ['filtered'])
    assert.deepEqual(await heldBackBy({}), ['web', 'db', 'filtered'])
    const onOwnNode = setup({ streaming: true, nodeName: 'N' })
    await onOwnNode.warm()
    await onOwnNode.views.call('Catalog.Deregister', { Node: 'n', CheckID: 'c' })
    assert.equal(onOwnNode.peek(), undefined)
  })

  test('a KV restore holds back the keys', async () => {
    const world = setup()
    await world.warm('a/1')
    await world.views.call('KVS.Restore', { Key: 'a/', At: 1, ByTime: false, Recurse: true, DryRun: false })
    assert.equal(world.peek('a/1'), undefined)
  })

  test('a blocking query that returns without a higher index ends its view', async () => {
    const world = setup()
    await world.warm()
    await world.push()
    assert.equal(world.peek(), undefined)
  })

  test('a result that changes more often than it is read is not followed', async () => {
    const world = setup()
    await world.warm()
    for (let index = 11; index < 100; index++) await world.push({ index, value: 'b' })
    assert.ok(world.background.filter((method) => method === 'KVS.Get').length < 10)
    assert.equal(world.peek(), undefined)
  })

  test('a stream that differs from the RPC at the same index is replaced by blocking queries', async () => {
    const world = setup({ streaming: true })
    world.streamState = { index: 10, value: 'wrong' }
    await world.warm()
    world.advance(sweepMs)
    await world.warm()
    assert.deepEqual(rowsOf(world.peek()), instances(world.state))
    assert.deepEqual([world.streams.length, world.blocked.size], [1, 1])
  })

  test('all views of a server share one probe', async () => {
    const world = setup()
    for (const key of ['a', 'b', 'c']) await world.warm(key)
    assert.equal(world.background.filter((method) => method === 'Status.RaftStats').length, 1)
  })

  test('unknown names neither displace a view nor open many subscriptions', async () => {
    const world = setup({ streaming: true })
    await world.warm()
    for (let name = 0; name < 5_000; name++) for (let i = 0; i < 3; i++) await world.read(`unknown-${name}`)
    assert.deepEqual([world.gauge('entries'), world.streams.length], [1, 1])
    for (let name = 0; name < 200; name++) for (let i = 0; i < 20; i++) await world.read(`unknown-often-${name}`)
    assert.equal(world.streams.length, 1 + EMPTY_VIEWS_BURST)
    await world.warm('new')
    assert.ok(world.peek() && world.peek('new'))
  })

  test('during a surge, the first read of an existing service with the same token opens its view', async () => {
    const world = setup({ streaming: true })
    const opensView = async (name: string, extra?: ReadArgs) => {
      const before = world.gauge('entries')
      await world.read(name, extra)
      await settled()
      return world.gauge('entries') > before
    }
    for (let name = 0; name < SURGE_VIEWS; name++) await world.warm(`service-${name}`)
    assert.ok(!(await opensView('before')))
    await world.warm('one-more')
    assert.ok((await opensView('new')) && world.peek('new'))
    assert.ok(!(await opensView('unknown')) && !(await opensView('other', { Token: 'other' })))

    const inFlight = world.read('revoked')
    world.revoke()
    await inFlight
    assert.equal(world.gauge('entries'), 0)
    world.advance(SURGE_MS)
    assert.ok(!(await opensView('after')))
  })

  for (const [exactWatches, count, queries] of [
    [true, 1, 1],
    [true, 100, 0],
    [false, 1, 0],
  ] as const) {
    test(`such a view of ${count} instances starts with ${queries} blocking queries, and later streams`, async () => {
      const world = setup({ streaming: true, exactWatches })
      for (let name = 0; name <= SURGE_VIEWS; name++) await world.warm(`service-${name}`)
      const before = world.streams.length
      world.state.count = count
      await world.warm('new')
      assert.deepEqual([world.blocked.size, world.streams.length - before], [queries, 1 - queries])
      await world.push()
      await world.warm('new')
      assert.deepEqual([world.blocked.size, world.streams.length - before], [0, 1])
    })
  }

  for (const [reason, count, changes] of [
    ['has grown', 100, 1],
    ['changes too often for its query to time out', 1, 300],
  ] as const) {
    test(`such a view subscribes if its service ${reason}`, async () => {
      const world = setup({ streaming: true })
      for (let name = 0; name <= SURGE_VIEWS; name++) await world.warm(`service-${name}`)
      const before = new Set(world.streams)
      await world.warm('new')
      assert.equal(world.blocked.size, 1)
      for (let change = 1; change <= changes; change++) {
        world.advance(1000)
        world.state = { index: 10 + change, value: String(change), count }
        await world.push()
        await world.warm('new')
      }
      assert.equal(world.blocked.size, 0)
      assert.equal(world.streams.filter((stream) => !before.has(stream)).length, 1)
      assert.equal(world.peek('new')?.Index, 10 + changes)
    })
  }

  test('such a view shares the stream of a later reader from the next change on', async () => {
    const world = setup({ streaming: true })
    for (let name = 0; name <= SURGE_VIEWS; name++) await world.warm(`service-${name}`)
    const before = world.streams.length
    await world.warm('new')
    world.advance(SURGE_MS)
    await world.warm('new', { Filter: 'Service.Port != 1' })
    assert.deepEqual([world.blocked.size, world.streams.length], [1, before + 1])
    world.state = { index: 11, value: 'b' }
    await world.push()
    await world.warm('new')
    assert.deepEqual([world.blocked.size, world.streams.length], [0, before + 1])
    assert.equal(world.peek('new')?.Index, 11)
  })

  test('the first queries of such views time out over five minutes, so that few subscribe at once', async () => {
    const world = setup({ streaming: true })
    for (let name = 0; name <= SURGE_VIEWS + 100; name++) await world.warm(`service-${name}`)
    assert.equal(world.waits.length, 100)
    const byMinute = Object.groupBy(world.waits, (nanos) => Math.floor(nanos / NANOS_PER_MS / 60_000))
    assert.deepEqual(Object.keys(byMinute), ['0', '1', '2', '3', '4'])
    for (const waits of Object.values(byMinute)) assert.ok(waits!.length < 35)
  })

  test('admission is bounded, and admits a frequent query among rare ones', () => {
    const admission = new Candidates(0, () => 1)
    let admitted = false
    for (let name = 0; name < 100_000; name++) {
      assert.ok(!admission.admit(String(name), true, 0) && admission.candidates <= CANDIDATES_MAX)
      if (name % 200 === 0) admitted ||= admission.admit('hot', false, 0)
    }
    assert.ok(admitted)
    let now = 0
    const admits = (key: string, empty: boolean) => {
      now += 1_000
      return Array.from({ length: READS_MIN }, () => admission.admit(key, empty, now)).includes(true)
    }
    const names = Array.from({ length: 2_048 }, (_, i) => i)
    assert.equal(names.filter((i) => admits(`empty ${i}`, true)).length, EMPTY_VIEWS_MAX)
    assert.equal(names.filter((i) => admits(`found ${i}`, false)).length, names.length)
    admission.release('empty 0')
    assert.ok(admits('late', true))
  })

  test('thousands of queries have views, until their bytes reach the limit', async (t) => {
    const budget = CACHES.bytesMax
    t.after(() => CACHES.resize(budget))
    CACHES.resize(2 * bytesMax)
    const world = setup()
    const add = async (key: string) => {
      for (let i = 0; i < READS_MIN + 3; i++) await world.read(key)
    }
    for (let key = 0; key < 3_000; key++) await add(`small ${key}`)
    assert.deepEqual([world.gauge('entries'), world.blocked.size, world.timers.size], [3_000, 3_000, 1])
    world.state = { index: 10, value: 'x'.repeat(1 << 20) }
    for (let key = 0; key < 100; key++) await add(`large ${key}`)
    assert.ok(world.gauge('bytes') <= bytesMax)
    assert.ok(world.peek('small 0') && world.peek('large 0') && !world.peek('large 99'))
    world.results.stop()
  })

  test('a name cannot imitate the key of another query', () => {
    const key = (args: ReadArgs) => keyOf('Health.ServiceNodes', args, 'dc1')!
    const tagged = key({ ServiceName: 'web', TagFilter: true, ServiceTags: ['a'] })
    assert.notEqual(key({ ServiceName: tagged.slice(tagged.indexOf('web')) }), tagged)
    assert.notEqual(key({ Token: 'a', ServiceName: 'bc' }), key({ Token: 'ab', ServiceName: 'c' }))
    assert.equal(key({ ServiceName: 'x'.repeat(2_000) }), undefined)
  })
})

for (const exactWatches of [true, false])
  suite(`views that share a stream${exactWatches ? '' : ' that can miss changes'}`, () => {
    const FILTERED = { Filter: 'Node.Node == n' }

    /** Holds the stream as a watch does. */
    async function watched() {
      const world = setup({ streaming: true, exactWatches })
      const source = world.sources.streamOf({ ServiceName: 'K' })!
      const watch = { failsOver: true, onResult() {}, onReleased: () => assert.fail('the watch has lost its source') }
      source.hold(watch)
      await settled()
      return Object.assign(world, { source, unwatch: () => source.letGo(watch) })
    }

    test('keep it open until its last holder has gone', async () => {
      const world = await watched()
      await world.warm()
      await world.warm('k', FILTERED)
      world.unwatch()
      await world.push({ index: 11, value: 'b' })
      assert.deepEqual([world.peek()?.Index, world.peek('k', FILTERED)?.Index], [11, 11])
      assert.deepEqual(
        world.streams.map(({ closed }) => closed),
        [false],
      )
      world.advance(2 * EVICTION_MS + sweepMs)
      assert.ok(world.streams[0]!.closed)
    })

    test('do not serve a state that it had before a write through this agent', async () => {
      const world = await watched()
      world.state = { index: 11, value: 'written' }
      await world.views.call('Catalog.Register', REGISTRATION)
      for (let i = 0; i < 2 * READS_MIN; i++) assert.equal((await world.read().finally(settled)).Index, 11)
      await world.push()
      await world.read()
      assert.equal(world.peek()?.Index, 11)
    })

    test('do not serve what it delivered before their token was revoked', async () => {
      const world = await watched()
      await world.warm()
      world.state = { index: 10, value: 'filtered' }
      world.revoke()
      for (let i = 0; i < 2 * READS_MIN; i++)
        assert.match(JSON.stringify(await world.read().finally(settled)), /filtered/)
    })

    test('follow any number of changes while a watch pays for them', async () => {
      const world = await watched()
      await world.warm()
      for (let index = 11; index < 100; index++) await world.push({ index, value: 'b' })
      assert.equal(world.peek()?.Index, 99)
    })

    if (!exactWatches)
      test('renew it for the watch too when it has missed a change', async () => {
        const world = await watched()
        await world.warm()
        world.state = { index: 10, value: 'missed' }
        world.advance(COMPARE_MS)
        await world.warm()
        assert.deepEqual(
          world.streams.map(({ closed }) => closed),
          [true, false],
        )
        for (const result of [world.source.result, world.peek()])
          assert.deepEqual(rowsOf(result), instances(world.state))
      })
  })

suite('a view of a large service', () => {
  const large = { index: 10, value: 'a', count: LARGE_INSTANCES_MIN }

  test('is opened by the third read, and kept by two reads in each period', async () => {
    const world = setup({ streaming: true })
    world.state = large
    for (let i = 0; i < 3; i++) {
      assert.equal(world.streams.length, 0)
      await world.read()
      await settled()
    }
    assert.equal(world.streams.length, 1)
    while (world.peek() === undefined) await settled()
    for (let i = 0; i < 8; i++) {
      world.advance(EVICTION_MS / 2 - 1)
      await world.read()
    }
    assert.deepEqual([world.streams.length, world.streams[0]!.closed], [1, false])
  })

  test('compares its snapshot in slices, and not again at once', () => {
    const resultOf = (Nodes: object[]) => ({ Index: 1, LastContact: 0, KnownLeader: true, Nodes })
    const [streamed, replied] = [instances(large), instances(large).slice(1)]
    assert.ok([...matchInstances(streamed, replied)].length > 10)
    for (const each of replied) Object.defineProperty(each, 'Service', { get: () => assert.fail('encoded again') })
    assert.ok(sameResult(resultOf(streamed.slice(1)), resultOf(replied)))
    const other = instances({ ...large, value: 'b' })
    assert.ok([...matchInstances(streamed, other)].length === 0 && !sameResult(resultOf(streamed), resultOf(other)))
  })
})

test('a view streams only for a token that reads everything, since a stream does not say that it was filtered', async () => {
  async function streams(nodes: string, services: string): Promise<number> {
    const world = setup({ streaming: true })
    const authorizer = tokenWith(rule('node', nodes, 'read') + rule('service', services, 'read'))
    world.token = new RevocableToken(authorizer, {} as AclToken)
    await world.warm('web', { Token: 'secret' })
    return world.streams.length
  }
  assert.deepEqual([await streams('*', '*'), await streams('n', '*'), await streams('*', 'web')], [1, 0, 0])
})
