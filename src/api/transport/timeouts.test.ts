/** Tests which requests time out, and when, with mock timers. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { afterEach, beforeEach, mock, suite, test } from 'node:test'
import { type ApiRequest, type ClientOptions, type Consul, connect } from '../index.ts'

const HOUR_S = 3600
const rethrow = (error: unknown): never => {
  throw error
}
const settle = () => new Promise((done) => setImmediate(done))

/** @returns the second in which a request to an agent that never responds is aborted; undefined if not in an hour */
async function abortedAt(call: (consul: Consul) => Promise<unknown>, options?: ClientOptions) {
  const requests: ApiRequest[] = []
  const transport = (request: ApiRequest) => new Promise<never>(() => requests.push(request))
  const outcome = call(connect({ ...options, transport })).catch((error: Error) => error.name)
  await settle()
  for (let second = 1; second <= HOUR_S; second++) {
    mock.timers.tick(1000)
    if (!requests[0]!.signal?.aborted) continue
    assert.equal(await outcome, 'TimeoutError')
    return second
  }
  return undefined
}

suite('timeouts', () => {
  beforeEach(() => mock.timers.enable({ apis: ['setTimeout'] }))
  afterEach(() => mock.timers.reset())

  const cases: [string, number | undefined, (consul: Consul) => Promise<unknown>, ClientOptions?][] = [
    ['a read', 60, ({ kv }) => kv.get('a')],
    ['a write with several addresses', 10, ({ kv }) => kv.put('a', ''), { addresses: ['http://a', 'http://b'] }],
    ["the client's", 3, ({ kv }) => kv.get('a'), { timeoutMs: 3000 }],
    ["the request's", 2, ({ kv }) => kv.put('a', '', { timeoutMs: 2000 }), { timeoutMs: 3000 }],
    ['none', undefined, ({ kv }) => kv.get('a'), { timeoutMs: 0 }],
    ['an infinite one', undefined, ({ kv }) => kv.get('a', { timeoutMs: Infinity })],
    ['a blocking query', 60 + 170, ({ kv }) => kv.get('a', { index: 1, waitMs: 160_000 })],
    ['a query by hash', 60 + 170, ({ agent }) => agent.service('a', { hash: 'h', waitMs: 160_000 })],
    ["a query with the agent's wait", undefined, ({ kv }) => kv.get('a', { index: 1 })],
    ['a stream', undefined, ({ agent }) => agent.monitor()],
    ['saving a snapshot', undefined, ({ snapshot }) => snapshot.save()],
    ['restoring one', undefined, ({ snapshot }) => snapshot.restore(new Blob([]).stream())],
    ['a profile', undefined, ({ agent }) => agent.profile('profile', { seconds: 120 })],
    ['a leave', undefined, ({ agent }) => agent.leave()],
    ['a leave with its own', 5, ({ agent }) => agent.leave({ timeoutMs: 5000 })],
    ['a registration by announce', 10, (consul) => consul.announce({ Name: 'web' }, { onError: rethrow })],
  ]
  for (const [name, second, call, options] of cases) {
    test(name, async () => assert.equal(await abortedAt(call, options), second))
  }

  test('requests that share a signal add one listener to it, and all abort with it', async () => {
    const shutdown = new AbortController()
    const signals: (AbortSignal | undefined)[] = []
    const { kv } = connect({ transport: ({ signal }) => new Promise(() => signals.push(signal)) })
    for (let count = 0; count < 20; count++) void kv.get('a', { signal: shutdown.signal })
    assert.equal(getEventListeners(shutdown.signal, 'abort').length, 1)
    shutdown.abort('bye')
    assert.deepEqual(
      signals.map((signal) => signal?.reason),
      Array(20).fill('bye'),
    )
  })
})
