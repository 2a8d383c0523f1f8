/** Tests the rollback of registrations whose files cannot be stored. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkRegistration, Harness, service, ttl, web } from './local.testing.ts'

const webOn = (Port: number, checks: string[] = []) => ({
  kind: 'register-service' as const,
  registration: web({
    service: service('web', { Port }),
    checks: checks.map((id) => checkRegistration(id, ttl(Port))),
    replaceExistingChecks: true,
  }),
})
const written = (ticket: number, ok: boolean) => ({ kind: 'written' as const, ticket, ok })
const registered = ({ local }: Harness) => [
  ...local.services().map(({ service }) => `${service.ID}:${service.Port}`),
  ...local.checks().map(({ check }) => check.CheckID),
]

test('a new service is removed with its checks and its sidecar, from the files and the catalog too', () => {
  const bench = new Harness().step({ kind: 'start' }).settle()
  bench.request({ ...webOn(1, ['a']), sidecar: web({ service: service('beside') }) }).settle()
  assert.deepEqual(registered(bench), ['web:1', 'beside:80', 'a'])
  bench.read()
  bench.step(written(1, false)).settle()
  assert.deepEqual(registered(bench), [])
  assert.deepEqual([...bench.catalog.services.keys()], ['consul'])
  const lines = bench.read()
  for (const file of ['services web', 'services beside', 'checks a']) assert.ok(lines.includes(`forget ${file}`), file)
})

test('a replaced service is restored with its checks and their status', () => {
  const bench = new Harness().request(webOn(1, ['kept', 'dropped'])).step(written(1, true))
  bench.request({ kind: 'update-check', id: 'dropped', status: 'passing', output: 'fine', date: 0 })
  const before = structuredClone([bench.local.services(), bench.local.checks()])
  bench.request(webOn(2, ['kept', 'added'])).read()
  bench.step(written(3, false))
  assert.deepEqual([bench.local.services(), bench.local.checks()], before)
  assert.ok(bench.read().includes('persist services web'))
})

test('a check and maintenance mode are undone', () => {
  const bench = new Harness().request({ kind: 'register-check', registration: checkRegistration('a', ttl(1)) })
  bench.request({ kind: 'maintain', service: '', enable: true, reason: '', token: '' })
  assert.equal(registered(bench).length, 2)
  assert.deepEqual(registered(bench.step(written(1, false)).step(written(2, false))), [])
})

test('of overlapping registrations with one ID, the last stored one remains', () => {
  for (const [second, third, expected] of [
    [false, false, 'web:1'],
    [true, false, 'web:2'],
    [false, true, 'web:3'],
  ] as const) {
    const bench = new Harness().request(webOn(1)).request(webOn(2)).request(webOn(3))
    bench.step(written(1, true)).step(written(2, second)).step(written(3, third))
    assert.deepEqual(registered(bench), [expected])
  }
})

test('a service that was deregistered meanwhile is not restored', () => {
  const bench = new Harness().request(webOn(1, ['a'])).step(written(1, true))
  bench.request(webOn(2)).request({ kind: 'deregister-service', id: 'web' })
  assert.deepEqual(registered(bench.step(written(2, false))), [])
})
