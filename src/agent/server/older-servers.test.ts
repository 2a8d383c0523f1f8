import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import { makeLog } from '../../base/logging/log.ts'
import type { Scheduler } from '../../host/scheduler.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { NO_PROXY } from '../../model/mesh/proxy.ts'
import { watchOlderServers } from './older-servers.ts'

const AGENTS = 2000

/** Scans a datacenter of Consul's client agents, of which one has a proxy. */
function scan(t: TestContext, { store, call }: ReturnType<typeof makeCluster>) {
  const proxy = { ...NO_PROXY, DestinationServiceName: 'web' }
  const Service = aService({ ID: 'proxy', Service: 'proxy', Kind: 'connect-proxy', Port: 1, Proxy: proxy })
  call('Catalog.Register', aRegistration({ Node: 'node-7', Service }))
  const { mock: reads } = t.mock.method(store, 'read')
  const members = Array.from({ length: AGENTS }, (_, n) => ({
    name: `node-${n}`,
    status: 'alive' as const,
    tags: { role: 'node' },
  }))
  const steps: (() => void)[] = []
  const scheduler = { defer: (_: string, step: () => void) => void steps.push(step) } as unknown as Scheduler
  const warnings: string[] = []
  watchOlderServers({
    datacenter: 'dc1',
    pools: { lanMembers: () => members, wan: undefined, onMember() {} },
    host: { now: () => 0, scheduler },
    store,
    onLeader() {},
    log: makeLog(
      '',
      (record) => void warnings.push(JSON.stringify(record)),
      () => 'warn',
    ),
  })
  let readsMax = 0
  for (const step of steps) {
    const before = reads.callCount()
    step()
    readsMax = Math.max(readsMax, reads.callCount() - before)
  }
  return { reads: reads.callCount(), readsMax, warnings }
}

test('no node is read unless stored data uses a feature that proxies need', (t) => {
  assert.deepEqual(scan(t, makeCluster()), { reads: 0, readsMax: 0, warnings: [] })
})

test("the search for proxies among thousands of Consul's client agents reads each node once, a few per step", (t) => {
  const cluster = makeCluster()
  const Entry = completeEntry({ Kind: 'service-resolver', Name: 'web', RequestTimeout: -1e9 })
  cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry })
  const { reads, readsMax, warnings } = scan(t, cluster)
  assert.equal(reads, AGENTS)
  assert.ok(readsMax <= 64, `${readsMax} reads in one step`)
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]!, /node-7\b/)
})
