import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../test/support/cluster.ts'
import { silentLog } from '../../base/logging/log.ts'
import { Scheduler } from '../../host/scheduler.ts'
import type { NodeState } from './folder.ts'
import { saveRecords } from './saved-records.ts'
import type { EnrolledServer } from './server.ts'

test('the records are scanned in slices, and a removal during the scan is not undone', async (t) => {
  const cluster = makeCluster()
  function put(Node: string, Role: string, RemovedAt?: number): void {
    const Value = JSON.stringify({ Node, Role, CredentialHash: Node, RemovedAt })
    const Entry = { Key: `proconsul-enrolled-node/${Node}`, Value, CreateIndex: 0, ModifyIndex: 0 }
    cluster.apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
  }
  for (let n = 0; n < 1000; n++) put(`c${n}`, 'client', n === 7 ? 1 : undefined)
  put('a', 'server')
  const { promise, resolve } = Promise.withResolvers<NodeState>()
  let [now, ticks, updates] = [0, 0, 0]
  const soon = (run: () => void) => {
    ticks++
    setImmediate(run)
  }
  const host = { scheduler: new Scheduler({ now: () => (now += 100), soon }) }
  const raft = { store: cluster.store, replica: { isCaughtUp: () => true } }
  const own = { current: {}, update: async (state: NodeState) => ++updates === 2 && resolve(state) }
  t.after(saveRecords({ host, raft, enrollment: { own }, log: silentLog } as unknown as EnrolledServer))
  put('z', 'server')
  put('a', 'server', 2)
  const { ServerRecords, RemovedHashes } = await promise
  assert.deepEqual([ServerRecords?.map(({ Node }) => Node), RemovedHashes], [['z'], ['c7', 'a']])
  assert(ticks > 1, 'the scan yields to the event loop')
})
