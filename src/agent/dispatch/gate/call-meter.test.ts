import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Registry } from '../../../base/metrics/metrics.ts'
import { methods } from '../../../core/methods/index.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { callMeter } from './call-meter.ts'
import { idleGate } from './gate.testing.ts'

test('records each call with its labels once the prefix filter allows the metric', async () => {
  const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const telemetry = (block: string[]) => ({ prefix: 'consul', block }) as unknown as RuntimeConfig['telemetry']
  const caller = {
    call: (method: string) => (method === 'KVS.Apply' ? Promise.reject(new Error('no')) : Promise.resolve({})),
    peek: () => undefined,
  } as unknown as Caller
  let reload = (_: RuntimeConfig) => {}
  const meter = callMeter({
    host: { now: () => 0, metrics },
    config: { datacenter: 'dc1', telemetry: telemetry(['consul.rpc.server.call']) },
    methods,
    onReload: (listener) => {
      reload = listener
    },
    leads: () => true,
  })
  const measured = idleGate(caller, () => 0, { meter })
  await measured.call('Catalog.ListNodes', {})
  assert.deepEqual(metrics.series(), [])
  reload({ telemetry: telemetry([]) } as RuntimeConfig)
  await measured.call('Catalog.ListNodes', { MinQueryIndex: 5, Datacenter: 'dc2' })
  await assert.rejects(measured.call('KVS.Apply', {} as never), /no/)
  assert.equal(measured.peek('Catalog.ListNodes', {}), undefined)
  const recorded = metrics.series().map(({ labels, total }) => [total.count, ...Object.values(labels)])
  assert.deepEqual(recorded, [
    [1, 'Catalog.ListNodes', 'false', 'read', 'net/rpc', 'true', 'false', 'true', 'dc2', 'forwarded'],
    [1, 'KVS.Apply', 'true', 'write', 'net/rpc', 'true', 'dc1', 'local'],
  ])
})
