import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Registry } from '../../base/metrics.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import type { Caller } from '../../model/rpc.ts'
import { measureUsage } from './usage-metrics.ts'

test('usage is recounted only after the catalog has changed', async () => {
  const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const store = makeStore(memoryRows())
  const requests: string[] = []
  const replies = {
    'Operator.Usage': { Usage: { dc1: { Nodes: 3, Services: 2, ServiceInstances: 7, ConnectServiceInstances: null } } },
  }
  let due = () => {}
  const host = {
    now: () => 0,
    date: () => 0,
    metrics,
    wake(_: number, run: () => void) {
      due = run
      return () => {}
    },
  }
  const stop = measureUsage({
    host,
    datacenter: 'dc1',
    version: '1.16.4',
    store,
    caller: {
      call(method: keyof typeof replies) {
        requests.push(method)
        return Promise.resolve(replies[method])
      },
    } as unknown as Caller,
    members: () => [],
    health: async () => ({ Healthy: true, FailureTolerance: 1 }),
    token: '',
  })
  const tick = async () => {
    due()
    await new Promise((done) => setImmediate(done))
  }
  const value = (name: string) =>
    metrics
      .series()
      .find((series) => series.name === name)
      ?.read()
  assert.ok(Number.isNaN(value('state.nodes')), 'no value before the first count')
  await tick()
  await tick()
  assert.deepEqual(requests, ['Operator.Usage'])
  assert.deepEqual(
    ['state.nodes', 'consul.state.services', 'state.service_instances', 'autopilot.healthy'].map(value),
    [3, 2, 7, 1],
  )
  const DirEnt = { Key: 'a', Value: null, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
  store.apply(1, { type: 'KVS', body: { Op: 'set', DirEnt } } as never)
  assert.equal(value('state.kv_entries'), 1)
  stop()
})
