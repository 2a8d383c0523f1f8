/** Tests the rollback of registrations whose files cannot be stored. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asked, Bench, service, ttl, web } from './local.testing.ts'

const webOn = (Port: number, checks: string[] = []) => ({
  kind: 'register-service' as const,
  registration: web({
    service: service('web', { Port }),
    checks: checks.map((id) => asked(id, ttl(Port))),
    replaceExistingChecks: true,
  }),
})
const written = (ticket: number, ok: boolean) => ({ kind: 'written' as const, ticket, ok })
const registered = ({ local }: Bench) => [
  ...local.services().map(({ service }) => `${service.ID}:${service.Port}`),
  ...local.checks().map(({ check }) => check.CheckID),
]

test('a new service is removed with its checks and its sidecar, from the files and the catalog too', () => {
  const bench = new Bench().say({ kind: 'start' }).settle()
  bench.ask({ ...webOn(1, ['a']), sidecar: web({ service: service('beside') }) }).settle()
  assert.deepEqual(registered(bench), ['web:1', 'beside:80', 'a'])
  bench.read()
  bench.say(written(1, false)).settle()
  assert.deepEqual(registered(bench), [])
  assert.deepEqual([...bench.catalog.services.keys()], ['consul'])
  const lines = bench.read()
  for (const file of ['services web', 'services beside', 'checks a']) assert.ok(lines.includes(`forget ${file}`), file)
})

test('a replaced service is restored with its checks and their status', () => {
  const bench = new Bench().ask(webOn(1, ['kept', 'dropped'])).say(written(1, true))
  bench.ask({ kind: 'update-check', id: 'dropped', status: 'passing', output: 'fine', date: 0 })
  const before = structuredClone([bench.local.services(), bench.local.checks()])
  bench.ask(webOn(2, ['kept', 'added'])).read()
  bench.say(written(3, false))
  assert.deepEqual([bench.local.services(), bench.local.checks()], before)
  assert.ok(bench.read().includes('persist services web'))
})

test('a check and maintenance mode are undone', () => {
  const bench = new Bench().ask({ kind: 'register-check', registration: asked('a', ttl(1)) })
  bench.ask({ kind: 'maintain', service: '', enable: true, reason: '', token: '' })
  assert.equal(registered(bench).length, 2)
  assert.deepEqual(registered(bench.say(written(1, false)).say(written(2, false))), [])
})

test('of overlapping registrations with one ID, the last stored one remains', () => {
  for (const [second, third, expected] of [
    [false, false, 'web:1'],
    [true, false, 'web:2'],
    [false, true, 'web:3'],
  ] as const) {
    const bench = new Bench().ask(webOn(1)).ask(webOn(2)).ask(webOn(3))
    bench.say(written(1, true)).say(written(2, second)).say(written(3, third))
    assert.deepEqual(registered(bench), [expected])
  }
})

test('a service that was deregistered meanwhile is not restored', () => {
  const bench = new Bench().ask(webOn(1, ['a'])).say(written(1, true))
  bench.ask(webOn(2)).ask({ kind: 'deregister-service', id: 'web' })
  assert.deepEqual(registered(bench.say(written(2, false))), [])
})
