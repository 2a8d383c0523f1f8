import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settle } from 'node:timers/promises'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, type ErrorCode, errorFromText } from '../../../model/errors.ts'
import type { CallContext } from '../../../model/rpc.ts'
import { responseError } from '../../network/rpc/pool.ts'
import { RPC_QUERIES, type Rpc } from './queries.ts'
import { ProxyWatches, SETTLE_MS } from './rpc-watch.ts'
import { CatalogScope, type Scope } from './scopes.ts'

const OWN: Scope = { id: 'own', token: () => 'own' }
const instancesIn = (datacenter: string) => RPC_QUERIES.instances({ service: 'api', datacenter, connect: true })
const reply = (Index: number, nodes: string[], extra = {}) => ({
  Index,
  Nodes: nodes.map((Node) => ({ Node: { Node }, Service: { ID: 'api' } })),
  ...extra,
})

/** Watches on a manual clock, whose calls the test answers. */
function setUp() {
  let now = 0
  const timers = new Set<{ at: number; run(): void }>()
  const host = withScheduler({
    soon: queueMicrotask,
    now: () => now,
    random: seededRandom(1),
    wake(at: number, run: () => void) {
      const timer = { at, run }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
  })
  const calls = new Map()
  const call = (method: string, args: unknown, { signal }: CallContext = {}) =>
    new Promise<never>((resolve, reject) => {
      calls.set(method, { args, resolve, reject })
      signal?.addEventListener('abort', () => reject(new ConsulError('shutting-down')))
    })
  const watches = new ProxyWatches({
    host,
    datacenter: 'dc1',
    caller: { call },
    stopping: new Cancellation(),
    log: silentLog,
  })

  async function advance(ms: number) {
    await settle()
    now += ms
    for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
    await settle()
  }

  function watch(rpc: Rpc<unknown>, scope = OWN) {
    const published: unknown[] = []
    const stop = watches.rpc(rpc, scope, (value) =>
      published.push(Array.isArray(value) ? value.map((each) => each.Node.Node).join() : value),
    )
    const take = () => {
      const found = calls.get(rpc.method)
      calls.delete(rpc.method)
      return found
    }
    return {
      published,
      stop,
      /** Where the open call goes. */
      asks() {
        const { AllowStale, MinQueryIndex, Token } = calls.get(rpc.method).args
        return `${AllowStale ? `any server after ${MinQueryIndex}` : 'the leader'} with ${Token}`
      },
      async answer(value: object) {
        take().resolve(value)
        await settle()
      },
      /** Fails the call, and lets the backoff pass. */
      async fail(error: ErrorCode | ConsulError, message?: string, ms = 1_000) {
        take().reject(typeof error === 'string' ? new ConsulError(error, message) : error)
        await advance(ms)
      },
    }
  }
  return { watch, advance, timers }
}

test('the first result comes from the leader, and a lagging server cannot take it back', async () => {
  const api = setUp().watch(instancesIn('dc1'))
  assert.equal(api.asks(), 'the leader with own')
  await api.answer(reply(10, ['b', 'a']))
  assert.equal(api.asks(), 'any server after 10 with own')
  await api.answer(reply(4, []))
  assert.equal(api.asks(), 'the leader with own')
  // After a restore, the leader's own index is lower.
  await api.answer(reply(5, ['c']))
  assert.equal(api.asks(), 'any server after 5 with own')
  assert.deepEqual(api.published, ['a,b', 'c'])
})

test('without a leader, any server may give the first result', async () => {
  const api = setUp().watch(instancesIn('dc1'))
  await api.fail('no-leader')
  assert.equal(api.asks(), 'any server after 0 with own')
})

test('a server without a leader changes no result, by a reply or by a refusal', async () => {
  for (const rpc of [instancesIn('dc1'), RPC_QUERIES.preparedQuery({ query: 'q', datacenter: 'dc1' })]) {
    const { watch, advance } = setUp()
    const api = watch(rpc)
    await api.answer(reply(10, ['a']))
    await advance(60_000)
    await api.answer(reply(11, ['old'], { KnownLeader: false }))
    await api.fail('no-leader')
    await api.fail('permission-denied')
    assert.deepEqual(api.published, ['a'])
    await api.fail('permission-denied')
    assert.deepEqual(api.published, ['a', ''])
  }
})

test('the last result stays through errors that last', async () => {
  const { watch, advance } = setUp()
  const api = watch(instancesIn('dc2'))
  await api.answer(reply(10, ['a']))
  await advance(SETTLE_MS)
  for (const code of ['no-servers', 'no-leader', 'no-path-to-datacenter', 'acl-not-found', 'refused'] as const) {
    await api.fail(code, undefined, 30_000)
  }
  assert.deepEqual(api.published, ['a'])
})

test('a query that the servers do not support counts as empty at once', async () => {
  const rpc = instancesIn('dc1')
  for (const text of [
    `rpc: can't find method ${rpc.method}`,
    `rpc error making call: rpc: can't find method ${rpc.method}`,
    'invalid config entry kind: mesh',
    'peering must be enabled to use this endpoint',
  ]) {
    const api = setUp().watch(rpc)
    await api.fail(responseError('older', rpc.method, text))
    assert.deepEqual(api.published, [''], text)
  }
})

test('an unreachable datacenter counts as empty only once the local servers have been up for a while', async () => {
  const { watch, advance } = setUp()
  const [remote, roots] = [watch(instancesIn('dc2')), watch(RPC_QUERIES.trustDomain({}))]
  await roots.fail('no-servers')
  await remote.fail('refused', 'connection refused', 2 * SETTLE_MS)
  await remote.fail('refused', 'connection refused')
  await roots.fail('no-servers')
  await roots.answer({ Index: 1, TrustDomain: 'x.consul' })
  await remote.fail('no-path-to-datacenter')
  assert.deepEqual(remote.published, [])
  await advance(SETTLE_MS)
  await remote.fail('no-path-to-datacenter')
  assert.deepEqual(remote.published, [''])
})

test('a refusal yields the fallback at once, but never an empty list of intentions', async () => {
  const { watch } = setUp()
  const chain = watch(RPC_QUERIES.chain({ service: 'api', datacenter: 'dc1' }))
  const mesh = watch(RPC_QUERIES.meshConfig({}))
  const intentions = watch(RPC_QUERIES.intentions({ destination: 'web' }))
  await chain.fail('permission-denied')
  await mesh.fail(errorFromText('invalid config entry kind: mesh'), undefined, SETTLE_MS)
  await intentions.fail('permission-denied')
  assert.deepEqual([chain.published, mesh.published, intentions.published], [[null], [null], []])
})

test('a shared watch never publishes what was filtered for one token, and moves on to the next', async () => {
  const catalog = new CatalogScope()
  for (const token of ['first', 'second', 'third']) catalog.add(token)
  const api = setUp().watch(instancesIn('dc1'), catalog)
  await api.answer(reply(10, ['a', 'b']))
  // A stream does not say whether it has filtered.
  await api.answer(reply(11, ['a'], { streamed: true }))
  assert.equal(api.asks(), 'the leader with first')
  await api.answer(reply(11, ['a'], { ResultsFilteredByACLs: true }))
  assert.equal(api.asks(), 'the leader with second')
  await api.answer(reply(11, ['a', 'b']))
  catalog.delete('second')
  await settle()
  assert.equal(api.asks(), 'the leader with third')
  assert.deepEqual(api.published, ['a,b', 'a,b'])
})

test('a stopped watch leaves no timer', async () => {
  const { watch, timers } = setUp()
  const api = watch(instancesIn('dc1'))
  await api.fail('no-servers', undefined, 0)
  assert.equal(timers.size, 1)
  api.stop()
  assert.equal(timers.size, 0)
})

test('a query with an initial result has it at once, and then the real one', async () => {
  const gateways = setUp().watch(RPC_QUERIES.meshGatewaysSoFar({ datacenter: 'dc2' }))
  assert.deepEqual(gateways.published, [''])
  await gateways.answer(reply(5, ['a']))
  assert.deepEqual(gateways.published, ['', 'a'])
})
