/** What a leader writes to the Raft log about its backups. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { Disposables } from '../../../base/disposables.ts'
import { silentLog } from '../../../base/logging/log.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { nodeHost } from '../../../host/node.ts'
import type { Command } from '../../../model/command.ts'
import type { Replica } from '../../raft/replica.ts'
import { openServerBackups } from './open.ts'
import { anArchive, chunksOf, settingsOf } from './take.testing.ts'

/** Leads until the check passes. @returns the types of the proposed commands */
async function commandsBeside(t: TestContext, consulVersion: string): Promise<string[]> {
  const path = mkdtempSync(join(tmpdir(), 'proconsul-backup-'))
  t.after(() => rmSync(path, { recursive: true }))
  const [cluster, disposables, passing] = [makeCluster(), new Disposables(), Promise.withResolvers<void>()]
  const proposed: string[] = []
  async function propose(command: Command) {
    proposed.push(command.type)
    return cluster.apply(command)
  }
  const member = {
    name: 'other',
    status: 'alive',
    tags: { role: 'consul', port: '8300', vsn: '2', build: `${consulVersion}:` },
  }
  const duty = await openServerBackups(
    {
      config: { datacenter: 'dc1', nodeName: 'leader', backup: settingsOf({ local_storage: { path } }) },
      host: nodeHost(silentLog),
      reloads: { onReload() {} },
      disposables,
    },
    {
      raft: { store: cluster.store, replica: { propose, verify: async () => {} } as unknown as Replica },
      pools: { lanMembers: () => [member as unknown as SerfMember] },
      snapshots: {
        call: async () => ({
          meta: { Index: 7, LastContact: 0, KnownLeader: true },
          archive: chunksOf(await anArchive()),
        }),
      },
      local: { self: { updateCheck: async (_id, status) => void (status === 'passing' && passing.resolve()) } },
      internalToken: '',
    },
  )
  duty.start()
  await passing.promise
  await disposables.disposeAsync()
  return proposed
}

test('the schedule is replicated with a command that Consul 1.16 knows', async (t) => {
  assert.deepEqual(new Set(await commandsBeside(t, '1.16.4')), new Set(['SystemMetadata']))
})

test('beside an older server, backups are taken without writing to the log', async (t) => {
  assert.deepEqual(await commandsBeside(t, '1.8.7'), [])
})
