import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { Script } from '../../../core/raft/script.suite.ts'
import type { ServerStats } from '../../../model/cluster/status.ts'
import { handOverOnDiskError } from './autopilot-handover.ts'

const FIT: ServerStats = { LastContact: '1ms', LastIndex: 1000, LastTerm: 2 }

/** @returns the servers that s1, the leader of three, transfers leadership to; one without stats never responds */
async function targets(diskError: string | undefined, stats: Record<string, ServerStats>): Promise<unknown[]> {
  const status = { ...new Script().leadAll().status, lastIndex: 1000 }
  const transfers: unknown[] = []
  await handOverOnDiskError(
    {
      replica: { status: () => status, diskError: () => diskError, transfer: async (to) => void transfers.push(to) },
      statsOf: async (id) => stats[id] ?? new Promise(() => {}),
      log: silentLog,
    },
    250,
  )
  return transfers
}

test('a leader with a disk error transfers leadership to a fit voter, without waiting for a dead one', async () => {
  assert.deepEqual(await targets('full', { s1: FIT, s3: FIT }), ['s3'])
  assert.deepEqual(await targets(undefined, { s2: FIT, s3: FIT }), [])
})

test('it stays leader when the others have full disks too, or are far behind', async () => {
  assert.deepEqual(await targets('full', { s2: { ...FIT, DiskError: 'full' }, s3: { ...FIT, LastIndex: 700 } }), [])
})
