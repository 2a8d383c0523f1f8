/**
 * The client's timeouts, failover and reconnecting helpers: a server and a client agent with default deny, behind
 * proxies.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { after, before, suite, type TestContext, test } from 'node:test'
import {
  type Consul,
  connect,
  type Election,
  fetchTransport,
  follow,
  type Leadership,
  LockConflict,
  type Transport,
} from '../../../src/api/index.ts'
import { Disposables } from '../../../src/base/disposables.ts'
import { connect as connectNode } from '../../../src/client/index.ts'
import { startFaultyProxy } from '../../support/faulty-proxy.ts'
import { type Kind, MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const RULES = `
  service_prefix "" { policy = "write" }
  node_prefix "" { policy = "read" }
  session_prefix "" { policy = "write" }
  key_prefix "app/" { policy = "write" }`
/** Outlasts the test, so that only the client can have ended a session. */
const LONG_TTL = '1h'
/** For requests that must time out. Those that must succeed are retried, or have the default. */
const SHORT_MS = 1000

interface Fixture {
  server: SecuredAgent
  agent: SecuredAgent
  token: string
  /** A client of the client agent, with the management token and no proxy. */
  direct: Consul
  until(what: string, condition: () => Promise<boolean>): Promise<void>
}

async function proxied(context: TestContext, { ports }: SecuredAgent) {
  const proxy = await startFaultyProxy(ports.http)
  context.after(() => proxy.set('down'))
  return proxy
}

function errorEvents() {
  const events = new EventEmitter()
  return {
    onError: (error: unknown) => void events.emit('failed', error),
    next: async (): Promise<Error> => (await once(events, 'failed'))[0],
  }
}

async function first<T>(values: AsyncIterable<T>, matches: (value: T) => boolean): Promise<T> {
  for await (const value of values) if (matches(value)) return value
  return assert.fail('the iteration has ended')
}

const aborted = async (signal: AbortSignal) => void (signal.aborted || (await once(signal, 'abort')))

async function nextTerm(election: Election): Promise<Leadership> {
  const { done, value } = await election[Symbol.asyncIterator]().next()
  return done ? assert.fail('the election has ended') : value
}

const sessionEnds = ({ direct }: Fixture, id: string) =>
  first(
    follow((options) => direct.session.info(id, options)),
    ({ value }) => value === null,
  )

export function healingSuite(kind: Kind): void {
  suite(`a client that heals itself, on ${kind}`, { skip: missing(kind), concurrency: 4 }, () => {
    const cluster = secured()
    let fixture: Fixture
    before(async () => {
      const server = await cluster.start({ kind, name: 'server', server: true, settings: PATIENT_GOSSIP })
      const agent = await cluster.start({ kind, name: 'client', lan: [server], settings: PATIENT_GOSSIP })
      const direct = connect({ address: `http://127.0.0.1:${agent.ports.http}`, token: MANAGEMENT })
      await cluster.until('both nodes are healthy', async () => (await direct.health.state('passing')).value.length > 1)
      await cluster.until('ACLs work', async () => (await direct.acl.policies.list()).value.length > 0)
      await direct.acl.policies.create({ Name: 'app', Rules: RULES })
      const { SecretID: token } = await direct.acl.tokens.create({ Policies: [{ Name: 'app' }] })
      fixture = { server, agent, token, direct, until: cluster.until }
    })
    after(() => cluster.stop())

    for (const [name, run] of Object.entries({ ...REQUESTS, ...ANNOUNCE, ...LOCKS, ...LIVE, ...ELECT })) {
      test(name, async (context) => {
        const disposables = new Disposables()
        const using: Scope['using'] = (value) => disposables.adopt(value, () => value?.[Symbol.asyncDispose]())
        await run({ ...fixture, using }, context).finally(() => disposables.disposeAsync())
      })
    }
  })
}

interface Scope {
  /** Like `await using`, until the end of the case. */
  using<T extends AsyncDisposable | null>(value: T): T
}

type Cases = Record<string, (fixture: Fixture & Scope, context: TestContext) => Promise<void>>

const REQUESTS: Cases = {
  async 'values are read and written as text and JSON'({ direct: { kv } }) {
    await kv.putJson('app/json', { größe: [1] })
    assert.deepEqual((await kv.getJson('app/json')).value, { größe: [1] })
    assert.equal((await kv.getText('app/json')).value, '{"größe":[1]}')
    assert.deepEqual([(await kv.getText('app/none')).value, (await kv.getJson('app/none')).value], [null, null])
    await kv.put('app/json', '')
    assert.equal((await kv.getText('app/json')).value, '')
    await assert.rejects(kv.getJson('app/json'), { name: 'ApiDecodeError', message: /the key "app\/json"/ })
    await assert.rejects(kv.putJson('app/json', undefined), TypeError)
  },

  async 'a read fails over from a frozen agent, and a write only if it was not sent'(fixture, context) {
    const { token, direct } = fixture
    for (const make of [connect, connectNode]) {
      const [one, two] = [await proxied(context, fixture.agent), await proxied(context, fixture.server)]
      const client = () => make({ addresses: [one.url, two.url], token })
      const key = `app/failover/${make === connect}`
      await one.set('down')
      assert.equal(await client().kv.put(key, 'once', { cas: 0 }), true)
      await assert.rejects(client().agent.services(), 'the local agent has no substitute')

      await one.set('loses-responses')
      const consul = client()
      // A repetition would resolve.
      await assert.rejects(consul.kv.put(key, 'applied'))
      assert.equal((await direct.kv.getText(key)).value, 'applied')
      assert.equal(await consul.kv.put(key, 'by the second'), true)

      await one.set('frozen')
      await assert.rejects(client().kv.put(key, 'unknown', { timeoutMs: 50 }), { name: 'TimeoutError' })
      assert.equal((await client().kv.getText(key, { timeoutMs: 2 * SHORT_MS })).value, 'by the second')
    }
  },
}

const ANNOUNCE: Cases = {
  async 'a report of critical outlasts heartbeats, also one that has begun, until the next report'(fixture) {
    const [hasBegun, slowCheck] = [Promise.withResolvers<void>(), Promise.withResolvers<'passing'>()]
    const sent: string[] = []
    let checks = 0
    function check() {
      if (++checks !== 2) return 'passing'
      hasBegun.resolve()
      return slowCheck.promise
    }
    const transport: Transport = (request) => {
      if (request.url.includes('/check/update/')) sent.push(Object.values(JSON.parse(String(request.body))).join())
      return fetchTransport(request)
    }
    const consul = connect({ address: `http://127.0.0.1:${fixture.agent.ports.http}`, token: fixture.token, transport })
    const announced = fixture.using(await consul.announce({ Name: 'held' }, { ttl: '150ms', check }))
    await hasBegun.promise
    sent.length = 0
    await announced.report({ status: 'critical', output: 'draining' })
    slowCheck.resolve('passing')
    await fixture.until('three more heartbeats', async () => sent.length > 3)
    assert.deepEqual(new Set(sent), new Set(['critical,draining']))
    await announced.report('warning')
    await fixture.until('the check counts again', async () => sent.at(-1) === 'passing,')
  },

  async 'tags and metadata change without a change of health, and a refused change is forgotten'(fixture) {
    const { direct, until, using } = fixture
    const service = { Name: 'tagged', Port: 1, Tags: ['a'], Meta: { v: '1' } }
    const announced = using(await direct.announce(service, { ttl: LONG_TTL }))
    const has = (expected: string) =>
      until(expected, async () => {
        const { Service } = (await direct.health.service('tagged', { passing: true })).value[0]!
        return `${Service.Tags} ${Service.Meta?.v}` === expected
      })
    await Promise.all([announced.update({ Tags: ['b'] }), announced.update({ Meta: { v: '2' } })])
    assert.equal((await direct.agent.health({ id: 'tagged' })).status, 'passing')
    await has('b 2')
    await assert.rejects(announced.update({ Tags: ['c'], Meta: { 'not valid': '' } }), { status: 400 })
    await direct.agent.deregisterService('tagged')
    await announced.report('passing')
    await has('b 2')
    await announced.stop()
    await assert.rejects(announced.update({ Tags: [] }), /has been deregistered/)
    assert.equal('tagged' in (await direct.agent.services()), false)
  },

  async 'announce waits for an agent that is not up yet'(fixture, context) {
    const proxy = await proxied(context, fixture.agent)
    await proxy.set('down')
    const { onError, next } = errorEvents()
    const announcing = connect({ address: proxy.url, token: fixture.token }).announce({ Name: 'early' }, { onError })
    await Promise.race([next(), announcing])
    await proxy.set('up')
    const announced = await announcing
    assert.equal((await fixture.direct.agent.health({ id: 'early' })).status, 'passing')
    await announced.stop()
  },

  async 'announce reports a frozen agent, its stop ends, and a lost registration returns'(fixture, context) {
    const proxy = await proxied(context, fixture.agent)
    const errors = errorEvents()
    const consul = connect({ address: proxy.url, token: fixture.token })
    const options = { ttl: '1s', onError: errors.onError }
    const announced = await consul.announce({ Name: 'frozen', Port: 1 }, { ...options, timeoutMs: 2 * SHORT_MS })
    const isRegistered = async () => 'frozen' in (await fixture.direct.agent.services())
    await proxy.set('frozen')
    assert.match((await errors.next()).message, /did not respond within/)
    await fixture.direct.agent.deregisterService('frozen')
    await proxy.set('up')
    await fixture.until('it is registered again', isRegistered)
    await proxy.set('frozen')
    await assert.rejects(announced.stop(), { name: 'TimeoutError' })
    await proxy.set('up')
    await announced.stop()
    assert.equal(await isRegistered(), false)
  },

  async 'instances on one agent get IDs of their own, and a single one keeps the name'(fixture) {
    const consul = connect({ address: `http://127.0.0.1:${fixture.agent.ports.http}`, token: fixture.token })
    const idsOf = async (name: string) =>
      (await consul.agent.health({ name })).services.map(({ Service }) => Service?.ID).sort()
    const start = (Name: string, Port?: number) => consul.announce({ Name, Port }, { ttl: LONG_TTL })
    const [one, two] = [await start('pair', 81), await start('pair', 82)]
    // As after a crash.
    const again = [await start('pair', 82), await start('pair', 81)]
    assert.deepEqual(
      [one, two, ...again].map(({ id }) => id),
      ['pair', 'pair-82', 'pair-82', 'pair'],
    )
    await two.stop()
    assert.deepEqual(await idsOf('pair'), ['pair'])
    for (const each of [one, ...again]) await each.stop()

    const racing = [...(await Promise.all([start('race', 81), start('race', 82)]))]
    const portless = [await start('portless'), await start('portless'), await start('portless')]
    assert.equal(portless[2]!.id, 'portless')
    await portless.shift()!.stop()
    assert.deepEqual(await idsOf('portless'), ['portless'], 'a stop leaves the entry of another instance')
    for (const [name, instances] of Object.entries({ race: racing, portless })) {
      for (const each of instances) await each.report('passing')
      assert.deepEqual(await idsOf(name), instances.map(({ id }) => id).sort())
      for (const each of instances) await each.stop()
      assert.deepEqual(await idsOf(name), [])
    }
  },

  async 'the name is taken over from an instance whose TTL has expired'({ direct, until, using }) {
    let beats = 0
    const check = () => (beats++ === 0 ? ('passing' as const) : new Promise<never>(() => {}))
    const hung = await direct.announce({ Name: 'expired', Port: 81 }, { ttl: '100ms', check })
    await until('it has expired', async () => (await direct.agent.health({ id: 'expired' })).status === 'critical')
    const next = using(await direct.announce({ Name: 'expired', Port: 82 }))
    assert.equal(next.id, 'expired')
    await hung.stop()
  },
}

const LOCKS: Cases = {
  async 'a lock that is released while its agent is down is free, without a delay, once that is back'(
    fixture,
    context,
  ) {
    const proxy = await proxied(context, fixture.agent)
    const held = await connect({ address: proxy.url, token: fixture.token }).lock('app/lock/a', { ttl: LONG_TTL })
    await proxy.set('down')
    await aborted(held!.lost)
    await assert.rejects(held!.release())
    await proxy.set('up')
    await sessionEnds(fixture, held!.session)
    const next = fixture.using(await fixture.direct.lock('app/lock/a', { tryMs: 0 }))
    assert.notEqual(next, null)
  },

  async 'the session of a lost lock or slot is destroyed without a release'(fixture, context) {
    const proxy = await proxied(context, fixture.agent)
    const consul = connect({ address: proxy.url, token: fixture.token })
    const options = { ttl: LONG_TTL }
    const all = [await consul.lock('app/lock/b', options), await consul.semaphore('app/slots', 1, options)]
    await proxy.set('down')
    for (const held of all) await aborted(held!.lost)
    await proxy.set('up')
    for (const held of all) await sessionEnds(fixture, held!.session)
  },
}

const LIVE: Cases = {
  async 'watchKey follows one key, and keeps its value if the new one cannot be decoded'({ direct, using }) {
    const errors = errorEvents()
    const key = using(await direct.watchKey('app/one', { decode: JSON.parse, onError: errors.onError }))
    assert.equal(key.current, null)
    await direct.kv.put('app/one-more', '0')
    await direct.kv.put('app/one', '1')
    await first(key, (value) => value === 1)
    const [error] = await Promise.all([errors.next(), direct.kv.put('app/one', '{')])
    assert.deepEqual([error.name, key.current], ['ApiDecodeError', 1])
    await direct.kv.delete('app/one')
    await first(key, (value) => value === null)
  },

  async 'discover follows health and weights, and keeps its list through an outage'(fixture, context) {
    const { direct, token } = fixture
    const proxy = await proxied(context, fixture.agent)
    const register = (ID: string, Status: string, Address?: string) =>
      direct.catalog.register({
        Node: 'external',
        Address: '192.0.2.1',
        Service: { ID, Service: 'db', Port: 5432, Address, Weights: { Passing: 3, Warning: 0 } },
        Check: { CheckID: ID, Name: ID, ServiceID: ID, Status },
      })
    const errors = errorEvents()
    const shutdown = new AbortController()
    const options = { signal: shutdown.signal, onError: errors.onError, waitMs: 200, timeoutMs: SHORT_MS }
    await proxy.set('down')
    const starting = connect({ address: proxy.url, token }).discover('db', options)
    await errors.next()
    await proxy.set('up')
    const db = fixture.using(await starting)
    assert.deepEqual([db.current, db.pick()], [[], undefined])

    await register('a', 'passing')
    await register('b', 'critical')
    await register('c', 'warning', '2001:db8::1')
    const found = await first(db, ({ length }) => length === 2)
    assert.deepEqual(
      found.map(({ address, weight }) => `${address} ${weight}`),
      ['192.0.2.1:5432 3', '[2001:db8::1]:5432 0'],
    )
    const passing = fixture.using(await direct.discover('db', { passing: true }))
    assert.equal(passing.current.length, 1)

    await proxy.set('frozen')
    assert.equal((await errors.next()).name, 'TimeoutError')
    await register('a', 'critical')
    assert.deepEqual(new Set(Array.from({ length: 50 }, () => db.pick()?.service.ID)), new Set(['a']))
    await proxy.set('up')
    await first(db, ({ length }) => length === 1)
    assert.equal(db.pick()?.host, '2001:db8::1')
    const ended = assert.rejects(
      first(db, () => false),
      /has ended/,
    )
    shutdown.abort()
    await ended
  },

  async 'watchPrefix decodes values, keeps the last valid one, and moves to another agent'(fixture, context) {
    const { direct, token } = fixture
    const [one, two] = [await proxied(context, fixture.agent), await proxied(context, fixture.server)]
    const consul = connect({ addresses: [one.url, two.url], token })
    await direct.kv.put('app/config/', '')
    await direct.kv.putJson('app/config/a', { n: 1 })
    const errors = errorEvents()
    const config = fixture.using(
      await consul.watchPrefix('app/config/', { decode: JSON.parse, onError: errors.onError }),
    )
    assert.deepEqual([...config.current], [['app/config/a', { n: 1 }]])
    const before = config.current
    const [error] = await Promise.all([errors.next(), direct.kv.put('app/config/a', '{')])
    assert.match(error.message, /the key "app\/config\/a"/)
    assert.equal(config.current, before)
    await one.set('down')
    await direct.kv.put('app/config/b', '2')
    assert.deepEqual([...(await first(config, ({ size }) => size === 2)).values()], [{ n: 1 }, 2])
    await direct.kv.delete('app/config/a')
    await first(config, ({ size }) => size === 1)
    const texts = fixture.using(await consul.watchPrefix('app/config/'))
    assert.equal(texts.current.get('app/config/b'), '2')
  },

  async 'the helpers fail at the start if a retry cannot help, or when their signal aborts'(fixture, context) {
    const proxy = await proxied(context, fixture.agent)
    const consul = connect({ address: proxy.url, token: fixture.token })
    const token = '22222222-2222-2222-2222-222222222222'
    await assert.rejects(consul.watchPrefix('app/', { token }), { status: 403 })
    await assert.rejects(nextTerm(await consul.elect('forbidden')), { status: 403 })
    // The servers refuse these with the status 500.
    const onError = assert.ifError
    for (const ttl of ['5s', '15']) {
      await assert.rejects(nextTerm(await consul.elect('app/ttl', { ttl, onError })), { status: 500, body: /TTL/ })
    }
    for (const filter of ['Service.Nope == 1', 'a = ']) {
      await assert.rejects(consul.discover('db', { filter, onError }), { status: 500, body: /expression/ })
    }
    await consul.kv.put('app/not-a-lock', '')
    await assert.rejects(nextTerm(await consul.elect('app/not-a-lock')), LockConflict)
    await proxy.set('frozen')
    await assert.rejects(consul.discover('db', { signal: AbortSignal.timeout(10) }), { name: 'TimeoutError' })
    for await (const _ of await consul.elect('app/never', { signal: AbortSignal.timeout(10) })) assert.fail('elected')
  },
}

const ELECT: Cases = {
  async 'candidates and observers know the leader, and a released key names none'({ direct, using }) {
    const observed = using(await direct.watchLeader('app/known'))
    const [one, two] = [
      using(await direct.elect('app/known', { value: 'one' })),
      using(await direct.elect('app/known')),
    ]
    assert.deepEqual([observed.current, await two.leader()], [null, null])
    await nextTerm(one)
    const { Session: session } = (await direct.kv.get('app/known')).value!
    assert.deepEqual(await two.leader(), { value: 'one', session })
    assert.deepEqual(await first(observed, Boolean), { value: 'one', session })
    await one.stop()
    await first(observed, (leader) => leader === null)
    assert.deepEqual([await one.leader(), (await direct.kv.getText('app/known')).value], [null, 'one'])
  },

  async 'a leader outlasts an outage of its agent, is elected again after a loss, and hands over'(fixture, context) {
    const { direct, token } = fixture
    const key = 'app/leader/a'
    const proxy = await proxied(context, fixture.agent)
    const errors = errorEvents()
    const options = { ttl: LONG_TTL, lockDelay: '0s' }
    const consul = connect({ address: proxy.url, token })
    const a = fixture.using(await consul.elect(key, { ...options, value: 'a', onError: errors.onError }))
    const term = await nextTerm(a)
    await Promise.all([errors.next(), proxy.set('down')])
    await errors.next()
    assert.equal(term.lost.aborted, false)
    await proxy.set('up')
    const session = (await direct.kv.get(key)).value!.Session!
    assert.deepEqual((await direct.session.info(session)).value?.NodeChecks ?? [], [])
    await direct.session.destroy(session)
    await aborted(term.lost)
    const again = await nextTerm(a)
    if (fixture.agent.kind === 'ours') assert.ok(again.fencingToken! > term.fencingToken!)

    const b = fixture.using(await direct.elect(key, { ...options, value: 'b' }))
    const successor = nextTerm(b).then(() => again.lost.aborted)
    assert.equal((await direct.kv.getText(key)).value, 'a')
    await a.stop()
    assert.equal(await successor, true)
    assert.equal((await direct.kv.getText(key)).value, 'b')
  },

  async 'after its signal, a leader keeps the key until its work has ended'({ direct }) {
    const key = 'app/leader/b'
    const shutdown = new AbortController()
    const holder = async () => (await direct.kv.get(key)).value?.Session
    let session: string | undefined
    for await (const { lost } of await direct.elect(key, { signal: shutdown.signal })) {
      shutdown.abort()
      session = await holder()
      assert.ok(lost.aborted && session)
    }
    assert.ok(!(await holder()))
    assert.equal((await direct.session.info(session!)).value, null)
  },
}
