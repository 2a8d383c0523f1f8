/**
 * When requests are answered while the servers are slow, down or refusing. test/sim/anti-entropy.test.ts has the model.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorCode } from '../../model/errors.ts'
import { checkRegistration, Harness, type RequestInput, service, ttl, unnamed, web } from './local.testing.ts'

const register = (name: string): RequestInput => ({
  kind: 'register-service',
  registration: web({ service: service(name), checks: [unnamed(ttl(600))], token: 'app' }),
})
const report = (status: string, output = '', id = 'service:web'): RequestInput => {
  return { kind: 'update-check', id, status, output, date: 0 }
}

class Agent extends Harness {
  constructor() {
    super({ tokens: { agent: () => 'agent', user: () => '', configured: () => '' } })
    this.step({ kind: 'start' }).request(register('web')).request(report('passing')).settle()
  }

  /** @returns a function that gives the request's outcome, or undefined while it waits */
  ask(request: RequestInput): () => string | undefined {
    const done = this.request(request).lines.findLast((line) => line.startsWith('done '))!
    const ticket = Number(done.split(' ')[1])
    this.step({ kind: 'written', ticket, ok: true })
    return () => this.lines.find((line) => line.startsWith(`answer ${ticket} `))?.split(' ')[2]
  }

  /** Responds to all calls, and fails those whose arguments match. */
  fail(code: ErrorCode, pattern = /./): void {
    for (let call = this.calls.shift(); call !== undefined; call = this.calls.shift()) {
      if (pattern.test(JSON.stringify(call.args))) this.step({ kind: 'failed', id: call.id, code, message: code })
      else this.respond(call)
    }
  }
}

test('a thousand concurrent requests share round trips', () => {
  const agent = new Agent()
  const answers = Array.from({ length: 1000 }, (_, i) => agent.ask(register(`s${i}`)))
  let rounds = 0
  for (; agent.calls.length > 0; rounds++) for (const call of agent.calls.splice(0)) agent.respond(call)
  assert.equal(rounds, 33)
  assert.equal(answers.at(-1)!(), 'ok')
})

test('a heartbeat waits only while its own status is not in the catalog', () => {
  const agent = new Agent()
  assert.equal(agent.ask(register('db'))(), undefined)
  assert.equal(agent.ask(report('passing'))(), 'ok')
  assert.equal(agent.ask(report('passing', 'another note'))(), 'ok')
  const [first, repeated] = [agent.ask(report('warning')), agent.ask(report('warning'))]
  assert.deepEqual([first(), repeated()], [undefined, undefined])
  agent.settle()
  assert.deepEqual([first(), repeated()], ['ok', 'ok'])
})

test('when the servers hang, only the first requests wait, and all wait again once they are back', () => {
  const agent = new Agent()
  const first = agent.ask(register('a'))
  assert.deepEqual([agent.wake().now, first()], [3_000, 'ok'])
  assert.equal(agent.ask(register('b'))(), 'ok')
  agent.fail('unavailable')
  const attempt = agent.ask(register('c'))
  assert.deepEqual([agent.wake().now, attempt()], [3_500, 'ok'])
  agent.settle()
  assert.deepEqual([...agent.catalog.services.keys()].sort(), ['a', 'b', 'c', 'consul', 'web'])
  assert.equal(agent.ask(register('d'))(), undefined)
})

test('slow servers hold a request for five seconds at most', () => {
  const agent = new Agent()
  agent.ask(register('a'))
  const second = agent.ask(register('b'))
  agent.now = 2_900
  agent.respond(agent.calls.shift()!)
  assert.deepEqual([agent.wake().now, second()], [5_000, 'ok'])
})

test('leaving ends the wait', () => {
  const agent = new Agent()
  const answer = agent.ask(register('a'))
  agent.step({ kind: 'stop' })
  assert.deepEqual([answer(), agent.ask(register('b'))()], ['ok', 'ok'])
})

for (const code of ['no-servers', 'retry-later', 'disk-full', 'refused', 'acl-not-found'] as const) {
  test(`while every write fails (${code}), a registration succeeds and is synced later`, () => {
    const agent = new Agent()
    const answer = agent.ask(register('a'))
    agent.fail(code)
    assert.equal(answer(), 'ok')
    assert.ok(agent.wake().settle().catalog.services.has('a'))
  })
}

test('servers at their memory limit undo a registration, but not maintenance mode', () => {
  const agent = new Agent()
  const registered = agent.ask(register('a'))
  agent.fail('memory-full', /"Service":"a"/)
  assert.equal(registered(), 'memory-full')
  assert.ok(!agent.wake().settle().catalog.services.has('a'))
  const maintained = agent.ask({ kind: 'maintain', service: 'web', enable: true, reason: '', token: 'app' })
  agent.fail('memory-full', /_service_maintenance/)
  assert.equal(maintained(), 'ok')
  assert.ok(agent.wake().settle().catalog.checks.has('_service_maintenance:web'))
})

test('servers at their memory limit do not undo the change of an instance, which may be a demotion', () => {
  const agent = new Agent()
  const demoted = agent.ask({
    kind: 'register-service',
    registration: web({ service: service('web', { Tags: ['replica'] }) }),
  })
  agent.fail('memory-full', /replica/)
  assert.equal(demoted(), 'ok')
  assert.deepEqual(agent.wake().settle().catalog.services.get('web')!.Tags, ['replica'])
})

test('an unknown error is a refusal if it hits only this write, and hits it again', () => {
  const agent = new Agent()
  const unlucky = agent.ask(register('a'))
  agent.step({ kind: 'failed', id: agent.calls.shift()!.id, code: 'refused', message: 'EOF' })
  const invalid = agent.ask(register('invalid'))
  agent.fail('refused', /"Service":"invalid"/)
  assert.deepEqual([unlucky(), invalid()], ['ok', 'bad-request'])
})

test('a request does not wait for the retry of a failed full sync', () => {
  const agent = new Agent()
  agent.wake().fail('no-leader')
  agent.ask(register('a'))
  assert.ok(agent.settle().catalog.services.has('a'))
})

test('a full sync soon after a write reads from the leader', () => {
  const agent = new Agent()
  const isStale = () => agent.calls.map(({ args }) => 'AllowStale' in args && args.AllowStale)
  agent.step({ kind: 'leader-changed' })
  assert.deepEqual(isStale(), [false, false])
  agent.settle().wake()
  assert.deepEqual(isStale(), [true, true])
})

test("without the agent's token, a service is synced and deregistered with its own", () => {
  const agent = new Agent()
  const deny = () => agent.fail('acl-not-found', /"Token":"agent"/)
  agent.wake().request(report('warning'))
  deny()
  assert.equal(agent.catalog.checks.get('service:web')?.Status, 'warning')
  agent.request({ kind: 'deregister-service', id: 'web' })
  deny()
  assert.equal(agent.catalog.services.has('web'), false)
})

test("the agent's token reports the failure of a node check, unless that never had permission", () => {
  const agent = new Agent()
  const deny = () => agent.fail('acl-not-found', /"Token":"app"/)
  const registration = checkRegistration('disk', ttl(600), { Status: 'passing' }, 'app')
  agent.request({ kind: 'register-check', registration }).settle()
  for (const status of ['critical', 'passing']) {
    agent.request(report(status, '', 'disk'))
    deny()
    assert.equal(agent.catalog.checks.get('disk')?.Status, 'critical')
  }
  const checks = [checkRegistration('configured', ttl(600), {}, 'app')]
  agent.request({ kind: 'load', definitions: { services: [], checks, meta: {}, discardCheckOutput: false } })
  deny()
  assert.equal(agent.catalog.checks.has('configured'), false)
})
