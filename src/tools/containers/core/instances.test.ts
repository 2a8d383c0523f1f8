/** What labels make of a container: names, IDs, addresses, checks and metadata. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc, { codePoint } from '../../../../test/support/fast-check.ts'
import { type Container, containerOf } from './container.ts'
import { reasonToSkip } from './instances.ts'
import { aContainer, published, wanted } from './model.testing.ts'

const WEB = { SERVICE_NAME: 'web' }
const DEFAULTS = { interval: '5s', failuresMax: 2, checksTcp: true }

const summary = (...args: Parameters<typeof wanted>) =>
  wanted(...args).instances.map(({ id, name, endpoint }) => `${id} ${name} ${endpoint.host}:${endpoint.port}`)
const probe = (labels: Container['labels']) => wanted({ ...WEB, ...labels }).instances[0]!.probe(DEFAULTS)

test("names and IDs are registrator's", () => {
  const ports = [published(443, 8443), published(80, 8080), { ...published(53, 53), protocol: 'udp' as const }]
  assert.deepEqual(summary(WEB), ['h:c:80 web 10.0.0.1:8080'])
  assert.deepEqual(summary({ ...WEB, SERVICE_80_NAME: 'site', SERVICE_80_ID: 'one' }, { ports }), [
    'h:c:53:udp web-53 10.0.0.1:53',
    'one site 10.0.0.1:8080',
    'h:c:443 web-443 10.0.0.1:8443',
  ])
  assert.deepEqual(summary({ SERVICE_443_NAME: 'tls' }, { ports }), ['h:c:443 tls 10.0.0.1:8443'])
  assert.deepEqual(summary({ ...WEB, SERVICE_IGNORE: 'yes', SERVICE_80_IGNORE: '' }, { ports }), [
    'h:c:80 web-80 10.0.0.1:8080',
  ])
  assert.deepEqual(wanted({ ...WEB, SERVICE_TAGS: 'a, b\\,c,' }, { ports }).instances[0]!.tags, ['a', 'b,c', 'udp'])
})

test('the address is one that other hosts reach', () => {
  const bindings = [
    { address: '::', port: 2 },
    { address: '0.0.0.0', port: 1 },
  ]
  const ports = [{ ...published(80, 0), bindings }]
  assert.deepEqual(summary(WEB, { ports }), ['h:c:80 web 10.0.0.1:1'])
  assert.deepEqual(summary(WEB, { ports }, { hostAddress: 'fd00::1' }), ['h:c:80 web fd00::1:2'])
  assert.deepEqual(summary(WEB, { ports: [published(80, 1, '10.9.9.9')] }), ['h:c:80 web 10.9.9.9:1'])
  assert.deepEqual(summary({ SERVICE_81_NAME: 'web' }, { networkMode: 'host', ports: [] }), ['h:c:81 web 10.0.0.1:81'])
  assert.deepEqual(summary(WEB, {}, { internal: true }), ['h:c:80 web 172.17.0.2:80'])
  assert.match(wanted(WEB, { ports: [published(80, 1, '127.0.0.1')] }).notes[0]!, /only on 127\.0\.0\.1/)
  assert.match(wanted({ ...WEB, SERVICE_NETWORK: 'constructor' }).notes[0]!, /"constructor", only on bridge/)
  assert.deepEqual(wanted({ SERVICE_22_NAME: 'ssh' }), { instances: [], notes: ['port 22 is not published'] })
})

test('variables count only with a flag, and never as metadata', () => {
  const environment = { SERVICE_NAME: 'web', SERVICE_PASSWORD: 'secret' }
  assert.match(reasonToSkip(aContainer('c', {}, { environment }), false)!, /only with -env/)
  const [instance] = wanted({ SERVICE_REGION: 'eu' }, { environment }, { readsEnvironment: true }).instances
  assert.deepEqual([instance!.name, instance!.meta], ['web', { region: 'eu' }])
})

test("Nomad's containers and those of compose run are skipped", () => {
  assert.match(reasonToSkip(aContainer('c', { ...WEB, 'com.hashicorp.nomad.alloc_id': '1' }), false)!, /Nomad/)
  assert.match(reasonToSkip(aContainer('c', { ...WEB, 'com.docker.compose.oneoff': 'True' }), false)!, /one-off/)
  assert.equal(reasonToSkip(aContainer('c', { ...WEB, 'com.docker.compose.oneoff': 'False' }), false), undefined)
})

test('a TCP port has a check unless a label turns it off or names another', () => {
  assert.deepEqual([probe({})?.TCP, probe({})?.FailuresBeforeCritical], ['10.0.0.1:8080', 2])
  assert.equal(probe({ SERVICE_CHECK_INTERVAL: '1m' })?.FailuresBeforeCritical, undefined)
  assert.equal(probe({ SERVICE_CHECK_TCP: 'false' }), undefined)
  assert.equal(probe({ SERVICE_CHECK_TTL: '30s' })?.TTL, '30s')
  const { HTTP, Interval, DisableRedirects } = probe({ SERVICE_80_CHECK_HTTP: '/up', SERVICE_CHECK_INTERVAL: '3s' })!
  assert.deepEqual([HTTP, Interval, DisableRedirects], ['http://10.0.0.1:8080/up', '3s', true])
})

test('a label runs nothing, and cannot forge the marks or take the name of the servers', () => {
  const { instances, notes } = wanted({ ...WEB, SERVICE_CHECK_SCRIPT: 'id', 'SERVICE_CONTAINER-OWNER': 'other' })
  assert.deepEqual([instances[0]!.meta, notes.length], [{}, 2])
  for (const [key, value] of Object.entries({ CHECK_HTTP: '@example.test/', NAME: 'Consul', ID: '../x' }))
    assert.deepEqual(wanted({ ...WEB, [`SERVICE_${key}`]: value }).instances, [])
})

test('no labels make it throw, or probe another address', async () => {
  const key = fc.constantFrom(
    'NAME',
    'ID',
    'TAGS',
    'CHECK_HTTP',
    '80_CHECK_HTTPS',
    'CHECK_TCP',
    'CHECK_GRPC',
    'CHECK_TTL',
    'CHECK_INTERVAL',
    '22_NAME',
    'X',
  )
  const label = fc.oneof(
    key.map((each) => `SERVICE_${each}`),
    fc.string().map((each) => `traefik.${each}`),
  )
  const value = fc.oneof(
    fc.string({ unit: codePoint }),
    fc.constantFrom('@a.test/', '.a.test', 'http://a.test', 'a.test:1', '5s'),
    fc.string().map((text) => `/${text}`),
  )
  await fc.assert(
    fc.property(fc.dictionary(label, value, { maxKeys: 3 }), (labels) => {
      for (const instance of wanted({ ...WEB, ...labels }).instances) {
        const { HTTP, TCP, GRPC, TTL, Args } = instance.probe(DEFAULTS) ?? { TTL: 'none' }
        assert.equal(Args, undefined)
        if (TTL === undefined) assert.equal(HTTP ? new URL(HTTP).host : (TCP ?? GRPC), '10.0.0.1:8080')
      }
    }),
    { numRuns: 1000 },
  )
})

test('a refused container costs its ports plus its labels, not their product', (t) => {
  const ports = Array.from({ length: 300 }, (_, at) => published(at + 1, at + 1))
  const labels = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`SERVICE_KEY${at}`, 'x']))
  const insertions = t.mock.method(Map.prototype, 'set')
  const { notes } = wanted({ ...WEB, ...labels }, { ports })
  assert.match(notes[0]!, /over 128 ports/)
  assert.ok(insertions.mock.callCount() < 4 * (300 + 200), `${insertions.mock.callCount()} insertions`)
  assert.match(wanted({ ...WEB, SERVICE_TAGS: ','.repeat(70_000) }).notes.join(), /tags have over/)
})

test("Swarm's ingress ports and network are not a task's", () => {
  const task = { ...WEB, 'com.docker.swarm.task.id': '1' }
  assert.match(wanted(task, { ports: [{ ...published(80, 0), bindings: [] }] }).notes[0]!, /Swarm.*mode=host/)
  assert.match(wanted(task, { ports: [] }).notes[0]!, /Swarm.*mode=host/)
  const addresses = { ingress: '10.255.0.5', shop: '10.0.1.5' }
  assert.deepEqual(summary(task, { addresses }, { internal: true }), ['h:c:80 web 10.0.1.5:80'])
})

test('a container has crashed unless it was stopped', () => {
  const stateOf = (State: object, wasStopped = false) =>
    containerOf({ Id: 'a', State: { Status: 'exited', ...State } }, wasStopped).state
  assert.deepEqual(
    [0, 1, 137, 139, 143].map((ExitCode) => stateOf({ ExitCode })),
    ['stopped', 'crashed', 'stopped', 'crashed', 'stopped'],
  )
  assert.equal(stateOf({ ExitCode: 137, OOMKilled: true }), 'crashed')
  assert.equal(stateOf({ Running: true, Restarting: true }), 'crashed')
  assert.equal(stateOf({ ExitCode: 1 }, true), 'stopped')
})
