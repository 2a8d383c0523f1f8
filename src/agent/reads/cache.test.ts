import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { CACHES } from '../../base/cache/cache-budget.ts'
import { silentLog } from '../../base/logging/log.ts'
import { Registry } from '../../base/metrics/metrics.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { allowAll } from '../../core/acl/authorizer.ts'
import { withScheduler } from '../../host/scheduler.ts'
import { StepLog } from '../../host/wall-steps.ts'
import type { AclToken } from '../../model/acl/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import { type ResolveToken, staticToken, UNRESTRICTED } from '../acl/resolved-token.ts'
import { AgentCache, type KnowsLeader } from './cache.ts'
import { ResultTable } from './table/table.ts'

/** Creates a cache with a fake clock and RPCs that the test completes. */
function setUp(resolveToken: ResolveToken = () => UNRESTRICTED, knowsLeader?: KnowsLeader) {
  let now = 1000
  const timers: { at: number; run: () => void }[] = []
  const calls: { args: Record<string, unknown>; answer(reply: unknown): void; fail(error: Error): void }[] = []
  const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const wallSteps = new StepLog(0, queueMicrotask)
  const host = withScheduler({
    metrics,
    log: silentLog,
    wallSteps,
    now: () => now,
    soon: queueMicrotask,
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.push(timer)
      return () => void (timers.includes(timer) && timers.splice(timers.indexOf(timer), 1))
    },
  })
  const call = (_: unknown, args: unknown) =>
    new Promise<never>((resolve, reject) => {
      calls.push({ args: args as never, answer: resolve as never, fail: reject })
    })
  const results = new ResultTable(host)
  const cache = new AgentCache({ host, results, caller: { call }, resolveToken, knowsLeader })
  const settle = () => new Promise<void>((done) => setImmediate(done))
  return {
    cache: Object.assign(cache, { stop: () => results.rejectRequests() }),
    calls,
    /** Only the wall clock shows the time for which a machine was frozen. */
    freeze: (ms: number) => wallSteps.observe(++now, ms),
    /** Non-zero cache counters, without their common prefix. */
    counted: () =>
      Object.fromEntries(
        metrics
          .series()
          .filter(({ kind, name, total }) => kind === 'counter' && name.startsWith('cache.') && total.sum > 0)
          .map(({ name, total }) => [name.replace('cache.', ''), total.sum]),
      ),
    async answer(reply: object) {
      calls.shift()!.answer({ KnownLeader: true, LastContact: 0, ...reply })
      await settle()
    },
    async fail() {
      calls.shift()!.fail(new ConsulError('no-leader'))
      await settle()
    },
    async turn(ms: number) {
      now += ms
      for (const timer of timers.filter(({ at }) => at <= now)) {
        if (timers.includes(timer)) {
          timers.splice(timers.indexOf(timer), 1)
          timer.run()
        }
      }
      await settle()
    },
    settle,
  }
}

const WEB = { ServiceName: 'web', Datacenter: 'dc1' }

suite('agent cache: fetch limit', () => {
  test('delays the refreshes of each entry after a burst, and serves the last result meanwhile', async () => {
    const { cache, calls, answer, turn, settle } = setUp()
    cache.limit({ perSecond: 0.5, burst: 2 })
    const first = cache.get('Catalog.ServiceNodes', WEB)
    await answer({ Index: 1 })
    await first
    await answer({ Index: 2 })
    assert.equal(calls.length, 0)
    assert.equal((await cache.get('Catalog.ServiceNodes', WEB)).reply.Index, 2)

    const blocked = cache.get('Catalog.ServiceNodes', { ...WEB, MinQueryIndex: 2 })
    await turn(1999)
    assert.equal(calls.length, 0)
    await turn(1)
    assert.equal(calls.length, 1)
    await answer({ Index: 9 })
    assert.equal((await blocked).reply.Index, 9)

    cache.get('Catalog.ServiceNodes', { ...WEB, ServiceName: 'db' }).catch(() => {})
    await settle()
    assert.equal(calls.length, 1, 'another entry has its own limit')
    cache.stop()
    await turn(10_000)
    assert.equal(calls.length, 1)
  })

  test('limits revalidations, and a new limit applies to the fetches that wait', async () => {
    const { cache, calls, answer, settle } = setUp()
    const args = { QueryIDOrName: 'q', MustRevalidate: true }
    cache.limit({ perSecond: 0.001, burst: 1 })
    const first = cache.get('PreparedQuery.Execute', args)
    await answer({ Index: 1 })
    await first
    const second = cache.get('PreparedQuery.Execute', args)
    await settle()
    cache.limit({ perSecond: 0.001, burst: 1 })
    assert.equal(calls.length, 0, 'an unchanged limit does not refill the bucket')
    cache.limit({ perSecond: Number.POSITIVE_INFINITY, burst: 1 })
    await answer({ Index: 2 })
    assert.equal((await second).reply.Index, 2)
  })

  test('does not limit streamed entries', async () => {
    const { cache, calls, answer } = setUp()
    cache.limit({ perSecond: 0.001, burst: 1 })
    const first = cache.get('Health.ServiceNodes', WEB)
    for (const Index of [1, 2, 3]) await answer({ Index, streamed: true })
    await first
    assert.equal(calls.length, 1)
  })
})

suite('agent cache', () => {
  test('coalesces concurrent requests, refreshes in the background, and serves hits', async () => {
    const { cache, calls, answer } = setUp()
    const both = [cache.get('Health.ServiceNodes', WEB), cache.get('Health.ServiceNodes', { ...WEB, UseCache: true })]
    assert.equal(calls.length, 1)
    assert.equal(calls[0]!.args.AllowStale, true)
    await answer({ Index: 7, Nodes: [] })
    for (const each of await Promise.all(both)) assert.deepEqual([each.hit, each.reply.Index], [false, 7])
    assert.equal(calls.length, 1)
    assert.equal(calls[0]!.args.MinQueryIndex, 7)
    const again = await cache.get('Health.ServiceNodes', WEB)
    assert.deepEqual([again.hit, again.ageMs, again.reply.Index], [true, 0, 7])
    await answer({ Index: 9, Nodes: [] })
    assert.equal((await cache.get('Health.ServiceNodes', WEB)).reply.Index, 9)
  })

  test('counts hits, misses and fetch results', async () => {
    const { cache, answer, fail, counted } = setUp()
    const first = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 7 })
    await first
    await cache.get('Health.ServiceNodes', WEB)
    const next = cache.get('Health.ServiceNodes', { ...WEB, MinQueryIndex: 7 })
    const failed = assert.rejects(next)
    await fail()
    await failed
    assert.deepEqual(counted(), {
      'health-services.miss_new': 1,
      'health-services.miss_block': 1,
      'health-services.hit': 1,
      'health-services.fetch_success': 1,
      'health-services.fetch_error': 1,
      fetch_success: 1,
      fetch_error: 1,
    })
  })

  test('a blocking query waits for a higher index or its timeout', async () => {
    const { cache, answer, turn } = setUp()
    const first = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 7 })
    await first
    const woken = cache.get('Health.ServiceNodes', { ...WEB, MinQueryIndex: 7 })
    const laterIndex = cache.get('Health.ServiceNodes', { ...WEB, MinQueryIndex: 8, MaxQueryTime: 50 * NANOS_PER_MS })
    await answer({ Index: 8 })
    assert.deepEqual([(await woken).hit, (await woken).reply.Index], [false, 8])
    await turn(60)
    assert.equal((await laterIndex).reply.Index, 8)
  })

  test('evicts idle streamed entries sooner than polled ones', async () => {
    for (const [more, left] of [
      [{}, 1],
      [{ streamed: true }, 0],
    ] as const) {
      const { cache, calls, answer, turn } = setUp()
      const first = cache.get('Health.ServiceNodes', WEB)
      await answer({ Index: 7, ...more })
      await first
      await turn(21 * 60_000)
      await answer({ Index: 7, ...more })
      assert.equal(calls.length, left)
    }
  })

  test('keeps a streamed entry past the idle limit while a request waits for it', async () => {
    const { cache, calls, answer, turn } = setUp()
    const waiting = cache.get('Health.ServiceNodes', { ...WEB, MinQueryIndex: 7 })
    for (let round = 0; round < 3; round++) {
      await answer({ Index: 7, streamed: true })
      await turn(21 * 60_000)
      assert.equal(calls[0]?.args.MinQueryIndex, 7)
    }
    await answer({ Index: 8, streamed: true })
    assert.equal((await waiting).reply.Index, 8)
  })

  test('serves stale results with their age while refreshing fails', async () => {
    const { cache, calls, answer, fail, turn } = setUp()
    const first = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 7 })
    await first
    await fail()
    await turn(3000)
    const { hit, ageMs } = await cache.get('Health.ServiceNodes', WEB)
    assert.deepEqual([hit, ageMs], [true, 3000])
    assert.equal(calls.length, 1, 'retries after a delay')
    await answer({ Index: 8 })
    assert.equal((await cache.get('Health.ServiceNodes', WEB)).ageMs, 0)
  })

  async function afterOutage(hasLeader: boolean) {
    const scene = setUp(undefined, () => hasLeader)
    const first = scene.cache.get('Health.ServiceNodes', WEB)
    await scene.answer({ Index: 7 })
    await first
    for (let failures = 0; failures < 9; failures++) {
      await scene.turn(100_000)
      await scene.fail()
    }
    await scene.turn(2000)
    assert.equal(scene.calls.length, 0, 'the refresh pauses')
    return scene
  }

  test('the first caller after an outage gets the current result', async () => {
    const { cache, answer } = await afterOutage(true)
    assert.equal(cache.peek('Health.ServiceNodes', WEB), undefined)
    const next = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 8 })
    assert.equal((await next).reply.Index, 8)
  })

  test('if that read hangs, callers wait for it only once, and briefly', async () => {
    const { cache, turn, fail } = await afterOutage(true)
    const next = cache.get('Health.ServiceNodes', WEB)
    await turn(250)
    assert.deepEqual([(await next).hit, (await next).reply.Index], [true, 7])
    await fail()
    await turn(2000)
    assert.equal(cache.peek('Health.ServiceNodes', WEB)?.reply.Index, 7)
  })

  test('a lookup that is answered otherwise starts the read, and does not use up the wait', async () => {
    const { cache, calls, turn, answer } = await afterOutage(true)
    cache.peek('Health.ServiceNodes', WEB)
    assert.equal(calls.length, 1)
    await turn(1000)
    const next = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 8 })
    assert.equal((await next).reply.Index, 8)
  })

  test('without a leader, no caller waits', async () => {
    const { cache } = await afterOutage(false)
    assert.equal(cache.peek('Health.ServiceNodes', WEB)?.reply.Index, 7)
  })

  test('entries without background refresh honor max-age and must-revalidate', async () => {
    const { cache, calls, answer, fail, turn } = setUp()
    const get = (options = {}) => cache.get('Catalog.ListDatacenters', { ...options })
    const first = get()
    await answer(['dc1'])
    assert.equal((await first).hit, false)
    await turn(5000)
    assert.deepEqual([(await get()).hit, (await get()).ageMs], [true, 5000])
    assert.equal(calls.length, 0)
    const young = get({ MaxAge: 1000 * NANOS_PER_MS })
    await answer(['dc1', 'dc2'])
    assert.equal((await young).hit, false)
    const checked = get({ MustRevalidate: true })
    await answer(['dc1'])
    assert.equal((await checked).hit, false)
    await turn(5000)
    const tooOld = assert.rejects(get({ MaxAge: 1, StaleIfError: 9000 * NANOS_PER_MS }), { code: 'no-leader' })
    await fail()
    await tooOld
    // If revalidation fails, the cached result is served.
    const revalidated = get({ MustRevalidate: true })
    await fail()
    assert.deepEqual([(await revalidated).hit, (await revalidated).ageMs], [false, 0])
    const revalidatedWhileFresh = get({ MustRevalidate: true, MaxAge: 9000 * NANOS_PER_MS })
    await fail()
    assert.equal((await revalidatedWhileFresh).hit, false)
  })

  test('times out with an error if nothing is cached, and keeps fetching', async () => {
    const { cache, calls, answer, turn } = setUp()
    const options = { ...WEB, MaxQueryTime: 50 * NANOS_PER_MS }
    const timedOut = assert.rejects(
      cache.get('Health.ServiceNodes', options),
      /^ConsulError: internal error: response type/,
    )
    await turn(60)
    await timedOut
    assert.equal(calls.length, 1)
    await answer({ Index: 7 })
    assert.equal((await cache.get('Health.ServiceNodes', options)).hit, true)
  })

  test('a fetch error fails blocking queries, while other requests get the cached result', async () => {
    const { cache, answer, fail } = setUp()
    const first = cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 7 })
    await first
    const waiting = assert.rejects(cache.get('Health.ServiceNodes', { ...WEB, MinQueryIndex: 7 }), {
      code: 'no-leader',
    })
    await fail()
    await waiting
    assert.equal((await cache.get('Health.ServiceNodes', { ...WEB, MustRevalidate: true })).hit, true)
  })

  test('does not cache errors, and releases waiters on abort or stop', async () => {
    const { cache, calls, fail } = setUp()
    const failing = assert.rejects(cache.get('Health.ServiceNodes', WEB), { code: 'no-leader' })
    await fail()
    await failing
    const controller = new AbortController()
    const leaving = cache.get('Health.ServiceNodes', WEB, { signal: controller.signal })
    assert.equal(calls.length, 1)
    controller.abort()
    await assert.rejects(leaving)
    const waiting = cache.get('Health.ServiceNodes', WEB)
    cache.stop()
    await assert.rejects(waiting, { code: 'shutting-down' })
    await assert.rejects(cache.get('Health.ServiceNodes', WEB), { code: 'shutting-down' })
  })

  test('keys entries by token, datacenter, filter and tags, but not by query options', async () => {
    const { cache, calls } = setUp()
    for (const args of [
      {},
      { Token: 'a' },
      { Datacenter: 'dc2' },
      { Filter: 'x' },
      { TagFilter: true, ServiceTags: ['a'] },
    ]) {
      void cache.get('Health.ServiceNodes', { ...WEB, ...args }).catch(() => {})
    }
    assert.equal(calls.length, 5)
    for (const args of [{ MaxAge: 1 }, { AllowStale: true }, { MinQueryIndex: 9 }]) {
      void cache.get('Health.ServiceNodes', { ...WEB, ...args }).catch(() => {})
    }
    assert.equal(calls.length, 5)
    cache.stop()
  })

  test("drops a token's entries when its permissions change or it is deleted", async () => {
    const see = (rules: object) => staticToken({ ...allowAll, rules }, {} as AclToken)
    let resolved = see({})
    const { cache, calls, answer, settle } = setUp(() => resolved)
    const args = { QueryIDOrName: 'q', Token: 'a' }
    void cache.get('PreparedQuery.Execute', args)
    await answer({ Nodes: [] })
    assert.equal((await cache.get('PreparedQuery.Execute', args)).hit, true)
    resolved = see({})
    void cache.get('PreparedQuery.Execute', args)
    assert.equal(calls.length, 1)
    await answer({ Nodes: [] })
    void cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 3, Nodes: [] })
    calls.shift()!.fail(new ConsulError('acl-not-found'))
    await settle()
    void cache.get('Health.ServiceNodes', WEB).catch(() => {})
    assert.equal(calls.length, 1)
    cache.stop()
  })
})

suite('agent cache: synchronous hits', () => {
  const see = (rules: object) => staticToken({ ...allowAll, rules }, {} as AclToken)

  test('a result is a hit, whatever the order of the arguments, unless the caller blocks on it', async () => {
    const { cache, calls, answer, counted } = setUp()
    assert.equal(cache.peek('Health.ServiceNodes', WEB), undefined)
    assert.equal(calls.length, 0)
    void cache.get('Health.ServiceNodes', WEB)
    assert.equal(cache.peek('Health.ServiceNodes', WEB), undefined)
    await answer({ Index: 3, Nodes: [] })
    assert.equal(cache.peek('Health.ServiceNodes', { Datacenter: 'dc1', ServiceName: 'web' })?.reply.Index, 3)
    assert.equal(cache.peek('Health.ServiceNodes', { Datacenter: 'web', ServiceName: 'dc1' }), undefined)
    assert.equal(cache.peek('Health.ServiceNodes', { ...WEB, MinQueryIndex: 3 }), undefined)
    assert.equal(counted()['health-services.hit'], 1)
    cache.stop()
  })

  test('there is none while the token is being resolved, or once its permissions have changed', async () => {
    const first = see({})
    let resolve: ResolveToken = () => first
    const { cache, answer, settle } = setUp((secret) => resolve(secret))
    void cache.get('Health.ServiceNodes', WEB)
    await answer({ Index: 3, Nodes: [] })
    assert.equal(cache.peek('Health.ServiceNodes', WEB)?.hit, true)
    for (resolve of [async () => first, () => Promise.reject(new ConsulError('acl-not-found')), () => see({})])
      assert.equal(cache.peek('Health.ServiceNodes', WEB), undefined)
    await settle()
    cache.stop()
  })

  test('they have an old prepared query fetched again, and outlast its failure', async () => {
    const { cache, calls, answer, fail, turn } = setUp()
    const query = { QueryIDOrName: 'q' }
    const index = (args = {}) => cache.peek('PreparedQuery.Execute', { ...query, ...args })?.reply.Index
    void cache.get('PreparedQuery.Execute', query)
    await answer({ Index: 1 })
    await turn(4000)
    assert.deepEqual([index(), calls.length], [1, 0])
    await turn(2000)
    assert.deepEqual([index({ MaxAge: 60_000 * NANOS_PER_MS }), calls.length], [1, 0])
    assert.deepEqual([index(), index(), calls.length], [1, 1, 1])
    await fail()
    assert.deepEqual([index(), calls.length], [1, 0])
    await turn(2000)
    assert.equal(index(), 1)
    await answer({ Index: 2 })
    assert.deepEqual([index(), calls.length], [2, 0])
    cache.stop()
  })

  test('they keep an entry from expiring, and respect the maximum age', async () => {
    const { cache, answer, turn } = setUp()
    const query = { QueryIDOrName: 'q' }
    void cache.get('PreparedQuery.Execute', query)
    await answer({ Nodes: [] })
    for (let days = 2; days <= 6; days += 2) {
      await turn(48 * 3_600_000)
      assert.equal(cache.peek('PreparedQuery.Execute', query)?.ageMs, days * 24 * 3_600_000)
    }
    assert.equal(cache.peek('PreparedQuery.Execute', { ...query, MaxAge: 1000 * NANOS_PER_MS }), undefined)
    cache.stop()
  })
})

suite('after a restore', () => {
  const roots = (Index: number, ActiveRootID: string) => ({ Index, ActiveRootID })
  const after = (MinQueryIndex: number) => ({ Datacenter: 'dc1', MinQueryIndex })

  test('a changed result at the same index ends a blocking query; an unchanged one does not', async () => {
    const { cache, answer } = setUp()
    void cache.get('ConnectCA.Roots', after(0))
    await answer(roots(9, 'a'))
    const seen: string[] = []
    void cache.get('ConnectCA.Roots', after(9)).then(({ reply }) => seen.push(reply.ActiveRootID))
    await answer({ ...roots(9, 'a'), LastContact: 5 })
    assert.deepEqual(seen, [])
    await answer(roots(9, 'b'))
    assert.deepEqual(seen, ['b'])
  })

  test('an older result replaces the cached one only if it comes from the leader', async () => {
    const { cache, calls, answer, fail, turn } = setUp()
    const cached = async () => (await cache.get('ConnectCA.Roots', after(0))).reply.ActiveRootID
    void cached()
    await answer(roots(9, 'a'))
    await answer({ ...roots(4, 'old'), KnownLeader: false })
    assert.deepEqual([await cached(), calls[0]!.args.RequireConsistent], ['a', true])
    await fail()
    await turn(1000)
    await answer(roots(4, 'restored'))
    await answer(roots(4, 'restored'))
    assert.equal(await cached(), 'restored')
  })

  test('a blocking query that ends early without a change, as in Consul, is followed by a plain read', async () => {
    const { cache, calls, answer, turn } = setUp()
    void cache.get('ConnectCA.Roots', after(0))
    await answer(roots(9, 'a'))
    await turn(600_000)
    await answer(roots(9, 'a'))
    assert.equal(calls[0]!.args.MinQueryIndex, 9, 'a timeout needs none')
    await turn(5_000)
    await answer(roots(9, 'a'))
    assert.equal(calls[0]!.args.MinQueryIndex, 0)
    await answer(roots(4, 'restored'))
    await answer(roots(4, 'restored'))
    assert.equal((await cache.get('ConnectCA.Roots', after(0))).reply.ActiveRootID, 'restored')
  })

  test('a refresh that follows a failure does not block on the old index', async () => {
    const { cache, calls, answer, fail, turn } = setUp()
    void cache.get('ConnectCA.Roots', after(0))
    await answer(roots(9, 'a'))
    await fail()
    await turn(1000)
    assert.equal(calls[0]!.args.MinQueryIndex, 0)
  })

  test('a result that was requested before the cache expired is fetched again', async () => {
    const { cache, calls, answer } = setUp()
    const execute = () => cache.get('PreparedQuery.Execute', { QueryIDOrName: 'q' } as never)
    const first = execute()
    cache.expire()
    await answer({ Service: 'old' })
    await first
    const second = execute()
    await answer({ Service: 'restored' })
    assert.equal((await second).reply.Service, 'restored')
    assert.deepEqual([(await execute()).hit, calls.length], [true, 0])
  })
})

test('entries count against the budget of all caches, which spares those that a request waits for', async (t) => {
  const { cache, calls, answer } = setUp()
  const { bytesMax } = CACHES
  t.after(() => CACHES.resize(bytesMax))
  const Services = { ['x'.repeat(100_000)]: [] }
  const read = (Datacenter: string, MinQueryIndex = 0) =>
    cache.get('Catalog.ListServices', { Datacenter, MinQueryIndex })
  const first = [read('idle'), read('watched')]
  await answer({ Index: 1, Services })
  await answer({ Index: 1, Services })
  await Promise.all(first)
  const blocked = read('watched', 1)
  await new Promise(setImmediate)
  CACHES.resize(50_000)
  // The refresh of the evicted entry.
  calls.shift()
  await answer({ Index: 2, Services })
  assert.equal((await blocked).reply.Index, 2)
  const again = read('idle')
  await new Promise(setImmediate)
  calls.splice(0, calls.length - 1)
  await answer({ Index: 3, Services })
  assert.deepEqual([(await again).hit, (await again).reply.Index], [false, 3])
})

test('a very long query is served, but not refreshed after its last request', async () => {
  const { cache, calls, answer } = setUp()
  const args = { ...WEB, ServiceName: 'w'.repeat(20_000) }
  const first = cache.get('Health.ServiceNodes', args)
  const blocked = cache.get('Health.ServiceNodes', { ...args, MinQueryIndex: 1 })
  await answer({ Index: 1, Nodes: [] })
  assert.equal((await first).reply.Index, 1)
  await answer({ Index: 2, Nodes: [] })
  assert.equal((await blocked).reply.Index, 2)
  // The refresh that began while the request was running.
  await answer({ Index: 3, Nodes: [] })
  assert.equal(calls.length, 0)
})

test('the age of a refreshed result includes the time for which the machine was frozen', async () => {
  const { cache, answer, freeze } = setUp()
  const first = cache.get('Catalog.ServiceNodes', WEB)
  await answer({ Index: 1 })
  assert.equal((await first).reply.LastContact, 0)
  freeze(3_600_000)
  assert.ok((await cache.get('Catalog.ServiceNodes', WEB)).reply.LastContact >= 3_600_000 * NANOS_PER_MS)
})
