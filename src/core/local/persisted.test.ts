/** Tests that services and checks are persisted on each change and restored at startup. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { NO_PROXY } from '../../model/catalog/catalog.ts'
import { checkRegistration, fileChanges, Harness, type RequestInput, ttl, unnamed, web } from './local.testing.ts'
import type { LocalInput } from './local.ts'
import { persistedCheck, readCheck } from './persisted.ts'

suite('local: persistence', () => {
  test('durations of over 104 days survive a restart', () => {
    const year = 365 * 86_400e9
    const durations = { TTL: year, Interval: year, Timeout: year, DeregisterCriticalServiceAfter: year }
    const { run } = readCheck(JSON.parse(JSON.stringify({ Check: { CheckID: 'a' }, ChkType: durations })))!
    assert.deepEqual(run, { ...run, ...durations })
  })

  test('restores the durations of a check as they were registered', () => {
    for (const unset of ['', '0s']) {
      const { check, run } = checkRegistration('mem', ttl(60))
      const file = JSON.stringify(persistedCheck({ ...check, Interval: unset, Timeout: unset }, run, ''))
      const restored = readCheck(JSON.parse(file))?.check
      assert.deepEqual([restored?.Interval ?? '', restored?.Timeout ?? ''], [unset, unset])
    }
  })

  test('restores services, checks and the last TTL update', () => {
    const before = new Harness()
    const files = {
      services: [] as unknown[],
      checks: [] as unknown[],
      states: [] as unknown[],
      configs: [] as unknown[],
    }
    const inputs: RequestInput[] = [
      { kind: 'register-service', registration: web({ token: 't', checks: [unnamed(ttl(60))] }) },
      { kind: 'register-check', registration: checkRegistration('mem', ttl(60)) },
      { kind: 'update-check', id: 'service:web', status: 'passing', output: 'fine', date: 1_000_000 },
    ]
    for (const [ticket, input] of inputs.entries()) before.local.step(0, { ...input, ticket } as LocalInput)
    for (const effect of fileChanges(before.local.take())) {
      const list = {
        services: files.services,
        checks: files.checks,
        'checks/state': files.states,
        'services/configs': files.configs,
      }[effect.folder]
      list.push(JSON.parse(JSON.stringify(effect.value)))
    }

    const fresh = new Harness().step({ kind: 'restore', files, date: 1_030_000 })
    assert.deepEqual(fresh.local.services(), before.local.services())
    const shown = fresh.local.checks().map(({ check: one, token }) => [one.CheckID, one.Status, one.Output, token])
    assert.deepEqual(shown, [
      ['service:web', 'passing', 'fine', 't'],
      ['mem', 'critical', '', ''],
    ])
    fresh.step({ kind: 'start' }).settle()
    assert.equal(fresh.catalog.checks.get('service:web')?.Status, 'passing')

    const late = new Harness().step({ kind: 'restore', files, date: 1_060_000 })
    assert.deepEqual(
      late.local.checks().map(({ check: one }) => one.Status),
      ['critical', 'critical'],
    )
    assert.ok(late.read().includes('forget checks/state service:web'))
  })

  test('reads files written by Consul', () => {
    const files = {
      services: [
        {
          Token: '',
          Service: {
            ID: 'web',
            Service: 'web',
            Tags: ['a'],
            Meta: null,
            Port: 80,
            Address: '',
            Weights: { Passing: 1, Warning: 1 },
            EnableTagOverride: false,
            Proxy: { MeshGateway: {}, Expose: {} },
            Connect: {},
            CreateIndex: 0,
            ModifyIndex: 0,
          },
          Source: 'remote',
        },
      ],
      checks: [
        {
          Check: {
            Node: 'n1',
            CheckID: 'service:web',
            Name: 'x',
            Status: 'critical',
            ServiceID: 'web',
            Definition: {},
          },
          ChkType: { TTL: '30s', Interval: '' },
          Token: '',
          Source: 'remote',
        },
      ],
      states: [],
      configs: [],
    }
    const bench = new Harness().step({ kind: 'restore', files, date: 0 })
    assert.deepEqual(bench.local.services()[0]?.service.Proxy, NO_PROXY)
    assert.equal(bench.local.ttls(), 1)
  })

  test('tolerates arbitrary file contents', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.jsonValue()),
        fc.array(fc.jsonValue()),
        fc.array(fc.jsonValue()),
        (services, checks, states) => {
          const wrapped = [...services, ...services.map((Service) => ({ Service, Token: 1 }))]
          const bench = new Harness()
          bench.step({
            kind: 'restore',
            files: {
              services: wrapped,
              checks: [...checks, ...checks.map((Check) => ({ Check, ChkType: Check }))],
              states,
              configs: [...states, ...services.map((Defaults) => ({ ServiceID: 'a', Defaults }))],
            },
            date: 0,
          })
          bench.step({ kind: 'start' }).settle()
          assert.equal(bench.catalog.node?.Node, 'n1')
        },
      ),
      { numRuns: 100 },
    )
  })
})
