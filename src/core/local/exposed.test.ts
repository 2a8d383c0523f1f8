/** Tests the ports of exposed checks, and that their probes go through the proxy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { CheckSettings } from '../../model/catalog/check-settings.ts'
import { checkRegistration, Harness, web, webProxy } from './local.testing.ts'
import { readCentralDefaults } from './persisted-proxy.ts'

const Interval = 10e9
const Expose = { Checks: true, Paths: null }
const HTTP = { HTTP: 'http://10.0.0.1:8080/health?full=1', Interval }
const check = (id: string, run: Partial<CheckSettings> = HTTP) => checkRegistration(id, run, { ServiceID: 'web' })
const exposing = web({ service: webProxy({ Expose }) })
const portsOf = (agent: Harness) => agent.local.exposedChecks('web').map(({ checkId, port }) => `${checkId}:${port}`)

function withChecks(checks: ReturnType<typeof check>[], proxy: NodeService = exposing.service, agent = new Harness()) {
  return agent.request({ kind: 'register-service', registration: web({ checks }), sidecar: web({ service: proxy }) })
}

function targetOf(agent: Harness, id: string): string {
  const probe = agent.probe(id, 'passing')
  return probe.kind === 'http' ? probe.url : probe.kind === 'grpc' ? probe.target : probe.kind
}

test('HTTP and gRPC checks without TLS are probed through the proxy', () => {
  const agent = withChecks([
    check('a'),
    check('b', { GRPC: '[::1]:9000/my.Service', Interval }),
    check('c', { HTTP: 'http://user:$1@app', Interval }),
    check('https', { HTTP: 'https://10.0.0.1/', Interval }),
    check('tcp', { TCP: '10.0.0.1:80', Interval }),
    check('unix', { GRPC: 'unix:g.sock', Interval }),
  ])
  assert.deepEqual(portsOf(agent), ['a:21500', 'b:21501', 'c:21502'])
  assert.deepEqual(
    ['a', 'b', 'c', 'https'].map((id) => targetOf(agent, id)),
    [
      'http://127.0.0.1:21500/health?full=1',
      '127.0.0.1:21501/my.Service',
      'http://user:$1@127.0.0.1:21502',
      'https://10.0.0.1/',
    ],
  )
  assert.equal(agent.local.exposedChecks('web')[0]!.run.HTTP, HTTP.HTTP)
  assert.equal(agent.step({ kind: 'start' }).settle().catalog.checks.get('a')!.ExposedPort, 21500)
})

test('probes go to the address on which the proxy listens', () => {
  const at = (Address: string, bind_address: string) =>
    targetOf(withChecks([check('a')], { ...webProxy({ Expose, Config: { bind_address } }), Address }), 'a')
  assert.equal(at('fd00::2', '0.0.0.0'), 'http://[fd00::2]:21500/health?full=1')
  assert.equal(at('10.0.0.2', '10.0.0.3'), 'http://10.0.0.3:21500/health?full=1')
})

test('checks follow the proxy and its central configuration', () => {
  const agent = withChecks([check('a')], webProxy())
  assert.deepEqual(portsOf(agent), [])
  agent.step({ kind: 'central-defaults', id: 'web-proxy', defaults: readCentralDefaults({ Expose }) })
  agent.request({ kind: 'register-check', registration: check('b') })
  agent.request({ kind: 'register-check', registration: check('a') })
  assert.deepEqual(portsOf(agent), ['a:21500', 'b:21501'])
  assert.match(targetOf(agent, 'a'), /:21500/)

  agent.request({ kind: 'deregister-service', id: 'web-proxy' })
  assert.deepEqual(portsOf(agent), [])
  agent.probes.delete('a')
  assert.equal(targetOf(agent, 'a'), HTTP.HTTP)
})

test('a check for which no port is free runs directly until one is released', () => {
  const agent = withChecks([check('a'), check('b')], undefined, new Harness({ exposePorts: { min: 5, max: 5 } }))
  agent.request({ kind: 'register-check', registration: check('a') })
  assert.deepEqual(portsOf(agent), ['a:5'])
  assert.equal(targetOf(agent, 'b'), HTTP.HTTP)
  assert.equal(agent.read().filter((line) => line.startsWith('warn Check is not exposed')).length, 1)
  assert.deepEqual(portsOf(agent.request({ kind: 'deregister-check', id: 'a' })), ['b:5'])
})

test('ports stay the same across a restart, for registered and configured checks', () => {
  const configured = { services: [web({ checks: [check('file')] }), exposing] }
  const before = new Harness().restart({ services: [web(), exposing] }).step({ kind: 'start' })
  for (const id of ['gone', 'api']) before.request({ kind: 'register-check', registration: check(id) })
  before.request({ kind: 'load', definitions: { ...configured, checks: [], meta: {}, discardCheckOutput: false } })
  before.request({ kind: 'deregister-check', id: 'gone' }).settle()
  assert.deepEqual(portsOf(before), ['api:21501', 'file:21502'])

  const agent = before.restart(configured).step({ kind: 'start' }).settle()
  assert.deepEqual(portsOf(agent), ['api:21501', 'file:21502'])
  assert.match(targetOf(agent, 'file'), /:21502/)
})
