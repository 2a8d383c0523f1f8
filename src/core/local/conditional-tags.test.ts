import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, NO_CHECK_SETTINGS } from '../../model/catalog/check-settings.ts'
import { Harness, service, unnamed, web, webProxy } from './local.testing.ts'
import type { LocalServiceRegistration } from './local.ts'
import { readCentralDefaults } from './persisted-proxy.ts'

const PROBE = 'web\0primary'
const TCP = { TCP: '127.0.0.1:80', Interval: 10e9 }

function conditional(run: Partial<CheckSettings> = {}, settings: Partial<NodeService> = {}): LocalServiceRegistration {
  const conditionalTags = [{ tag: 'primary', run: { ...NO_CHECK_SETTINGS, ...TCP, ...run } }]
  return web({ service: service('web', { Tags: ['v1'], ...settings }), conditionalTags })
}

const register = (agent: Harness, registration: LocalServiceRegistration) =>
  agent.request({ kind: 'register-service', registration }).settle()
const load = (agent: Harness, ...services: LocalServiceRegistration[]) =>
  agent.request({ kind: 'load', definitions: { services, checks: [], meta: {}, discardCheckOutput: false } }).settle()
const listed = (agent: Harness, id = 'web') => agent.settle().catalog.services.get(id)!.Tags?.join()

function after(agent: Harness, status: 'passing' | 'critical', id = 'web'): string | undefined {
  agent.probe(PROBE, status)
  return listed(agent, id)
}

function primary(registration = conditional()): Harness {
  const agent = register(new Harness().step({ kind: 'start' }), registration)
  assert.equal(listed(agent), 'v1')
  assert.deepEqual([after(agent, 'passing'), agent.now], ['v1,primary', 0])
  return agent
}

suite('local: conditional tags', () => {
  test('thresholds apply, also across identical registrations', () => {
    const registration = conditional({ FailuresBeforeCritical: 2, SuccessBeforePassing: 2 })
    const agent = primary(registration)
    const results = (['critical', 'critical', 'passing', 'passing'] as const).map((status) =>
      after(register(agent, registration), status),
    )
    assert.deepEqual(results, ['v1,primary', 'v1', 'v1', 'v1,primary'])
  })

  test('a service that is read and registered again keeps its probe, and does not declare the tag', () => {
    const agent = primary()
    register(agent, web({ service: agent.local.services()[0]!.service }))
    assert.equal(listed(agent), 'v1,primary')
    assert.equal(after(agent.restart().step({ kind: 'start' }), 'critical'), 'v1')
    assert.equal(after(agent, 'critical'), 'v1')
  })

  test('a probe from the configuration ends with its file, although a client has registered the service again', () => {
    const registeredAgain = () => {
      const agent = load(new Harness().step({ kind: 'start' }), conditional({ TCP: '', ScriptArgs: ['probe'] }))
      assert.equal(after(agent, 'passing'), 'v1,primary')
      register(agent, web({ service: agent.local.services()[0]!.service }))
      assert.equal(listed(agent), 'v1,primary')
      agent.nextSettings = { remoteScripts: true }
      return agent
    }
    for (const agent of [load(registeredAgain()), registeredAgain().restart().step({ kind: 'start' })]) {
      assert.deepEqual(agent.local.conditionalTags(), [])
      assert.equal(listed(agent), 'v1')
    }
  })

  test('after a short restart the catalog keeps the tag until the first result, but for at most 1 s', () => {
    const restarted = (outage = false) => primary().restart({}, 0, outage).step({ kind: 'start' })
    const passing = restarted()
    assert.deepEqual([listed(passing), after(passing, 'passing')], ['v1,primary', 'v1,primary'])
    assert.doesNotMatch(passing.read().join('\n'), /Register service/)
    const failing = restarted()
    assert.deepEqual([after(failing, 'critical'), failing.now], ['v1', 0])
    const silent = restarted().wake()
    assert.deepEqual([listed(silent), silent.now], ['v1', 1_000])
    assert.equal(listed(restarted(true)), 'v1')
  })

  test('an empty list removes the probe, and only then can tags be overridden', () => {
    const agent = primary()
    const overridable = web({ service: service('web', { Tags: ['v1'], EnableTagOverride: true }) })
    assert.match(register(agent, overridable).read().join(), /refused 2: .*enable_tag_override/)
    register(agent, { ...overridable, conditionalTags: [] })
    assert.deepEqual([listed(agent), agent.local.conditionalTags()], ['v1', []])
  })

  test('a changed probe keeps the tag until its first result, but a moved or deregistered instance does not', () => {
    assert.equal(listed(register(primary(), conditional({ Timeout: 1e9 }))), 'v1,primary')
    assert.equal(listed(register(primary(), conditional({}, { Port: 81 }))), 'v1')
    const agent = primary().request({ kind: 'deregister-service', id: 'web' })
    assert.deepEqual(agent.local.conditionalTags(), [])
    assert.equal(listed(register(agent, conditional())), 'v1')
  })

  test('a reload keeps the tag and the schedule of checks, and removes a probe that the files lack', () => {
    const defined = { ...conditional(), checks: [unnamed(TCP)] }
    const agent = load(new Harness().step({ kind: 'start' }), defined)
    assert.equal(after(agent, 'passing'), 'v1,primary')
    const timers = () => agent.local.handover(agent.now).checks![0]!.timers
    const before = timers()
    assert.deepEqual([listed(load(agent, defined)), timers()], ['v1,primary', before])
    assert.equal(listed(load(agent, { ...defined, conditionalTags: undefined })), 'v1')
  })

  test('a stored probe runs no program unless scripts are still enabled', () => {
    const next = primary(conditional({ TCP: '', ScriptArgs: ['true'] })).restart()
    assert.deepEqual([next.local.conditionalTags(), next.local.services().length], [[], 1])
  })

  test('a registration that is undone leaves the probe, and declares nothing', () => {
    const agent = primary().step({ kind: 'written', ticket: 1, ok: true })
    register(agent, web({ conditionalTags: [] })).step({ kind: 'written', ticket: 2, ok: false })
    assert.equal(after(agent, 'passing'), 'v1,primary')
    assert.equal(after(agent.restart().step({ kind: 'start' }), 'critical'), 'v1')
  })

  test("a sidecar keeps its service's tag through central defaults and restarts, and loses it with the probe", () => {
    const agent = primary()
    register(
      agent,
      web({ service: { ...webProxy(), ID: 'web-sidecar-proxy', Tags: ['v1', 'primary'] }, tagsFrom: 'web' }),
    )
    const id = 'web-sidecar-proxy'
    agent.step({ kind: 'central-defaults', id, defaults: readCentralDefaults({ ProxyConfig: { protocol: 'http' } }) })
    assert.equal(listed(agent, id), 'v1,primary')
    const next = agent.handOver().step({ kind: 'start' })
    assert.equal(listed(next, id), 'v1,primary')
    assert.equal(listed(register(next, web({ conditionalTags: [] })), id), 'v1')
  })
})
