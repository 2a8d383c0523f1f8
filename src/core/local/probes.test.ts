/** Tests interval checks and alias checks through the local core's API. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { seededRandom } from '../../base/random.ts'
import type { CheckSettings, Probe } from '../../model/catalog/check-settings.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { checkRegistration, checkRow, PLAIN, service, web } from './local.testing.ts'
import { Local, type LocalEffect, type LocalInput } from './local.ts'

const SECOND = 1e9

class Bench {
  now = 1_000
  readonly #local = new Local({ ...PLAIN, durable: false, random: seededRandom(3) })
  effects: LocalEffect[] = []

  step(input: LocalInput | { kind: 'tick' }): void {
    this.#local.step(this.now, input)
    this.#local.check()
    this.effects.push(...this.#local.take())
  }

  register(id: string, run: Partial<CheckSettings>, overrides: Partial<HealthCheck> = {}): void {
    this.step({ kind: 'register-check', ticket: 1, registration: checkRegistration(id, run, overrides, 'secret') })
  }

  service(name: string, checks: [id: string, run: Partial<CheckSettings>, status?: string][] = []): void {
    const registration = web({
      service: service(name),
      checks: checks.map(([id, run, Status = '']) => checkRegistration(id, run, { Status })),
    })
    this.step({ kind: 'register-service', ticket: 1, registration })
  }

  /** Advances the clock to the core's next deadline and ticks it. */
  wake(): void {
    const at = this.#local.wakeAt()
    assert.notEqual(at, null, 'the core has no deadline')
    this.now = Math.max(this.now, at!)
    this.step({ kind: 'tick' })
  }

  takeAll<K extends LocalEffect['kind']>(kind: K): (LocalEffect & { kind: K })[] {
    const found = this.effects.filter((effect): effect is LocalEffect & { kind: K } => effect.kind === kind)
    this.effects = []
    return found
  }

  /** Ticks the core until it starts an attempt. */
  attempt(): { attempt: number; check: string; probe: Probe } {
    for (let tries = 0; tries < 10; tries++) {
      const [probe] = this.takeAll('probe')
      if (probe !== undefined) return probe
      this.wake()
    }
    throw new Error('no attempt was started')
  }

  /** Completes one attempt with this result and returns the check's status. */
  result(status: 'passing' | 'warning' | 'critical', output = '', final = false): string {
    const { attempt, check } = this.attempt()
    this.step({ kind: 'probed', attempt, result: { status, output, final } })
    return this.status(check)
  }

  status(id: string): string {
    return this.row(id)?.Status ?? 'gone'
  }

  row(id: string): HealthCheck | undefined {
    return this.#local.checks().find(({ check }) => check.CheckID === id)?.check
  }
}

const http = (overrides: Partial<CheckSettings> = {}): Partial<CheckSettings> => ({
  HTTP: 'http://x/',
  Interval: 5 * SECOND,
  ...overrides,
})

suite('interval checks', () => {
  test('the first attempt is staggered within the interval, and each later one follows an interval after the last ended', () => {
    const bench = new Bench()
    bench.register('h', http())
    const first = bench.attempt()
    assert.ok(bench.now >= 1_000 && bench.now < 6_000)
    const startedAt = bench.now
    bench.now += 60_000
    bench.step({ kind: 'tick' })
    assert.deepEqual(bench.takeAll('probe'), [], 'no second attempt while one is in flight')
    bench.step({ kind: 'probed', attempt: first.attempt, result: { status: 'passing', output: 'ok' } })
    bench.attempt()
    assert.equal(bench.now, startedAt + 65_000)
  })

  test('the status and output are those of the last attempt', () => {
    const bench = new Bench()
    bench.register('h', http())
    assert.equal(bench.status('h'), 'critical', 'critical until the first result')
    assert.equal(bench.result('passing', 'fine'), 'passing')
    assert.equal(bench.row('h')?.Output, 'fine')
    assert.equal(bench.row('h')?.Type, 'http')
    assert.equal(bench.result('warning'), 'warning')
    assert.equal(bench.result('critical'), 'critical')
  })

  test('a status needs its threshold of consecutive results, except for the first result', () => {
    const bench = new Bench()
    bench.register('h', http({ SuccessBeforePassing: 2, FailuresBeforeCritical: 3 }))
    const seen = (
      ['passing', 'critical', 'critical', 'passing', 'critical', 'critical', 'critical', 'passing', 'warning'] as const
    ).map((status) => bench.result(status))
    assert.deepEqual(seen, [
      ...['passing', 'passing', 'passing', 'passing', 'passing', 'passing', 'critical', 'critical', 'warning'],
    ])
  })

  test('FailuresBeforeWarning gives a warning before critical', () => {
    const bench = new Bench()
    bench.register('h', http({ FailuresBeforeWarning: 2, FailuresBeforeCritical: 3 }), { Status: 'passing' })
    assert.equal(bench.result('passing'), 'passing')
    const seen = [1, 2, 3].map(() => bench.result('critical'))
    assert.deepEqual(seen, ['passing', 'warning', 'critical'])
  })

  test('an attempt that could not be started ignores the thresholds', () => {
    const bench = new Bench()
    bench.register('s', { ScriptArgs: ['x'], Interval: SECOND, FailuresBeforeCritical: 9 }, { Status: 'passing' })
    bench.result('passing')
    assert.equal(bench.result('critical', 'no such file', true), 'critical')
  })

  test('an interval below one second is raised to one second', () => {
    const bench = new Bench()
    bench.register('h', http({ Interval: SECOND / 100 }))
    bench.result('passing')
    const before = bench.now
    bench.attempt()
    assert.equal(bench.now, before + 1_000)
  })

  test('deregistering a check abandons its attempt and ignores the late result', () => {
    const bench = new Bench()
    bench.register('h', http())
    const { attempt } = bench.attempt()
    bench.step({ kind: 'deregister-check', ticket: 2, id: 'h' })
    assert.deepEqual(
      bench.takeAll('abandon').map((effect) => effect.attempt),
      [attempt],
    )
    bench.register('h', http())
    bench.step({ kind: 'probed', attempt, result: { status: 'passing', output: 'late' } })
    assert.equal(bench.row('h')?.Output, '')
  })

  test('a check never has two attempts in flight', async () => {
    const step = fc.record({
      what: fc.constantFrom('register', 'remove', 'answer', 'wait'),
      id: fc.constantFrom('a', 'b'),
      pick: fc.nat(5),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const bench = new Bench()
        const inFlight = new Map<number, string>()
        for (const { what, id, pick } of steps) {
          if (what === 'register') bench.register(id, http())
          if (what === 'remove') bench.step({ kind: 'deregister-check', ticket: 2, id })
          if (what === 'wait') {
            bench.now += 2_000
            bench.step({ kind: 'tick' })
          }
          if (what === 'answer') {
            const attempt = [...inFlight.keys()][pick]
            if (attempt !== undefined) {
              inFlight.delete(attempt)
              bench.step({ kind: 'probed', attempt, result: { status: 'passing', output: '' } })
            }
          }
          for (const effect of bench.effects) {
            if (effect.kind === 'abandon') assert.ok(inFlight.delete(effect.attempt))
            if (effect.kind !== 'probe') continue
            assert.ok(![...inFlight.values()].includes(effect.check))
            inFlight.set(effect.attempt, effect.check)
          }
          bench.effects = []
        }
      }),
    )
  })
})

suite('alias checks', () => {
  test("mirror a local service immediately, with the failing check's output", () => {
    const bench = new Bench()
    bench.register('a', { AliasService: 'web' })
    assert.equal(bench.row('a')?.Output, 'Service web could not be found on node ')
    bench.service('web', [['w', { TTL: 100 * SECOND }, 'passing']])
    assert.deepEqual([bench.status('a'), bench.row('a')?.Output], ['passing', 'All checks passing.'])
    bench.step({ kind: 'update-check', ticket: 3, id: 'w', status: 'warning', output: 'hot', date: 0 })
    assert.deepEqual([bench.status('a'), bench.row('a')?.Output], ['warning', 'Aliased check "w" failing: hot'])
    bench.step({ kind: 'deregister-service', ticket: 4, id: 'web' })
    assert.equal(bench.status('a'), 'critical')
  })

  test('include node checks but not those of other services', () => {
    const bench = new Bench()
    bench.service('web')
    bench.service('db', [['d', { TTL: 100 * SECOND }, 'critical']])
    bench.register('a', { AliasService: 'web' })
    assert.deepEqual([bench.status('a'), bench.row('a')?.Output], ['passing', 'No checks found.'])
    bench.register('disk', { TTL: 100 * SECOND }, { Status: 'critical' })
    assert.equal(bench.status('a'), 'critical')
  })

  test('watch another node, and become critical after repeated errors', () => {
    const bench = new Bench()
    bench.register('a', { AliasNode: 'n2', AliasService: 'web' })
    const { request, node, service, token } = bench.takeAll('watch-alias')[0]!
    assert.deepEqual([node, service, token], ['n2', 'web', 'secret'])
    // Node names are case-insensitive.
    const checks = [checkRow('w', { Node: 'N2', ServiceID: 'web', Status: 'passing' })]
    bench.step({ kind: 'alias-answer', request, health: { checks, exists: true } })
    assert.deepEqual([bench.status('a'), bench.row('a')?.Output], ['passing', 'All checks passing.'])
    bench.step({ kind: 'alias-failed', request, message: 'No cluster leader' })
    assert.equal(bench.status('a'), 'passing', 'a single failure is tolerated')
    bench.step({ kind: 'alias-failed', request, message: 'No cluster leader' })
    assert.equal(bench.row('a')?.Output, 'Failure checking aliased node or service: No cluster leader')
    bench.step({ kind: 'alias-answer', request, health: { checks: [], exists: false } })
    assert.equal(bench.row('a')?.Output, 'Service web could not be found on node n2')
  })

  test('terminate for self-references and cycles', () => {
    const bench = new Bench()
    bench.service('a', [['of-b', { AliasService: 'b' }, 'passing']])
    bench.service('b', [['of-a', { AliasService: 'a' }, 'passing']])
    bench.register('self', { AliasNode: '', AliasService: 'self' })
    bench.step({ kind: 'tick' })
    assert.deepEqual([bench.status('of-a'), bench.status('of-b')], ['critical', 'critical'])
  })
})
