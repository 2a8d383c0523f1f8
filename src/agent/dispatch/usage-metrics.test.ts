import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Registry } from '../../base/metrics/metrics.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { makeStore } from '../../core/store/store.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { measureUsage } from './usage-metrics.ts'

function start() {
  const metrics = new Registry({ prefix: '', host: '', allow: [], block: [], allowByDefault: true }, 0)
  const store = makeStore(memoryRows())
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
    members: () => [],
    health: async () => ({ Healthy: true, FailureTolerance: 1 }),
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
  return { store, metrics, tick, value, stop }
}

test('the catalog is reported from the first interval on, and keys at once', async () => {
  const { store, tick, value, stop } = start()
  store.apply(1, { type: 'Register', body: { Datacenter: 'dc1', Node: 'a', Address: '10.0.0.1' } })
  assert.ok(Number.isNaN(value('state.nodes')))
  await tick()
  assert.deepEqual(['state.nodes', 'consul.state.services', 'autopilot.healthy'].map(value), [1, 0, 1])
  const DirEnt = { Key: 'a', Value: null, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
  store.apply(2, { type: 'KVS', body: { Op: 'set', DirEnt } } as never)
  assert.equal(value('state.kv_entries'), 1)
  stop()
})

test('the gauges of config entries scan them once per change', (t) => {
  const { store, metrics, stop } = start()
  const sumOf = (name: string) =>
    metrics.series().reduce((sum, series) => sum + (series.name === name ? series.read() : 0), 0)
  for (const [at, Name] of ['a', 'b'].entries()) {
    const Entry = completeEntry({ Kind: 'service-defaults', Name })
    store.apply(at + 1, { type: 'ConfigEntry', body: { Op: 'upsert', Entry } } as never)
    const scans = store.read((txn) => t.mock.method(txn, 'prefix').mock)
    for (let scrape = 0; scrape < 3; scrape++)
      assert.deepEqual(['state.config_entries', 'state.unknown_config_entries'].map(sumOf), [at + 1, 0])
    assert.equal(scans.callCount(), 1)
    scans.restore()
  }
  stop()
})
