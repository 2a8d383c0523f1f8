import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { Collector } from '../../../base/metrics/metrics.ts'
import { ABSENT_MS } from '../../../core/store/catalog/health-gauges.ts'
import { withScheduler } from '../../../host/scheduler.ts'
import { load } from '../../config/build.testing.ts'
import type { OnReload } from '../../config/reload.ts'
import { healthMetricsDuty } from './health-metrics.ts'

const configOf = (keys: string) => load({ args: ['-dev', '-hcl', `proconsul { health_metrics { ${keys} } }`] }).config

function leader(keys: string) {
  const { store, apply } = makeCluster()
  const host = withScheduler({
    time: 0,
    now: (): number => host.time,
    soon: (run: () => void) => void setImmediate(run),
  })
  const collectors: Collector[] = []
  const handlers: Parameters<OnReload>[0][] = []
  const registry = { addCollector: (collector: Collector) => void collectors.push(collector) }
  const reloads: { onReload: OnReload } = { onReload: (handler) => void handlers.push(handler) }
  const duty = healthMetricsDuty({ config: configOf(keys), host, registry, reloads }, store)
  duty.start()
  const collect = collectors[0]!
  return {
    host,
    duty,
    apply,
    collect,
    reload: (changed: string) => handlers[0]!(configOf(changed)),
    register: (Service: string) =>
      apply({ type: 'Register', body: aRegistration({ Node: 'n', Service: aService({ ID: Service, Service }) }) }),
    names: async () => [
      ...new Set((await collect()).flatMap(({ batches }) => batches.flat().flatMap(({ service }) => service ?? []))),
    ],
  }
}

test('reports nothing by default, and follows a reload', async () => {
  const { register, collect, names, reload } = leader('')
  register('db')
  register('web')
  assert.deepEqual(await collect(), [])
  await reload('enabled = true')
  assert.deepEqual(await names(), ['db', 'web'])
  await reload('enabled = true exclude_services = ["d*"]')
  assert.deepEqual(await names(), ['web'])
  assert.throws(() => configOf('max_services = 0'), /proconsul.health_metrics.max_services cannot be 0/)
})

test('a report is reused until the catalog changes or an absent service expires', async () => {
  const { host, register, apply, collect, names } = leader('enabled = true')
  register('web')
  const [one, other] = await Promise.all([collect(), collect()])
  assert.equal(one, other)
  assert.equal(await collect(), one)
  apply({ type: 'Deregister', body: { Node: 'n', ServiceID: 'web', CheckID: '' } })
  assert.deepEqual(await names(), ['web'])
  host.time += ABSENT_MS
  assert.deepEqual(await names(), [])
})

test('a report in progress is dropped when the leadership ends', async () => {
  const { duty, register, collect } = leader('enabled = true')
  for (let i = 0; i < 500; i++) register(`s${i}`)
  const collected = collect()
  duty.stop()
  assert.deepEqual(await collected, [])
})
