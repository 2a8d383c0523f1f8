/** Tests what survives when a service or check is written again: by its application, or by anti-entropy. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { checkRegistration, Harness, service, ttl, web, webProxy } from './local.testing.ts'
import { readCentralDefaults } from './persisted-proxy.ts'

suite('local: DeregisterCriticalServiceAfter', () => {
  const check = checkRegistration('app', { ...ttl(10), DeregisterCriticalServiceAfter: 60e9 }, { ServiceID: 'web' })
  const REQUESTS = {
    service: { kind: 'register-service', registration: web({ checks: [check] }) },
    check: { kind: 'register-check', registration: check },
  } as const

  function criticalFor55Seconds(): Harness {
    const agent = new Harness().request(REQUESTS.service).step({ kind: 'written', ticket: 1, ok: true })
    agent.wake().wake()
    agent.now = 55_000
    return agent
  }

  function removedAt(agent: Harness): number {
    while (agent.local.services().length > 0) agent.wake()
    return agent.now
  }

  for (const [what, request] of Object.entries(REQUESTS)) {
    test(`counts from the last registration of the ${what}`, () => {
      assert.equal(removedAt(criticalFor55Seconds().request(request)), 120_000)
    })
  }

  test("removes the service's sidecar too", () => {
    const sidecar = service('web-sidecar-proxy', { ID: 'web-sidecar-proxy', LocallyRegisteredAsSidecar: true })
    const agent = criticalFor55Seconds()
      .request({ kind: 'register-service', registration: web({ service: sidecar, checks: [] }) })
      .step({ kind: 'written', ticket: 2, ok: true })
    assert.equal(agent.local.services().length, 2)
    while (agent.local.services().length === 2) agent.wake()
    assert.deepEqual(agent.local.services(), [])
  })

  test('does not count from a registration that failed', () => {
    const agent = criticalFor55Seconds().request(REQUESTS.service).step({ kind: 'written', ticket: 2, ok: false })
    assert.equal(removedAt(agent), 90_000)
  })
})

suite('local: tags set in the catalog under EnableTagOverride', () => {
  function overridden(registered = service('web')): Harness {
    const own = { ...registered, ID: 'web', EnableTagOverride: true, Tags: ['replica'] }
    const registration = web({ service: own, checks: [checkRegistration('app', ttl(600))] })
    const agent = new Harness().step({ kind: 'start' }).settle()
    agent.request({ kind: 'register-service', registration }).settle()
    agent.catalog.services.set('web', { ...agent.catalog.services.get('web')!, Tags: ['primary'] })
    return agent
  }
  const pass = { kind: 'update-check', id: 'app', status: 'passing', output: '', date: 0 } as const
  const tags = (agent: Harness) => agent.settle().catalog.services.get('web')?.Tags

  test('survive a status change, a new check and maintenance mode', () => {
    const agent = overridden()
    assert.deepEqual(tags(agent.request(pass)), ['primary'])
    assert.equal(agent.catalog.checks.get('app')?.Status, 'passing')
    const registration = checkRegistration('more', ttl(600), { ServiceID: 'web' })
    assert.deepEqual(tags(agent.request({ kind: 'register-check', registration })), ['primary'])
    agent.request({ kind: 'maintain', service: 'web', enable: true, reason: '', token: '' })
    assert.deepEqual(tags(agent), ['primary'])
  })

  test('survive a repeated registration, but not one with other tags', () => {
    const register = (agent: Harness, Tags: string[]) => {
      const own = service('web', { ID: 'web', EnableTagOverride: true, Tags })
      return agent.request({ kind: 'register-service', registration: web({ service: own, checks: [] }) })
    }
    assert.deepEqual(tags(register(overridden(), ['replica'])), ['primary'])
    assert.deepEqual(tags(register(overridden(), ['new'])), ['new'])
    assert.deepEqual(tags(register(register(overridden(), ['new']), ['new'])), ['new'])
  })

  test('do not replace tags that the agent has not synced before it restarted, and win again afterwards', () => {
    const own = service('web', { ID: 'web', EnableTagOverride: true, Tags: ['demoted'] })
    const cutOff = overridden().request({ kind: 'register-service', registration: web({ service: own, checks: [] }) })
    const second = cutOff.restart().step({ kind: 'start' })
    assert.deepEqual(tags(second), ['demoted'])
    second.catalog.services.set('web', { ...second.catalog.services.get('web')!, Tags: ['promoted'] })
    assert.deepEqual(tags(second.restart().step({ kind: 'start' })), ['promoted'])
  })

  test("survive a change of a proxy's central configuration", () => {
    const defaults = readCentralDefaults({ ProxyConfig: { protocol: 'http' } })
    const agent = overridden(webProxy()).step({ kind: 'central-defaults', id: 'web', defaults })
    assert.deepEqual(tags(agent), ['primary'])
    assert.deepEqual(agent.catalog.services.get('web')?.Proxy.Config, { protocol: 'http' })
  })

  test('a status change still brings back a service that the catalog has lost', () => {
    const agent = overridden()
    agent.catalog.services.delete('web')
    const { id } = agent.request(pass).calls.shift()!
    agent.step({
      kind: 'failed',
      id,
      code: 'refused',
      errorKind: 'unknown-service',
      message: "Unknown service ID 'web' for check ID 'app'",
    })
    assert.deepEqual(tags(agent), ['replica'])
    assert.equal(agent.catalog.checks.get('app')?.Status, 'passing')
  })
})
