/** Tests anti-entropy against a model of the catalog, its tokens, and the scaling of its interval. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { NO_CHECK } from '../../model/catalog/health.ts'
import { checkRegistration, Harness, type RequestInput, service, ttl, unnamed, web } from './local.testing.ts'
import { sameCheck } from './same.ts'
import { scaleFactor } from './sync.ts'

suite('local: anti-entropy against a model', () => {
  const NAMES = ['a', 'b', 'c']
  const how = fc.constantFrom(ttl(10), ttl(100), {})
  const step = fc.oneof(
    fc.record({
      do: fc.constant('register' as const),
      name: fc.constantFrom(...NAMES),
      port: fc.integer({ min: 1, max: 3 }),
      checks: fc.array(how, { maxLength: 2 }),
      replace: fc.boolean(),
    }),
    fc.record({ do: fc.constant('deregister' as const), name: fc.constantFrom(...NAMES) }),
    fc.record({
      do: fc.constant('check' as const),
      id: fc.constantFrom('x', 'y'),
      of: fc.constantFrom('', ...NAMES),
      how,
    }),
    fc.record({ do: fc.constant('uncheck' as const), id: fc.constantFrom('x', 'y', 'service:a') }),
    fc.record({
      do: fc.constant('report' as const),
      id: fc.constantFrom('x', 'y', 'service:a', 'service:b:1'),
      status: fc.constantFrom('passing', 'warning', 'critical'),
    }),
    fc.record({ do: fc.constant('answer' as const), which: fc.nat(), fails: fc.boolean() }),
    fc.record({ do: fc.constant('vandalise' as const), name: fc.constantFrom(...NAMES) }),
    fc.record({ do: fc.constant('wait' as const), ms: fc.integer({ min: 1, max: 100_000 }) }),
  )

  test('the catalog converges on the local state after any sequence of events', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const bench = new Harness({ checkUpdateInterval: 0 })
        bench.step({ kind: 'start' })
        const wanted = new Set<string>()
        for (const one of steps) {
          play(bench, one)
          if (one.do === 'register') wanted.add(one.name)
          if (one.do === 'deregister') wanted.delete(one.name)
        }
        bench.settle()
        while (bench.local.wakeAt() !== null && bench.now < 1_000_000) bench.wake().settle()
        const { catalog, local } = bench
        const services = new Map(local.services().map((one) => [one.service.ID, one.service]))
        const checks = new Map(local.checks().map((one) => [one.check.CheckID, one.check]))
        assert.ok(catalog.services.delete('consul'))
        assert.ok(catalog.checks.delete('serfHealth'))
        assert.deepEqual([...services.keys()].sort(), [...wanted].sort())
        assert.deepEqual(sorted(catalog.services), sorted(services))
        assert.deepEqual(sorted(catalog.checks), sorted(checks))
      }),
      { numRuns: 300 },
    )
  })

  function sorted<T>(map: Map<string, T>): [string, T][] {
    return [...map].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  function play(bench: Harness, one: typeof step extends fc.Arbitrary<infer S> ? S : never): void {
    switch (one.do) {
      case 'register': {
        const registration = web({
          service: service(one.name, { Port: one.port }),
          checks: one.checks.map(unnamed),
          replaceExistingChecks: one.replace,
        })
        bench.request({ kind: 'register-service', registration })
        return
      }
      case 'deregister':
        bench.request({ kind: 'deregister-service', id: one.name })
        return
      case 'check':
        bench.request({
          kind: 'register-check',
          registration: checkRegistration(one.id, one.how, { ServiceID: one.of }),
        })
        return
      case 'uncheck':
        bench.request({ kind: 'deregister-check', id: one.id })
        return
      case 'report':
        bench.request({ kind: 'update-check', id: one.id, status: one.status, output: 'o', date: bench.now })
        return
      case 'answer': {
        const [call] = bench.calls.splice(one.which % Math.max(1, bench.calls.length), 1)
        if (call === undefined) return
        if (one.fails) bench.step({ kind: 'failed', id: call.id, code: 'no-leader', message: 'No cluster leader' })
        else bench.respond(call)
        return
      }
      case 'vandalise':
        bench.catalog.services.set(one.name, service(one.name, { ID: one.name, Port: 999 }))
        return
      case 'wait':
        bench.now += one.ms
        bench.step({ kind: 'tick' })
        return
    }
  }
})

test('the sync interval scales with the cluster size', () => {
  assert.deepEqual([1, 128, 129, 256, 257, 8192].map(scaleFactor), [1, 1, 2, 2, 3, 7])
})

test('a service is registered with its own token and deregistered with the agent token', () => {
  const tokens = { agent: () => 'of the agent', user: () => 'of anybody', configured: () => '' }
  const bench = new Harness({ tokens })
  bench.step({ kind: 'start' }).settle()
  const tokenOf = (method: string) => {
    const call = bench.calls.find((each) => each.method === method)
    bench.settle()
    return (call?.args as { Token?: string } | undefined)?.Token
  }
  bench.request({ kind: 'register-service', registration: web({ token: 'of the service' }) })
  assert.equal(tokenOf('Catalog.Register'), 'of the service')
  // The service's token may have been deleted by then.
  bench.request({ kind: 'deregister-service', id: 'web' })
  assert.equal(tokenOf('Catalog.Deregister'), 'of the agent')
})

test('when an ID moves to another service, the agent removes the old row that the new token may not replace', () => {
  const bench = new Harness({ tokens: { agent: () => 'agent', user: () => '', configured: () => '' } })
  const register = (name: string, ID: string, checks: string[]) => {
    const registration = web({
      service: service(name, { ID }),
      token: name,
      checks: checks.map((id) => checkRegistration(id, ttl(60))),
    })
    bench.request({ kind: 'register-service', registration })
  }
  /** Responds like a server on which each token may write only the service of the same name. */
  const settle = () => {
    const { services, checks } = bench.catalog
    for (let call = bench.calls.shift(); call !== undefined; call = bench.calls.shift()) {
      const { Token, Service, Check } = call.args as Partial<RegisterRequest>
      const ids = [Service?.ID, checks.get(Check?.CheckID ?? '')?.ServiceID]
      const isForeign = ids.some((id) => (services.get(id ?? '')?.Service ?? Token) !== Token)
      if (isForeign)
        bench.step({ kind: 'failed', id: call.id, code: 'permission-denied', message: 'Permission denied' })
      else bench.respond(call)
    }
    return [services.get('shared')?.Service, checks.get('moves')?.ServiceID]
  }
  register('db', 'shared', [])
  register('db', 'db1', ['moves'])
  bench.step({ kind: 'start' })
  assert.deepEqual(settle(), ['db', 'db1'])
  register('web', 'shared', [])
  register('web', 'web1', ['moves'])
  assert.deepEqual(settle(), ['web', 'web1'])
})

for (const [name, request] of Object.entries<RequestInput>({
  deregistered: { kind: 'deregister-check', id: 'c' },
  'moved to another service': {
    kind: 'register-check',
    registration: { ...checkRegistration('c', ttl(60), { ServiceID: 'db' }), token: 'valid' },
  },
})) {
  test(`a withdrawn instance returns as soon as the failing check of a deleted token is ${name}`, () => {
    const bench = new Harness({ tokens: { agent: () => 'agent', user: () => '', configured: () => '' } })
    const settle = () => {
      for (let call = bench.calls.shift(); call !== undefined; call = bench.calls.shift()) {
        if (call.args.Token !== 'deleted') bench.respond(call)
        else bench.step({ kind: 'failed', id: call.id, code: 'acl-not-found', message: 'ACL not found' })
      }
      return ['db', 'web'].filter((id) => bench.catalog.services.has(id))
    }
    for (const each of ['web', 'db'])
      bench.request({ kind: 'register-service', registration: web({ service: service(each), token: 'valid' }) })
    bench.step({ kind: 'start' })
    assert.deepEqual(settle(), ['db', 'web'])
    const failing = checkRegistration('c', ttl(60), { ServiceID: 'web' })
    bench.request({ kind: 'register-check', registration: { ...failing, token: 'deleted' } })
    assert.deepEqual(settle(), ['db', 'web'], 'a check without a result is no failure')
    bench.request({ kind: 'update-check', id: 'c', status: 'critical', output: 'down', date: 0 })
    assert.deepEqual(settle(), ['db'])
    bench.request(request)
    assert.deepEqual(settle(), ['db', 'web'])
  })
}

test('a write with an unknown outcome is followed by another, although the catalog shows no difference', () => {
  const bench = new Harness().step({ kind: 'start' })
  const register = (tag: string) =>
    bench.request({ kind: 'register-service', registration: web({ service: service('web', { Tags: [tag] }) }) })
  register('replica').settle()
  register('primary').step({ kind: 'failed', id: bench.calls.shift()!.id, code: 'leadership-lost', message: 'lost' })
  bench.read()
  assert.match(register('replica').settle().read().join('\n'), /^call Catalog.Register/m)
})

test('an agent that may not write its node registers its services soon after the leader has added that', () => {
  const bench = new Harness()
  const settle = (hasNode: boolean) => {
    for (let call = bench.calls.shift(); call !== undefined; call = bench.calls.shift()) {
      const isDenied = call.method === 'Catalog.Register' && !(hasNode && 'Service' in call.args)
      if (isDenied) bench.step({ kind: 'failed', id: call.id, code: 'permission-denied', message: 'Permission denied' })
      else bench.respond(call)
    }
    return bench.catalog.services.has('web')
  }
  bench.request({ kind: 'register-service', registration: web({ token: 'web' }) }).step({ kind: 'start' })
  assert.equal(settle(false), false)
  bench.wake()
  assert.deepEqual([settle(true), bench.now], [true, 500])
  assert.ok(bench.local.wakeAt()! >= 60_000)
})

test("a check that the catalog holds under another spelling of the node's name is in sync", () => {
  const check = { ...NO_CHECK, Node: 'web-01', CheckID: 'disk' }
  assert.equal(sameCheck(check, { ...check, Node: 'Web-01' }, true), true)
  assert.equal(sameCheck(check, { ...check, Node: 'web-02' }, true), false)
})

for (const code of ['refused', 'memory-full'] as const) {
  test(`services that the servers reject (${code}) hold up no other change, and are retried`, () => {
    const bench = new Harness()
    const settle = () => {
      for (let call = bench.calls.shift(); call !== undefined; call = bench.calls.shift()) {
        const isBad = (call.args as Partial<RegisterRequest>).Service?.Service.startsWith('bad')
        if (isBad) bench.step({ kind: 'failed', id: call.id, code, message: 'rejected' })
        else bench.respond(call)
      }
      return bench.catalog.checks.get('service:web')?.Status
    }
    const report = (status: string) =>
      bench.request({ kind: 'update-check', id: 'service:web', status, output: '', date: 0 })
    // More than are sent at once.
    for (let i = 0; i < 20; i++) {
      bench.request({ kind: 'register-service', registration: web({ service: service(`bad${i}`) }) })
    }
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(600))] }) })
    bench.step({ kind: 'start' })
    assert.equal(settle(), 'critical')
    report('passing')
    assert.equal(settle(), 'passing')

    // A change during a run, after its checks were sent.
    report('warning')
    const sendsCheck = () => bench.calls.some(({ args }) => 'Check' in args)
    while (!sendsCheck()) bench.step({ kind: 'failed', id: bench.calls.shift()!.id, code, message: 'rejected' })
    report('critical')
    assert.equal(settle(), 'critical')

    bench.wake().settle()
    assert.ok(bench.now <= 30_000)
    assert.ok(bench.catalog.services.has('bad19'))
  })
}

test('when the servers refuse a changed service, its health stays current and other changes do not resend it', () => {
  const bench = new Harness()
  const register = (name: string, Port: number) =>
    bench.request({
      kind: 'register-service',
      registration: web({ service: service(name, { Port }), checks: [unnamed(ttl(600))] }),
    })
  const report = (name: string, status: string) =>
    bench.request({ kind: 'update-check', id: `service:${name}`, status, output: '', date: 0 })
  /** @returns the number of refused calls */
  const settle = () => {
    let refusals = 0
    for (let call = bench.calls.shift(); call !== undefined; call = bench.calls.shift()) {
      if ((call.args as Partial<RegisterRequest>).Service?.Port !== 666) bench.respond(call)
      else {
        refusals += 1
        bench.step({ kind: 'failed', id: call.id, code: 'refused', message: 'Service too large' })
      }
    }
    return refusals
  }
  register('web', 80)
  register('db', 80)
  bench.step({ kind: 'start' })
  report('web', 'passing')
  settle()
  register('web', 666)
  // The request has its answer before the servers respond.
  bench.wake()
  assert.ok(settle() > 0)

  report('web', 'warning')
  settle()
  assert.equal(bench.catalog.checks.get('service:web')?.Status, 'warning')
  report('db', 'passing')
  assert.equal(settle(), 0)

  bench.wake().settle()
  assert.ok(bench.now <= 33_000)
  assert.equal(bench.catalog.services.get('web')?.Port, 666)
})
